//! Probes that show whether a link passes bytes, and what it does to messages.
//!
//! A probe connection is opened by the harness in the name of an endpoint, through a proxy like any other, to a silent
//! receiver in the harness. A probe writes a label into it and waits until it arrives. The connections stay open,
//! because a new connection would need both directions, and a cut affects only one. The receiver reports how they end, so
//! the state of both ends can be compared.
//!
//! If the framing of the system's own messages is known, a series of messages is sent in a connection of its own, and
//! those that arrive are compared with them.

use std::collections::HashMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use history::Framing;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::{Instant, timeout};

use super::messages::frame;
use super::series::{Arrival, END, LABEL_BYTES, OpenSeries, Series, SeriesProbe, read_label};
use super::serve_each;
use crate::process::registry::BorrowedAddress;
use crate::{Link, Registry};

/// A number that no probe has.
const FILLER: usize = END - 1;

/// The far end of probe connections.
#[derive(Debug)]
pub(super) struct ProbeReceiver {
    /// What surrounds the labels.
    pub(super) framing: Framing,
    pub(super) address: SocketAddr,
    open: Arc<OpenSeries>,
}

impl ProbeReceiver {
    pub(super) fn new(framing: Framing, address: SocketAddr) -> Self {
        Self { framing, address, open: Arc::default() }
    }

    /// Receives probes until it is aborted.
    pub(super) fn receive(&self, listener: TcpListener) -> impl Future<Output = ()> + Send + 'static {
        let (framing, open) = (self.framing, Arc::clone(&self.open));
        serve_each(listener, move |stream| read_labels(stream, framing, Arc::clone(&open)))
    }

    /// Sends `messages` messages over a link; `None` when the connection did not end in order within `wait`.
    ///
    /// `proxy` is the proxy for probes in front of the destination.
    pub(super) async fn send_messages(
        &self,
        link: &Link,
        messages: usize,
        proxy: SocketAddr,
        registry: &Registry,
        wait: Duration,
    ) -> io::Result<Option<SeriesProbe>> {
        let Some((mut stream, _loan)) = connect(link, proxy, registry).await? else { return Ok(None) };
        let mut series = self.open.begin();
        let mut text = vec![0; self.framing.preamble_bytes];
        (0..messages).for_each(|number| text.extend(frame(self.framing, &series.label(number))));
        let sent = vec![Instant::now(); messages];
        if stream.write_all(&text).await.is_err() || stream.shutdown().await.is_err() {
            return Ok(None);
        }
        let arrived = arrivals_until(END, &mut series, &stream, wait).await;
        Ok(arrived.map(|(arrivals, _)| SeriesProbe::of(&sent, &arrivals)))
    }
}

/// An open probe connection. The loan of its address ends when it closes.
#[derive(Debug)]
struct ProbeConnection {
    series: Series,
    /// The number of the next probe.
    next: usize,
    stream: TcpStream,
    _loan: BorrowedAddress,
}

/// The state of a probe connection whose near end is open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProbeEnds {
    /// A unique number of the connection.
    pub number: u64,
    /// Whether the receiver's end is open too.
    pub received: bool,
}

/// All probe connections of a cluster.
#[derive(Debug)]
pub(super) struct ProbeConnections {
    pub(super) receiver: ProbeReceiver,
    open: Mutex<HashMap<Link, Arc<AsyncMutex<Option<ProbeConnection>>>>>,
}

impl ProbeConnections {
    pub(super) fn new(receiver: SocketAddr) -> Self {
        let framing = Framing { preamble_bytes: 0, header_bytes: 0 };
        Self { receiver: ProbeReceiver::new(framing, receiver), open: Mutex::default() }
    }

    /// Sends some bytes over a link, with a label at their end. Returns how long they took, or `None` when they did
    /// not arrive within `wait`, or the connections of the pair were reset.
    ///
    /// `proxy` is the proxy for probes in front of the destination.
    pub(super) async fn probe(
        &self,
        link: &Link,
        bytes: usize,
        proxy: SocketAddr,
        registry: &Registry,
        wait: Duration,
    ) -> io::Result<Option<Duration>> {
        let slot = self.slot(link);
        let mut slot = slot.lock().await;
        // A half-open connection passes nothing, but a new one does.
        slot.take_if(|connection| !is_open(&connection.stream) || connection.series.is_over());
        let ProbeConnection { series, next, stream, .. } = match &mut *slot {
            Some(connection) => connection,
            none => match connect(link, proxy, registry).await? {
                Some((stream, loan)) => {
                    let series = self.receiver.open.begin();
                    none.insert(ProbeConnection { series, next: 0, stream, _loan: loan })
                }
                None => return Ok(None),
            },
        };
        let number = *next;
        *next += 1;
        let fillers = bytes.div_ceil(LABEL_BYTES).saturating_sub(1);
        let mut text = series.label(FILLER).repeat(fillers);
        text.extend(series.label(number));
        let begin = Instant::now();
        // A connection that fails here was reset with the others of the pair: its probe does not arrive.
        let _ = stream.write_all(&text).await;
        let arrived = arrivals_until(number, series, stream, wait).await;
        Ok(arrived.map(|(_, at)| at.saturating_duration_since(begin)))
    }

