//! Makes, finds and revokes API tokens and sessions. Each broker follows their topic.
//!
//! A token's text is `mst_SECRET_OFFSET`. The offset tells a broker whether it must wait for the token's record.
//!
//! A broker that has not reached the end of the topic for some time may have missed a revocation, and accepts no token.
//! Neither does one whose lease has lapsed, until it has asked the leader for the end of the topic.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::http::StatusCode;
use bytes::Bytes;
use client::clock::{monotonic, now};
use client::follower::{Follower, KnownTopics, Position, Progress, Source, follow};
use client::{CallContext, Client, ProduceRecord, Producer};
use model::record_batch::Record;
use model::{Offset, PartitionIndex, Secret, TopicName};
use network::lease::await_renewal;
use security::tokens::{Ended, Kind, Stored, TOKENS_MAX, TOKENS_TOPIC, Token, Tokens, USER_TOKENS_MAX};
use security::tokens::{hash_of, hexadecimal, password_marks};
use security::{Accounts, Authorizer, Right, Users};
use tokio::sync::{Mutex, watch};
use tokio::time::timeout;

use super::{outdated, unauthenticated};
use crate::problem::Problem;

/// It lets scanners for leaked secrets find a token.
pub(super) const PREFIX: &str = "mst_";
/// In hexadecimal, they fill only one block of SHA-256.
const SECRET_BYTES: usize = 24;
/// Longer than the election of a leader.
const STALE_AFTER: Duration = Duration::from_secs(30);
const READ_WAIT_MAX: Duration = Duration::from_secs(2);
const WRITE_WAIT_MAX: Duration = Duration::from_secs(10);

pub struct TokenStore {
    accounts: Accounts,
    authorizer: Authorizer,
    /// The lapses of the lease after which this broker has caught up.
    lapses: AtomicU64,
    /// While it is borrowed, it has all that the progress promises.
    known: watch::Sender<Tokens>,
    progress: Progress,
    /// Set on a broker, once it serves the whole API.
    node: OnceLock<Node>,
    /// One token is made at a time, so that each counts for the limits of the next.
    making: Mutex<()>,
}

pub(crate) struct Node {
    pub(crate) client: Client,
    pub(crate) producer: Producer,
    pub(crate) topics: Arc<dyn KnownTopics>,
}

/// What a caller chooses about a token.
pub struct NewToken {
    pub kind: Kind,
    pub name: String,
    pub lifetime_ms: i64,
    pub rights: Option<Vec<Right>>,
}

impl TokenStore {
    pub(super) fn new(accounts: Accounts, authorizer: Authorizer) -> Self {
        TokenStore {
            accounts,
            authorizer,
            lapses: AtomicU64::new(0),
            known: watch::Sender::default(),
            progress: Progress::default(),
            node: OnceLock::new(),
            making: Mutex::default(),
        }
    }

    /// Returns the future that follows the topic, and never ends.
    pub(crate) fn open(self: &Arc<Self>, node: Node) -> impl Future<Output = ()> + use<> {
        let node = self.node.get_or_init(|| node);
        let source = Source {
            client: node.client.clone(),
            topics: node.topics.clone(),
            topic: TOKENS_TOPIC,
        };
        follow(source, self.clone())
    }

    fn is_open(&self) -> bool {
        self.node.get().is_some()
    }

    /// The token that this text stands for, if it is valid.
    pub(super) async fn find(&self, kind: Kind, text: &str) -> Result<Arc<Token>, Problem> {
        let parts = text.strip_prefix(PREFIX).and_then(|it| it.split_once('_'));
        let parts = parts.and_then(|(secret, offset)| Some((secret, Offset::from_wire(offset.parse().ok()?)?)));
        let (secret, offset) = parts.ok_or_else(|| unauthenticated("the token is incomplete"))?;
        if !self.is_open() {
            return Err(unauthenticated("only a running broker takes API tokens"));
        }
        if self.has_lapsed() {
            Box::pin(self.recover()).await?;
        }
        let found = |known: &Tokens| known.find(kind, secret).filter(|_| self.is_fresh()).cloned();
        let mut token = found(&self.known.borrow());
        if token.is_none() {
            self.read_past(offset).await?;
            token = found(&self.known.borrow());
        }
        let token = token.ok_or_else(|| ended(Ended::Unknown))?;
        self.confirm(&token).map(|()| token)
    }

