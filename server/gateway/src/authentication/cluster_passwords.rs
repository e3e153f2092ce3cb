//! Checks passwords on a worker, which knows no credentials: it logs in to its cluster with them.
//!
//! A password stays in memory while it is in use. The login is repeated meanwhile, so that a changed password ends its requests.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use client::Client;
use client::admin::User;
use model::Secret;
use security::scram::is_equal;
use tokio::sync::Semaphore;
use tokio::time::sleep;

use crate::problem::Problem;

const REPEAT_INTERVAL: Duration = Duration::from_secs(3);
const USERS_MAX: usize = 1_000;
/// Each costs a hash of the password here, and a connection to a broker.
const LOGINS_MAX: usize = 2;

pub(super) struct ClusterPasswords {
    client: Client,
    accepted: Mutex<HashMap<String, Arc<Accepted>>>,
    logins: Semaphore,
}

/// A password that the cluster has accepted.
#[derive(Debug)]
pub struct Accepted {
    password: Secret,
    is_used: AtomicBool,
    has_ended: AtomicBool,
}

impl Accepted {
    pub(super) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Relaxed)
    }
}

impl ClusterPasswords {
    pub(super) fn new(client: Client) -> Arc<Self> {
        Arc::new(ClusterPasswords {
            client,
            accepted: Mutex::default(),
            logins: Semaphore::new(LOGINS_MAX),
        })
    }

    /// `None` if the cluster refuses the login.
    pub(super) async fn check(self: &Arc<Self>, user: &str, password: &str) -> Result<Option<Arc<Accepted>>, Problem> {
        if let Some(accepted) = self.recall(user, password) {
            return Ok(Some(accepted));
        }
        let _permit = self.logins.acquire().await;
        let secret = Secret::new(password);
        // A client's first requests come on many connections at once.
        if let Some(accepted) = self.recall(user, password) {
            return Ok(Some(accepted));
        }
        if !User::is_valid_name(user) || !self.client.accepts_password(user, &secret).await? {
            return Ok(None);
        }
        let mut all = self.accepted();
        if let Some(known) = all.get(user).filter(|it| it.password == secret) {
            return Ok(Some(known.clone()));
        }
        if all.len() >= USERS_MAX {
            let detail = format!("{USERS_MAX} other users are logged in at this worker; retry later");
            return Err(Problem::unavailable("too_many_users", detail));
        }
        let accepted = Arc::new(Accepted {
            password: secret,
            is_used: AtomicBool::new(true),
            has_ended: AtomicBool::new(false),
        });
        if let Some(earlier) = all.insert(user.to_owned(), accepted.clone()) {
            earlier.has_ended.store(true, Ordering::Relaxed);
        }
        tokio::spawn(self.clone().repeat(user.to_owned(), accepted.clone()));
        Ok(Some(accepted))
    }

    fn recall(&self, user: &str, password: &str) -> Option<Arc<Accepted>> {
        let all = self.accepted();
        let accepted = all.get(user)?;
        let is_right = is_equal(accepted.password.expose().as_bytes(), password.as_bytes());
        accepted.is_used.fetch_or(is_right, Ordering::Relaxed);
        is_right.then(|| accepted.clone())
    }

    /// A cluster that does not answer ends no login. The worker then has no ACLs either.
    async fn repeat(self: Arc<Self>, user: String, accepted: Arc<Accepted>) {
        let mut is_refused = false;
        loop {
            {
                let mut all = self.accepted();
                // This task and the table hold it, and so does each request that is being served.
                let is_idle = !accepted.is_used.swap(false, Ordering::Relaxed) && Arc::strong_count(&accepted) <= 2;
                if is_refused || is_idle || accepted.has_ended() {
                    accepted.has_ended.store(true, Ordering::Relaxed);
                    return all.retain(|_, it| !Arc::ptr_eq(it, &accepted));
                }
            }
            sleep(REPEAT_INTERVAL).await;
            is_refused = matches!(self.client.accepts_password(&user, &accepted.password).await, Ok(false));
        }
    }

    fn accepted(&self) -> MutexGuard<'_, HashMap<String, Arc<Accepted>>> {
        self.accepted.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
