//! The SCRAM credentials of all users.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::scram::{Algorithm, Credential, ITERATIONS, salt_from};

#[derive(Clone, Default, PartialEq, Debug)]
pub struct Users(BTreeMap<String, BTreeMap<Algorithm, Arc<Credential>>>);

impl Users {
    pub fn insert(&mut self, user: &str, credential: Credential) {
        let credentials = self.0.entry(user.to_owned()).or_default();
        credentials.insert(credential.algorithm, Arc::new(credential));
    }

    pub fn remove(&mut self, user: &str, algorithm: Algorithm) {
        let Some(credentials) = self.0.get_mut(user) else {
            return;
        };
        credentials.remove(&algorithm);
        if credentials.is_empty() {
            self.0.remove(user);
        }
    }

    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    pub fn credentials(&self, user: &str) -> impl Iterator<Item = &Arc<Credential>> {
        self.0.get(user).into_iter().flat_map(BTreeMap::values)
    }

    /// The user's credential. An unknown user gets one that no password matches, so that a login does not show who exists.
    #[must_use]
    pub fn credential_or_decoy(&self, user: &str, algorithm: Algorithm) -> Arc<Credential> {
        // All nodes must give the same salt, and nobody else may be able to compute it.
        let model = self.0.values().flat_map(BTreeMap::values).next();
        let key = model.map_or(&[][..], |it| &it.server_key);
        let seed = algorithm.sign(key, format!("decoy for {user}").as_bytes());
        let decoy = Arc::new(Credential {
            algorithm,
            iterations: model.map_or(*ITERATIONS.start(), |it| it.iterations),
            salt: salt_from(&seed),
            stored_key: Vec::new(),
            server_key: Vec::new(),
        });
        let found = self.0.get(user).and_then(|it| it.get(&algorithm));
        found.cloned().unwrap_or(decoy)
    }
}