    fn is_fresh(&self) -> bool {
        is_fresh(&self.progress.position())
    }

    fn has_lapsed(&self) -> bool {
        let lease = self.authorizer.lease();
        lease.is_some_and(|it| it.has_ended(monotonic()) || it.lapses() != self.lapses.load(Ordering::SeqCst))
    }

    /// The token of a super user may have been revoked too, so no caller is exempt.
    async fn recover(&self) -> Result<(), Problem> {
        let Some(lease) = self.authorizer.lease() else {
            return Ok(());
        };
        await_renewal(|| lease.check(monotonic())).await.map_err(outdated)?;
        let lapses = lease.lapses();
        let end = self.catch_up().await?;
        if self.progress.next() < end {
            return Err(unavailable("cannot read"));
        }
        self.lapses.fetch_max(lapses, Ordering::SeqCst);
        Ok(())
    }

    /// Fails once the token has ended.
    pub(super) fn confirm(&self, token: &Token) -> Result<(), Problem> {
        let known = self.known.borrow();
        known.get(token.stored.id()).ok_or_else(|| ended(Ended::Unknown))?;
        self.check(&token.stored).map_err(ended)?;
        (self.is_fresh() && !self.has_lapsed())
            .then_some(())
            .ok_or_else(|| unavailable("cannot read"))
    }

    pub fn check(&self, token: &Stored) -> Result<(), Ended> {
        token.check(&self.accounts.users(), now())
    }

    /// The API tokens, with those that another broker has just made.
    pub async fn list(&self) -> Result<Vec<Stored>, Problem> {
        self.catch_up().await?;
        let known = self.known.borrow();
        Ok(known.iter().filter(|token| token.kind == Kind::Api).cloned().collect())
    }

    /// Returns the token's text, which nothing stores.
    pub(super) async fn make(&self, user: &str, users: &Users, wanted: NewToken) -> Result<(Secret, Stored), Problem> {
        let (secret, created_at_ms) = (hexadecimal(&tls::random()[..SECRET_BYTES]), now().millis());
        let stored = Stored {
            kind: wanted.kind,
            hash: hash_of(&secret),
            user: user.to_owned(),
            name: wanted.name,
            created_at_ms,
            expires_at_ms: created_at_ms.saturating_add(wanted.lifetime_ms),
            passwords: password_marks(users, user),
            rights: wanted.rights,
        };
        let making = async {
            let _making = self.making.lock().await;
            self.node()?.client.ensure_topic(&topic()).await?;
            self.catch_up().await?;
            let deleted = self.known.borrow().make_room(&stored, users).ok_or_else(too_many)?;
            let value = serde_json::to_vec(&stored).expect("a token is JSON");
            let tombstones = deleted.iter().map(|id| record(id, None));
            self.write(tombstones.chain([record(stored.id(), Some(value.into()))]).collect())
                .await
        };
        let offset = within_time(making).await?;
        Ok((Secret::new(format!("{PREFIX}{secret}_{offset}")), stored))
    }

    pub async fn revoke(&self, id: &str) -> Result<(), Problem> {
        let written = within_time(self.write(vec![record(id, None)])).await;
        written.map(drop).map_err(|problem| match problem.status() {
            StatusCode::SERVICE_UNAVAILABLE => {
                let detail = format!(
                    "{TOKENS_TOPIC} has not confirmed the revocation, so it may or may not take effect; repeat it"
                );
                Problem::unavailable("tokens_unavailable", detail)
            }
            _ => problem,
        })
    }

