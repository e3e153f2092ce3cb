//! Tests of the request counts and of the table of clients.

use super::clients::CLIENTS_MAX;
use super::*;

fn connect(listener: &ListenerMetrics) -> ConnectionMetrics {
    listener.connection(SocketAddr::from(([127, 0, 0, 1], 1)))
}

fn produce(client_id: &str, received: Instant) -> RequestIdentity {
    RequestIdentity {
        api_key: ApiKey::Produce,
        version: 3,
        correlation_id: 1,
        client_id: client_id.into(),
        size_bytes: 100,
        received,
    }
}

fn requests(count: u64) -> Traffic {
    Traffic {
        requests: count,
        request_bytes: 100 * count,
        response_bytes: 10 * count,
    }
}

fn requests_of(clients: &Clients, id: &str) -> Option<u64> {
    let found = clients.busiest().into_iter().find(|(it, _)| it == id);
    found.map(|(_, traffic)| traffic.requests)
}

fn full_table(count: u64, now: Instant) -> Clients {
    let mut clients = Clients::default();
    (0..CLIENTS_MAX).for_each(|number| clients.add(&number.to_string(), requests(count), now));
    clients
}

#[test]
fn each_request_counts_once_whether_its_connection_is_open_or_closed() {
    let (listener, start) = (ListenerMetrics::new("A"), Instant::now());
    let (one, other) = (connect(&listener), connect(&listener));
    one.completed(&produce("a", start), 10, start + Duration::from_millis(1));
    assert_eq!(listener.figures().connections, 2);
    one.completed(&produce("a", start), 10, start + Duration::from_millis(2));
    one.completed(&produce("b", start), 10, start + Duration::from_secs(99));
    other.completed(&produce("a", start), 10, start);
    drop(one);
    let figures = listener.figures();
    let api = &figures.apis[&ApiKey::Produce];
    assert_eq!((figures.connections, api.traffic), (1, requests(4)));
    assert_eq!(api.buckets, [1, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
    assert_eq!(api.duration_micros, 99_003_000);
    assert_eq!(
        figures.clients[..2],
        [("a".into(), requests(3)), ("b".into(), requests(1))]
    );
}

#[test]
fn a_busy_client_with_short_connections_enters_a_full_table() {
    let now = Instant::now();
    let mut clients = full_table(10, now);
    (0..50).for_each(|_| clients.add("busy", requests(1), now));
    assert_eq!(clients.busiest().len(), CLIENTS_MAX + 1);
    assert_eq!(
        ["(other)", "busy"].map(|id| requests_of(&clients, id)),
        [Some(10), Some(40)]
    );
}

#[test]
fn many_idle_ids_do_not_replace_a_busy_one() {
    let (mut clients, now) = (Clients::default(), Instant::now());
    clients.add("busy", requests(100), now);
    (0..10 * CLIENTS_MAX).for_each(|number| clients.add(&number.to_string(), requests(1), now));
    assert_eq!(clients.busiest().len(), CLIENTS_MAX + 1);
    assert_eq!(requests_of(&clients, "busy"), Some(100));
}

#[test]
fn a_client_that_was_busy_long_ago_makes_room() {
    let now = Instant::now();
    let mut clients = full_table(1_000_000, now);
    clients.add("new", requests(1), now + Duration::from_secs(3600));
    assert_eq!(requests_of(&clients, "new"), Some(1));
}

#[test]
fn the_log_takes_a_limited_number_of_refusals_in_each_period() {
    let (mut totals, start) = (Totals::default(), Instant::now());
    for now in [start, start + LOG_PERIOD] {
        let logged = (0..1000).filter(|_| totals.may_log(now)).count();
        assert_eq!(logged, LOGGED_REFUSALS_MAX);
    }
}
