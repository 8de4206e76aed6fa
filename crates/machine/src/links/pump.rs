//! One direction of one connection: reads from one socket, delays bytes as the rule says, and writes to the other.
//!
//! Guarantees: bytes arrive in order and none is dropped, unless the rule is about single messages. The end of the
//! stream, or its reset, follows the bytes and obeys the rule like them, so that nothing crosses a cut, not even the
//! exit of a process. The queue is limited to [`QUEUE_LIMIT_BYTES`], and to the bytes of one second on a link with
//! limited bandwidth; then the source sees backpressure.

use std::collections::VecDeque;
use std::io;
use std::num::NonZeroU32;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use history::Framing;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::watch::Receiver;
use tokio::time::{Instant, sleep_until};

use super::messages::Messages;
use super::replies::{HOLD_PERIOD, Loss, Replies};
use super::rule::Rule;
use super::table::{LinkView, notified, seldom};
use crate::rng::SeededRng;

/// The maximum size of the queue. At a delay of 300 ms it allows 13 MB/s.
const QUEUE_LIMIT_BYTES: usize = 4 << 20;
/// How much is read at once.
const READ_BYTES: usize = 16 << 10;
/// A quantum is the amount of bytes that pass in this fraction of a second.
const QUANTA_PER_SECOND: u32 = 100;

/// How a direction ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PumpEnd {
    /// The source ended the stream, and the destination received all of it.
    Finished,
    /// The destination's socket failed. The source learns of it through the other direction and its rule.
    Unwritable,
}

/// The source's socket failed, and the rule allows the destination to learn of it: the connection must be reset.
#[derive(Debug)]
pub(super) struct Reset;

enum Piece {
    Bytes(Vec<u8>),
    /// The source has ended the stream.
    End,
    /// The source's socket failed.
    Reset,
}

struct Waiting {
    piece: Piece,
    /// The written part.
    written: usize,
    /// The earliest time; `None` means at once.
    release: Option<Instant>,
    /// Whether it was counted as held.
    held: bool,
}

pub(super) struct Pump {
    view: LinkView,
    queue: VecDeque<Waiting>,
    queued_bytes: usize,
    /// Nothing more is read.
    source_ended: bool,
    /// The next bytes that the bandwidth limit allows.
    quantum: Option<Quantum>,
    /// Set if the framing of the stream is known.
    messages: Option<Messages>,
    rng: SeededRng,
    /// Whether this pump has delivered bytes since the other one last saw a reply.
    has_delivered: Arc<AtomicBool>,
    /// Its number in the tracker of the requests.
    connection: u64,
    /// Set for the direction towards the side that opened the connection.
    replying: Option<Replying>,
}

/// What the pump of the replies knows of the requests.
struct Replying {
    requests: LinkView,
    is_asked: Arc<AtomicBool>,
    replies: Replies,
}

/// The state of the first piece in the queue.
enum Front {
    Nothing,
    Later(Instant),
    Due,
}

impl Pump {
    pub(super) fn new(view: LinkView, framing: Option<Framing>, seed: u64) -> Self {
        Self {
            view,
            queue: VecDeque::new(),
            queued_bytes: 0,
            source_ended: false,
            quantum: None,
            messages: framing.map(Messages::new),
            rng: SeededRng::new(seed),
            has_delivered: Arc::default(),
            connection: 0,
            replying: None,
        }
    }

    pub(super) fn of_connection(self, connection: u64) -> Self {
        Self { connection, ..self }
    }

    /// Makes this the pump of the replies to what another one delivers.
    pub(super) fn replying_to(mut self, requests: &Self) -> Self {
        self.replying = Some(Replying {
            requests: requests.view.clone(),
            is_asked: Arc::clone(&requests.has_delivered),
            replies: Replies::new(&mut self.rng, self.view.tapped.is_none()),
        });
        self.of_connection(requests.connection)
    }

    /// Whether the bytes that were just read begin a reply that is lost.
    fn lost_reply(&mut self, length: usize) -> Option<Loss> {
        let Replying { requests, is_asked, replies } = self.replying.as_mut()?;
        let loss =
            is_asked.swap(false, Ordering::Relaxed).then(|| replies.begin_next(requests, length))??;
        requests.tracker.broken(self.connection);
        Some(loss)
    }

