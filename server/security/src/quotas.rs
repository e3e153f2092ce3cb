//! Client quotas (KIP-13, KIP-124, KIP-599, KIP-612): which one applies to a caller, and how long the caller must wait.
//!
//! A meter is a token bucket that holds one window's worth of its quota. Work is charged after it was accepted, so a meter can go
//! into debt. The caller then waits until that is paid.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use model::Monotonic;

/// The entity types of Kafka's requests.
pub const USER: &str = "user";
pub const CLIENT_ID: &str = "client-id";
pub const IP: &str = "ip";

/// Clients choose their ids. Beyond this many meters, the new ids of a user share one, and beyond twice as many, all new ones do.
const METERS_MAX: usize = 50_000;
/// Client ids that differ only after this many bytes share a meter.
const CLIENT_ID_BYTES_MAX: usize = 128;
const PRUNE_INTERVAL: Duration = Duration::from_secs(10);
/// A waiting connection keeps its socket. It waits again after its next request if it is still in debt.
const DELAY_MAX: Duration = Duration::from_secs(300);
/// As in Kafka, so that heartbeats still pass.
const REQUEST_TIME_DELAY_MAX: Duration = Duration::from_secs(1);

/// What a quota limits, each second.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum QuotaKind {
    ProducedBytes,
    FetchedBytes,
    /// Hundredths of a second of one thread.
    RequestTime,
    /// Partitions that are created or deleted.
    Mutations,
    Connections,
}

impl QuotaKind {
    pub const ALL: [QuotaKind; 5] = [
        QuotaKind::ProducedBytes,
        QuotaKind::FetchedBytes,
        QuotaKind::RequestTime,
        QuotaKind::Mutations,
        QuotaKind::Connections,
    ];

    #[must_use]
    pub const fn key(self) -> &'static str {
        match self {
            QuotaKind::ProducedBytes => "producer_byte_rate",
            QuotaKind::FetchedBytes => "consumer_byte_rate",
            QuotaKind::RequestTime => "request_percentage",
            QuotaKind::Mutations => "controller_mutation_rate",
            QuotaKind::Connections => "connection_creation_rate",
        }
    }

    #[must_use]
    pub fn from_key(key: &str) -> Option<Self> {
        QuotaKind::ALL.into_iter().find(|it| it.key() == key)
    }

    /// How many seconds of unused quota a caller can spend at once.
    const fn window_seconds(self) -> f64 {
        match self {
            QuotaKind::Connections => 1.0,
            _ => 10.0,
        }
    }
}

/// What an entity says about one of its types.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Name<'a> {
    Exact(&'a str),
    /// Each name without an entry of its own.
    Default,
    /// All names together.
    Absent,
}

#[derive(Clone, Default, PartialEq, Debug)]
struct ByName<T> {
    exact: BTreeMap<String, T>,
    default: T,
    absent: T,
}

impl<T: Default> ByName<T> {
    fn entry(&mut self, name: Name<'_>) -> &mut T {
        match name {
            Name::Exact(name) => self.exact.entry(name.to_owned()).or_default(),
            Name::Default => &mut self.default,
            Name::Absent => &mut self.absent,
        }
    }

    /// The most specific comes first. Each has the name by which its meters differ.
    fn matching<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a T, Option<&'a str>)> {
        let exact = self.exact.get(name).map(|it| (it, Some(name)));
        exact
            .into_iter()
            .chain([(&self.default, Some(name)), (&self.absent, None)])
    }
}

/// The cluster's quotas, by user or address, and then by client id.
#[derive(Clone, Default, PartialEq, Debug)]
pub struct QuotaTable(BTreeMap<QuotaKind, ByName<ByName<Option<f64>>>>);

impl QuotaTable {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// For [`QuotaKind::Connections`], `user` is an address.
    pub fn insert(&mut self, kind: QuotaKind, user: Name<'_>, client_id: Name<'_>, rate: f64) {
        let address = match user {
            Name::Exact(text) if kind == QuotaKind::Connections => text.parse().ok().map(address_name),
            _ => None,
        };
        let user = address.as_deref().map_or(user, Name::Exact);
        if rate > 0.0 {
            *self.0.entry(kind).or_default().entry(user).entry(client_id) = Some(rate);
        }
    }

    /// The most specific of Kafka's eight combinations of user, client id and defaults.
    #[must_use]
    pub fn find(&self, kind: QuotaKind, user: &str, client_id: &str) -> Option<Quota> {
        let caller = user;
        self.0.get(&kind)?.matching(user).find_map(|(clients, user)| {
            clients.matching(client_id).find_map(|(rate, client_id)| {
                let rate = (*rate)?;
                let client_id = client_id.map(|it| it[..it.floor_char_boundary(CLIENT_ID_BYTES_MAX)].to_owned());
                let (meter, caller) = ((kind, user.map(str::to_owned), client_id), caller.to_owned());
                Some(Quota { meter, rate, caller })
            })
        })
    }
}

/// The name of an address in a [`QuotaTable`].
#[must_use]
pub fn address_name(address: IpAddr) -> String {
    address.to_canonical().to_string()
}

type MeterKey = (QuotaKind, Option<String>, Option<String>);

/// The quota that applies to a caller, and the meter that counts for it.
#[derive(Clone, PartialEq, Debug)]
pub struct Quota {
    meter: MeterKey,
    rate: f64,
    caller: String,
}

impl Quota {
    #[must_use]
    pub fn kind(&self) -> QuotaKind {
        self.meter.0
    }

    #[must_use]
    pub fn rate(&self) -> f64 {
        self.rate
    }

    /// The amount that a caller can spend at once.
    #[must_use]
    pub fn burst(&self) -> f64 {
        self.rate * self.kind().window_seconds()
    }
}

