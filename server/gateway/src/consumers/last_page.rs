//! Decides whether the client of a REST Proxy instance has the last response. That API has no acknowledgement, so the node goes by
//! the connection, unless the client counts its responses in the parameter `received`.

use super::error::Error;
use crate::receipt::Receipt;

/// Some proxies end every connection with a reset. Their clients must not get the same page for ever.
const BREAKS_IN_A_ROW_MAX: u32 = 2;

#[derive(Default)]
pub(super) struct LastPage {
    /// The client's latest count. `None` if it does not count.
    received: Option<u64>,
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
    /// The client's count has not grown.
    WantedAgain,
    /// From this page on, a broken connection no longer counts as a loss.
    BrokenTooOften,
}

impl LastPage {
    /// Refuses a read or commit that does not say which responses a counting client has.
    pub(super) fn check(&self, received: Option<u64>) -> Result<(), Error> {
        let detail = match (self.received, received) {
            (Some(_), None) => "`received` is missing, although an earlier request of this instance had it".to_owned(),
            (Some(last), Some(now)) if now < last => format!("`received` is {now}, but an earlier request had {last}"),
            _ => return Ok(()),
        };
        Err(Error::IllegalState(detail))
    }

    /// Whether a reset that is still on its way could change the last page's fate.
    pub(super) fn awaits_reset(&self) -> bool {
        self.received.is_none() && self.receipt.as_ref().is_some_and(Receipt::is_pending)
    }

    /// `received` belongs to the client's next request.
    pub(super) fn settle(&mut self, received: Option<u64>) -> Fate {
        let (last, receipt) = (self.received, self.receipt.take());
        self.received = last.max(received);
        match (last, received) {
            (None, _) => {}
            (Some(_), None) => return Fate::Lost,
            (Some(last), Some(now)) if now > last => return Fate::Received,
            (Some(_), Some(_)) => return Fate::WantedAgain,
        }
        // The server marks a receipt before it lets go of it, so this must be read first.
        let is_pending = receipt.as_ref().is_some_and(Receipt::is_pending);
        let earlier = self.overtaken.take().map(|it| it.is_broken());
        if earlier == Some(false) {
            self.breaks_in_a_row = 0;
        }
        let fate = match receipt {
            _ if earlier == Some(true) => Fate::EarlierLost,
            Some(last) if last.is_broken() => Fate::Lost,
            last => {
                if last.is_some() && !is_pending {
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

    fn settle(page: &mut LastPage, is_broken: bool, received: Option<u64>) -> Fate {
        let receipt = page.receipt.insert(Receipt::default());
        if is_broken {
            receipt.mark_broken();
        }
        page.settle(received)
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
    fn resets_between_responses_on_a_connection_that_stays_open_are_not_in_a_row() {
        let mut page = LastPage::default();
        for _ in 0..20 {
            let _open = page.receipt.insert(Receipt::default()).clone();
            assert_eq!([page.settle(None), settle(&mut page, true, None)], [Received, Lost]);
        }
    }

    #[test]
    fn a_count_decides_whatever_happens_to_the_connection() {
        let page = &mut LastPage::default();
        let requests = [(false, Some(0)), (false, Some(0)), (true, Some(1)), (false, None)];
        let fates = requests.map(|(is_broken, received)| settle(page, is_broken, received));
        assert_eq!(fates, [Received, Fate::WantedAgain, Received, Lost]);
        assert_eq!(
            [None, Some(0), Some(1)].map(|it| page.check(it).is_ok()),
            [false, false, true]
        );
    }
}