    fn holds_reply(&mut self) -> bool {
        let Some(Replying { requests, is_asked, replies }) = &mut self.replying else { return false };
        if is_asked.load(Ordering::Relaxed) {
            replies.asked_again();
        }
        replies.are_held(requests) || requests.tracker.is_silent(self.connection)
    }

    /// Moves bytes until the stream ends or breaks.
    pub(super) async fn run(
        mut self,
        mut source: impl AsyncRead + Unpin,
        mut destination: impl AsyncWrite + Unpin,
    ) -> Result<PumpEnd, Reset> {
        let mut buffer = Vec::with_capacity(READ_BYTES);
        let mut change = pin!(seldom(next_change(self.view.rule.clone(), self.view.closes.clone())));
        loop {
            let rule = *self.view.rule.borrow();
            self.take_due_messages(rule);
            self.count_held(rule);
            let front = self.front(rule);

            // A socket nearly always has room, which saves subscribing to all other events.
            if matches!(front, Front::Due)
                && let Some(wrote) =
                    write_front(&mut self.queue, self.quantum, &mut destination).now_or_never()
            {
                match self.wrote(wrote) {
                    Some(end) => return end,
                    None => continue,
                }
            }

            buffer.clear();
            let next = self.next_time(&front);
            let reads = !self.source_ended && self.waiting_bytes() < queue_limit(rule);
            tokio::select! {
                // A cut applies before the next byte, and the queue is written before more is read.
                biased;
                changed = &mut change => {
                    let (rules, closes, is_closed) = changed?;
                    change.set(seldom(next_change(rules, closes)));
                    if is_closed {
                        // A stream that the source did not end is not delayed.
                        self.end(Piece::End, Rule { end_delay: Duration::ZERO, ..rule });
                    }
                }
                wrote = write_front(&mut self.queue, self.quantum, &mut destination), if matches!(front, Front::Due) => {
                    if let Some(end) = self.wrote(wrote) {
                        return end;
                    }
                }
                () = async { sleep_until(next.unwrap_or_else(Instant::now)).await }, if next.is_some() => {}
                read = source.read_buf(&mut buffer), if reads => {
                    // The rule may have changed since its branch was polled, and before these bytes were sent.
                    let rule = *self.view.rule.borrow();
                    match read {
                        Ok(0) => self.end(Piece::End, rule),
                        Ok(_) => self.take(&buffer, rule),
                        Err(_) => self.end(Piece::Reset, rule),
                    }
                }
            }
        }
    }

    fn front(&mut self, rule: Rule) -> Front {
        if self.holds_reply() {
            return Front::Later(Instant::now() + HOLD_PERIOD);
        }

        let Some(front) = self.queue.front().filter(|_| !rule.held) else { return Front::Nothing };
        let now = Instant::now();
        if let Some(at) = front.release.filter(|at| *at > now) {
            return Front::Later(at);
        }
        let (Some(rate), Piece::Bytes(bytes)) = (rule.rate, &front.piece) else {
            self.quantum = None;
            return Front::Due;
        };
        let waiting = bytes.len() - front.written;
        let quantum = self.quantum.get_or_insert_with(|| {
            let quantum = self.view.meter.reserve(rate, waiting, now);
            self.view.counters.lock().bytes_slowed += quantum.bytes;
            quantum
        });
        if quantum.at > now { Front::Later(quantum.at) } else { Front::Due }
    }

    /// The time of the next possible action.
    fn next_time(&self, front: &Front) -> Option<Instant> {
        let later = if let Front::Later(at) = front { Some(*at) } else { None };
        let message = self.messages.as_ref().and_then(Messages::next_due);
        later.into_iter().chain(message).min()
    }

    fn waiting_bytes(&self) -> usize {
        self.queued_bytes + self.messages.as_ref().map_or(0, Messages::aside_bytes)
    }

    /// Queues received bytes.
    fn take(&mut self, bytes: &[u8], rule: Rule) {
        self.view.counters.lock().bytes_in += bytes.len();
        if self.replying.is_none() {
            self.view.tracker.asked(self.connection);
        }
        match self.lost_reply(bytes.len()) {
            Some(Loss::Reset) => return self.end(Piece::Reset, rule),
            Some(Loss::Close) => return self.end(Piece::End, rule),
            None => {}
        }

        // A trigger that holds the link does so before these bytes are sent on. What a fault holds goes nowhere.
        if let Some(tapped) = self.view.tapped.as_mut().filter(|_| !rule.held) {
            tapped.received(bytes.len());
        }
        let Some(messages) = &mut self.messages else { return self.queue_bytes(bytes.to_vec(), None, rule) };
        let going = messages.take(bytes, rule.messages, &mut self.rng);
        self.view.counters.lock().messages += going.hit;
        self.queue_bytes(going.bytes, None, rule);
    }

