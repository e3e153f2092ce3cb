//! Transactions are enabled by the registrations, and then keep old brokers out.

use protocol::messages::unregister_broker_request::UnregisterBrokerRequest;

use super::*;

/// The registration of a broker of this version.
pub(super) fn current(id: i32, incarnation: u8) -> BrokerRegistrationRequest {
    let mut request = registration(id, incarnation);
    for (feature, (.., greatest)) in request.features.iter_mut().zip(FeaturesImage::SERVED) {
        feature.max_supported_version = greatest;
    }
    mark_millstream_broker(&mut request);
    request
}

/// The registration of a Millstream broker without transactions.
pub(super) fn outdated(id: i32, incarnation: u8) -> BrokerRegistrationRequest {
    let mut request = current(id, incarnation);
    for feature in &mut request.features {
        if &*feature.name == FeaturesImage::TRANSACTION {
            feature.max_supported_version = 0;
        }
    }
    request
}

/// Starts a broker after all sessions have expired.
pub(super) fn start(cluster: &mut Cluster, request: &BrokerRegistrationRequest) {
    cluster.pass(10_000);
    cluster.register(request).unwrap();
    cluster.unfence(request.broker_id);
}

fn use_transactions(cluster: &mut Cluster) {
    let created = cluster.create(vec![topic("__transaction_state", 1, 1)]);
    assert_eq!(created, [(ErrorCode::None, None)]);
}

fn obstacle(cluster: &Cluster) -> String {
    cluster.image().check_transactions().unwrap_err().to_string()
}

#[test]
fn the_last_upgrade_enables_transactions_and_old_brokers_may_restart_until_then() {
    let mut cluster = Cluster::founded();
    for id in 0..3 {
        start(&mut cluster, &outdated(id, 1));
    }
    // Any client could create the topic in the old version.
    use_transactions(&mut cluster);
    assert!(obstacle(&cluster).contains("until brokers 0, 1, 2 are upgraded"));
    start(&mut cluster, &current(0, 2));
    start(&mut cluster, &current(1, 2));
    start(&mut cluster, &outdated(2, 2));
    start(&mut cluster, &outdated(1, 3));
    assert!(obstacle(&cluster).contains("until brokers 1, 2 are upgraded"));
    start(&mut cluster, &current(1, 4));
    start(&mut cluster, &current(2, 4));
    assert_eq!(cluster.image().check_transactions(), Ok(()));
}

#[test]
fn a_fenced_old_broker_counts_until_it_is_unregistered() {
    let mut cluster = Cluster::founded();
    start(&mut cluster, &current(0, 1));
    start(&mut cluster, &outdated(7, 1));
    cluster.fence(7);
    let text = obstacle(&cluster);
    assert!(text.contains("until broker 7 is upgraded") && text.contains("`millstream cluster unregister 7`"));
    let mut loaded = Replay::default();
    for record in cluster.image().records() {
        loaded.record(&record).unwrap();
    }
    assert_eq!(loaded.image().check_transactions().unwrap_err().to_string(), text);
    let request = UnregisterBrokerRequest {
        broker_id: 7,
        ..UnregisterBrokerRequest::default()
    };
    cluster
        .op(|controller, _| controller.unregister_broker(&request))
        .unwrap();
    assert_eq!(cluster.image().check_transactions(), Ok(()));
}

#[test]
fn an_old_broker_is_refused_once_transactions_are_in_use() {
    let mut cluster = Cluster::founded();
    start(&mut cluster, &current(0, 1));
    start(&mut cluster, &outdated(0, 2));
    start(&mut cluster, &current(0, 3));
    use_transactions(&mut cluster);
    cluster.pass(10_000);
    for request in [outdated(0, 4), outdated(1, 1)] {
        let refusal = cluster.register(&request).unwrap_err();
        assert_eq!(refusal.code, ErrorCode::UnsupportedVersion);
        assert!(refusal.to_string().contains("The cluster uses transactions"));
    }
    start(&mut cluster, &current(1, 1));
    assert_eq!(cluster.image().check_transactions(), Ok(()));
}

#[test]
fn kafka_brokers_take_markers_even_if_they_do_not_know_the_feature() {
    let mut cluster = Cluster::with_brokers(1);
    let mut record = cluster.image().cluster.broker(BrokerId::new(0)).unwrap().to_record();
    record.broker_id = 1;
    record.features.retain(|it| &*it.name == MetadataVersion::FEATURE);
    cluster.append(Outcome {
        records: vec![record.into()],
        response: (),
    });
    assert_eq!(cluster.image().cluster.brokers.len(), 2);
    assert_eq!(cluster.image().check_transactions(), Ok(()));
}
