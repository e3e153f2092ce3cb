//! A PostgreSQL database with the few sessions that the sinks of this node share.
//!
//! A session keeps no setting and no prepared statement between transactions, so a pooler such as PgBouncer can stand in between.

mod catalog;
mod writing;

use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use client::Connector;
use connector::postgres::{Address, Blame, meaning_of};
use deployment::ProcessorName;
use memory::SubjectLimit;
use model::causes::describe;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use tokio_postgres::config::SslMode;
use tokio_postgres::{Client, Config, NoTls};

pub(crate) use self::writing::TaskRow;
use super::{CHECK_WAIT_MAX, IDLE_TIME_MAX};

const SESSIONS_MAX: usize = 4;
/// The message `SSLRequest`: its length, and its code.
const TLS_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];

pub struct Database {
    pub address: Address,
    connector: Connector,
    turns: Semaphore,
    /// A sink whose table is locked leaves one session to the others.
    turns_of_sinks: SubjectLimit,
    /// The latest is last.
    idle: Mutex<Vec<(Instant, Link)>>,
}

/// Dropping it closes its connection, which ends an open transaction. [`Session::release`] keeps it for the next task.
pub(crate) struct Session<'a> {
    database: &'a Database,
    link: Link,
    _turn: SemaphorePermit<'a>,
    _turn_of_sink: OwnedSemaphorePermit,
}

struct Link {
    client: Client,
    /// The task that reads and writes the socket.
    _driver: JoinSet<()>,
}

/// Why a statement or a connection has failed.
#[derive(Debug)]
pub(crate) struct Failure {
    /// For any user who may describe the sink. It has none of the server's words.
    pub(crate) cause: String,
    /// For a user who may read the record. Only PostgreSQL's own messages are in it, because a function's can quote any row.
    pub(crate) reason: String,
    /// All that the server has said, for a user who may use the connection.
    pub(crate) answer: Option<String>,
    pub(crate) blame: Blame,
}

impl Database {
    /// `connector` must have TLS if the URL asks for it.
    #[must_use]
    pub fn new(address: Address, connector: Connector) -> Self {
        assert_eq!(address.is_secure, connector.is_secure(), "the connector fits the URL");
        Database {
            address,
            connector,
            turns: Semaphore::new(SESSIONS_MAX),
            turns_of_sinks: SubjectLimit::new(SESSIONS_MAX - 1),
            idle: Mutex::default(),
        }
    }

    /// Connects and logs in.
    ///
    /// # Errors
    /// With the cause.
    pub async fn check(&self) -> Result<(), String> {
        self.open().await.map(drop).map_err(Failure::into_answer)
    }

    /// Waits for its turn.
    pub(crate) async fn session(&self, sink: &ProcessorName) -> Result<Session<'_>, Failure> {
        let turn_of_sink = self.turns_of_sinks.acquire(sink.to_string()).await;
        let turn = self.turns.acquire().await.expect("the semaphore is never closed");
        self.close_idle_sessions();
        let reused = self.idle().pop();
        let link = match reused {
            Some((_, link)) => link,
            None => self.open().await?,
        };

        Ok(Session {
            database: self,
            link,
            _turn: turn,
            _turn_of_sink: turn_of_sink,
        })
    }

    pub(super) fn close_idle_sessions(&self) {
        self.idle()
            .retain(|(since, link)| since.elapsed() < IDLE_TIME_MAX && !link.client.is_closed());
    }

    async fn open(&self) -> Result<Link, Failure> {
        let opened = timeout(CHECK_WAIT_MAX, self.log_in()).await;
        opened.unwrap_or_else(|_| Err(Failure::from("the node cannot connect in time".to_owned())))
    }

    async fn log_in(&self) -> Result<Link, Failure> {
        let address = &self.address;
        let cannot_connect = |error: io::Error| Failure::from(format!("the node cannot connect: {}", describe(&error)));
        let stream = self.connect().await.map_err(cannot_connect)?;
        let socket = self.connector.secure(stream, &address.host).await;

        let mut config = Config::new();
        config
            .user(&address.user)
            .dbname(&address.database)
            .application_name("millstream")
            // The socket has TLS already, if the URL asks for it.
            .ssl_mode(SslMode::Disable);
        if let Some(password) = &address.password {
            config.password(password);
        }

        let (client, connection) = config.connect_raw(socket.map_err(cannot_connect)?, NoTls).await?;
        let mut driver = JoinSet::new();
        // The client's next call reports the end.
        driver.spawn(async move { drop(connection.await) });
        Ok(Link {
            client,
            _driver: driver,
        })
    }

    async fn connect(&self) -> io::Result<TcpStream> {
        let mut stream = TcpStream::connect((self.address.host.as_str(), self.address.port)).await?;
        if self.address.is_secure {
            stream.write_all(&TLS_REQUEST).await?;
            if stream.read_u8().await? != b'S' {
                return Err(io::Error::other(
                    "the server offers no TLS; to go without, add ?sslmode=disable to the URL",
                ));
            }
        }
        Ok(stream)
    }

    fn idle(&self) -> MutexGuard<'_, Vec<(Instant, Link)>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Session<'_> {
    /// For a whole transaction. The server's own timeouts come first, unless the network has failed.
    pub(crate) const WAIT_MAX: Duration = Duration::from_secs(90);

    /// The timeouts also end the transaction of a node that has vanished. That for a lock is short, because other sinks need the session.
    pub(crate) async fn begin(&self) -> Result<(), Failure> {
        let begin = "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL TimeZone = 'UTC'; SET LOCAL lock_timeout = '5s'; \
                     SET LOCAL statement_timeout = '60s'; SET LOCAL idle_in_transaction_session_timeout = '60s'";
        Ok(self.link.client.batch_execute(begin).await?)
    }

    /// Call it outside a transaction.
    pub(crate) fn release(self) {
        self.database.idle().push((Instant::now(), self.link));
    }

    pub(crate) async fn roll_back(self) {
        if self.link.client.batch_execute("ROLLBACK").await.is_ok() {
            self.release();
        }
    }
}

impl Failure {
    pub(crate) fn into_answer(self) -> String {
        self.answer.unwrap_or(self.cause)
    }
}

impl From<String> for Failure {
    fn from(cause: String) -> Self {
        Failure {
            reason: cause.clone(),
            cause,
            answer: None,
            blame: Blame::Database,
        }
    }
}

/// It blames no record. Only [`Session::commit`] does.
impl From<tokio_postgres::Error> for Failure {
    fn from(error: tokio_postgres::Error) -> Self {
        let Some(refusal) = error.as_db_error() else {
            return Failure::from(format!(
                "the session with the database has failed: {}",
                describe(&error)
            ));
        };

        let code = refusal.code().code();
        let cause = match meaning_of(code) {
            Some(meaning) => format!("the database answers with SQLSTATE {code}: {meaning}"),
            None => format!("the database answers with SQLSTATE {code}"),
        };
        let message = format!("the database answers with SQLSTATE {code}: {}", refusal.message());
        let detail = refusal.detail().map(|detail| format!(". {detail}"));

        Failure {
            answer: Some(format!("{message}{}", detail.unwrap_or_default())),
            reason: if refusal.where_().is_some() {
                cause.clone()
            } else {
                message
            },
            ..Failure::from(cause)
        }
    }
}