    /// Returns the offset of the last record, once this node has applied it.
    async fn write(&self, records: Vec<ProduceRecord>) -> Result<Offset, Problem> {
        let last = self.node()?.producer.send(&topic(), records).await?.pop();
        let last = last.expect("the producer returns an outcome for every record");
        let offset = last.map_err(|_| unavailable("cannot write to"))?.offset;
        self.read_past(offset).await.map(|()| offset)
    }

    /// Returns the end of the topic.
    async fn catch_up(&self) -> Result<Offset, Problem> {
        let Some(node) = self.node.get().filter(|node| node.has_topic()) else {
            return Ok(Offset::ZERO);
        };
        let partition = model::TopicPartition {
            topic: topic(),
            partition: PartitionIndex::new(0),
        };
        let (context, isolation) = (CallContext::node(), client::Isolation::ReadCommitted);
        let end = node
            .client
            .position(&context, &partition, client::Start::Latest, isolation);
        let end = within_time(async { Ok(end.await?) }).await?;
        if let Some(last) = Offset::from_wire(end.get() - 1) {
            self.read_past(last).await?;
        }
        Ok(end)
    }

    /// Waits a little for this offset, which may be made up. Fails if the tokens are not up to date then.
    async fn read_past(&self, offset: Offset) -> Result<(), Problem> {
        let mut changes = self.progress.changes();
        let reading = changes.wait_for(|position| position.next > offset && is_fresh(position));
        drop(timeout(READ_WAIT_MAX, reading).await);

        if !self.is_fresh() && self.node()?.has_topic() {
            return Err(unavailable("cannot read"));
        }
        Ok(())
    }

    fn node(&self) -> Result<&Node, Problem> {
        let detail = "a worker has no API tokens and no sessions; send the password with each request";
        self.node
            .get()
            .ok_or_else(|| Problem::new(StatusCode::NOT_IMPLEMENTED, "not_a_broker", detail))
    }
}

impl Node {
    fn has_topic(&self) -> bool {
        self.topics.topic(TOKENS_TOPIC).is_some()
    }
}

impl Follower for TokenStore {
    fn progress(&self) -> &Progress {
        &self.progress
    }

    fn reset(&self) {
        self.known.send_replace(Tokens::default());
    }

    fn take(&self, records: Vec<Record>, _at_end: bool) {
        self.known.send_modify(|known| {
            for Record { key, value, .. } in records {
                known.apply(&key.unwrap_or_default(), value.as_deref());
            }
        });
    }
}

fn is_fresh(position: &Position) -> bool {
    position.end_reached_at.is_some_and(|time| time.elapsed() < STALE_AFTER)
}

/// Callers need one error for every way in which the topic can fail.
async fn within_time<T>(work: impl Future<Output = Result<T, Problem>>) -> Result<T, Problem> {
    match timeout(WRITE_WAIT_MAX, work).await {
        Ok(Err(problem)) if problem.status() == StatusCode::SERVICE_UNAVAILABLE => Err(unavailable("cannot use")),
        Ok(outcome) => outcome,
        Err(_) => Err(unavailable("cannot use")),
    }
}

fn record(id: &str, value: Option<Bytes>) -> ProduceRecord {
    ProduceRecord {
        partition: Some(PartitionIndex::new(0)),
        key: Some(Bytes::copy_from_slice(id.as_bytes())),
        value,
        ..ProduceRecord::default()
    }
}

fn topic() -> TopicName {
    TopicName::new(TOKENS_TOPIC).expect("internal topic names are valid")
}

fn ended(cause: Ended) -> Problem {
    unauthenticated(cause.to_string())
}

fn unavailable(what: &str) -> Problem {
    let detail =
        format!("this broker {what} {TOKENS_TOPIC}, which holds the tokens and sessions; a password still works");
    Problem::unavailable("tokens_unavailable", detail)
}

fn too_many() -> Problem {
    let detail = format!("a user can have {USER_TOKENS_MAX} tokens, and the cluster {TOKENS_MAX}; revoke one first");
    Problem::conflict("too_many_tokens", detail)
}