    fn take_due_messages(&mut self, rule: Rule) {
        if let Some(messages) = &mut self.messages {
            let due = messages.due(Instant::now());
            self.queue_bytes(due, None, rule);
        }
    }

    fn queue_bytes(&mut self, bytes: Vec<u8>, earliest: Option<Instant>, rule: Rule) {
        if bytes.is_empty() {
            return;
        }
        let release = self.release(rule.delay, rule.jitter).max(earliest);
        self.queued_bytes += bytes.len();
        if release.is_some() {
            self.view.counters.lock().bytes_delayed += bytes.len();
        }
        self.queue.push_back(Waiting { piece: Piece::Bytes(bytes), written: 0, release, held: false });
    }

    /// Queues the end of the stream after all bytes.
    fn end(&mut self, piece: Piece, rule: Rule) {
        if std::mem::replace(&mut self.source_ended, true) {
            return;
        }
        if self.replying.is_none() {
            self.view.tracker.closed(self.connection);
        }

        let left = self.messages.as_mut().map(Messages::finish);
        left.into_iter().flatten().for_each(|(bytes, due)| self.queue_bytes(bytes, due, rule));
        self.view.counters.lock().late_ends += usize::from(!rule.end_delay.is_zero());
        let release = self.release(rule.delay + rule.end_delay, rule.jitter);
        self.queue.push_back(Waiting { piece, written: 0, release, held: false });
    }

    /// The time at which the next piece may be sent: never before its predecessor.
    fn release(&mut self, delay: Duration, jitter: Duration) -> Option<Instant> {
        let before = self.queue.back().and_then(|last| last.release);
        if (delay + jitter).is_zero() {
            return before;
        }
        let late = delay + jitter.mul_f64(self.rng.fraction());
        before.max(Some(Instant::now() + late))
    }

    fn count_held(&mut self, rule: Rule) {
        if !rule.held {
            return;
        }
        for waiting in self.queue.iter_mut().rev().take_while(|waiting| !waiting.held) {
            waiting.held = true;
            if let Piece::Bytes(bytes) = &waiting.piece {
                self.view.counters.lock().bytes_held += bytes.len() - waiting.written;
            }
        }
    }

    /// Accounts for the written part of the first piece; returns whether that was the end.
    fn wrote(&mut self, wrote: io::Result<usize>) -> Option<Result<PumpEnd, Reset>> {
        let Ok(count_out) = wrote else { return Some(Ok(PumpEnd::Unwritable)) };
        let front = self.queue.front_mut()?;
        match (&self.replying, &front.piece) {
            (Some(replying), Piece::Bytes(_)) => replying.requests.tracker.answered(self.connection),
            (Some(replying), Piece::End | Piece::Reset) => replying.requests.tracker.ended(self.connection),
            (None, _) => {}
        }

        match &front.piece {
            Piece::Bytes(bytes) => {
                front.written += count_out;
                let done = front.written == bytes.len();
                self.quantum = self.quantum.and_then(|quantum| quantum.without(count_out));
                self.queued_bytes -= count_out;
                self.view.counters.lock().bytes_out += count_out;
                self.has_delivered.store(true, Ordering::Relaxed);
                if done {
                    self.queue.pop_front();
                }
                None
            }
            Piece::End => {
                assert_eq!(self.queued_bytes, 0, "invariant: an ended stream was delivered whole");
                Some(Ok(PumpEnd::Finished))
            }
            Piece::Reset => Some(Err(Reset)),
        }
    }
}

/// Waits for another rule, or until the connection is to be closed. Returns its arguments for the next wait, and whether it was a close.
async fn next_change(
    mut rules: Receiver<Rule>,
    mut closes: Receiver<()>,
) -> Result<(Receiver<Rule>, Receiver<()>, bool), Reset> {
    let is_closed = tokio::select! {
        biased;
        changed = rules.changed() => changed.map(|()| false).map_err(|_| Reset)?,
        () = notified(&mut closes) => true,
    };
    Ok((rules, closes, is_closed))
}

fn queue_limit(rule: Rule) -> usize {
    rule.rate.map_or(QUEUE_LIMIT_BYTES, |rate| QUEUE_LIMIT_BYTES.min(rate.get() as usize))
}

