//! Writes a node's audit events to their topic. A node without a broker writes them to its log.

use std::sync::Arc;
use std::time::Duration;

use client::{CallContext, Client, ProduceRecord, Producer, ProducerOptions};
use model::{PartitionIndex, TopicName};
use security::audit::{AUDIT_TOPIC, Audit};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

const WRITE_INTERVAL: Duration = Duration::from_millis(200);
/// How often the same denial, and the same allowed access, is recorded.
const REFUSED_PERIOD: Duration = Duration::from_secs(60);
const ALLOWED_PERIOD: Duration = Duration::from_secs(600);
/// A leader's change takes less, so only a lasting failure is logged.
const SILENT_FAILURE_MAX: Duration = Duration::from_secs(30);
const LAST_WRITE_WAIT_MAX: Duration = Duration::from_secs(2);

pub(crate) struct AuditWriter {
    audit: Arc<Audit>,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl AuditWriter {
    pub(crate) fn start(audit: Arc<Audit>, client: Option<Client>) -> Self {
        let (stop, stopped) = oneshot::channel();
        let topic = client.map(|client| Topic {
            name: TopicName::new(AUDIT_TOPIC).expect("internal topic names are valid"),
            producer: Producer::new(client.clone(), CallContext::node(), ProducerOptions::default()),
            client,
        });
        let mut writing = Writing {
            audit: audit.clone(),
            topic,
            pending: Vec::new(),
            reported_drops: 0,
        };
        let task = tokio::spawn(async move {
            tokio::select! {
                () = writing.run() => {}
                _ = stopped => {}
            }
            writing.finish().await;
        });
        AuditWriter { audit, stop, task }
    }

    /// Writes the events so far. Those that the topic does not take in time go to the log.
    pub(crate) async fn stop(self) -> Arc<Audit> {
        drop(self.stop);
        let _ = self.task.await;
        self.audit
    }
}

/// Logs the events of the requests that were served after the writer had stopped.
pub(crate) fn log_rest(audit: &Audit) {
    audit.take().iter().for_each(|it| log(it));
}

struct Writing {
    audit: Arc<Audit>,
    topic: Option<Topic>,
    /// What was taken and is not yet written. The audit's own queue holds, and bounds, what follows.
    pending: Vec<String>,
    reported_drops: u64,
}

impl Writing {
    async fn run(&mut self) {
        let [mut refused_since, mut allowed_since, mut failing_since] = [Instant::now(); 3];
        loop {
            sleep(WRITE_INTERVAL).await;
            if has_passed(&mut refused_since, REFUSED_PERIOD) {
                self.audit.forget_refused();
            }
            if has_passed(&mut allowed_since, ALLOWED_PERIOD) {
                self.audit.forget_allowed();
            }
            if self.pending.is_empty() {
                self.take();
            }
            match self.write().await {
                Ok(()) => failing_since = Instant::now(),
                Err(error) if has_passed(&mut failing_since, SILENT_FAILURE_MAX) => {
                    warn!(
                        topic = AUDIT_TOPIC,
                        error = format!("{error:#}"),
                        "cannot write audit events; will retry"
                    );
                }
                Err(_) => {}
            }
        }
    }

    async fn finish(&mut self) {
        self.take();
        let _ = timeout(LAST_WRITE_WAIT_MAX, self.write()).await;
        self.pending.iter().for_each(|it| log(it));
    }

    fn take(&mut self) {
        self.pending.extend(self.audit.take());
        let count = self.audit.dropped() - self.reported_drops;
        if count > 0 {
            warn!(count, "dropped audit events, because there are too many");
            self.pending.push(self.audit.gap(count));
            self.reported_drops += count;
        }
    }

    async fn write(&mut self) -> anyhow::Result<()> {
        let Some(topic) = self.topic.as_ref().filter(|_| !self.pending.is_empty()) else {
            self.pending.drain(..).for_each(|it| log(&it));
            return Ok(());
        };
        topic.client.ensure_topic(&topic.name).await?;
        let records = self.pending.iter().map(|event| ProduceRecord {
            partition: Some(PartitionIndex::new(0)),
            value: Some(event.clone().into()),
            ..ProduceRecord::default()
        });
        let mut outcomes = topic.producer.send(&topic.name, records.collect()).await?.into_iter();
        let mut written = Ok(());
        self.pending.retain(|_| match outcomes.next() {
            Some(Err(error)) if error.is_rejection() => {
                self.audit.count_dropped();
                false
            }
            Some(Err(error)) => {
                written = Err(error);
                true
            }
            _ => false,
        });
        Ok(written?)
    }
}

struct Topic {
    name: TopicName,
    client: Client,
    producer: Producer,
}

/// Begins the next period if this one is over.
fn has_passed(since: &mut Instant, period: Duration) -> bool {
    let has_passed = since.elapsed() >= period;
    if has_passed {
        *since = Instant::now();
    }
    has_passed
}

fn log(event: &str) {
    info!(target: "audit", "{event}");
}
