//! Tests over a real socket: response order, versions, limits and malformed input.

#![allow(clippy::unwrap_used, reason = "a test may panic")]
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use network::{
    Answer, ApiVersionRange, CallError, ConnectionLimits, Connector, Dispatch, DispatchFuture, Listener,
    ListenerLimits, Peer, RequestContext,
};
use protocol::messages::api_versions_response::{ApiVersion, ApiVersionsResponse};
use protocol::messages::describe_cluster_request::DescribeClusterRequest;
use protocol::messages::describe_cluster_response::DescribeClusterResponse;
use protocol::messages::produce_request::ProduceRequest;
use protocol::messages::produce_response::ProduceResponse;
use protocol::{ApiKey, Request, Response};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::{oneshot, watch};

const LONG_ANSWER_BYTES: usize = 30_000;
/// Enough responses to overflow any socket buffer.
const LONG_ANSWERS: i32 = 2_000;

/// Serves ApiVersions and DescribeCluster. DescribeCluster responses are either held until the test releases them, or
/// large and immediate.
struct Node {
    versions: Vec<ApiVersionRange>,
    holds: bool,
    held: Mutex<Vec<oneshot::Sender<()>>>,
    dispatched: AtomicUsize,
    /// The size of each group of produce requests.
    produced: Mutex<Vec<usize>>,
}

impl Node {
    /// Releases the held responses, newest first.
    fn release_all(&self) {
        let held = std::mem::take(&mut *self.held.lock().unwrap());
        held.into_iter().rev().for_each(|release| release.send(()).unwrap());
    }
}

impl Dispatch for Node {
    fn api_versions(&self) -> &[ApiVersionRange] {
        &self.versions
    }

    fn dispatch(self: Arc<Self>, context: RequestContext, request: Request) -> DispatchFuture {
        let correlation_id = context.correlation_id;
        self.dispatched.fetch_add(1, Ordering::SeqCst);
        Box::pin(async move {
            match request {
                Request::ApiVersions(_) => Answer::now(ApiVersionsResponse {
                    api_keys: self
                        .versions
                        .iter()
                        .map(|range| ApiVersion {
                            api_key: range.api_key.code(),
                            min_version: *range.advertised.start(),
                            max_version: *range.advertised.end(),
                            ..Default::default()
                        })
                        .collect(),
                    ..Default::default()
                }),
                _ if !self.holds => Answer::Later(Box::pin(std::future::ready(Answer::now(DescribeClusterResponse {
                    controller_id: correlation_id,
                    error_message: Some("x".repeat(LONG_ANSWER_BYTES).as_str().into()),
                    ..Default::default()
                })))),
                _ => {
                    let (release, released) = oneshot::channel();
                    self.held.lock().unwrap().push(release);
                    Answer::Later(Box::pin(async move {
                        let _ = released.await;
                        Answer::now(DescribeClusterResponse {
                            controller_id: correlation_id,
                            ..Default::default()
                        })
                    }))
                }
            }
        })
    }

    fn produce_all(self: Arc<Self>, requests: Vec<(RequestContext, ProduceRequest)>) -> DispatchFuture<Vec<Answer>> {
        self.produced.lock().unwrap().push(requests.len());
        let answers = requests.iter().map(|_| Answer::now(ProduceResponse::default()));
        Box::pin(std::future::ready(answers.collect()))
    }
}

struct Running {
    node: Arc<Node>,
    address: SocketAddr,
    stop: watch::Sender<bool>,
    served: tokio::task::JoinHandle<()>,
}

async fn start(connections_max: usize) -> Running {
    start_with(connections_max, true, Duration::from_secs(60)).await
}

async fn start_with(connections_max: usize, holds: bool, write_wait_max: Duration) -> Running {
    start_within(connections_max, holds, write_wait_max, Duration::from_secs(60)).await
}

