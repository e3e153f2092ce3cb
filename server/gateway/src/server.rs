//! Serves HTTP connections with a connection limit, timeouts and graceful shutdown.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::Router;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::gateway::{Gateway, GatewayParts, Shared};
use crate::guard::ConnectionAddresses;
use crate::routes;

/// Delay after an accept error, such as running out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Buffer limit per connection for bodies and pipelined responses. It is raised to the header limit if that is larger.
const BUFFER_BYTES_MAX: usize = 128 * 1024;
const HEADERS_MAX: usize = 100;
const CONSUMERS_STOP_WAIT_MAX: Duration = Duration::from_secs(2);

/// Serves HTTP until `stop` becomes true or its sender is dropped, then lets in-flight requests finish.
///
/// # Errors
/// If a listener's address cannot be read.
pub async fn serve(listeners: Vec<TcpListener>, parts: GatewayParts, stop: watch::Receiver<bool>) -> io::Result<()> {
    let gateway: Gateway = Arc::new(Shared::new(parts, stop.clone()));
    let router = routes::router(gateway.clone());
    let room = Arc::new(Semaphore::new(gateway.limits.connections_max.max(1)));
    let mut acceptors = JoinSet::new();
    for listener in listeners {
        tracing::info!(address = %listener.local_addr()?, "serving HTTP");
        acceptors.spawn(accept(
            listener,
            gateway.clone(),
            router.clone(),
            room.clone(),
            stop.clone(),
        ));
    }
    if !acceptors.is_empty() {
        gateway.monitor.run(stopped(&mut stop.clone())).await;
    }
    while acceptors.join_next().await.is_some() {}
    // A consumer that does not leave its group keeps its partitions until its session times out.
    let _ = timeout(CONSUMERS_STOP_WAIT_MAX, gateway.consumers.ended()).await;
    Ok(())
}

/// Accepts connections on one listener. Returns once they have all closed after shutdown.
async fn accept(
    listener: TcpListener,
    gateway: Gateway,
    router: Router,
    room: Arc<Semaphore>,
    mut stop: watch::Receiver<bool>,
) {
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            biased;
            () = stopped(&mut stop) => break,
            accepted = next(&listener, &room) => accepted,
        };
        match accepted {
            Ok((stream, permit)) => {
                let served = connection(stream, gateway.clone(), router.clone(), room.clone(), stop.clone());
                connections.spawn(async move {
                    served.await;
                    drop(permit);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept an HTTP connection");
                sleep(ACCEPT_PAUSE).await;
            }
        }
        while connections.try_join_next().is_some() {}
    }
    drop(listener);
    let ended = async { while connections.join_next().await.is_some() {} };
    if timeout(gateway.limits.stop_wait_max, ended).await.is_err() {
        tracing::warn!("aborting HTTP requests that exceeded the shutdown timeout");
        connections.abort_all();
    }
}

/// Waits for a connection permit, then accepts a connection.
async fn next(listener: &TcpListener, room: &Arc<Semaphore>) -> io::Result<(TcpStream, OwnedSemaphorePermit)> {
    let permit = room
        .clone()
        .acquire_owned()
        .await
        .expect("the semaphore is never closed");
    let (stream, _) = listener.accept().await?;
    Ok((stream, permit))
}

async fn connection(
    stream: TcpStream,
    gateway: Gateway,
    router: Router,
    room: Arc<Semaphore>,
    mut stop: watch::Receiver<bool>,
) {
    let (Ok(remote), Ok(local)) = (stream.peer_addr(), stream.local_addr()) else {
        return;
    };
    // Responses are written whole, so Nagle's algorithm would only delay them.
    let _ = stream.set_nodelay(true);
    let _counted = gateway.metrics.connection();
    let router = TowerToHyperService::new(router);
    let requests = &AtomicU64::new(0);
    let service = service_fn(move |mut request: Request<Incoming>| {
        requests.fetch_add(1, Ordering::Relaxed);
        request.extensions_mut().insert(ConnectionAddresses { remote, local });
        router.call(request)
    });
    let serving = http1::Builder::new()
        .timer(TokioTimer::new())
        // hyper starts this timer when the previous response ends, so it is the idle timeout.
        .header_read_timeout(gateway.limits.idle_max)
        .max_headers(HEADERS_MAX)
        .max_buf_size(BUFFER_BYTES_MAX.max(gateway.limits.header_bytes_max))
        .serve_connection(TokioIo::new(stream), service);
    let mut serving = std::pin::pin!(serving);
    let mut requests_before = 0;
    let ended = loop {
        tokio::select! {
            biased;
            ended = serving.as_mut() => break ended,
            () = stopped(&mut stop) => {}
            () = sleep(gateway.limits.header_wait_max) => {
                let count = requests.load(Ordering::Relaxed);
                if count == 0 {
                    tracing::debug!(%remote, "closing HTTP connection that sent no request");
                    return;
                }
                // At the connection limit, idle connections must not keep new clients waiting for minutes.
                if count > requests_before || room.available_permits() > 0 {
                    requests_before = count;
                    continue;
                }
            }
        }
        serving.as_mut().graceful_shutdown();
        break serving.await;
    };
    if let Err(error) = ended {
        tracing::debug!(%error, %remote, "HTTP connection failed");
    }
}

/// Resolves at shutdown.
pub(crate) async fn stopped(stop: &mut watch::Receiver<bool>) {
    // A dropped sender also means shutdown.
    let _ = stop.wait_for(|stop| *stop).await;
}