/// Writes as much of the first piece as possible and allowed. Dropping the future loses nothing, because it only waits
/// for room in the socket.
async fn write_front(
    queue: &mut VecDeque<Waiting>,
    quantum: Option<Quantum>,
    destination: &mut (impl AsyncWrite + Unpin),
) -> io::Result<usize> {
    match queue.front() {
        Some(Waiting { piece: Piece::Bytes(bytes), written, .. }) => {
            let waiting = &bytes[*written..];
            let most = quantum.map_or(waiting.len(), |quantum| quantum.bytes.min(waiting.len()));
            destination.write(&waiting[..most]).await
        }
        Some(Waiting { piece: Piece::End, .. }) => destination.shutdown().await.map(|()| 0),
        Some(Waiting { piece: Piece::Reset, .. }) | None => Ok(0),
    }
}

/// The bandwidth limit of all connections of a link: a virtual line that is busy with one quantum after the other.
///
/// The algorithm is the generic cell rate algorithm (ITU-T I.371) without a burst tolerance: a quantum passes when the line has
/// been busy with it for its size divided by the rate, so that `n` bytes take `n` / rate at least, however they are cut.
#[derive(Debug, Default)]
pub(super) struct Meter {
    /// The time at which the line is free; `None` before its first use.
    free: Mutex<Option<Instant>>,
}

/// Bytes that may pass.
#[derive(Debug, Clone, Copy)]
struct Quantum {
    bytes: usize,
    /// The earliest time.
    at: Instant,
}

impl Quantum {
    /// The remaining part, after `bytes` bytes have passed.
    fn without(self, bytes: usize) -> Option<Self> {
        let left = self.bytes.saturating_sub(bytes);
        (left > 0).then_some(Self { bytes: left, ..self })
    }
}

impl Meter {
    /// Reserves the line for some of `waiting` bytes, at least one.
    fn reserve(&self, rate: NonZeroU32, waiting: usize, now: Instant) -> Quantum {
        let most = (rate.get() / QUANTA_PER_SECOND).max(1);
        let bytes = u32::try_from(waiting).unwrap_or(u32::MAX).min(most);
        let busy = Duration::from_secs(1) * bytes / rate.get();
        let mut free = self.free.lock();
        let at = free.map_or(now, |free| free.max(now)) + busy;
        *free = Some(at);
        Quantum { bytes: bytes as usize, at }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::task::{Context, Poll};

    use tokio::io::ReadBuf;
    use tokio::sync::watch;

    use super::*;

    /// Makes the link slow and sends a byte, both while it is polled, as another thread can.
    struct SlowedSource(watch::Sender<Rule>);

    impl AsyncRead for SlowedSource {
        fn poll_read(
            self: Pin<&mut Self>,
            _: &mut Context<'_>,
            buffer: &mut ReadBuf<'_>,
        ) -> Poll<io::Result<()>> {
            if self.0.send_replace(Rule { delay: Duration::from_millis(1), ..Rule::OPEN }) == Rule::OPEN {
                buffer.put_slice(b"x");
            }
            Poll::Ready(Ok(()))
        }
    }

    #[tokio::test]
    async fn bytes_obey_the_rule_under_which_they_were_sent() {
        let (rule, watched) = watch::channel(Rule::OPEN);
        let mut view = LinkView::of_probe(Rule::OPEN);
        view.rule = watched;
        let mut received = Vec::new();
        Pump::new(view.clone(), None, 0).run(SlowedSource(rule), &mut received).await.unwrap();
        assert_eq!(received, b"x");
        assert_eq!(view.counters.lock().bytes_delayed, 1);
    }

    #[test]
    fn bytes_take_their_number_divided_by_the_rate() {
        let (meter, begin) = (Meter::default(), Instant::now());
        let rate = NonZeroU32::new(1_000).unwrap();
        let (mut left, mut last) = (500, begin);
        while left > 0 {
            let quantum = meter.reserve(rate, left, begin);
            assert!(quantum.at > last && quantum.bytes <= 10);
            (left, last) = (left - quantum.bytes, quantum.at);
        }
        assert_eq!(last - begin, Duration::from_millis(500));
        let later = begin + Duration::from_secs(9);
        let wait = meter.reserve(rate, 10, later).at - later;
        assert_eq!(wait, Duration::from_millis(10), "an idle link accumulates no burst");
    }
}