async fn start_within(connections_max: usize, holds: bool, write_wait_max: Duration, idle_max: Duration) -> Running {
    let limits = ListenerLimits {
        quotas: network::ConnectionQuotas {
            total_max: connections_max,
            ..Default::default()
        },
        socket: network::SocketOptions::default(),
        connection: ConnectionLimits {
            frame_bytes_max: 1000,
            first_request_wait_max: idle_max,
            idle_max,
            write_wait_max,
        },
    };
    let listener = Listener::bind("PLAINTEXT", "127.0.0.1", 0, limits).await.unwrap();
    let address = listener.local_address().unwrap();
    let versions = vec![
        ApiVersionRange::plain(ApiKey::Produce, 3..=3),
        ApiVersionRange::plain(ApiKey::ApiVersions, 0..=3),
        ApiVersionRange::plain(ApiKey::DescribeCluster, 0..=1),
    ];
    let node = Arc::new(Node {
        versions,
        holds,
        held: Mutex::default(),
        dispatched: AtomicUsize::new(0),
        produced: Mutex::default(),
    });
    let (stop, stopped) = watch::channel(false);
    let served = tokio::spawn(listener.serve(node.clone(), stopped));
    Running {
        node,
        address,
        stop,
        served,
    }
}

async fn exchange(address: SocketAddr, frame: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream
        .write_all(&i32::try_from(frame.len()).unwrap().to_be_bytes())
        .await
        .unwrap();
    stream.write_all(frame).await.unwrap();
    stream.shutdown().await.unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await.unwrap();
    answer
}

#[tokio::test]
async fn answers_leave_in_the_order_of_the_requests() {
    let running = start(10).await;
    let peer = Arc::new(
        Connector::default()
            .named("test")
            .peer(&running.address.to_string())
            .await
            .unwrap(),
    );
    let call = |peer: Arc<Peer>| async move {
        let request = Request::from(DescribeClusterRequest::default());
        match peer.call(request, i16::MAX, Duration::from_secs(60)).await.unwrap() {
            Response::DescribeCluster(response) => response.controller_id,
            other => panic!("{other:?}"),
        }
    };
    let first = tokio::spawn(call(peer.clone()));
    wait_until(|| running.node.held.lock().unwrap().len() == 1).await;
    let second = tokio::spawn(call(peer.clone()));
    wait_until(|| running.node.held.lock().unwrap().len() == 2).await;
    // The second response is ready first but must wait for the first.
    let mut held: Vec<_> = std::mem::take(&mut *running.node.held.lock().unwrap());
    held.pop().unwrap().send(()).unwrap();
    held.pop().unwrap().send(()).unwrap();
    let (first, second) = (first.await.unwrap(), second.await.unwrap());
    assert!(first < second, "{first} {second}");
}

/// DescribeCluster, version 0, framed.
fn describe_cluster(correlation_id: i32) -> Vec<u8> {
    let body = [&b"\0\x3c\0\0"[..], &correlation_id.to_be_bytes(), b"\xff\xff\0\0\0"].concat();
    framed(&body)
}

/// ApiVersions, version 0, framed.
fn api_versions(correlation_id: i32) -> Vec<u8> {
    framed(&[&b"\0\x12\0\0"[..], &correlation_id.to_be_bytes(), b"\xff\xff"].concat())
}

/// Produce, version 3, framed, to no topic.
fn produce(correlation_id: i32) -> Vec<u8> {
    let body = b"\xff\xff\xff\xff\0\x01\0\0\0\0\0\0\0\0";
    framed(&[&b"\0\0\0\x03"[..], &correlation_id.to_be_bytes(), body].concat())
}

fn framed(body: &[u8]) -> Vec<u8> {
    [&i32::try_from(body.len()).unwrap().to_be_bytes()[..], body].concat()
}

/// Returns the correlation ids of the responses in `wire`, ignoring a truncated last one.
fn answered(mut wire: &[u8]) -> Vec<i32> {
    let mut ids = Vec::new();
    while let Some((length, rest)) = wire.split_first_chunk::<4>()
        && let Some((frame, rest)) = rest.split_at_checked(i32::from_be_bytes(*length).try_into().unwrap())
    {
        ids.push(i32::from_be_bytes(*frame.first_chunk().unwrap()));
        wire = rest;
    }
    ids
}

#[tokio::test]
async fn a_client_that_has_closed_its_half_gets_all_its_answers_in_order() {
    let running = start(10).await;
    let mut stream = TcpStream::connect(running.address).await.unwrap();
    let requests: Vec<u8> = (0..20).flat_map(describe_cluster).collect();
    stream.write_all(&requests).await.unwrap();
    stream.shutdown().await.unwrap();
    wait_until(|| running.node.held.lock().unwrap().len() == 20).await;
    running.node.release_all();
    let mut wire = Vec::new();
    stream.read_to_end(&mut wire).await.unwrap();
    assert_eq!(answered(&wire), (0..20).collect::<Vec<i32>>());
}

