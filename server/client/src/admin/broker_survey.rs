//! Lets a broker survey the cluster for a caller whose rights hide a part of it.
//!
//! Describe on the cluster is the right to know its faults. But Kafka's requests show a partition, a setting or an open transaction
//! only with a right on that topic or broker, so the caller's own survey would find a broken cluster healthy.
//!
//! The request is a DescribeLogDirs with a tagged field. The response has the status under the same tag, or an empty field if the
//! survey has failed. A super user gets no such field, and Apache Kafka ignores the tag.

use bytes::Bytes;
use model::ErrorCode;
use protocol::messages::describe_log_dirs_request::DescribeLogDirsRequest;

use super::answer_of;
use super::state::refusal;
use crate::{CallContext, Client, Error, Target};

/// Kafka numbers its own tags from 0.
pub const SURVEY_TAG: u32 = 0x4d48;

impl Client {
    /// The JSON of the cluster's status, as a broker finds it with its own rights. `None` if the broker offers none.
    ///
    /// # Errors
    /// If no broker answers, or its survey fails.
    pub async fn broker_survey(&self, context: &CallContext) -> Result<Option<Bytes>, Error> {
        let mut request = DescribeLogDirsRequest {
            topics: Some(Vec::new()),
            ..Default::default()
        };
        request.unknown_tagged_fields.push(SURVEY_TAG, Bytes::new());

        let asked = self.administer(context, Target::AnyBroker, request, |response| {
            let response = answer_of!(response, DescribeLogDirs);
            Ok(response.unknown_tagged_fields.get(SURVEY_TAG).cloned())
        });
        match asked.await {
            Ok(Some(status)) if status.is_empty() => Err(refusal(
                ErrorCode::BrokerNotAvailable,
                "surveying the cluster".to_owned(),
                "the broker could not do it; its server log says why",
            )),
            Err(Error::Unsupported(_)) => Ok(None),
            answer => answer,
        }
    }
}
