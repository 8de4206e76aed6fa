//! A proxy in front of a node: it accepts connections, finds the endpoint that opened each one, and serves it to its end.
//!
//! A connection is established to the destination only while both directions of the pair are open, because a handshake
//! needs both; until then the client's bytes wait in its socket. If the client closes meanwhile, nothing arrives.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use history::{Framing, NodeId};
use tokio::io::{AsyncReadExt, split};
use tokio::net::TcpStream;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{sleep, timeout};

use super::entrance::{Accepted, Listener, Socket};
use super::pump::{Pump, PumpEnd};
use super::table::{LinkView, Table, notified, seldom};
use crate::links::netlink::SockDiag;
use crate::links::switch::Switch;
use crate::links::{Endpoint, Link};
use crate::process::Registry;
use crate::procfs;
use crate::shortage;

/// How often the process behind a connection is searched. A node that has just started may connect before it is
/// registered. Attempts are counted instead of timed, because a delayed harness delays the registration too.
const OWNER_LOOKS: u32 = 100;
/// The pause between two attempts.
const OWNER_INTERVAL: Duration = Duration::from_millis(10);
/// How often a node that does not listen is looked at.
const DOWN_INTERVAL: Duration = Duration::from_millis(5);
/// The pause after a failed accept, for example for lack of descriptors.
const ACCEPT_REST: Duration = Duration::from_millis(20);
/// The maximum number of connections of one link that wait for the heal of a cut; more are reset.
const WAITING_LIMIT: usize = 256;
/// The time limit for the destination to accept; only a listener with a full backlog needs longer.
const CONNECT_LIMIT: Duration = Duration::from_secs(5);
/// How much is read at once from a half-open connection.
const SWALLOWED_BYTES: usize = 16 << 10;

/// How a connection is treated when it cannot be attributed to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unattributed {
    /// It is reset and reported: only nodes connect here.
    IsRefused,
    /// It counts as a client: nodes and clients connect to the same port.
    IsClient,
}

/// How the source of a connection is found.
#[derive(Debug, Clone)]
pub(super) enum Attribution {
    /// Only one endpoint connects here.
    Always(Endpoint),
    /// By the process that opened the connection.
    ByProcess(Unattributed),
}

/// A proxy with one listener in front of one node.
pub(super) struct Proxy {
    pub(super) destination: NodeId,
    pub(super) upstream: Upstream,
    pub(super) attribution: Attribution,
    /// Whether connections are refused while the node does not listen, as without a proxy. A client then knows that nothing was
    /// sent. The address must not be given to others meanwhile.
    pub(super) refuses: bool,
    /// The framing of the messages of nodes that connect here.
    pub(super) framing: Option<Framing>,
    pub(super) table: Arc<Table>,
    pub(super) registry: Registry,
    pub(super) diag: Arc<SockDiag>,
}