    /// The probe connection of a link, when no probe is in progress.
    pub(super) async fn connected(&self, link: &Link) -> Option<ProbeEnds> {
        let slot = self.slots().get(link).cloned()?;
        let slot = slot.lock().await;
        let connection = slot.as_ref().filter(|connection| is_open(&connection.stream))?;
        Some(ProbeEnds { number: connection.series.id, received: connection.series.is_received() })
    }

    /// Closes the probe connection of a link. Returns how long the receiver took to notice, or `None` when there was no
    /// connection, it was reset, or this took longer than `wait`.
    pub(super) async fn close(&self, link: &Link, wait: Duration) -> Option<Duration> {
        let slot = self.slots().get(link).cloned()?;
        let ProbeConnection { mut series, stream, .. } = slot.lock().await.take()?;
        if !series.is_received() {
            return None;
        }
        let begin = Instant::now();
        drop(stream);
        let (_, at) = timeout(wait, series.until(END)).await.ok().flatten()?;
        Some(at.saturating_duration_since(begin))
    }

    fn slot(&self, link: &Link) -> Arc<AsyncMutex<Option<ProbeConnection>>> {
        Arc::clone(self.slots().entry(link.clone()).or_default())
    }

    fn slots(&self) -> MutexGuard<'_, HashMap<Link, Arc<AsyncMutex<Option<ProbeConnection>>>>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// [`Series::until`] for a connection; `None` also when it ends before, or `wait` is over.
async fn arrivals_until(
    number: usize,
    series: &mut Series,
    stream: &TcpStream,
    wait: Duration,
) -> Option<(Vec<Arrival>, Instant)> {
    let arrived = async {
        tokio::select! {
            // The receiver reports the end of a stream before the sender sees it.
            biased;
            arrived = series.until(number) => arrived,
            () = ended(stream) => None,
        }
    };
    timeout(wait, arrived).await.ok().flatten()
}

/// The receiver sends nothing, so a readable connection was closed or reset.
fn is_open(stream: &TcpStream) -> bool {
    matches!(stream.try_read(&mut [0]), Err(error) if error.kind() == io::ErrorKind::WouldBlock)
}

/// Waits until a connection was closed or reset.
async fn ended(stream: &TcpStream) {
    while is_open(stream) && stream.readable().await.is_ok() {}
}

/// Connects in the name of the source; `None` when the connections of the pair were reset meanwhile.
async fn connect(
    link: &Link,
    proxy: SocketAddr,
    registry: &Registry,
) -> io::Result<Option<(TcpStream, BorrowedAddress)>> {
    let socket = TcpSocket::new_v4()?;
    socket.set_nodelay(true)?;
    socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
    let loan = registry.lend(socket.local_addr()?, link.source.clone());
    match socket.connect(proxy).await {
        Ok(stream) => Ok(Some((stream, loan))),
        Err(error) if error.kind() == io::ErrorKind::ConnectionReset => Ok(None),
        Err(error) => Err(error),
    }
}

/// Reads labels until the connection ends.
async fn read_labels(stream: TcpStream, framing: Framing, open: Arc<OpenSeries>) {
    let mut stream = BufReader::new(stream);
    let mut framed = vec![0; framing.preamble_bytes];
    if stream.read_exact(&mut framed).await.is_err() {
        return;
    }
    framed.resize(framing.header_bytes + LABEL_BYTES, 0);
    let mut received = None;
    let end = loop {
        if let Err(error) = stream.read_exact(&mut framed).await {
            break error.kind();
        }
        let (series, number) = read_label(*framed.last_chunk().expect("invariant: it has a label"));
        open.receive(series, Arrival { number, at: Instant::now(), is_intact: true });
        received = Some(series);
    };
    let Some(series) = received else { return };
    // After a reset it is unknown what would have arrived.
    if end == io::ErrorKind::UnexpectedEof {
        open.receive(series, Arrival { number: END, at: Instant::now(), is_intact: true });
    }
    open.end(series);
}
