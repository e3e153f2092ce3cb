//! Checks passwords against the SCRAM credentials. Hashing one takes milliseconds, so a correct one is remembered.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use network::spare_time;
use security::Accounts;
use security::scram::{Algorithm, Credential, is_equal};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

/// With a password of usual length, it fills only one block of SHA-256.
const SALT_BYTES: usize = 16;
const REMEMBERED_MAX: usize = 10_000;
/// Wrong passwords can keep this many threads busy.
const HASHING_MAX: usize = 1;
/// After this many wrong passwords, an address gets one hash per `FAILURE_INTERVAL`, in spare time. It then delays neither other addresses' logins
/// nor the node's clients.
const FREE_FAILURES: u32 = 20;
const FAILURE_INTERVAL: Duration = Duration::from_millis(500);
/// Addresses share these lanes, so that their number needs no bound.
const LANES: usize = 256;

/// By user: a salted hash of the password, and the credential that it has matched.
type Remembered = HashMap<String, (Vec<u8>, Arc<Credential>)>;

pub(super) struct Passwords {
    accounts: Accounts,
    salt: [u8; SALT_BYTES],
    remembered: Mutex<Remembered>,
    hashing: Arc<Semaphore>,
    /// When the failures of each lane will have been made up for.
    lanes: Vec<tokio::sync::Mutex<Instant>>,
    spread: RandomState,
}

impl Passwords {
    pub(super) fn new(accounts: Accounts) -> Self {
        Passwords {
            accounts,
            salt: *tls::random().first_chunk().expect("there are 32 bytes"),
            remembered: Mutex::default(),
            hashing: Arc::new(Semaphore::new(HASHING_MAX)),
            lanes: (0..LANES).map(|_| Instant::now().into()).collect(),
            spread: RandomState::new(),
        }
    }

    /// The credential that the password matches. An unknown user takes as long as a wrong password.
    pub(super) async fn check(&self, user: &str, password: &str, address: IpAddr) -> Option<Arc<Credential>> {
        let digest = Algorithm::Sha256.hash(&[&self.salt, password.as_bytes()].concat());
        if let Some(credential) = self.recall(user, &digest) {
            return Some(credential);
        }
        let mut clear_at = self.lanes[self.spread.hash_one(address) as usize % LANES].lock().await;
        // A client's first requests come on many connections at once.
        if let Some(credential) = self.recall(user, &digest) {
            return Some(credential);
        }
        let wait = clear_at.duration_since(Instant::now() + FREE_FAILURES * FAILURE_INTERVAL);
        if !wait.is_zero() {
            sleep(wait).await;
        }
        // It counts as wrong at first, because the caller may not wait for the answer.
        *clear_at = Instant::now().max(*clear_at) + FAILURE_INTERVAL;
        let (users, password) = (self.accounts.users(), password.to_owned());
        let candidates = Algorithm::ALL.map(|it| users.credential_or_decoy(user, it));
        let find = move || candidates.into_iter().find(|it| it.matches(password.as_bytes()));
        let credential = if wait.is_zero() {
            let permit = self.hashing.clone().acquire_owned().await.ok()?;
            spawn_blocking(move || (find(), permit).0).await.ok()??
        } else {
            spare_time::run(async move { find() }).await??
        };
        *clear_at -= FAILURE_INTERVAL;
        let mut remembered = self.remembered();
        if remembered.len() >= REMEMBERED_MAX {
            remembered.clear();
        }
        remembered.insert(user.to_owned(), (digest, credential.clone()));
        Some(credential)
    }

    pub(super) fn is_current(&self, user: &str, credential: &Arc<Credential>) -> bool {
        self.accounts.users().credentials(user).any(|it| it == credential)
    }

    fn recall(&self, user: &str, digest: &[u8]) -> Option<Arc<Credential>> {
        let remembered = self.remembered();
        let (known, credential) = remembered.get(user)?;
        (is_equal(known, digest) && self.is_current(user, credential)).then(|| credential.clone())
    }

    fn remembered(&self) -> MutexGuard<'_, Remembered> {
        self.remembered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use security::Users;

    use super::*;

    const ADDRESS: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    #[tokio::test(start_paused = true)]
    async fn an_address_with_many_wrong_passwords_must_wait() {
        let (passwords, start) = (Passwords::new(Accounts::default()), Instant::now());
        for _ in 0..=FREE_FAILURES + 2 {
            assert!(passwords.check("ada", "wrong", ADDRESS).await.is_none());
        }
        assert_eq!(start.elapsed(), 2 * FAILURE_INTERVAL);
    }

    #[tokio::test]
    async fn a_known_password_waits_for_no_hash_and_fails_once_it_has_changed() {
        let accounts = Accounts::default();
        let set = |password: &[u8]| {
            let (mut users, salted) = (Users::default(), Algorithm::Sha256.salt_password(password, b"salt", 1));
            users.insert("ada", Credential::new(Algorithm::Sha256, &salted, b"salt", 1));
            accounts.set_users(Arc::new(users));
        };
        set(b"first");
        let passwords = Passwords::new(accounts.clone());
        assert!(passwords.check("ada", "first", ADDRESS).await.is_some());
        let wrong_password = passwords.hashing.acquire().await.unwrap();
        assert!(
            passwords
                .check("ada", "first", ADDRESS)
                .now_or_never()
                .unwrap()
                .is_some()
        );
        drop(wrong_password);
        set(b"second");
        assert!(passwords.check("ada", "first", ADDRESS).await.is_none());
    }
}