impl Proxy {
    /// Accepts until the task is aborted, which resets all open connections.
    pub(super) async fn serve(self: Arc<Self>, mut listener: Listener) {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok(Accepted::Tcp(stream, peer)) => _ = connections.spawn(Arc::clone(&self).admit(stream, peer)),
                    Ok(Accepted::Memory(client)) => _ = connections.spawn(self.route(Endpoint::Clients, true).serve(client)),
                    Err(error) => rest_after(&error).await,
                },
                Some(ended) = connections.join_next() => {
                    propagate_panic(ended);
                    if self.refuses && self.is_down() {
                        let at = listener.address;
                        drop(listener);
                        listener = self.listen_again(at).await;
                    }
                }
            }
        }
    }

    /// Waits until the node is up, or the link is held.
    async fn listen_again(&self, at: SocketAddr) -> Listener {
        let (clients, _) = self.table.views(&Link::new(Endpoint::Clients, &self.destination), false);
        while self.is_down() {
            sleep(DOWN_INTERVAL).await;
            clients.tracker.port_is_closed();
        }
        loop {
            match Listener::bind(at, Some(&self.table.entrances)).await {
                Ok(listener) => return listener,
                Err(error) => rest_after(&error).await,
            }
        }
    }

    /// Whether clients can find out that the node does not listen. While a rule holds the link, they have to wait instead.
    fn is_down(&self) -> bool {
        let (forth, back) = self.table.views(&Link::new(Endpoint::Clients, &self.destination), false);
        !forth.is_held() && !back.is_held() && !self.upstream.is_listening()
    }

    /// Asks the kernel for the client's socket at once, because the answer is lost when the client closes.
    fn admit(self: Arc<Self>, stream: TcpStream, peer: SocketAddr) -> impl Future<Output = ()> {
        let is_known = matches!(self.attribution, Attribution::Always(_));
        let inode = if is_known { Ok(None) } else { self.inode(&stream, peer) };
        async move {
            let node = &self.destination;
            let source = match (&self.attribution, inode) {
                (Attribution::Always(source), _) => Ok(Some(source.clone())),
                (_, Ok(Some(inode))) => self.owner(inode, &stream, peer).await,
                (_, Ok(None)) => Ok(None),
                (_, Err(error)) => Err(format!("{peer} connected to {node}: {error}")),
            };
            let client = Socket::new(stream);
            let (source, is_counted) = match source {
                Ok(Some(source)) => (source, true),
                // It closed before its source was found. Without a fault the source makes no difference.
                Ok(None) if self.table.is_open_around(node) => (Endpoint::Clients, false),
                Ok(None) => return,
                Err(detail) => return self.table.report_unattributed(detail),
            };
            self.route(source, is_counted).serve(client).await;
        }
    }

    fn route(&self, source: Endpoint, is_counted: bool) -> Route {
        let node = &self.destination;
        let address = self.table.existing.lock().get(node).copied().unwrap_or(self.upstream.address);
        let upstream = Upstream { address, ..self.upstream.clone() };
        Route::new(&self.table, &Link::new(source, node), upstream, self.framing, !is_counted)
    }

    /// The endpoint that holds the client's socket; `None` if it was closed, or its process killed, during the search.
    async fn owner(
        &self,
        inode: u64,
        accepted: &TcpStream,
        peer: SocketAddr,
    ) -> Result<Option<Endpoint>, String> {
        let is_client = matches!(self.attribution, Attribution::ByProcess(Unattributed::IsClient));
        if is_client && procfs::sockets(std::process::id().cast_signed()).contains(&inode) {
            return Ok(Some(Endpoint::Clients));
        }
        for _ in 0..OWNER_LOOKS {
            if let Some(node) = self.registry.owner(inode) {
                return Ok(Some(node.into()));
            }
            if is_client && self.registry.is_of_own_program(inode) {
                return Ok(Some(Endpoint::Clients));
            }
            if self.inode(accepted, peer).ok().flatten() != Some(inode) {
                return Ok(None);
            }
            sleep(OWNER_INTERVAL).await;
        }
        if is_client {
            return Ok(Some(Endpoint::Clients));
        }
        Err(format!(
            "a process that belongs to no node connected to {} from {peer} (socket {inode}) and was refused",
            self.destination
        ))
    }

    /// The inode of the client's socket.
    fn inode(&self, accepted: &TcpStream, peer: SocketAddr) -> io::Result<Option<u64>> {
        self.diag.inode(peer, accepted.local_addr()?)
    }
}

/// Waits before a listener is used again.
pub(super) async fn rest_after(error: &io::Error) {
    shortage::note(error);
    sleep(ACCEPT_REST).await;
}

/// Makes a violated invariant in a connection visible.
fn propagate_panic(ended: Result<(), JoinError>) {
    if let Err(error) = ended
        && error.is_panic()
    {
        std::panic::resume_unwind(error.into_panic());
    }
}

/// The address of a node.
#[derive(Debug, Clone)]
pub(super) struct Upstream {
    pub(super) address: SocketAddr,
    pub(super) switch: Option<Arc<Switch>>,
    /// Lists the sockets in the network of the node.
    pub(super) diag: Arc<SockDiag>,
}

impl Upstream {
    pub(super) async fn connect(&self) -> io::Result<TcpStream> {
        match &self.switch {
            Some(switch) => switch.connect(self.address).await,
            None => TcpStream::connect(self.address).await.inspect_err(shortage::note),
        }
    }

    /// Whether a socket listens there; also true when that cannot be found out. A connection would not tell: relays accept it
    /// before they know.
    pub(super) fn is_listening(&self) -> bool {
        self.diag.listens(self.address).unwrap_or(true)
    }
}

/// The destination of a connection, and its links.
#[derive(Debug)]
pub(super) struct Route {
    upstream: Upstream,
    /// From the client.
    forth: LinkView,
    /// To the client.
    back: LinkView,
    /// The framing of the client's messages, if it is known.
    framing: Option<Framing>,
    /// The seed for jitter and for faults of messages, and the number of the connection.
    seed: u64,
}

