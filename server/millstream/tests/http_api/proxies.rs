//! Tests with typical requests from load balancers, proxies and log shippers.

use std::io::Read;

use flate2::Compression;
use flate2::read::{GzEncoder, ZlibEncoder};

use super::*;

const RECORDS: &[u8] = br#"{"records":[{"value":"sent"}]}"#;
const PROBE: &[u8] = b"GET /health/live HTTP/1.1\r\nHost: localhost\r\n\r\n";
/// Only reached when a test fails.
const WAIT_MAX: Duration = Duration::from_secs(60);

fn all(mut reader: impl Read) -> Vec<u8> {
    let mut bytes = Vec::new();
    reader.read_to_end(&mut bytes).unwrap();
    bytes
}

pub(super) fn gzip(plain: &[u8]) -> Vec<u8> {
    all(GzEncoder::new(plain, Compression::best()))
}

pub(super) async fn post(server: &TestServer, target: &str, kind: &str, encoding: &str, body: &[u8]) -> (u16, String) {
    let head = format!(
        "POST {target} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Type: {kind}\r\n\
         Content-Encoding: {encoding}\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    let (status, _, body) = server.exchange(&[head.as_bytes(), body].concat()).await;
    (status, body)
}

async fn produce(server: &TestServer, encoding: &str, body: &[u8]) -> (u16, String) {
    post(server, "/api/v1/topics/one/records", "application/json", encoding, body).await
}

async fn probe(stream: &mut TcpStream) {
    stream.write_all(PROBE).await.unwrap();
    until(stream, r#""live"}"#).await;
}

async fn closed(stream: &mut TcpStream) {
    let read = tokio::time::timeout(WAIT_MAX, stream.read_u8()).await;
    assert!(read.expect("the server closes the connection").is_err());
}

#[tokio::test]
async fn compressed_bodies_and_byte_order_marks_are_accepted() {
    let server = TestServer::open(Limits::default()).await;
    let marked = [b"\xef\xbb\xbf", RECORDS].concat();
    let cases = [
        ("gzip", gzip(RECORDS)),
        ("X-GZIP", gzip(&marked)),
        ("gzip", [gzip(&RECORDS[..9]), gzip(&RECORDS[9..])].concat()),
        ("deflate", all(ZlibEncoder::new(RECORDS, Compression::fast()))),
        ("identity", marked),
        ("UTF-8", RECORDS.to_vec()),
    ];
    for (encoding, body) in &cases {
        let (status, answer) = produce(&server, encoding, body).await;
        assert_eq!(status, 200, "{encoding}: {answer}");
    }
    let (_, stored) = server.read("one/records").await;
    assert_eq!(stored.matches(r#""value":"sent""#).count(), cases.len());
}

#[tokio::test]
async fn encoding_errors_name_the_encoding() {
    let server = TestServer::open(Limits {
        body_bytes_max: 1000,
        ..Limits::default()
    })
    .await;
    for (encoding, body, expected, word) in [
        ("br", RECORDS, 415, "`br`"),
        ("gzip, gzip", RECORDS, 415, "`gzip, gzip`"),
        ("gzip", RECORDS, 400, "`gzip`"),
        ("gzip", &gzip(RECORDS)[..20], 400, "`gzip`"),
        ("gzip", &gzip(&[b' '; 1001]), 413, "1000 bytes"),
        ("", &gzip(RECORDS), 415, "content-encoding: gzip"),
        ("", b"\xff\xfe{\0}\0", 415, "UTF-16"),
    ] {
        let (status, answer) = produce(&server, encoding, body).await;
        assert!(status == expected && answer.contains(word), "{encoding}: {answer}");
    }
}

#[tokio::test]
async fn decompressed_bytes_count_against_the_memory_for_bodies() {
    let server = TestServer::open(Limits {
        bodies_bytes_max: 4096,
        ..Limits::default()
    })
    .await;
    assert_eq!(produce(&server, "gzip", &gzip(&[b' '; 8000])).await.0, 503);
    assert_eq!(produce(&server, "gzip", &gzip(RECORDS)).await.0, 200);
}

#[tokio::test]
async fn only_health_probes_may_omit_the_host() {
    let server = TestServer::open(Limits::default()).await;
    server.readiness.send_replace(Readiness::Ready);
    for (request, expected) in [
        ("GET /health/live HTTP/1.0", 200),
        ("HEAD /health/ready HTTP/1.0", 200),
        ("OPTIONS /health/ready HTTP/1.0", 200),
        ("OPTIONS /health/live HTTP/1.0\r\nHost:", 200),
        ("GET /health/ready HTTP/1.0\r\nHost: balancer.example", 200),
        ("GET /api/v1/topics HTTP/1.0", 400),
        ("GET /health/../metrics HTTP/1.0", 400),
    ] {
        assert_eq!(
            server.exchange(&format!("{request}\r\n\r\n")).await.0,
            expected,
            "{request}"
        );
    }
}

#[tokio::test]
async fn an_empty_event_id_or_cursor_counts_as_absent() {
    let server = TestServer::open(Limits::default()).await;
    server.write("one", r#"{"value":1}"#).await;
    let mut stream = server
        .stream("one/records?from=earliest&cursor=", "Last-Event-ID: \r\n")
        .await;
    until(&mut stream, r#""value":1"#).await;
}

#[tokio::test]
async fn redirects_and_links_are_relative() {
    let server = TestServer::open(Limits::default()).await;
    for target in ["/", "/ui"] {
        let (status, head, _) = server.call("GET", target, "", "").await;
        assert!(status == 307 && head.contains("location: ui/\r\n"), "{head}");
    }
    let (_, _, page) = server.call("GET", "/docs", "", "").await;
    assert!(
        page.contains(r#"src="docs/page.js""#) && !page.contains(r#"="/"#),
        "{page}"
    );
}

/// A connection that has served one request. On a busy machine the server may close a new connection before that.
async fn kept_connection(server: &TestServer) -> TcpStream {
    for _ in 0..100 {
        let mut stream = server.connect().await;
        if stream.write_all(PROBE).await.is_ok() && stream.read_u8().await.is_ok() {
            until(&mut stream, r#""live"}"#).await;
            return stream;
        }
    }
    panic!("no connection was served");
}

#[tokio::test]
async fn a_kept_connection_outlives_the_deadline_for_the_first_request() {
    let server = TestServer::open(Limits {
        header_wait_max: Duration::from_millis(50),
        ..Limits::default()
    })
    .await;
    let mut kept = kept_connection(&server).await;
    for _ in 0..3 {
        closed(&mut server.connect().await).await;
    }
    probe(&mut kept).await;
}

#[tokio::test]
async fn a_kept_connection_closes_after_the_idle_time_or_when_its_slot_is_needed() {
    let short = Duration::from_millis(50);
    for limits in [
        Limits {
            idle_max: Some(short),
            ..Limits::default()
        },
        Limits {
            idle_max: None,
            header_wait_max: short,
            connections_max: 1,
            ..Limits::default()
        },
    ] {
        let server = TestServer::open(limits).await;
        closed(&mut kept_connection(&server).await).await;
    }
}

#[tokio::test]
async fn silent_and_stalled_connections_keep_no_client_out() {
    let limits = Limits {
        header_wait_max: Duration::from_secs(3600),
        connections_max: 2,
        ..Limits::default()
    };
    let server = TestServer::open(limits).await;
    let mut others = Vec::new();
    for start in ["", "", "GET / HTTP/1.1\r\n", "GET", "G"] {
        let mut connection = server.connect().await;
        connection.write_all(start.as_bytes()).await.unwrap();
        others.push(connection);
    }
    kept_connection(&server).await;
}
