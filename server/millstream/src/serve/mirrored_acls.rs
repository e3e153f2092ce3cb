//! Copies the ACLs of the Kafka cluster beside a worker, by which the worker judges its callers and the owners of its processors.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use client::{CallContext, Client};
use model::ErrorCode;
use security::acl::{ALL_OPERATIONS, Acls, CLUSTER, Filter, GROUP, TOPIC, TRANSACTIONAL_ID, WILDCARD};
use security::{Accounts, Right};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

const READ_INTERVAL: Duration = Duration::from_secs(2);
const READ_WAIT_MAX: Duration = Duration::from_secs(3);
/// Older ACLs may allow what has been revoked since. Without Kafka, a worker stops its tasks after the same time.
const AGE_MAX: Duration = Duration::from_secs(10);

pub(super) struct MirroredAcls {
    pub(super) client: Client,
    pub(super) accounts: Accounts,
    /// Why the worker has no ACLs, and so admits only super users.
    pub(super) fault: watch::Sender<Option<String>>,
}

impl MirroredAcls {
    pub(super) async fn follow(&self) -> Infallible {
        let mut read_at = Instant::now();
        loop {
            sleep(READ_INTERVAL).await;
            if self.refresh(read_at.elapsed() >= AGE_MAX).await {
                read_at = Instant::now();
            }
        }
    }

    /// Returns whether it has succeeded. With `is_needed`, a failure is a fault.
    pub(super) async fn refresh(&self, is_needed: bool) -> bool {
        let node = CallContext::node();
        let cause = match timeout(READ_WAIT_MAX, self.client.list_acls(&node, &Filter::EVERYTHING)).await {
            Ok(Ok(acls)) => return self.take(Acls::from_iter(acls)),
            Ok(Err(error)) if error.code() == ErrorCode::SecurityDisabled => return self.take(everything()),
            Ok(Err(error)) => model::causes::describe(&error),
            Err(_) => "Kafka does not answer".to_owned(),
        };
        if is_needed {
            self.accounts.forget_acls();
            let fault = format!("the worker cannot read Kafka's ACLs, which needs Describe on the cluster: {cause}");
            if self.fault.send_replace(Some(fault.clone())).is_none() {
                warn!("{fault}");
            }
        }
        false
    }

    fn take(&self, acls: Acls) -> bool {
        self.accounts.set_acls(Arc::new(acls));
        self.fault.send_replace(None);
        true
    }
}

/// What a cluster without an authorizer allows its users.
fn everything() -> Acls {
    let rights = [TOPIC, GROUP, TRANSACTIONAL_ID, CLUSTER].map(|resource_type| Right {
        resource_type,
        name: WILDCARD.to_owned(),
        is_prefix: false,
        operation: ALL_OPERATIONS,
    });
    rights.iter().map(Right::for_everyone).collect()
}