impl Route {
    /// The route of a connection that the source of a link opens. Clients do not send the messages of nodes.
    pub(super) fn new(
        table: &Table,
        link: &Link,
        upstream: Upstream,
        framing: Option<Framing>,
        is_probe: bool,
    ) -> Self {
        let (forth, back) = table.views(link, is_probe);
        Self { upstream, forth, back, framing: link.source.node().and(framing), seed: table.next_seed() }
    }

    /// Serves a connection to its end.
    pub(super) async fn serve(mut self, client: Socket) {
        let (mut forth, mut back) = (self.forth.resets.clone(), self.back.resets.clone());
        let tracker = self.forth.tracker.clone();
        let id = self.seed;
        tracker.opened(id, client.stream.local_port());
        let _closed = OnDrop(|| tracker.closed(id));

        tokio::select! {
            biased;
            () = seldom(notified(&mut forth)) => {}
            () = seldom(notified(&mut back)) => {}
            () = self.establish(client) => return,
        }
        self.forth.counters.lock().resets += 1;
        tracker.broken(id);
    }

    async fn establish(&mut self, mut client: Socket) {
        let counters = Arc::clone(&self.forth.counters);
        let tracker = self.forth.tracker.clone();
        let id = self.seed;
        let refuse = || {
            counters.lock().refused += 1;
            tracker.broken(id);
        };
        if self.forth.is_held() || self.back.is_held() {
            counters.lock().waited += 1;
            counters.lock().waiting += 1;
            let _waiting = OnDrop(|| counters.lock().waiting -= 1);
            if counters.lock().waiting > WAITING_LIMIT {
                return refuse();
            }
            while self.forth.is_held() || self.back.is_held() {
                self.forth.opened().await;
                self.back.opened().await;
            }
            // Only after a wait: a connection that did not have to wait and is closed by now has sent everything.
            if client.stream.is_closed_by_peer() {
                return;
            }
        }
        let connected = timeout(CONNECT_LIMIT, self.upstream.connect()).await;
        let Ok(Ok(server)) = connected else { return refuse() };
        let mut server = Socket::new(server);
        counters.lock().connections += 1;
        tracker.accepted(id);
        let _open = OnDrop(|| counters.lock().ended += 1);
        let (mut forth, mut back) = (self.forth.clone(), self.back.clone());
        let (source, destination, view) = tokio::select! {
            biased;
            () = seldom(forth.halved()) => (client, server, &mut forth),
            () = seldom(back.halved()) => (server, client, &mut back),
            orderly = self.exchange(&mut client, &mut server) => {
                (client.orderly, server.orderly) = (orderly, orderly);
                return;
            }
        };
        drop(destination);
        tracker.broken(id);
        outlive(source, view).await;
    }

    /// Moves bytes in both directions until both streams end; `false` if one of the sockets fails before.
    async fn exchange(&self, client: &mut Socket, server: &mut Socket) -> bool {
        let (from_client, to_client) = split(&mut *client.stream);
        let (from_server, to_server) = split(&mut *server.stream);
        let requests = Pump::new(self.forth.clone(), self.framing, self.seed).of_connection(self.seed);
        let replies = Pump::new(self.back.clone(), None, !self.seed).replying_to(&requests);
        let forth = requests.run(from_client, to_server);
        let back = replies.run(from_server, to_client);
        matches!(tokio::try_join!(forth, back), Ok((PumpEnd::Finished, PumpEnd::Finished)))
    }
}

/// Keeps the source's end of a half-open connection: its bytes are discarded, and it receives nothing until it is
/// reset.
async fn outlive(mut end: Socket, view: &mut LinkView) {
    view.counters.lock().halved += 1;
    let counters = Arc::clone(&view.counters);
    let swallow = async {
        let mut buffer = vec![0; SWALLOWED_BYTES];
        // The end of the stream is not answered either.
        while let Ok(bytes @ 1..) = end.stream.read(&mut buffer).await {
            counters.lock().bytes_lost += bytes;
        }
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = view.mended() => {}
        () = swallow => {}
    }
}

/// Updates a counter at the end of a scope, also when a reset cancels it.
struct OnDrop<F: Fn()>(F);

impl<F: Fn()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        self.0();
    }
}
