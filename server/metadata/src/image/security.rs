//! Access control entries, SCRAM credentials and delegation tokens, kept as their records. Checks and logins use indexes.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::Uuid;
use protocol::Text;
use protocol::internal_records::metadata::{
    AccessControlEntryRecord, DelegationTokenRecord, MetadataRecord, UserScramCredentialRecord,
};
use security::Users;
use security::acl::{Acl, Acls};
use security::scram::{Algorithm, Credential};

use super::ReplayError;

/// Authorization and authentication metadata.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SecurityImage {
    pub acls: BTreeMap<Uuid, AccessControlEntryRecord>,
    /// By mechanism (1 SCRAM-SHA-256, 2 SCRAM-SHA-512) and user.
    pub scram_credentials: BTreeMap<(i8, Text), UserScramCredentialRecord>,
    /// By token id.
    pub delegation_tokens: BTreeMap<Text, DelegationTokenRecord>,
    pub acl_index: Arc<Acls>,
    pub users: Arc<Users>,
}

impl SecurityImage {
    pub(super) fn replay(&mut self, record: &MetadataRecord) -> Result<(), ReplayError> {
        match record {
            MetadataRecord::AccessControlEntry(entry) => {
                let index = Arc::make_mut(&mut self.acl_index);
                if let Some(replaced) = self.acls.insert(entry.id, entry.clone()) {
                    index.remove(&acl_of(&replaced));
                }
                index.insert(acl_of(entry));
            }
            MetadataRecord::RemoveAccessControlEntry(entry) => {
                let removed = self.acls.remove(&entry.id).ok_or(ReplayError::UnknownAclId(entry.id))?;
                Arc::make_mut(&mut self.acl_index).remove(&acl_of(&removed));
            }
            MetadataRecord::UserScramCredential(credential) => {
                let key = (credential.mechanism, credential.name.clone());
                self.scram_credentials.insert(key, credential.clone());
                if let Some(usable) = credential_of(credential) {
                    Arc::make_mut(&mut self.users).insert(&credential.name, usable);
                }
            }
            MetadataRecord::RemoveUserScramCredential(credential) => {
                self.scram_credentials
                    .remove(&(credential.mechanism, credential.name.clone()));
                if let Some(algorithm) = Algorithm::from_code(credential.mechanism) {
                    Arc::make_mut(&mut self.users).remove(&credential.name, algorithm);
                }
            }
            MetadataRecord::DelegationToken(token) => {
                self.delegation_tokens.insert(token.token_id.clone(), token.clone());
            }
            MetadataRecord::RemoveDelegationToken(token) => {
                self.delegation_tokens.remove(&token.token_id);
            }
            _ => {}
        }
        Ok(())
    }
}

pub(crate) fn acl_of(record: &AccessControlEntryRecord) -> Acl {
    Acl {
        resource_type: record.resource_type,
        name: record.resource_name.clone(),
        pattern_type: record.pattern_type,
        principal: record.principal.clone(),
        host: record.host.clone(),
        operation: record.operation,
        permission: record.permission_type,
    }
}

fn credential_of(record: &UserScramCredentialRecord) -> Option<Credential> {
    Some(Credential {
        algorithm: Algorithm::from_code(record.mechanism)?,
        iterations: record.iterations.unsigned_abs(),
        salt: record.salt.to_vec(),
        stored_key: record.stored_key.to_vec(),
        server_key: record.server_key.to_vec(),
    })
}
