//! Watches the cluster beside which a worker runs: its brokers, its topics, and the settings of the internal ones.
//!
//! Kafka sends a client no changes, so the worker polls. It reads all topics, because the runtime takes one that its layout
//! lacks for deleted.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use client::admin::{ConfigChange, ConfigResource, NewTopic};
use client::{CallContext, Client, Error, Node};
use deployment::placement::Placement;
use deployment::records::{DEPLOYMENTS_TOPIC, PLUGINS_TOPIC};
use deployment::report::TASKS_TOPIC;
use model::causes::describe;
use model::{BrokerId, ErrorCode, TopicName};
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use super::WorkerError;
use super::placement::{GroupPlacement, MESSAGE_BYTES_KEY, SEGMENT_BYTES_KEY, Topics};
use crate::changes::check_transactions;
use crate::{reporter, topic_limits};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The pause while a worker starts.
const START_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// In a large cluster, the pause is this many times as long as reading the metadata.
const PAUSE_FACTOR: u32 = 20;
/// How often the settings of known topics and brokers are read again.
const SETTINGS_INTERVAL: Duration = Duration::from_secs(30);
const POLICY_KEY: &str = "cleanup.policy";
const OFFSETS_TOPIC: &str = "__consumer_offsets";

pub(super) type Settings = &'static [(&'static str, &'static str)];

const OF_CHANGES: Settings = &[(POLICY_KEY, "compact"), (MESSAGE_BYTES_KEY, "1114112")];
/// The settings that a Millstream controller would fill in.
pub(super) const INTERNAL_TOPICS: [(&str, Settings); 4] = [
    (PLUGINS_TOPIC, OF_CHANGES),
    (DEPLOYMENTS_TOPIC, OF_CHANGES),
    (TASKS_TOPIC, &reporter::TOPIC_CONFIGS),
    (
        "__millstream_requests",
        &[
            (POLICY_KEY, "delete"),
            (MESSAGE_BYTES_KEY, "8388608"),
            ("retention.bytes", "-1"),
            ("retention.ms", "3600000"),
            ("segment.ms", "3600000"),
        ],
    ),
];

