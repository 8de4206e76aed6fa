//! The server: connects the protocol core to clients, peers and the disk.
//!
//! One task owns the protocol core, the state machine and the pending requests (`driver`); the other tasks
//! parse and forward messages. Everything runs on one thread, except for the write-ahead log and snapshots:
//! the nodes of a test cluster share few cores, and more threads would add context switches.

mod clock;
mod driver;
pub(crate) mod metrics;
mod reports;
mod requests;
mod threads;
mod trace;

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::json;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

use self::driver::{Driver, Inbox};
pub(crate) use self::requests::{HttpLoad, Operation, Reply, Request, Watch};
pub use self::threads::{SnapshotResult, SnapshotTask};
use crate::NodeError;
use crate::http;
use crate::options::Options;
use crate::transport;

/// The capacity of the queue of client requests; further ones are rejected as overload.
const REQUEST_QUEUE: usize = 16_384;
/// The capacity of the queue of peer messages; further ones wait in the sockets.
const MESSAGE_QUEUE: usize = 4_096;
/// The time limit of a graceful stop, for the leadership transfer and pending requests.
const STOP_LIMIT: Duration = Duration::from_secs(2);

/// The two bound sockets of a node. Port 0 picks a free port.
#[derive(Debug)]
pub struct Listeners {
    client: TcpListener,
    peer: TcpListener,
    pub client_address: SocketAddr,
    pub peer_address: SocketAddr,
}

impl Listeners {
    pub async fn bind(client: SocketAddr, peer: SocketAddr) -> Result<Self, NodeError> {
        let (client_address, client) = bind("clients", client).await?;
        let (peer_address, peer) = bind("peers", peer).await?;
        Ok(Self { client, peer, client_address, peer_address })
    }
}

async fn bind(purpose: &'static str, address: SocketAddr) -> Result<(SocketAddr, TcpListener), NodeError> {
    let bound = TcpListener::bind(address).await.and_then(|listener| Ok((listener.local_addr()?, listener)));
    let advice = "is the port in use by another process?";
    bound.map_err(|error| NodeError(format!("cannot listen for {purpose} on {address}: {error}; {advice}")))
}

/// Completes when the process receives SIGTERM or SIGINT.
pub fn termination() -> Result<impl Future<Output = ()>, NodeError> {
    let refused = |error| NodeError(format!("cannot handle signals: {error}"));
    let mut terminate = signal(SignalKind::terminate()).map_err(refused)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(refused)?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}

/// Runs a node on bound sockets until `stop` completes. Then it stops accepting connections, transfers its
/// leadership, answers pending requests, and returns, all within two seconds. Dropping the future stops the
/// node at once; only writes that were started are finished.
///
/// # Errors
/// If the options are invalid or the data directory cannot be used.
pub async fn serve(
    options: Options,
    listeners: Listeners,
    stop: impl Future<Output = ()>,
) -> Result<(), NodeError> {
    let (requests, requests_in) = mpsc::channel(REQUEST_QUEUE);
    let (messages, messages_in) = mpsc::channel(MESSAGE_QUEUE);
    let mut inbox = Inbox { requests: requests_in, messages: messages_in };
    let mut driver = Driver::open(&options, &listeners)?;
    let (log, mut peers, mut clients) = (driver.log, JoinSet::new(), JoinSet::new());
    peers.spawn(transport::receive(listeners.peer, driver.peers.identity.clone(), messages));
    let (stopping, is_stopping) = watch::channel(false);
    let service = http::Service::new(requests, driver.metrics.clone(), log, http::Limits::of_this_process());
    clients.spawn(http::serve(listeners.client, service, is_stopping));
    tokio::select! {
        () = driver.run(&mut inbox) => {}
        () = stop => {
            log.info("stopping", json!({}));
            stopping.send_replace(true);
            let transferred = driver.prepare_to_stop();
            let finished = async {
                // The node stops even if the leadership transfer failed.
                let _ = transferred.await;
                while clients.join_next().await.is_some() {}
            };
            tokio::select! {
                () = driver.run(&mut inbox) => {}
                () = finished => {}
                () = sleep(STOP_LIMIT) => log.warn("stopped-without-answering-all", json!({})),
            }
        }
    }
    drop(driver);
    log.info("stopped", json!({}));
    Ok(())
}
