//! Decides whether the client of a REST Proxy instance has the last response. That API has no acknowledgement but the next request.

use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};

use crate::receipt::Receipt;

const EARLIER_KEYS_MAX: usize = 256;
/// Some proxies end every connection with a reset. Their clients must not get the same page for ever.
const BREAKS_IN_A_ROW_MAX: u32 = 2;

#[derive(Default)]
pub(super) struct LastPage {
    /// The `Idempotency-Key` of the last read.
    key: Option<String>,
    /// The hashes of the keys before it, the latest first.
    earlier_keys: VecDeque<u64>,
    hasher: RandomState,
    /// Present from a response with records until the next request.
    pub(super) receipt: Option<Receipt>,
    /// Of the response before the last, if its connection was still open when the next read came on another one.
    overtaken: Option<Receipt>,
    breaks_in_a_row: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fate {
    Received,
    Lost,
    /// The page before the last one has turned out to be lost.
    EarlierLost,
    /// The client has repeated its key.
    WantedAgain,
    /// From this page on, a broken connection no longer counts as a loss.
    BrokenTooOften,
}

impl LastPage {
    /// Whether the client has used this key and then another one.
    pub(super) fn is_outdated(&self, key: &str) -> bool {
        self.earlier_keys.contains(&self.hasher.hash_one(key))
    }

    /// Whether only the connection tells the page's fate, and says that it is lost.
    pub(super) fn is_lost_without_key(&self) -> bool {
        self.key.is_none() && self.receipt.as_ref().is_some_and(Receipt::is_broken)
    }

    /// `key` belongs to the client's next request. A client that sends keys says by them what it has.
    pub(super) fn settle(&mut self, key: Option<String>) -> Fate {
        let (last_key, receipt) = (std::mem::replace(&mut self.key, key), self.receipt.take());
        if last_key.is_some() && last_key == self.key {
            return Fate::WantedAgain;
        }
        if let Some(last_key) = &last_key {
            self.earlier_keys.truncate(EARLIER_KEYS_MAX - 1);
            self.earlier_keys.push_front(self.hasher.hash_one(last_key));
        }
        let receipt = receipt.filter(|_| last_key.is_none() || self.key.is_none());
        // The server marks a receipt before it lets go of it, so this must be read first.
        let is_pending = receipt.as_ref().is_some_and(Receipt::is_pending);
        let fate = match (self.overtaken.take(), receipt) {
            (Some(earlier), _) if earlier.is_broken() => Fate::EarlierLost,
            (_, Some(last)) if last.is_broken() => Fate::Lost,
            (earlier, last) => {
                if earlier.is_some() || (last.is_some() && !is_pending) {
                    self.breaks_in_a_row = 0;
                }
                self.overtaken = last.filter(|_| is_pending);
                return Fate::Received;
            }
        };
        self.breaks_in_a_row = self.breaks_in_a_row.saturating_add(1);
        match self.breaks_in_a_row {
            1..=BREAKS_IN_A_ROW_MAX => fate,
            count if count == BREAKS_IN_A_ROW_MAX + 1 => Fate::BrokenTooOften,
            _ => Fate::Received,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Fate::{BrokenTooOften, Lost, Received};
    use super::*;

    fn settle(page: &mut LastPage, is_broken: bool, key: Option<&str>) -> Fate {
        let receipt = page.receipt.insert(Receipt::default());
        if is_broken {
            receipt.mark_broken();
        }
        page.settle(key.map(str::to_owned))
    }

    #[test]
    fn a_page_is_repeated_after_a_broken_connection_unless_all_connections_break() {
        let page = &mut LastPage::default();
        let fates = [true, true, true, true, false, true].map(|is_broken| settle(page, is_broken, None));
        assert_eq!(fates, [Lost, Lost, BrokenTooOften, Received, Received, Lost]);
    }

    #[test]
    fn resets_that_always_come_late_repeat_pages_twice_at_most() {
        let mut page = LastPage::default();
        let fates = [(); 20].map(|()| {
            let watched = page.receipt.insert(Receipt::default()).clone();
            let fate = page.settle(None);
            watched.mark_broken();
            fate
        });
        assert_eq!(
            Vec::from_iter(fates.into_iter().filter(|it| *it != Received)),
            [Fate::EarlierLost, Fate::EarlierLost, BrokenTooOften]
        );
    }

    #[test]
    fn keys_decide_whatever_happens_to_the_connection() {
        let page = &mut LastPage::default();
        let fates =
            [(false, "a"), (false, "a"), (true, "b")].map(|(is_broken, key)| settle(page, is_broken, Some(key)));
        assert_eq!(fates, [Received, Fate::WantedAgain, Received]);
        assert_eq!(["a", "b", "c"].map(|key| page.is_outdated(key)), [true, false, false]);
    }
}
