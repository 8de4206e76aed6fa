//! Probes that show whether a link passes bytes, and what it does to messages.
//!
//! A probe connection is opened by the harness over a link, through the same proxy code as any other, to a silent
//! receiver in the harness. A probe writes a label into it and waits until it arrives. The connections stay open,
//! because a new connection would need both directions, and a cut affects only one. The receiver reports how they end, so
//! the state of both ends can be compared.
//!
//! If the framing of the system's own messages is known, a series of messages is sent in a connection of its own, and
//! those that arrive are compared with them.
//!
//! A switch or a router has no connections between nodes: their probes are single packets or messages (`series`).

use std::io;
use std::sync::Arc;
use std::time::Duration;

use history::Framing;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::entrance::Socket;
use super::messages::frame;
use super::proxy::Route;
use super::series::{Arrival, LABEL_BYTES, Receiver, Series, SeriesProbe, read_label};
use super::{ANY_PORT, Links, bind};
use crate::links::Link;

/// The number of the arrival by which a receiver reports that a stream has ended in order.
const END: usize = usize::MAX;
/// A number that no probe has.
const FILLER: usize = END - 1;

/// The probe connection of a link, if it has one. It is locked while a probe is in progress.
pub(super) type Slot = Arc<AsyncMutex<Option<ProbeConnection>>>;

/// The state of a probe connection whose near end is open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProbeEnds {
    /// A unique number of the connection.
    pub number: u64,
    /// Whether the receiver's end is open too.
    pub received: bool,
}

impl Links {
    /// Sends a probe over a link. Returns how long it took, or `None` when it did not arrive within `wait` plus the
    /// delay of the link. The first probe of a link needs both directions open, later ones do not.
    ///
    /// # Errors
    /// When loopback cannot be used.
    pub async fn probe(&self, link: &Link, wait: Duration) -> io::Result<Option<Duration>> {
        self.probe_with(link, 0, wait).await
    }

    /// The same with `bytes` bytes, rounded up to a multiple of sixteen. With a switch the size is fixed.
    ///
    /// # Errors
    /// When loopback cannot be used.
    pub async fn probe_with(
        &self,
        link: &Link,
        bytes: usize,
        wait: Duration,
    ) -> io::Result<Option<Duration>> {
        let wait = wait + self.rule(link).latest();
        if self.is_connectionless(link) {
            return self.repeat_single_probe(link, wait).await;
        }
        let mut slot = self.slot(link).await;
        // A half-open connection passes nothing, but a new one does.
        slot.take_if(|connection| !is_open(&connection.stream) || connection.series.arrivals.is_closed());
        let connection = match &mut *slot {
            Some(connection) => connection,
            none => none.insert(ProbeConnection::open(self, link, None).await?),
        };
        let series = &mut connection.series;
        let mut text = series.label(FILLER).repeat(bytes.div_ceil(LABEL_BYTES).saturating_sub(1));
        let number = series.next();
        text.extend(series.label(number));
        // A connection that fails here was reset with the others of the pair: its probe does not arrive.
        let _ = connection.stream.write_all(&text).await;
        Ok(connection.until(number, wait).await.map(|(_, at)| at - connection.series.sent[number]))
    }

    /// The probe connection of a link; `None` when there is none.
    pub async fn probe_ends(&self, link: &Link) -> Option<ProbeEnds> {
        let slot = self.slot(link).await;
        let connection = slot.as_ref().filter(|connection| is_open(&connection.stream))?;
        Some(ProbeEnds { number: connection.series.id, received: connection.is_received() })
    }

    /// Closes the probe connection of a link. Returns how long the far end took to notice; `None` when there was no
    /// connection, or it took longer than `wait`.
    pub async fn close_probe(&self, link: &Link, wait: Duration) -> Option<Duration> {
        let mut connection = self.slot(link).await.take().filter(ProbeConnection::is_received)?;
        let begin = Instant::now();
        connection.stream.shutdown().await.ok()?;
        connection.until(END, wait).await.map(|(_, at)| at - begin)
    }

    /// Sends a series of `count` numbered messages over a link, in a connection of their own, and returns what happened to
    /// them. `None` when the connection did not end within `wait`, or the framing is unknown.
    ///
    /// With a switch or a router they need no connection, and are waited for until `wait` plus the delay of the link
    /// after the last.
    ///
    /// # Errors
    /// When loopback cannot be used.
    pub async fn probe_series(
        &self,
        link: &Link,
        count: usize,
        wait: Duration,
    ) -> io::Result<Option<SeriesProbe>> {
        if self.is_connectionless(link) {
            let rule = self.rule(link);
            let wait = wait + rule.latest() + rule.messages.late_by;
            return self.send_single_probes(link, count, wait).await.map(Some);
        }
        let Some(&framing) = self.0.framing.get() else { return Ok(None) };
        let mut connection = ProbeConnection::open(self, link, Some(framing)).await?;
        let ProbeConnection { stream, series, .. } = &mut connection;
        let mut text = vec![0; framing.preamble_bytes];
        (0..count).for_each(|number| text.extend(frame(framing, &series.label(number))));
        let sent = vec![Instant::now(); count];
        if stream.write_all(&text).await.is_err() || stream.shutdown().await.is_err() {
            return Ok(None);
        }
        Ok(connection.until(END, wait).await.map(|(arrivals, _)| SeriesProbe::of(&sent, &arrivals)))
    }

