//! Restarts, duplicates, replaced disks and the removal of brokers.

use protocol::messages::unregister_broker_request::UnregisterBrokerRequest;

use super::elections::{UNCLEAN, elect};
use super::in_sync::{set_in_sync, three};
use super::*;

fn at_port(port: u16, request: BrokerRegistrationRequest) -> BrokerRegistrationRequest {
    let listener = broker_registration_request::Listener {
        port,
        ..Default::default()
    };
    BrokerRegistrationRequest {
        listeners: vec![listener],
        ..request
    }
}

fn with_new_disk(request: BrokerRegistrationRequest) -> BrokerRegistrationRequest {
    BrokerRegistrationRequest {
        log_dirs: vec![Uuid::from_bytes([9; 16])],
        ..request
    }
}

fn restart(cluster: &mut Cluster, request: &BrokerRegistrationRequest) {
    cluster.pass(9_000);
    cluster.register(request).unwrap();
    cluster.unfence(request.broker_id);
}

#[test]
fn a_restart_is_accepted_at_once_and_a_twin_is_not() {
    let mut cluster = Cluster::founded();
    restart(&mut cluster, &at_port(1, registration(0, 1)));
    cluster.fail_over();
    let replaced_disk = with_new_disk(at_port(1, registration(0, 3)));
    assert!(cluster.register(&at_port(2, registration(0, 2))).is_err());
    assert!(cluster.register(&replaced_disk).is_err());
    assert!(cluster.register(&at_port(1, registration(0, 2))).is_ok());
    assert!(
        cluster.register(&at_port(1, registration(0, 1))).is_err(),
        "a delayed request"
    );
    cluster.pass(3_000);
    assert!(cluster.register(&replaced_disk).is_ok());
}

#[test]
fn a_clone_is_refused_while_the_original_sends_heartbeats() {
    let mut cluster = Cluster::founded();
    restart(&mut cluster, &at_port(1, registration(0, 1)));
    let clone = at_port(1, registration(0, 2));
    for _ in 0..10 {
        cluster.pass(2_000);
        let refusal = cluster.register(&clone).unwrap_err();
        assert_eq!(refusal.code, ErrorCode::DuplicateBrokerRegistration);
        cluster.unfence(0);
    }
    cluster.pass(3_000);
    assert!(cluster.register(&clone).is_ok());
}

#[test]
fn a_broker_at_a_new_address_waits_until_no_leader_can_be_in_another_cluster() {
    for is_copy in [true, false] {
        let mut cluster = Cluster::founded();
        restart(&mut cluster, &at_port(1, registration(0, 1)));
        cluster.fence(0);
        cluster.join(1);
        cluster.fail_over();

        let moved = at_port(2, registration(0, 2));
        assert_eq!(cluster.register(&moved).unwrap_err().code, ErrorCode::RequestTimedOut);
        if is_copy {
            cluster.fence(1);
        } else {
            cluster.unfence(1);
        }
        assert!(cluster.register(&moved).is_ok());
    }
}

#[test]
fn the_id_of_a_stopped_broker_is_free_at_once() {
    for fails_over in [false, true] {
        let mut cluster = Cluster::with_brokers(1);
        cluster
            .heartbeat(&BrokerHeartbeatRequest {
                want_shut_down: true,
                ..cluster.alive(0)
            })
            .unwrap();
        if fails_over {
            cluster.fail_over();
        }
        assert!(cluster.register(&with_new_disk(registration(0, 2))).is_ok());
    }
}

#[test]
fn a_new_controller_fences_only_a_broker_whose_session_has_ended() {
    let mut cluster = Cluster::with_brokers(2);
    cluster.controller.options.local_broker = Some(BrokerId::new(0));
    cluster.fail_over();
    let id = BrokerId::new(1);
    for (epoch_of, fenced) in [(0, None), (1, Some(id))] {
        let epoch = cluster.image().cluster.broker(BrokerId::new(epoch_of)).unwrap().epoch;
        cluster.controller.end_session(id, epoch);
        assert_eq!(
            cluster.controller.fence_stale_broker(cluster.now).map(|it| it.response),
            fenced
        );
    }
}

#[test]
fn after_a_crash_of_all_brokers_a_replica_that_was_in_sync_leads() {
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let mut cluster = three();
        set_in_sync(&mut cluster, &[0, 2]);
        for id in order {
            restart(&mut cluster, &registration(id, 2));
        }
        assert_ne!(cluster.partition("t", 0).leader.unwrap().get(), 1, "{order:?}");
    }
}

#[test]
fn a_replaced_disk_joins_the_in_sync_replicas_but_does_not_lead_and_the_last_leader_is_remembered() {
    let mut cluster = three();
    cluster.fence(2);
    restart(&mut cluster, &with_new_disk(registration(1, 2)));
    assert_eq!(set_in_sync(&mut cluster, &[0, 1]), ErrorCode::None);
    cluster.fence(0);
    assert_eq!(
        elect(&mut cluster, UNCLEAN, None),
        [ErrorCode::EligibleLeadersNotAvailable]
    );
    cluster.fence(1);
    assert_eq!(
        cluster.state("t", 0),
        "leader None isr [] elr [0, 1] last [0] Recovered epochs 1 5"
    );
    restart(&mut cluster, &registration(0, 2));
    assert_eq!(cluster.partition("t", 0).leader, Some(BrokerId::new(0)));
}

#[test]
fn a_replica_that_never_reported_its_directory_does_not_lead_from_a_new_disk() {
    let mut cluster = Cluster::with_brokers(1);
    let mut two_directories = registration(1, 1);
    two_directories.log_dirs.push(Uuid::from_bytes([8; 16]));
    restart(&mut cluster, &two_directories);
    cluster.create(vec![topic("t", 1, 2)]);
    cluster.fence(0);
    restart(&mut cluster, &with_new_disk(registration(1, 2)));
    assert_eq!(cluster.partition("t", 0).leader, None);
}

#[test]
fn an_unregistered_broker_is_neither_in_sync_nor_eligible() {
    let mut cluster = three();
    cluster.fence(2);
    let request = UnregisterBrokerRequest::default();
    cluster
        .op(|controller, _| controller.unregister_broker(&request))
        .unwrap();
    assert_eq!(
        cluster.state("t", 0),
        "leader Some(1) isr [1] elr [] last [] Recovered epochs 1 2"
    );
    assert_eq!(
        cluster.controller.unregister_broker(&request).unwrap_err().code,
        ErrorCode::BrokerIdNotRegistered
    );
}

#[test]
fn only_a_millstream_broker_may_serve_less_than_the_finalized_levels() {
    let mut cluster = Cluster::founded();
    let mut request = registration(0, 1);
    for (feature, (.., greatest)) in request.features.iter_mut().zip(FeaturesImage::SERVED) {
        feature.max_supported_version = greatest;
    }
    assert_eq!(
        cluster.register(&request).unwrap_err().code,
        ErrorCode::UnsupportedVersion
    );
    mark_millstream_broker(&mut request);
    assert!(cluster.register(&request).is_ok());
}