struct Meter {
    /// What is not yet paid. A debt is the part beyond the quota's burst.
    spent: f64,
    rate: f64,
    updated_at: Monotonic,
}

impl Meter {
    fn spent_at(&self, now: Monotonic) -> f64 {
        (self.spent - now.since(self.updated_at).as_secs_f64() * self.rate).max(0.0)
    }
}

/// What the callers of one node have spent.
#[derive(Default)]
pub struct Meters {
    meters: BTreeMap<MeterKey, Meter>,
    pruned_at: Monotonic,
}

impl Meters {
    /// Returns how long the caller must wait. An amount of 0 only asks, and a negative one refunds.
    pub fn charge(&mut self, quota: &Quota, amount: f64, now: Monotonic) -> Duration {
        if now.since(self.pruned_at) >= PRUNE_INTERVAL {
            self.meters.retain(|_, meter| meter.spent_at(now) > 0.0);
            self.pruned_at = now;
        }
        let has_room = |key: &MeterKey, count_max| self.meters.len() < count_max || self.meters.contains_key(key);
        let key = if has_room(&quota.meter, METERS_MAX) {
            quota.meter.clone()
        } else {
            let of_caller = Some((quota.kind(), Some(quota.caller.clone()), Some(String::new())));
            of_caller
                .filter(|it| has_room(it, 2 * METERS_MAX))
                .unwrap_or((quota.kind(), None, None))
        };
        let (rate, updated_at) = (quota.rate, now);
        let meter = self.meters.entry(key).or_insert(Meter {
            spent: 0.0,
            rate,
            updated_at,
        });
        let mut spent = (meter.spent_at(now) + amount).max(0.0);
        if quota.kind() == QuotaKind::RequestTime {
            spent = spent.min(quota.burst() + rate * REQUEST_TIME_DELAY_MAX.as_secs_f64());
        }
        *meter = Meter {
            spent,
            rate,
            updated_at,
        };
        Duration::from_secs_f64(((spent - quota.burst()) / rate).clamp(0.0, DELAY_MAX.as_secs_f64()))
    }
}

#[cfg(test)]
mod tests {
    use super::Name::{Absent, Default, Exact};
    use super::QuotaKind::ProducedBytes;
    use super::*;

    fn table(entries: &[(Name<'_>, Name<'_>, f64)]) -> QuotaTable {
        let mut table = QuotaTable::default();
        for &(user, client_id, rate) in entries {
            table.insert(ProducedBytes, user, client_id, rate);
        }
        table
    }

    fn quota(table: &QuotaTable, user: &str, client_id: &str) -> Quota {
        table.find(ProducedBytes, user, client_id).unwrap()
    }

    #[test]
    fn the_most_specific_of_eight_entities_applies() {
        let (ada, app) = (Exact("ada"), Exact("app"));
        let order = [
            (ada, app, 1.0),
            (ada, Default, 2.0),
            (ada, Absent, 3.0),
            (Default, app, 4.0),
            (Default, Default, 5.0),
            (Default, Absent, 6.0),
            (Absent, app, 7.0),
            (Absent, Default, 8.0),
        ];
        for first in 0..order.len() {
            assert_eq!(quota(&table(&order[first..]), "ada", "app").rate(), order[first].2);
        }
        assert_eq!(table(&order[..3]).find(ProducedBytes, "bob", "app"), None);
    }

    #[test]
    fn callers_share_a_meter_unless_the_entity_tells_them_apart() {
        for (user, client_id, shared) in [
            (Default, Absent, [true, false]),
            (Absent, Default, [false, true]),
            (Default, Default, [false, false]),
        ] {
            let table = table(&[(user, client_id, 1.0)]);
            let others = [("ada", "b"), ("bob", "a")].map(|(user, id)| quota(&table, user, id));
            assert_eq!(others.map(|it| it.meter == quota(&table, "ada", "a").meter), shared);
        }
    }

    #[test]
    fn a_caller_that_waits_gets_one_window_and_then_its_rate() {
        let quota = quota(&table(&[(Default, Absent, 1000.0)]), "ada", "");
        let (mut meters, mut now) = (Meters::default(), Monotonic::default());
        for _ in 0..1000 {
            now = now.plus(meters.charge(&quota, 110.0, now));
        }
        assert!((now.since_start().as_secs_f64() - 100.0).abs() < 0.01, "{now:?}");
    }

    #[test]
    fn a_raised_quota_covers_the_debt() {
        let [low, high] = [10.0, 1000.0].map(|rate| quota(&table(&[(Default, Absent, rate)]), "ada", ""));
        let (mut meters, now) = (Meters::default(), Monotonic::default());
        assert_eq!(meters.charge(&low, 200.0, now), Duration::from_secs(10));
        assert_eq!(meters.charge(&high, 0.0, now), Duration::ZERO);
    }

    #[test]
    fn new_client_ids_cannot_grow_the_meters_without_bound() {
        let (table, mut meters) = (table(&[(Absent, Default, 1.0)]), Meters::default());
        let charge = |id: usize| meters.charge(&quota(&table, "", &id.to_string()), 1.0, Monotonic::default());
        assert_eq!((0..METERS_MAX + 20).map(charge).last(), Some(Duration::from_secs(10)));
        assert_eq!(meters.meters.len(), METERS_MAX + 1);
        let of_another = meters.charge(&quota(&table, "bob", "new"), 1.0, Monotonic::default());
        assert_eq!(of_another, Duration::ZERO);
        meters.charge(&quota(&table, "", "a"), 0.0, Monotonic::from_millis(60_000));
        assert_eq!(meters.meters.len(), 1);
    }
}