    /// Whether a switch or a router carries this link.
    fn is_connectionless(&self, link: &Link) -> bool {
        self.lose_what_is_held() && link.is_between_nodes()
    }

    async fn slot(&self, link: &Link) -> OwnedMutexGuard<Option<ProbeConnection>> {
        let slot = Arc::clone(self.0.probes.lock().entry(link.clone()).or_default());
        slot.lock_owned().await
    }
}

/// An open probe connection.
#[derive(Debug)]
pub(super) struct ProbeConnection {
    stream: TcpStream,
    series: Series,
    /// Whether an arrival was taken from the series.
    has_arrived: bool,
    /// Its proxy and its receiver.
    _tasks: JoinSet<()>,
}

impl ProbeConnection {
    /// Connects over a link. One listener accepts both halves: that to the proxy, and then that from the proxy to the receiver.
    async fn open(links: &Links, link: &Link, framing: Option<Framing>) -> io::Result<Self> {
        let (listener, address) = bind(ANY_PORT).await?;
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let accepted = accept_from(&listener, &stream).await?;
        let route = Route::new(&links.0.table, link, links.upstream(address), framing, true);
        let ((series, receiver), mut tasks) = (Series::begin(), JoinSet::new());
        tasks.spawn(route.serve(Socket::new(accepted)));
        tasks.spawn(read_labels(listener, framing, receiver));
        Ok(Self { stream, series, has_arrived: false, _tasks: tasks })
    }

    /// Whether something has arrived, and more can.
    fn is_received(&self) -> bool {
        let arrivals = &self.series.arrivals;
        (self.has_arrived || !arrivals.is_empty()) && !arrivals.is_closed()
    }

    /// What arrives before this number, and the time at which that arrives; `None` when the connection ends before, or `wait` is over.
    async fn until(&mut self, number: usize, wait: Duration) -> Option<(Vec<Arrival>, Instant)> {
        let arrived = async {
            let mut before = Vec::new();
            loop {
                let arrival = tokio::select! {
                    biased;
                    arrival = self.series.arrivals.recv() => arrival?,
                    // The receiver reports the end of a stream before the sender sees it, but `recv` yields after many arrivals.
                    () = ended(&self.stream) => self.series.arrivals.try_recv().ok()?,
                };
                self.has_arrived = true;
                if arrival.number == number {
                    return Some((before, arrival.at));
                }
                before.push(arrival);
            }
        };
        timeout(wait, arrived).await.ok()?
    }
}

/// Accepts the connection of this client. If the proxy got another one, probes would reach the receiver past the link.
pub(super) async fn accept_from(listener: &TcpListener, client: &TcpStream) -> io::Result<TcpStream> {
    loop {
        let (accepted, peer) = listener.accept().await?;
        if peer == client.local_addr()? {
            return Ok(accepted);
        }
    }
}

/// The receiver sends nothing, so a readable connection was closed or reset.
fn is_open(stream: &TcpStream) -> bool {
    matches!(stream.try_read(&mut [0]), Err(error) if error.kind() == io::ErrorKind::WouldBlock)
}

/// Waits until a connection was closed or reset.
async fn ended(stream: &TcpStream) {
    while is_open(stream) && stream.readable().await.is_ok() {}
}

/// Accepts a connection, and reads labels until it ends.
async fn read_labels(listener: TcpListener, framing: Option<Framing>, receiver: Receiver) {
    let Ok((stream, _)) = listener.accept().await else { return };
    drop(listener);
    let framing = framing.unwrap_or(Framing { preamble_bytes: 0, header_bytes: 0 });
    let mut stream = BufReader::new(stream);
    let mut framed = vec![0; framing.preamble_bytes + framing.header_bytes + LABEL_BYTES];
    loop {
        match stream.read_exact(&mut framed).await {
            Ok(_) => receiver.receive(read_label(*framed.last_chunk().expect("invariant: it fits")).1, true),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return receiver.receive(END, true),
            // After a reset it is unknown what would have arrived.
            Err(_) => return,
        }
        framed.truncate(framing.header_bytes + LABEL_BYTES);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn earlier_connection_is_not_taken_for_the_probe() {
        let (listener, address) = bind(ANY_PORT).await.unwrap();
        let _earlier = TcpStream::connect(address).await.unwrap();
        let probe = TcpStream::connect(address).await.unwrap();
        let accepted = accept_from(&listener, &probe).await.unwrap();
        assert_eq!(accepted.peer_addr().unwrap(), probe.local_addr().unwrap());
    }
}
