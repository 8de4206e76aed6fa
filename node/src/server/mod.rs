//! The server: connects the protocol core to clients, peers and the disk.
//!
//! One task owns the protocol core, the state machine and the pending requests (`driver`); the other tasks
//! parse and forward messages. Everything runs on one thread, except for the write-ahead log and snapshots:
//! the nodes of a test cluster share few cores, and more threads would add context switches.

mod client_requests;
mod clock;
mod driver;
mod peers;
mod prometheus;
mod reports;
mod request;
mod snapshot_thread;
mod status_events;
mod trace;
mod waiters;
mod watchers;

use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

use self::driver::{Driver, Handles, Inbox};
use self::peers::Peers;
pub(crate) use self::request::{HttpLoad, Operation, Query, Reply, Request, Watch};
#[cfg(test)]
pub(crate) use self::snapshot_thread::{SnapshotResult, SnapshotTask};
use crate::error::NodeError;
use crate::events::EventLog;
use crate::http;
use crate::identity::Identity;
use crate::metrics::Metrics;
use crate::options::Options;
use crate::transport::Incoming;
use crate::wal::{self, Folder, RealDisk, Wal, WalConfig};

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
}

impl Listeners {
    /// Binds both sockets.
    ///
    /// # Errors
    /// If an address is not available.
    pub async fn bind(client: SocketAddr, peer: SocketAddr) -> Result<Self, NodeError> {
        Ok(Self { client: bind("clients", client).await?, peer: bind("peers", peer).await? })
    }

    /// The address for clients.
    ///
    /// # Errors
    /// If the address cannot be read.
    pub fn client_address(&self) -> Result<SocketAddr, NodeError> {
        address_of(&self.client)
    }

    /// The address for peers.
    ///
    /// # Errors
    /// If the address cannot be read.
    pub fn peer_address(&self) -> Result<SocketAddr, NodeError> {
        address_of(&self.peer)
    }
}

async fn bind(purpose: &'static str, address: SocketAddr) -> Result<TcpListener, NodeError> {
    TcpListener::bind(address).await.map_err(|source| NodeError::Bind { purpose, address, source })
}

fn address_of(listener: &TcpListener) -> Result<SocketAddr, NodeError> {
    listener.local_addr().map_err(|source| NodeError::System { operation: "read a socket's address", source })
}

/// Completes when the process receives SIGTERM or SIGINT.
///
/// # Errors
/// If signal handlers cannot be installed.
pub fn termination() -> Result<impl Future<Output = ()>, NodeError> {
    let refused = |source| NodeError::System { operation: "handle signals", source };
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
    let config = options.config()?;
    let peers = options.peers()?;
    let log = EventLog::new(config.id);
    let folder = Folder::new(RealDisk, &options.data);
    let wal_config = WalConfig { mutant: config.mutant, ..WalConfig::new(config.id) };
    let (wal, recovered) = Wal::open(folder.clone(), wal_config)?;

    let (identity, founders) =
        Identity::recover(folder.clone(), options.founders()?, &options.cluster_token)?;

    let (requests, requests_in) = mpsc::channel(REQUEST_QUEUE);
    let (messages, messages_in) = mpsc::channel(MESSAGE_QUEUE);
    let (durable, durable_in) = mpsc::unbounded_channel();
    // The receivers are gone while the node stops.
    let report = move |io| durable.send(io).unwrap_or_default();
    let metrics = Arc::new(Metrics::default());
    let wal = wal::thread::spawn(wal, log, metrics.clone(), report);
    let (made, made_in) = mpsc::unbounded_channel();
    let report = move |result| made.send(result).unwrap_or_default();
    let snapshots = snapshot_thread::spawn(folder, wal_config, log, report);
    let mut inbox =
        Inbox { requests: requests_in, messages: messages_in, durable: durable_in, snapshots: made_in };

    log.info(
        "listening",
        json!({ "client": listeners.client_address()?, "peer": listeners.peer_address()? }),
    );
    let mut tasks = JoinSet::new();
    tasks.spawn(Incoming::new(config.id, identity.clone(), messages, log).run(listeners.peer));
    let (stopping, is_stopping) = watch::channel(false);
    let service = http::Service::new(requests, metrics, log, http::Limits::of_this_process());
    let mut clients = JoinSet::new();
    clients.spawn(http::serve(listeners.client, service, is_stopping));

    let handles = Handles { wal, snapshots, peers: Peers::new(config.id, identity, peers, log), log };
    let mut driver = Driver::new(config, &options, founders, recovered, handles)?;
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
