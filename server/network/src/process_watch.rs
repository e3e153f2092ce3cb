//! Notices the end of another process: the connection to it breaks, and a new one is refused.
//!
//! Silence proves nothing, and neither does a refusal from an address that has never accepted a connection.

use std::io::ErrorKind;
use std::time::Duration;

use tls::Socket;
use tokio::io::AsyncReadExt;
use tokio::time::{Instant, sleep, timeout};

use crate::connector::Connector;

/// A connection is replaced after this time, because it can break unnoticed during a network partition.
const CONNECTION_AGE_MAX: Duration = Duration::from_secs(8);
const CONNECT_WAIT_MAX: Duration = Duration::from_secs(2);
/// The delay between attempts doubles from the first value to the second while connections fail or close at once.
const BACKOFF_MIN: Duration = Duration::from_millis(2);
const BACKOFF_MAX: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Liveness {
    Listening,
    Ended,
}

/// Holds an idle connection to one address. It sends nothing, so it needs neither TLS nor a login.
pub struct ProcessWatch {
    host: String,
    port: u16,
    connection: Option<Socket>,
    is_listening: bool,
}

impl ProcessWatch {
    #[must_use]
    pub fn new(host: &str, port: u16) -> Self {
        ProcessWatch {
            host: host.to_owned(),
            port,
            connection: None,
            is_listening: false,
        }
    }

    /// Waits for the next change. The first is always to [`Liveness::Listening`].
    pub async fn changed(&mut self) -> Liveness {
        let mut backoff = BACKOFF_MIN;
        loop {
            if let Some(mut connection) = self.connection.take() {
                let since = Instant::now();
                let _closed = timeout(CONNECTION_AGE_MAX, connection.read_u8()).await;
                if since.elapsed() >= BACKOFF_MAX {
                    backoff = BACKOFF_MIN;
                }
            }
            sleep(backoff).await;
            backoff = BACKOFF_MAX.min(2 * backoff);
            match timeout(
                CONNECT_WAIT_MAX,
                Connector::default().stream((self.host.as_str(), self.port), &self.host),
            )
            .await
            {
                Ok(Ok(connection)) => self.connection = Some(connection),
                Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => {}
                Ok(Err(_)) | Err(_) => continue,
            }
            if self.is_listening != self.connection.is_some() {
                self.is_listening = self.connection.is_some();
                return if self.is_listening {
                    Liveness::Listening
                } else {
                    Liveness::Ended
                };
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn only_a_refused_connection_after_a_broken_one_means_the_end() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut watch = ProcessWatch::new("127.0.0.1", listener.local_addr().unwrap().port());
        assert_eq!(watch.changed().await, Liveness::Listening);
        let next = tokio::spawn(async move { watch.changed().await });
        drop(listener.accept().await.unwrap());
        let second = listener.accept().await.unwrap();
        assert!(!next.is_finished());
        drop((listener, second));
        assert_eq!(next.await.unwrap(), Liveness::Ended);
    }
}