#[tokio::test]
async fn produce_requests_that_came_together_are_started_together() {
    let running = start(10).await;
    let mut stream = TcpStream::connect(running.address).await.unwrap();
    let requests = [
        produce(0),
        produce(1),
        produce(2),
        api_versions(3),
        produce(4),
        produce(5),
    ];
    stream.write_all(&requests.concat()).await.unwrap();
    stream.shutdown().await.unwrap();
    let mut wire = Vec::new();
    stream.read_to_end(&mut wire).await.unwrap();
    assert_eq!(answered(&wire), [0, 1, 2, 3, 4, 5]);
    assert_eq!(*running.node.produced.lock().unwrap(), [3, 2]);
}

#[tokio::test]
async fn a_produce_request_is_started_whatever_comes_behind_it() {
    let running = start(10).await;
    let mut stream = TcpStream::connect(running.address).await.unwrap();
    let cut = framed(&produce(1)[4..14]);
    stream.write_all(&[produce(0), cut].concat()).await.unwrap();
    stream.read_to_end(&mut Vec::new()).await.unwrap();
    assert_eq!(*running.node.produced.lock().unwrap(), [1]);
}

#[tokio::test]
async fn no_request_starts_while_many_answers_are_ready_behind_one_that_is_not() {
    let running = start(10).await;
    let mut stream = TcpStream::connect(running.address).await.unwrap();
    let requests: Vec<u8> = [describe_cluster(0), (1..40).flat_map(api_versions).collect()].concat();
    stream.write_all(&requests).await.unwrap();
    stream.shutdown().await.unwrap();
    let dispatched = || running.node.dispatched.load(Ordering::SeqCst);
    wait_until(|| dispatched() >= 9).await;
    // Round trips on another connection give this one time to exceed its limit.
    for _ in 0..10 {
        let before = dispatched();
        assert!(!exchange(running.address, &api_versions(0)[4..]).await.is_empty());
        assert_eq!(dispatched(), before + 1);
    }
    running.node.release_all();
    let mut wire = Vec::new();
    stream.read_to_end(&mut wire).await.unwrap();
    assert_eq!(answered(&wire), (0..40).collect::<Vec<i32>>());
}

#[tokio::test]
async fn a_client_that_leaves_its_answers_unread_is_cut_off() {
    let running = start_with(1, false, Duration::from_millis(200)).await;
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(4096).unwrap();
    let stream = socket.connect(running.address).await.unwrap();
    let (mut reader, mut writer) = stream.into_split();
    // The node stops reading when it cannot write, and may disconnect before everything is sent.
    let sent = tokio::spawn(async move {
        let requests: Vec<u8> = (0..LONG_ANSWERS).flat_map(describe_cluster).collect();
        let _ = writer.write_all(&requests).await;
        writer
    });
    place_is_given_back(running.address).await;
    let mut wire = Vec::new();
    // The stream ends after the data that the node wrote, or with a reset.
    let _ = reader.read_to_end(&mut wire).await;
    let ids = answered(&wire);
    assert!(ids.len() < LONG_ANSWERS as usize, "{}", ids.len());
    assert_eq!(ids, (0..ids.len() as i32).collect::<Vec<i32>>());
    drop(sent.await.unwrap());
}

#[tokio::test]
async fn a_version_of_api_versions_from_the_future_is_answered_in_version_0() {
    let running = start(10).await;
    let answer = exchange(running.address, b"\0\x12\0\x63\0\0\0\x07\xff\xff\0\x01\x01\0").await;
    let expected = b"\0\0\0\x10\0\0\0\x07\0\x23\0\0\0\x01\0\x12\0\0\0\x03";
    assert_eq!(answer, expected);
}

#[tokio::test]
async fn an_unsupported_request_closes_only_its_own_connection() {
    let running = start(10).await;
    // An unknown API key, an unsupported version, a truncated body and a truncated header.
    let hostile: [&[u8]; 4] = [
        b"\x7f\xff\0\0\0\0\0\x01\xff\xff",
        b"\0\x3c\0\x02\0\0\0\x01\xff\xff\0",
        b"\0\x3c\0\x01\0\0\0\x01\xff\xff",
        b"\0",
    ];
    for frame in hostile {
        assert_eq!(exchange(running.address, frame).await, b"", "{frame:?}");
    }
    assert!(
        Connector::default()
            .named("test")
            .peer(&running.address.to_string())
            .await
            .is_ok()
    );
}

