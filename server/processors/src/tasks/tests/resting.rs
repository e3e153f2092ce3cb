//! Tasks without input.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use client::clock::monotonic;
use deployment::Deployment;
use deployment::records::Owner;
use deployment::running::TaskPhase;
use model::{BrokerId, Timestamp};
use security::acl::{ALLOW, Acl, Acls, PREFIXED, TOPIC};
use security::audit::Audit;
use security::{Accounts, Authorizer, Operation, Outdated, StandardPolicy};
use tokio::time::sleep;

use super::{await_status, counted, deploy, deployment, row, run};
use crate::tasks::inputs::FETCH_WAIT;

/// Returns the number of fetches once it no longer grows.
async fn await_rest(fetches: &AtomicI64) -> i64 {
    let mut before = 0;
    while before == 0 || fetches.load(Ordering::Relaxed) > before {
        before = fetches.load(Ordering::Relaxed);
        sleep(FETCH_WAIT + Duration::from_secs(1)).await;
    }
    before
}

/// Ada may read and write the topics of the processor `p`.
fn authorizer_for_ada() -> Authorizer {
    let mut acls = Acls::default();
    for operation in [Operation::Read, Operation::Write] {
        acls.insert(Acl {
            resource_type: TOPIC,
            name: "p".into(),
            pattern_type: PREFIXED,
            principal: "User:ada".into(),
            host: "*".into(),
            operation: operation.code(),
            permission: ALLOW,
        });
    }
    let accounts = Accounts::default();
    accounts.set_acls(Arc::new(acls));

    let policy = StandardPolicy {
        accounts,
        super_users: Vec::new(),
        allows_without_acls: false,
    };
    let audit = Audit::new(BrokerId::new(1), [0; 32], Timestamp::default);
    Authorizer::audited(policy, Arc::new(audit), true)
}

#[test]
fn an_idle_task_stops_fetching_until_the_metadata_changes_or_a_record_arrives() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let (node, ..) = counted(folder.path()).await;
        let (client, fetches) = node.broker.counted_client("p-in", Authorizer::OPEN);
        let node = node.crash(folder.path(), client).await;
        let before = await_rest(&fetches).await;

        // The change could have taken a right from the task's owner.
        node.topics(&["other"]);
        while fetches.load(Ordering::Relaxed) == before {
            sleep(Duration::from_millis(5)).await;
        }

        row(&node, "p", "1").await;
        node.await_values("p-out", &["1", "2"]).await;
        node.stop().await;
    });
}

#[test]
fn an_idle_task_backs_off_when_the_lease_of_its_node_ends() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let (node, module, _) = counted(folder.path()).await;
        let owned = Deployment {
            owner: Some(Owner {
                kind: "User".to_owned(),
                name: "ada".to_owned(),
                address: Ipv4Addr::LOCALHOST.into(),
            }),
            ..deployment("p", module)
        };
        deploy(&node, "p", &owned).await;

        let authorizer = authorizer_for_ada();
        let (client, fetches) = node.broker.counted_client("p-in", authorizer.clone());
        let node = node.crash(folder.path(), client).await;
        await_status(&node, "p", |task| task.phase == TaskPhase::Running).await;
        await_rest(&fetches).await;

        let lease = authorizer.lease().unwrap();
        lease.renew(Duration::from_hours(1), monotonic());
        let reason = Outdated.to_string();
        let backing_off = TaskPhase::BackingOff { reason };
        await_status(&node, "p", |task| task.phase == backing_off).await;

        lease.hold();
        row(&node, "p", "1").await;
        node.await_values("p-out", &["1", "2"]).await;
        node.stop().await;
    });
}
