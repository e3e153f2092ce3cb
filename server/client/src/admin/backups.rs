//! Carries requests about backups, as a tagged field of DescribeLogDirs. `archive::commands` has their contents.

use bytes::Bytes;
use model::ErrorCode;
use protocol::messages::describe_log_dirs_request::DescribeLogDirsRequest;

use super::answer_of;
use super::state::refusal;
use crate::{CallContext, Client, Error, Target};

pub const BACKUP_TAG: u32 = 0x4d42;
/// A broker adds it to its report of faults, with the age of the last backup point in milliseconds.
pub const BACKUP_AGE_TAG: u32 = 0x4d41;

#[must_use]
pub fn backup_request(field: Bytes) -> DescribeLogDirsRequest {
    let mut request = DescribeLogDirsRequest {
        topics: Some(Vec::new()),
        ..Default::default()
    };
    request.unknown_tagged_fields.push(BACKUP_TAG, field);
    request
}

impl Client {
    /// Returns `None` if the broker is Apache Kafka or of a release without backups.
    ///
    /// # Errors
    /// If no broker answers, or the caller lacks the right.
    pub async fn ask_about_backups(&self, context: &CallContext, field: Bytes) -> Result<Option<Bytes>, Error> {
        let asked = self.administer(context, Target::AnyBroker, backup_request(field), |response| {
            let response = answer_of!(response, DescribeLogDirs);
            if response.error_code == ErrorCode::ClusterAuthorizationFailed.code() {
                let reason = "listing needs the right Describe on the cluster, and the other commands need Alter";
                return Err(refusal(
                    ErrorCode::ClusterAuthorizationFailed,
                    "asking about backups".to_owned(),
                    reason,
                ));
            }
            Ok(response.unknown_tagged_fields.get(BACKUP_TAG).cloned())
        });
        match asked.await {
            Err(Error::Unsupported(_)) => Ok(None),
            answer => answer,
        }
    }
}
