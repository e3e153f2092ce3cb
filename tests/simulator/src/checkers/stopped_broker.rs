//! An operator's unclean election never has to wait for a broker that the controller has just let stop.

use metadata::Controller;
use model::BrokerId;
use protocol::messages::broker_heartbeat_request::BrokerHeartbeatRequest;
use protocol::messages::elect_leaders_request::ElectLeadersRequest;

/// Checks the controller after a heartbeat that asks to stop. The election is only decided, and its records are dropped.
pub(crate) fn check(controller: &Controller, heartbeat: &BrokerHeartbeatRequest) {
    let id = BrokerId::new(heartbeat.broker_id);
    let broker = controller.image().cluster.broker(id);
    if !broker.is_some_and(|it| it.fenced && it.epoch.get() == heartbeat.broker_epoch) {
        return;
    }
    let request = ElectLeadersRequest {
        election_type: 1,
        topic_partitions: None,
        ..Default::default()
    };
    let outcome = controller.elect_leaders(&request).expect("the election type exists");
    let results = outcome.response.replica_election_results;
    let results = results.iter().flat_map(|topic| &topic.partition_result);
    for refusal in results.filter_map(|it| it.error_message.as_deref()) {
        assert!(
            !refusal.starts_with(&format!("Broker {id} ")),
            "an unclean election waits for a broker that has stopped: {refusal}"
        );
    }
}
