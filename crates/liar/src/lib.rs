//! A key-value server that answers wrongly on purpose, to test the suite itself. It produces one chosen [`Anomaly`], rarely and
//! at random times, and is correct otherwise.
//!
//! Every workload must report a violation for the anomalies that it covers, and none when no anomaly is chosen. The HTTP API is
//! that of the suite's Raft server (`GET` and `PUT /kv/{key}`, `GET /kv?prefix=`, `POST /txn`, `GET /watch`, `GET /status`,
//! `GET /members`), so both servers have the same client.
//!
//! Without an anomaly the server is linearizable by construction: one thread executes one request at a time on one store. Only
//! the first node of a cluster has that store; the other nodes forward the connections of their clients to it.
//!
//! Nothing is stored on disk: a killed node loses all data. Only the parts of the API that the suite's clients use are there.
//!
//! Start reading at [`Anomaly`], then `faulty_store`.

mod faulty_store;
mod http;
mod store;

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use self::faulty_store::FaultyStore;

/// What the server does wrong. A lock that is held twice and an identifier that is issued twice have no variant of their own:
/// where locks and identifiers are built from keys, [`Anomaly::LostUpdate`] causes both.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display(rename_all = "kebab-case")]
pub enum Anomaly {
    /// A read returns an old value.
    StaleRead,
    /// A write is acknowledged and discarded.
    LostWrite,
    /// A write takes effect immediately, and again later.
    Duplicate,
    /// An acknowledged write takes effect late, after writes that followed it.
    Reordering,
    /// A write is rejected, but readers see it for a while.
    DirtyRead,
    /// A write that is based on a stale read overwrites newer writes to the same key.
    LostUpdate,
    /// A write is based on a stale read of keys that it does not write. The keys that it writes are checked.
    WriteSkew,
    /// A watch reports a change that no client made.
    PhantomEvent,
}

impl Anomaly {
    pub const ALL: [Self; 8] = [
        Self::StaleRead,
        Self::LostWrite,
        Self::Duplicate,
        Self::Reordering,
        Self::DirtyRead,
        Self::LostUpdate,
        Self::WriteSkew,
        Self::PhantomEvent,
    ];
}

/// Which anomaly the server produces, and how often.
#[derive(Debug, Clone, Copy)]
pub struct Injection {
    /// `None` for a correct server.
    pub anomaly: Option<Anomaly>,
    /// The anomaly becomes due after one in this many requests, and is produced by the next request that it can affect.
    pub one_in: u32,
    /// The seed that determines when it becomes due.
    pub seed: u64,
}

#[derive(Debug, Clone)]
pub struct Options {
    /// The address for clients.
    pub client: SocketAddr,
    /// The address for the other nodes.
    pub peer: SocketAddr,
    /// The address of the node that has the store; `None` for that node itself.
    pub store: Option<SocketAddr>,
    pub injection: Injection,
}

/// Runs a node until its process ends.
///
/// # Errors
/// When it cannot listen on its addresses.
pub fn run(options: &Options) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let clients = TcpListener::bind(options.client).await?;
        let Some(store) = options.store else {
            return serve(vec![clients, TcpListener::bind(options.peer).await?], options.injection).await;
        };
        loop {
            let (client, _) = clients.accept().await?;
            tokio::spawn(forward(client, store));
        }
    })
}

/// Serves one store on several listeners, until one of them fails.
///
/// # Errors
/// The error of that listener.
pub async fn serve(listeners: Vec<TcpListener>, injection: Injection) -> io::Result<()> {
    let store = Arc::new(Mutex::new(FaultyStore::new(injection)));
    let mut serving = JoinSet::new();
    for listener in listeners {
        serving.spawn(http::serve(listener, store.clone()));
    }
    serving.join_next().await.map_or(Ok(()), |ended| ended.map_err(io::Error::other)?)
}

/// Forwards a client's connection to the node that has the store, and closes it when that node cannot be reached.
async fn forward(mut client: TcpStream, store: SocketAddr) -> io::Result<()> {
    let mut store = TcpStream::connect(store).await?;
    client.set_nodelay(true)?;
    store.set_nodelay(true)?;
    copy_bidirectional(&mut client, &mut store).await.map(drop)
}
