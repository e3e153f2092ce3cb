//! Appends what the store has decided, on the condition that nobody has written since. After a conflict, it decides again.

use std::sync::Arc;
use std::time::Duration;

use client::conditional::{Append, ConditionalBatch};
use client::{CallContext, Topic};
use model::causes::describe;
use model::record_batch::{BatchBuilder, BatchOptions};
use model::{BrokerId, ErrorCode, Offset, TopicId};
use schemas::SchemaKey;
use schemas::store::{Candidate, Change, Code, Error, Record, Store, TOPIC, Version};
use tokio::time::{Instant, timeout};
use tracing::debug;

use crate::registry::{Registry, Wanted, partition};

const WRITE_WAIT_MAX: Duration = Duration::from_secs(25);
const PERMISSION_LIFETIME: Duration = Duration::from_secs(1);
/// A broker that does not answer must not stop all writes.
const GROUPS_WAIT_MAX: Duration = Duration::from_secs(1);
/// The protocol type of the group in which Confluent's registry elects its writer.
const REGISTRY_PROTOCOL: &str = "sr";
const CLEANUP_POLICY: &str = "cleanup.policy";

/// The finding that this node may write, which takes several requests.
pub(crate) struct Permission {
    topic: (TopicId, Option<BrokerId>),
    until: Instant,
}

impl Registry {
    /// A worker passes it on to the registry of its cluster.
    ///
    /// # Errors
    /// See [`Registry::change`].
    pub async fn register(self: &Arc<Self>, subject: String, candidate: Candidate) -> Result<Version, Error> {
        let Some(remote) = &self.remote else {
            return self.change(move |store| store.register(&subject, &candidate)).await;
        };
        let id = Box::pin(remote.register(&subject, &candidate)).await?;
        let store = self.load(&[Wanted::Subject(subject.clone())]).await?;
        let found = store
            .holders(SchemaKey::Id(id), &subject)
            .find(|it| *it.subject == subject && !it.is_deleted);
        let lost = || {
            Code::Timeout.because(format!(
                "the schema registry does not list schema {id} under subject {subject} yet"
            ))
        };
        found.cloned().ok_or_else(lost)
    }

    /// Returns once the change is committed, and this node has applied it.
    ///
    /// # Errors
    /// That of the decision. With [`Code::Timeout`], the change may have been made.
    pub async fn change<T: Send + 'static>(
        self: &Arc<Self>,
        decide: impl Fn(&Store) -> Result<Change<T>, Error> + Send + Sync + 'static,
    ) -> Result<T, Error> {
        let decide = Arc::new(decide);
        let changing = async {
            let mut permission = self.permission.lock().await;
            loop {
                let decide = decide.clone();
                self.catch_up().await?;
                let (Change { records, answer }, offset) = self.examine_as_it_is(move |store| decide(store)).await?;
                if records.is_empty() || self.append(&mut permission, offset, &records).await? == Append::Committed {
                    return Ok(answer);
                }
            }
        };
        let late = || {
            Code::Timeout.because(format!(
                "topic {TOPIC} has not confirmed the change in time; repeat the request"
            ))
        };
        timeout(WRITE_WAIT_MAX, changing).await.map_err(|_| late())?
    }

    async fn append(
        &self,
        permission: &mut Option<Permission>,
        offset: Offset,
        records: &[Record],
    ) -> Result<Append, Error> {
        let (context, partition) = (CallContext::node(), partition());
        self.client.ensure_topic(&partition.topic).await.map_err(failed)?;
        let topic = self
            .client
            .describe_topic(&context, &partition.topic)
            .await
            .map_err(failed)?;
        let led = (topic.id, topic.partitions.first().and_then(|it| it.leader));
        if !permission
            .as_ref()
            .is_some_and(|it| it.topic == led && Instant::now() < it.until)
        {
            self.check_topic(&topic).await?;
            self.check_other_registries().await?;
            *permission = Some(Permission {
                topic: led,
                until: Instant::now() + PERMISSION_LIFETIME,
            });
        }
        let (mut builder, now) = (BatchBuilder::new(BatchOptions::default()), client::clock::now());
        let too_large = || Code::TooLarge.because("the change does not fit into one batch");
        for Record { key, value } in records {
            builder
                .append(now, Some(key), value.as_deref(), &[])
                .map_err(|_| too_large())?;
        }
        let batch = ConditionalBatch {
            partition,
            topic_id: topic.id,
            offset,
            batch: builder.build().map_err(|_| too_large())?,
        };
        let appended = self.client.append_at(&context, &batch).await.map_err(failed)?;
        if appended == Append::Committed {
            self.progress.catch_up(offset.plus(records.len() as i64)).await;
        }
        Ok(appended)
    }

    async fn check_topic(&self, topic: &Topic) -> Result<(), Error> {
        let (context, refused) = (CallContext::node(), |reason: String| {
            Err(Code::NotPermitted.because(reason))
        });
        if topic.partitions.len() != 1 {
            return refused(format!(
                "topic {TOPIC} has {} partitions, but the registry needs exactly one",
                topic.partitions.len()
            ));
        }
        let values = self
            .client
            .topic_values(&context, std::slice::from_ref(&topic.name), &[CLEANUP_POLICY])
            .await
            .map_err(failed)?;
        if values
            .get(TOPIC)
            .and_then(|it| it.get(CLEANUP_POLICY))
            .is_none_or(|it| it != "compact")
        {
            return refused(format!(
                "topic {TOPIC} would delete old schemas; set its {CLEANUP_POLICY} to compact"
            ));
        }
        let leader = topic.partitions[0]
            .leader
            .filter(|it| Some(*it) != self.client.local_id());
        let nodes = self.client.nodes(&context).await.map_err(failed)?;
        let Some(leader) = nodes.iter().find(|it| Some(it.id) == leader) else {
            return Ok(());
        };
        match self.client.runs_millstream(&context, leader).await {
            Some(true) => Ok(()),
            Some(false) => refused(format!(
                "broker {} leads topic {TOPIC} and runs Apache Kafka, which could give one id to two schemas; move that topic to Millstream brokers",
                leader.id
            )),
            None => Err(Code::Timeout.because(format!(
                "broker {}, the leader of topic {TOPIC}, does not answer",
                leader.id
            ))),
        }
    }

    /// Confluent's registry writes without a condition, and gives out ids from its own memory.
    async fn check_other_registries(&self) -> Result<(), Error> {
        let Ok(Ok(groups)) = timeout(GROUPS_WAIT_MAX, self.client.list_groups(&CallContext::node())).await else {
            debug!("cannot list the groups to look for another schema registry");
            return Ok(());
        };
        match groups
            .iter()
            .find(|it| it.protocol_type == REGISTRY_PROTOCOL && !["Empty", "Dead"].contains(&it.state.as_str()))
        {
            Some(group) => Err(Code::NotPermitted.because(format!(
                "another schema registry writes to topic {TOPIC}, as group {}; stop it, or send changes to it",
                group.id
            ))),
            None => Ok(()),
        }
    }
}

fn failed(error: client::Error) -> Error {
    let code = match error.code() {
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => Code::TooLarge,
        _ if error.is_retriable() => Code::Timeout,
        _ => Code::Storage,
    };
    code.because(format!(
        "the schema registry cannot write to topic {TOPIC}: {}",
        describe(&error)
    ))
}
