//! The log directories of a broker.

use model::{BrokerId, ErrorCode};
use protocol::messages::describe_log_dirs_request::DescribeLogDirsRequest;

use super::answer_of;
use crate::{CallContext, Client, Error};

impl Client {
    /// Returns the paths of a broker's offline log directories. Does not retry.
    ///
    /// # Errors
    /// If the broker is unreachable or does not support DescribeLogDirs.
    pub(crate) async fn offline_directories(
        &self,
        context: &CallContext,
        broker: BrokerId,
    ) -> Result<Vec<String>, Error> {
        // An empty topic list requests only the status of the directories.
        let request = DescribeLogDirsRequest {
            topics: Some(Vec::new()),
            ..Default::default()
        };
        let route = self.broker(context, broker).await?;
        let response = self
            .exchange(context, &route, request.into(), self.options().call_wait_max)
            .await?;
        let response = answer_of!(response, DescribeLogDirs);
        let offline = response
            .results
            .iter()
            .filter(|it| it.error_code == ErrorCode::KafkaStorageError.code());
        Ok(offline.map(|it| it.log_dir.to_string()).collect())
    }
}
