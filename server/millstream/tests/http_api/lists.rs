//! Tests what the lists cost the cluster.

use gateway::Limits;
use protocol::ApiKey;

use super::TestServer;

#[tokio::test]
async fn lists_send_no_request_for_each_topic_or_group() {
    let server = TestServer::open(Limits::default()).await;
    for number in 2..300 {
        server.node.add_topic(&number.to_string(), 2);
    }
    for (path, mark) in [
        ("stats/topics?limit=300", r#""groups":1,"#),
        ("stats/groups?limit=300", r#""lag":0,"#),
        ("topics", r#""name""#),
        ("groups", r#""group""#),
    ] {
        let (status, _, body) = server.call("GET", &format!("/api/v1/{path}"), "", "").await;
        assert_eq!((status, body.matches(mark).count()), (200, 300), "{path}");
    }
    // A sample takes about a dozen requests. The bound leaves room for samples in the background.
    let requests = server.node.requests.lock().unwrap().clone();
    assert!(
        requests.len() < 300 && !requests.contains(&ApiKey::Fetch),
        "{requests:?}"
    );
}
