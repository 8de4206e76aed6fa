//! The HTTP API for clients. `node/README.md` describes requests, responses and limits.
//!
//! Every limit has its own error response, which also reaches clients that send their whole request before
//! they read. Requests are neither forwarded to the leader nor retried: a client must know which node executed
//! them.
//!
//! Start reading at `parse`, then `service` and `response`.

mod parse;
mod percent;
mod response;
mod service;
#[cfg(test)]
mod tests;
mod watch;

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use rustix::net::sockopt::set_tcp_user_timeout;
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch::Receiver;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

pub(crate) use self::service::{Limits, Service};
use crate::events::Throttle;

const FAILED_ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// The maximum number of connections that are being rejected with a response; further ones are closed at
/// once.
const MAX_REJECTED_CONNECTIONS: usize = 64;
/// How long a client may continue to send after the last response.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Serves clients. After `stopping` it accepts no connections, and returns when all requests are answered.
/// Dropping the future closes the connections.
pub(crate) async fn serve(listener: TcpListener, service: Service, mut stopping: Receiver<bool>) {
    let service = Arc::new(service);
    let (mut connections, mut rejected) = (JoinSet::new(), JoinSet::new());
    let mut log_throttle = Throttle::default();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            _ = stopping.changed() => break,
        };
        while connections.try_join_next().is_some() {}
        while rejected.try_join_next().is_some() {}
        match (accepted, service.connections.clone().try_acquire_owned().ok()) {
            (Ok((stream, _)), Some(slot)) => {
                let (service, stopping) = (service.clone(), stopping.clone());
                connections.spawn(async move {
                    serve_connection(stream, service, stopping).await;
                    drop(slot);
                });
            }
            (Ok((stream, _)), None) if rejected.len() < MAX_REJECTED_CONNECTIONS => {
                service.log_rejection("too-many-connections");
                rejected.spawn(timeout(DRAIN_TIMEOUT, reject_connection(stream)));
            }
            (Ok(_), None) => {}
            (Err(error), _) => {
                if log_throttle.allows() {
                    service.log.warn("accept-failed", json!({ "error": error.to_string() }));
                }
                sleep(FAILED_ACCEPT_PAUSE).await;
            }
        }
    }
    drop(listener);
    while connections.join_next().await.is_some() {}
}

/// Sends an error before closing the connection.
async fn reject_connection(mut stream: TcpStream) -> io::Result<()> {
    const BODY: &str = r#"{"error":"too-many-connections"}"#;
    let head = "HTTP/1.1 429 Too Many Requests\r\nconnection: close\r\ncontent-type: application/json\r\n";
    let response = format!("{head}content-length: {}\r\n\r\n{BODY}", BODY.len());
    stream.write_all(response.as_bytes()).await?;
    stream.shutdown().await?;
    drain(&mut stream).await
}

/// Reads and discards what a client still sends, such as the body of a rejected request. Closing a socket
/// with unread bytes resets the connection, and the client would lose the response.
async fn drain(stream: &mut TcpStream) -> io::Result<()> {
    tokio::io::copy(stream, &mut tokio::io::sink()).await.map(drop)
}

async fn serve_connection(mut stream: TcpStream, service: Arc<Service>, mut stopping: Receiver<bool>) {
    let _ = stream.set_nodelay(true);
    let Limits { header_timeout, write_timeout, .. } = service.limits;
    // The kernel closes the connection if the client reads nothing for that long.
    let _ = set_tcp_user_timeout(&stream, write_timeout.as_millis() as u32);
    let respond = service_fn(|request| {
        let service = service.clone();
        async move { Ok::<_, !>(service.respond(request).await) }
    });
    let mut server = http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(header_timeout);
    {
        let mut connection = pin!(server.serve_connection(TokioIo::new(&mut stream), respond));
        // Errors of one connection only affect its client.
        let stops = tokio::select! {
            _ = connection.as_mut() => false,
            _ = stopping.wait_for(|stopping| *stopping) => true,
        };
        if stops {
            connection.as_mut().graceful_shutdown();
            let _ = connection.await;
            return;
        }
    }
    tokio::select! {
        _ = timeout(DRAIN_TIMEOUT, drain(&mut stream)) => {}
        _ = stopping.wait_for(|stopping| *stopping) => {}
    }
}
