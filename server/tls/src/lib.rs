//! TLS for all listeners and outgoing connections: key stores, certificate checks, and a certificate authority for new clusters.
//!
//! rustls and ring do the cryptography. This crate makes them accept what Kafka accepts.

pub mod authority;
mod context;
mod error;
mod jks;
mod low_water;
mod own_key;
mod pem;
mod read_ahead;
mod renewal;
mod socket;
mod store;
mod subject;
#[cfg(test)]
mod tests;
mod trust;
mod unsupported;

// It turns on Triple DES, with which `openssl req` encrypts keys.
extern crate pkcs5 as _;

pub use context::{Tls, Validity};
pub use error::Error;
pub use renewal::Usage;
pub use socket::Socket;

/// Bytes for nonces, salts and keys.
///
/// # Panics
/// If the operating system has no source of random bytes.
#[must_use]
pub fn random() -> [u8; 32] {
    let generated = ring::rand::generate(&ring::rand::SystemRandom::new());
    generated.expect("the operating system has random bytes").expose()
}