/// Waits until all brokers are known to run Apache Kafka, and writes nothing before that. Returns the address of this machine.
pub(super) async fn connect(client: &Client, placement: &GroupPlacement) -> Result<IpAddr, WorkerError> {
    let mut checked = BTreeSet::new();
    loop {
        let brokers = client.live_nodes(&CallContext::node()).await;
        let error = match brokers {
            Err(error) => describe(&error),
            Ok(brokers) => {
                check_brokers(client, &brokers, &mut checked).await?;
                match (brokers.iter().find(|it| !checked.contains(&it.id)), brokers.first()) {
                    (Some(silent), _) => format!("broker {silent} does not answer"),
                    (None, None) => "the cluster has no running broker".to_owned(),
                    (None, Some(first)) => match client.connector().local_ip(&first.address()).await {
                        Ok(ip) => return Ok(ip),
                        Err(error) => format!("cannot connect to broker {first}: {error}"),
                    },
                }
            }
        };
        placement.note_error(&error);
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns when a Millstream broker has joined the cluster. It would run the tasks of the partitions that it comes to lead.
pub(super) async fn watch_brokers(client: &Client) -> WorkerError {
    let (mut checked, mut since) = (BTreeSet::new(), Instant::now());
    loop {
        sleep(POLL_INTERVAL).await;
        if since.elapsed() > SETTINGS_INTERVAL {
            (checked, since) = (BTreeSet::new(), Instant::now());
        }
        // The heartbeats show a cluster that does not answer.
        let brokers = client.live_nodes(&CallContext::node()).await.unwrap_or_default();
        if let Err(failure) = check_brokers(client, &brokers, &mut checked).await {
            return failure;
        }
    }
}

/// `checked` are the brokers that are known to run Kafka. One that has been away may have returned as Millstream.
async fn check_brokers(client: &Client, brokers: &[Node], checked: &mut BTreeSet<BrokerId>) -> Result<(), WorkerError> {
    checked.retain(|id| brokers.iter().any(|it| it.id == *id));
    for broker in brokers {
        if checked.contains(&broker.id) {
            continue;
        }
        match client.runs_millstream(&CallContext::node(), broker).await {
            Some(true) => return Err(WorkerError::MillstreamBroker(broker.id)),
            Some(false) => checked.extend([broker.id]),
            None => {}
        }
    }
    Ok(())
}

/// Keeps the placement's topics current.
pub(super) async fn follow_topics(client: &Client, placement: &GroupPlacement) -> Infallible {
    let (mut requests, mut settings_read_at) = (placement.requested.subscribe(), Instant::now());
    let mut repairs = Repairs::default();
    loop {
        let (request, start) = (*requests.borrow_and_update(), Instant::now());
        let is_requested = request > *placement.refreshed.borrow();
        let reads_all_settings = is_requested || settings_read_at.elapsed() > SETTINGS_INTERVAL;
        let mut outcome = read_topics(client, placement, &repairs, reads_all_settings).await;
        let pause = (start.elapsed() * PAUSE_FACTOR).clamp(POLL_INTERVAL, SETTINGS_INTERVAL);
        if outcome.is_ok() {
            placement.refreshed.send_replace(request);
            if reads_all_settings {
                settings_read_at = start;
            }
            outcome = prepare(client, placement, &mut repairs).await;
        }
        let pause = match outcome {
            Ok(()) if placement.state().is_prepared => pause,
            Ok(()) => START_POLL_INTERVAL,
            Err(error) => {
                // Without a membership, the group's own error says more.
                if placement.state().is_member() {
                    placement.note_error(&describe(&error));
                }
                POLL_INTERVAL
            }
        };
        // Both a request and the end of the pause start the next round.
        let _ = timeout(pause, requests.changed()).await;
    }
}

async fn read_topics(
    client: &Client,
    placement: &GroupPlacement,
    repairs: &Repairs,
    reads_all_settings: bool,
) -> Result<(), Error> {
    let (context, known) = (CallContext::node(), placement.state().topics);
    let (mut topics, mut unread) = (Topics::default(), Vec::new());
    for topic in client.list_topics(&context).await? {
        let name = topic.name.to_string();
        let is_same = known.by_name.get(&name).is_some_and(|it| it.id == topic.id);
        // A repair of an internal topic must show in the next round.
        let is_kept = is_same && !reads_all_settings && !repairs.is_needed(&known, &name);
        match known.settings.get(&name).filter(|_| is_kept) {
            Some(settings) => drop(topics.settings.insert(name.clone(), settings.clone())),
            None => unread.push(topic.name.clone()),
        }
        topics.by_name.insert(name, topic);
    }
    let keys = [POLICY_KEY, MESSAGE_BYTES_KEY, SEGMENT_BYTES_KEY];
    let mut settings = client.topic_values(&context, &unread, &keys).await?;
    topics.settings.append(&mut settings);
    if topics != *known {
        placement.change(|state| state.topics = Arc::new(topics));
    }
    Ok(())
}

/// Creates and repairs the internal topics. Once the layout has them all and transactions work, the worker is prepared.
async fn prepare(client: &Client, placement: &GroupPlacement, repairs: &mut Repairs) -> Result<(), Error> {
    let state = placement.state();
    // Only the membership shows that the topic of the offsets exists, and that the worker's id is its own.
    if !state.is_member() {
        return Ok(());
    }
    let mut is_complete = true;
    for (name, settings) in INTERNAL_TOPICS {
        let topic = TopicName::new(name).expect("internal topic names are valid");
        if !state.topics.by_name.contains_key(name) {
            is_complete = false;
            create(client, topic, settings).await?;
        } else if repairs.is_needed(&state.topics, name) {
            is_complete = false;
            repairs.make(client, &state.topics, topic, settings).await?;
        }
    }
    if is_complete && !state.is_prepared {
        check_transactions(client, placement.node()).await?;
        placement.change(|state| state.is_prepared = true);
    }
    Ok(())
}

/// Kafka creates a topic with its defaults when any client asks for it. Retention would then delete the deployments.
#[derive(Default)]
struct Repairs {
    /// The topics whose batches the cluster does not allow to be larger.
    at_limit: BTreeSet<String>,
}

impl Repairs {
    fn is_needed(&self, topics: &Topics, name: &str) -> bool {
        let internal = INTERNAL_TOPICS.into_iter().filter(|(internal, _)| *internal == name);
        let mut wanted = internal.flat_map(|(_, settings)| settings);
        wanted.any(|&(key, wanted)| match (key, topics.setting(name, key)) {
            (POLICY_KEY, Some(found)) => found != wanted,
            (MESSAGE_BYTES_KEY, Some(found)) => {
                found.parse::<u32>().ok() < wanted.parse::<u32>().ok() && !self.at_limit.contains(name)
            }
            _ => false,
        })
    }

    /// Each key has its own request, because a cluster may refuse some. Only the cleanup policy is essential.
    async fn make(
        &mut self,
        client: &Client,
        topics: &Topics,
        name: TopicName,
        settings: Settings,
    ) -> Result<(), Error> {
        warn!(topic = %name, "restoring the settings of an internal topic");
        let resource = ConfigResource::Topic(name.clone());

        for &(key, value) in settings {
            if topics.setting(name.as_str(), key) == Some(value) {
                continue;
            }
            let change = [ConfigChange::Set(key.to_owned(), value.to_owned())];
            match client
                .alter_configs(&CallContext::node(), &resource, &change, false)
                .await
            {
                Err(Error::Refused { code, message, .. }) if key == POLICY_KEY && !code.is_retriable() => {
                    let what = format!("topic {name} needs {key}={value}, but the cluster refuses that change");
                    return Err(Error::Refused { what, code, message });
                }
                Err(error) if topic_limits::is_limit(&error) || error.code() == ErrorCode::TopicAuthorizationFailed => {
                    warn!(topic = %name, key, value, %error, "the cluster refuses a setting; keeping the current one");
                    if key == MESSAGE_BYTES_KEY {
                        self.at_limit.insert(name.to_string());
                    }
                }
                changed => changed?,
            }
        }
        Ok(())
    }
}

/// The topic gets as many replicas as Kafka gives its own offsets. The cluster's default is often 1.
async fn create(client: &Client, name: TopicName, settings: Settings) -> Result<(), Error> {
    let context = CallContext::node();
    let offsets = TopicName::new(OFFSETS_TOPIC).expect("internal topic names are valid");
    let replicas = match client.describe_topic(&context, &offsets).await {
        // A moving partition lists both its old and its new replicas.
        Ok(offsets) => offsets.partitions.iter().map(|it| it.replicas.len()).min(),
        Err(error) if error.is_retriable() && error.code() != ErrorCode::UnknownTopicOrPartition => return Err(error),
        // Some providers hide that topic.
        Err(_) => None,
    };
    let topic = NewTopic {
        partitions: Some(1),
        replication_factor: replicas.and_then(|count| u16::try_from(count).ok()),
        configs: settings
            .iter()
            .map(|(key, value)| (key.to_string(), value.to_string()))
            .collect(),
        ..NewTopic::named(name)
    };
    match topic_limits::create(client, &context, &topic).await {
        Err(error) if error.code() != ErrorCode::TopicAlreadyExists => Err(error),
        _ => Ok(()),
    }
}
