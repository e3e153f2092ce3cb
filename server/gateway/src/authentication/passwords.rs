//! Checks passwords against the SCRAM credentials. Hashing one takes milliseconds, so a correct one is remembered.
//!
//! A caller need not wait for an answer to learn that a guess was wrong, because the right one is answered at once. So a slow answer
//! limits nothing. What is paced is each comparison, with a hash or with a remembered password.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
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
/// Likewise for the pairs of a user and an address, and for those of a user and a connection.
const GUESSER_SLOTS: usize = 1024;
const CONNECTION_SLOTS: usize = 8192;

pub(super) struct Passwords {
    accounts: Accounts,
    salt: [u8; SALT_BYTES],
    remembered: Mutex<Remembered>,
    hashing: Arc<Semaphore>,
    lanes: Vec<tokio::sync::Mutex<Failures>>,
    spread: RandomState,
}

struct Remembered {
    /// By user: a salted hash of the password, and the credential that it has matched.
    passwords: HashMap<String, (Vec<u8>, Arc<Credential>)>,
    /// Each with the hash of its latest wrong password. A client that repeats an outdated one does not guess.
    guessers: Vec<(Failures, Vec<u8>)>,
    /// The connections whose latest password was right. A guesser at their address does not hold them up.
    connections: Vec<u64>,
}

/// The time at which the failures so far are forgiven.
#[derive(Clone, Copy)]
struct Failures(Instant);

impl Failures {
    /// The time until the next attempt.
    fn wait(self) -> Duration {
        self.0.duration_since(Instant::now() + FREE_FAILURES * FAILURE_INTERVAL)
    }

    fn add(&mut self) {
        self.0 = Instant::now().max(self.0) + FAILURE_INTERVAL;
    }
}

impl Passwords {
    pub(super) fn new(accounts: Accounts) -> Self {
        let none = Failures(Instant::now());
        Passwords {
            accounts,
            salt: *tls::random().first_chunk().expect("there are 32 bytes"),
            remembered: Mutex::new(Remembered {
                passwords: HashMap::new(),
                guessers: vec![(none, Vec::new()); GUESSER_SLOTS],
                connections: vec![0; CONNECTION_SLOTS],
            }),
            hashing: Arc::new(Semaphore::new(HASHING_MAX)),
            lanes: (0..LANES).map(|_| none.into()).collect(),
            spread: RandomState::new(),
        }
    }

    /// The credential that the password matches. An unknown user takes as long as a wrong password.
    pub(super) async fn check(&self, user: &str, password: &str, address: SocketAddr) -> Option<Arc<Credential>> {
        let digest = Algorithm::Sha256.hash(&[&self.salt, password.as_bytes()].concat());
        match self.recall(user, &digest, address) {
            None => Box::pin(self.hash_and_remember(user, password, digest, address)).await,
            recalled => recalled,
        }
    }

    async fn hash_and_remember(
        &self,
        user: &str,
        password: &str,
        digest: Vec<u8>,
        address: SocketAddr,
    ) -> Option<Arc<Credential>> {
        let mut failures = self.lanes[self.spread.hash_one(address.ip()) as usize % LANES]
            .lock()
            .await;
        // A client's first requests come on many connections at once.
        if let Some(credential) = self.recall(user, &digest, address) {
            return Some(credential);
        }
        let wait = failures.wait();
        if !wait.is_zero() {
            sleep(wait).await;
        }
        // It counts as wrong at first, because the caller may not wait for the answer.
        failures.add();
        let (users, password) = (self.accounts.users(), password.to_owned());
        let candidates = Algorithm::ALL.map(|it| users.credential_or_decoy(user, it));
        let find = move || candidates.into_iter().find(|it| it.matches(password.as_bytes()));
        let credential = if wait.is_zero() {
            let permit = self.hashing.clone().acquire_owned().await.ok()?;
            spawn_blocking(move || (find(), permit).0).await.ok()??
        } else {
            spare_time::run(async move { find() }).await??
        };
        failures.0 -= FAILURE_INTERVAL;
        let (mut remembered, connection) = (self.remembered(), self.spread.hash_one((user, address)));
        if remembered.passwords.len() >= REMEMBERED_MAX {
            remembered.passwords.clear();
        }
        remembered
            .passwords
            .insert(user.to_owned(), (digest, credential.clone()));
        remembered.connections[connection as usize % CONNECTION_SLOTS] = connection;
        Some(credential)
    }

    pub(super) fn is_current(&self, user: &str, credential: &Arc<Credential>) -> bool {
        self.accounts.users().credentials(user).any(|it| it == credential)
    }

    fn recall(&self, user: &str, digest: &[u8], address: SocketAddr) -> Option<Arc<Credential>> {
        let remembered = &mut *self.remembered();
        let (known, credential) = remembered.passwords.get(user)?;
        let connection = self.spread.hash_one((user, address));
        let slot = &mut remembered.connections[connection as usize % CONNECTION_SLOTS];
        let guesser = || self.spread.hash_one((user, address.ip())) as usize % GUESSER_SLOTS;
        if *slot != connection && !remembered.guessers[guesser()].0.wait().is_zero() {
            return None;
        }
        if is_equal(known, digest) {
            *slot = connection;
            return self.is_current(user, credential).then(|| credential.clone());
        }
        if *slot == connection {
            *slot = 0;
        }
        let (failures, latest) = &mut remembered.guessers[guesser()];
        if latest != digest {
            failures.add();
            digest.clone_into(latest);
        }
        None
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

    const ADDRESS: SocketAddr = from_port(1);

    const fn from_port(port: u16) -> SocketAddr {
        SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), port)
    }

    fn set_password(accounts: &Accounts, password: &[u8]) {
        let (mut users, salted) = (Users::default(), Algorithm::Sha256.salt_password(password, b"salt", 1));
        users.insert("ada", Credential::new(Algorithm::Sha256, &salted, b"salt", 1));
        accounts.set_users(Arc::new(users));
    }

    #[tokio::test(start_paused = true)]
    async fn a_caller_who_does_not_wait_for_answers_cannot_guess_faster() {
        let accounts = Accounts::default();
        set_password(&accounts, b"right");
        let passwords = Passwords::new(accounts);
        assert!(passwords.check("ada", "right", ADDRESS).await.is_some());
        let _no_hashes = passwords.hashing.acquire().await.unwrap();
        let at_once = |password: &str, address| {
            passwords
                .check("ada", password, address)
                .now_or_never()
                .flatten()
                .is_some()
        };
        for _ in 0..100 {
            assert!(!at_once("outdated", from_port(2)));
        }
        assert!(at_once("right", from_port(3)));
        for guess in 0..100 {
            assert!(!at_once(&guess.to_string(), from_port(3)));
        }
        assert!(!at_once("right", from_port(3)) && !at_once("right", from_port(4)));
        assert!(at_once("right", ADDRESS) || slots_collide(&passwords));
    }

    fn slots_collide(passwords: &Passwords) -> bool {
        let slot = |port| passwords.spread.hash_one(("ada", from_port(port))) as usize % CONNECTION_SLOTS;
        slot(1) == slot(3)
    }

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
        set_password(&accounts, b"first");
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
        set_password(&accounts, b"second");
        assert!(passwords.check("ada", "first", ADDRESS).await.is_none());
    }
}
