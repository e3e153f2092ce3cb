//! The rules of the HTTP routes, and what a node does on behalf of their callers.

use gateway::routes::Rule;

use super::*;

pub(super) async fn every_route_refuses_mallory(cluster: &Cluster) {
    let described = User::Anonymous
        .until(&cluster.http[0], "GET /api/v1/cluster", Value::Null, "id")
        .await;
    // This gives the list of transactional ids an entry.
    let bootstrap = [cluster.kafka[0].clone()];
    let producer = client::TransactionalProducer::init(
        client::Client::connect(&bootstrap, client::Options::default())
            .await
            .unwrap(),
        CallContext::anonymous(),
        client::ProducerOptions::default(),
        SECRET,
        Duration::from_secs(60),
    );
    producer.await.unwrap();
    let pipeline = json!({"from": SECRET, "steps": [{"filter": "false"}], "to": "nothing"});
    User::Anonymous
        .until(
            &cluster.http[0],
            "PUT /api/v1/pipelines/secret",
            pipeline.clone(),
            SECRET,
        )
        .await;
    let sink = json!({"from": "nothing", "start": "latest", "http": {"connection": SECRET}});
    let source = json!({"webhook": {"connection": "sender", "verify": "token"}, "to": "nothing"});
    for (request, body) in [
        ("PUT /api/v1/sinks/secret-sink", sink),
        ("PUT /api/v1/sources/secret-source", source),
    ] {
        User::Anonymous.until(&cluster.http[0], request, body, SECRET).await;
    }
    let schema = json!({"schema": json!({"type": "fixed", "name": SECRET, "size": 1}).to_string()});
    let registered = User::Anonymous
        .until(&cluster.http[0], "POST /subjects/secret/versions", schema, SECRET)
        .await;
    let receive = "POST /api/v1/queues/secret-queue/receive";
    User::Anonymous
        .until(&cluster.http[1], receive, json!({"topic": SECRET}), "receipt")
        .await;
    let routes = crate::serve::http::routes();
    assert!(routes.len() > 150);
    for (node, route) in cluster
        .http
        .iter()
        .flat_map(|node| routes.iter().map(move |it| (node, it)))
    {
        let segments = route.path.split('/').map(|segment| match segment {
            "{cluster}" => described["id"].as_str().unwrap(),
            "{node}" | "{broker}" | "{version}" => "1",
            "{id}" if route.path.contains("/schemas/") => "1",
            "{guid}" => registered["guid"].as_str().unwrap(),
            "{context}" => ":.:",
            "{partition}" | "{offset}" | "{sha256}" | "{file}" => "0",
            _ if segment.starts_with('{') => SECRET,
            _ => segment,
        });
        let request = format!("{} {}", route.method.to_uppercase(), Vec::from_iter(segments).join("/"));
        let body = match route.rule {
            Rule::InBody if route.path.ends_with("/transactions") => {
                json!({"writes": [{"topic": SECRET, "records": [{"value": 1}]}]})
            }
            Rule::InBody if route.path.ends_with("/pipeline-plan") => {
                json!({"text": json!({"pipelines": {"new": pipeline}}).to_string()})
            }
            Rule::InBody if route.path.ends_with("/pipeline-preview") => json!({"text": pipeline.to_string()}),
            Rule::InBody if route.path.starts_with("/api") => json!({"name": "new"}),
            Rule::InBody => json!({"topic_name": "new"}),
            _ => Value::Null,
        };
        let (status, text) = User::Mallory.http(node, &request, body).await;
        match route.rule {
            Rule::Open => {
                let is_harmless = ["get", "options"].contains(&route.method) || route.path == "/";
                let is_static = route.path == "/openapi.json" || route.path.starts_with("/ui");
                assert!(
                    is_harmless && status != 403 && (is_static || !text.contains(SECRET)),
                    "{request}: {text}"
                );
            }
            // These routes need logins, which the scenarios in tests/cluster have.
            Rule::Own => assert!(!text.contains(SECRET), "{request}: {text}"),
            Rule::Signed => {
                let (status, text) = User::Mallory
                    .http(node, &format!("{request}-source"), Value::Null)
                    .await;
                assert_eq!(status, 401, "{request}: {text}");
            }
            Rule::Filtered => {
                User::Ada.until(node, &request, Value::Null, SECRET).await;
                let (status, text) = User::Mallory.http(node, &request, Value::Null).await;
                assert!(status == 200 && !text.contains(SECRET), "{request}: {text}");
            }
            _ => assert_eq!(status, 403, "{request}: {text}"),
        }
    }
}