#[tokio::test]
async fn connections_beyond_the_limit_are_refused_until_one_ends() {
    let running = start(1).await;
    let address = running.address.to_string();
    let first = Connector::default().named("test").peer(&address).await.unwrap();
    assert!(matches!(
        Connector::default().named("test").peer(&address).await,
        Err(CallError::Disconnected { .. } | CallError::Connect { .. })
    ));
    drop(first);
    place_is_given_back(running.address).await;
}

/// Waits until the connection that filled the limit has been released.
async fn place_is_given_back(address: SocketAddr) {
    let mut tries = 0;
    while Connector::default()
        .named("test")
        .peer(&address.to_string())
        .await
        .is_err()
    {
        tries += 1;
        assert!(tries < 1000, "the permit was not released");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn stopping_ends_every_connection() {
    let running = start(10).await;
    let peer = Connector::default()
        .named("test")
        .peer(&running.address.to_string())
        .await
        .unwrap();
    running.stop.send(true).unwrap();
    running.served.await.unwrap();
    let request = Request::from(DescribeClusterRequest::default());
    assert!(matches!(
        peer.call(request, i16::MAX, Duration::from_secs(60)).await,
        Err(CallError::Disconnected { .. })
    ));
}

#[tokio::test]
async fn a_stop_leaves_no_answer_owed() {
    let running = start(10).await;
    let mut stream = TcpStream::connect(running.address).await.unwrap();
    stream
        .write_all(&(0..5).flat_map(describe_cluster).collect::<Vec<u8>>())
        .await
        .unwrap();
    wait_until(|| running.node.held.lock().unwrap().len() == 5).await;
    running.stop.send(true).unwrap();
    // This request arrives too late. It is ignored and does not discard the pending responses.
    while stream.write_all(&describe_cluster(5)).await.is_ok() {
        if running.node.held.lock().unwrap().len() > 4 {
            running.node.release_all();
            break;
        }
    }
    let mut wire = Vec::new();
    stream.read_to_end(&mut wire).await.unwrap();
    drop(stream);
    assert_eq!(answered(&wire), [0, 1, 2, 3, 4]);
    running.served.await.unwrap();
}

#[tokio::test]
async fn requests_before_a_malformed_one_are_answered() {
    let malformed: [&[u8]; 3] = [&framed(b"\x7f\xff\0\0\0\0\0\x01\xff\xff"), &framed(b"\0"), &[0xff; 4]];
    for last in malformed {
        let running = start(10).await;
        let mut stream = TcpStream::connect(running.address).await.unwrap();
        stream.write_all(&[&describe_cluster(7), last].concat()).await.unwrap();
        wait_until(|| running.node.held.lock().unwrap().len() == 1).await;
        running.node.release_all();
        let mut wire = Vec::new();
        stream.read_to_end(&mut wire).await.unwrap();
        assert_eq!(answered(&wire), [7], "{last:?}");
    }
}

#[tokio::test]
async fn silence_ends_a_connection_and_slowness_does_not() {
    let idle_max = Duration::from_secs(1);
    let running = start_within(10, true, Duration::from_secs(60), idle_max).await;
    let mut silent = TcpStream::connect(running.address).await.unwrap();
    let mut slow = TcpStream::connect(running.address).await.unwrap();
    for id in 0..2 {
        for byte in api_versions(id) {
            slow.write_all(&[byte]).await.unwrap();
            tokio::time::sleep(idle_max / 10).await;
        }
    }
    let mut wire = Vec::new();
    slow.read_to_end(&mut wire).await.unwrap();
    assert_eq!(answered(&wire), [0, 1]);
    assert_eq!(silent.read(&mut [0]).await.unwrap(), 0);
}

async fn wait_until(mut done: impl FnMut() -> bool) {
    for _ in 0..1000 {
        if done() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("it did not come to pass within ten seconds");
}

#[tokio::test]
async fn a_peer_works_over_any_stream() {
    let running = start(10).await;
    let (near, mut far) = tokio::io::duplex(64);
    let mut socket = TcpStream::connect(running.address).await.unwrap();
    tokio::spawn(async move { tokio::io::copy_bidirectional(&mut far, &mut socket).await });
    let peer = Peer::over(near, "pipe", "test".into()).await.unwrap();
    assert!(peer.version(ApiKey::DescribeCluster, i16::MAX).is_ok());
}
