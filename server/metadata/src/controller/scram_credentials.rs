//! AlterUserScramCredentials (KIP-554). The client salts the password, and only keys derived from that are stored.

use std::collections::BTreeMap;

use bytes::Bytes;
use model::ErrorCode;
use protocol::Text;
use protocol::internal_records::metadata::{
    MetadataRecord, RemoveUserScramCredentialRecord, UserScramCredentialRecord,
};
use protocol::messages::alter_user_scram_credentials_request::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use protocol::messages::alter_user_scram_credentials_response::{
    AlterUserScramCredentialsResponse, AlterUserScramCredentialsResult,
};
use security::scram::{Algorithm, Credential, ITERATIONS};

use super::{Controller, Outcome, Refusal, check_batch};

/// Far above what any client sends. Each login repeats the salt.
const SALT_BYTES_MAX: usize = 1024;

impl Controller {
    /// # Errors
    /// If the request changes too many users.
    pub fn alter_scram_credentials(
        &self,
        request: &AlterUserScramCredentialsRequest,
    ) -> Result<Outcome<AlterUserScramCredentialsResponse>, Refusal> {
        let deletions = request
            .deletions
            .iter()
            .map(|it| (&it.name, self.delete_credential(it)));
        let mut by_user = BTreeMap::new();
        for (user, change) in deletions.chain(request.upsertions.iter().map(|it| (&it.name, set_credential(it)))) {
            if by_user.insert(user, change).is_some() {
                let message = "A user credential cannot be altered twice in the same request";
                by_user.insert(user, Err(Refusal::new(ErrorCode::DuplicateResource, message)));
            }
        }
        let mut outcome = Outcome::of(AlterUserScramCredentialsResponse::default());
        for (user, change) in by_user {
            let refusal = change.map(|record| outcome.records.push(record)).err();
            outcome.response.results.push(AlterUserScramCredentialsResult {
                user: user.clone(),
                error_code: refusal.as_ref().map_or(ErrorCode::None, |it| it.code).code(),
                error_message: refusal.and_then(|it| it.message).map(Text::from),
                ..AlterUserScramCredentialsResult::default()
            });
        }
        check_batch(&outcome.records)?;
        Ok(outcome)
    }

    fn delete_credential(&self, deletion: &ScramCredentialDeletion) -> Result<MetadataRecord, Refusal> {
        let (name, mechanism) = (deletion.name.clone(), deletion.mechanism);
        algorithm_of(&name, mechanism)?;
        if !self
            .image()
            .security
            .scram_credentials
            .contains_key(&(mechanism, name.clone()))
        {
            let message = "Attempt to delete a user credential that does not exist";
            return Err(Refusal::new(ErrorCode::ResourceNotFound, message));
        }
        Ok(RemoveUserScramCredentialRecord {
            name,
            mechanism,
            ..RemoveUserScramCredentialRecord::default()
        }
        .into())
    }
}

fn set_credential(upsertion: &ScramCredentialUpsertion) -> Result<MetadataRecord, Refusal> {
    let algorithm = algorithm_of(&upsertion.name, upsertion.mechanism)?;
    let iterations = u32::try_from(upsertion.iterations).unwrap_or(0);
    let problem = if iterations < *ITERATIONS.start() {
        "Too few iterations"
    } else if iterations > *ITERATIONS.end() {
        "Too many iterations"
    } else if !(1..=SALT_BYTES_MAX).contains(&upsertion.salt.len()) || upsertion.salted_password.is_empty() {
        "The salt or the salted password has the wrong length"
    } else {
        let credential = Credential::new(algorithm, &upsertion.salted_password, &upsertion.salt, iterations);
        return Ok(credential_record(upsertion.name.clone(), &credential));
    };
    Err(Refusal::new(ErrorCode::UnacceptableCredential, problem))
}

fn algorithm_of(user: &str, mechanism: i8) -> Result<Algorithm, Refusal> {
    if user.is_empty() {
        return Err(Refusal::new(
            ErrorCode::UnacceptableCredential,
            "Username must not be empty",
        ));
    }
    Algorithm::from_code(mechanism)
        .ok_or_else(|| Refusal::new(ErrorCode::UnsupportedSaslMechanism, "Unknown SCRAM mechanism"))
}

pub(super) fn credential_record(name: Text, credential: &Credential) -> MetadataRecord {
    UserScramCredentialRecord {
        name,
        mechanism: credential.algorithm.code(),
        salt: Bytes::copy_from_slice(&credential.salt),
        stored_key: Bytes::copy_from_slice(&credential.stored_key),
        server_key: Bytes::copy_from_slice(&credential.server_key),
        iterations: credential.iterations.cast_signed(),
        ..UserScramCredentialRecord::default()
    }
    .into()
}