/// The rule of a poll covers only its group, and node 1 sees only node 2.
pub(super) async fn a_node_judges_what_it_reads_from_another_for_its_caller(cluster: &Cluster) {
    let (node, request, body) = (
        &cluster.http[1],
        "POST /api/v1/groups/own/consumers/ada/poll",
        json!({"topics": [SECRET]}),
    );
    cluster.revoke(&[(Operation::Read, SECRET)]);
    let (status, text) = User::Ada.http(node, request, body.clone()).await;
    assert!(
        status == 403 && text.contains("User:Ada lacks the right Read on topic secret"),
        "{text}"
    );
    cluster.revoke(&[]);
    User::Ada.until(node, request, body, "offset").await;
}

/// The node's own producers perform the write, so no Kafka request checks the caller.
pub(super) async fn an_atomic_write_needs_the_rights_for_its_records_and_offsets(cluster: &Cluster) {
    let (node, request) = (&cluster.http[1], "POST /api/v1/transactions");
    let commit = json!({"group": "atomic", "offsets": [{"topic": SECRET, "partition": 0, "offset": 1}]});
    let body = json!({"writes": [{"topic": SECRET, "records": [{"key": "c", "value": 4}]}], "commit": commit});
    for operation in [Operation::Write, Operation::Read] {
        cluster.revoke(&[(operation, SECRET)]);
        let (status, text) = User::Ada.http(node, request, body.clone()).await;
        assert!(
            status == 403 && text.contains(&format!("{operation:?} on topic secret")),
            "{text}"
        );
    }
    cluster.revoke(&[]);
    let (status, text) = User::Mallory
        .http(node, request, json!({"writes": [], "commit": commit}))
        .await;
    assert!(status == 403 && text.contains("group_authorization_failed"), "{text}");
    User::Ada.until(node, request, body, "committed").await;
}

pub(super) async fn each_user_has_their_own_idempotency_keys(cluster: &Cluster) {
    let request = "POST /api/v1/topics/secret/records\r\nidempotency-key: same";
    let mut responses = Vec::new();
    for user in [User::Anonymous, User::Ada, User::Ada] {
        responses.push(
            user.until(
                &cluster.http[1],
                request,
                json!({"records": [{"key": "b", "value": 2}]}),
                "offset",
            )
            .await,
        );
    }
    assert!(
        responses[0] != responses[1] && responses[1] == responses[2],
        "{responses:?}"
    );
}

pub(super) async fn a_processor_has_the_rights_of_its_owner(cluster: &Cluster) {
    let (node, admin) = (&cluster.http[1], User::Anonymous);
    let copy = json!({"input": SECRET, "output": "copies", "from": "earliest", "rekey": {"field": ""}});
    for right in [
        (Operation::Read, SECRET),
        (Operation::Write, "copies"),
        (Operation::Write, "copy-changelog"),
    ] {
        cluster.revoke(&[right]);
        assert_eq!(
            User::Ada
                .http(node, "PUT /api/v1/processors/copy", copy.clone())
                .await
                .0,
            403
        );
        assert_eq!(admin.http(node, "GET /api/v1/topics/copies", Value::Null).await.0, 404);
    }
    cluster.revoke(&[(Operation::Write, "__millstream_deployments")]);
    User::Ada
        .until(node, "PUT /api/v1/processors/copy", copy, "copies")
        .await;
    let status = "GET /api/v1/processors/copy/status";
    for (key, operation, topic, reason) in [
        ("first", Operation::Write, "copies", "User:Ada lacks the right Write"),
        ("second", Operation::Read, SECRET, "User:Ada lacks the right Read"),
    ] {
        cluster.revoke(&[(operation, topic)]);
        let records = json!({"records": [{"key": key, "value": 3}]});
        admin
            .until(node, "POST /api/v1/topics/secret/records", records, "offset")
            .await;
        User::Ada.until(node, status, Value::Null, reason).await;
        cluster.revoke(&[]);
        admin
            .until(
                node,
                "GET /api/v1/topics/copies/records?from=earliest",
                Value::Null,
                key,
            )
            .await;
    }
}
