//! Decides which reply of a connection is lost or late, and probes that. Proxies and the switch share it.
//!
//! The side that opened a connection sends the requests. A *reply* begins with the first bytes that the other
//! side sends after it has received some. This needs no knowledge of the protocol, and works with TLS.
//!
//! Each connection loses the reply at a position of its own. If it were always the next reply, every new
//! connection would end in its handshake, and no transaction would reach its commit.
//!
//! A late reply waits until the client sends again, as it does after a timeout. It then arrives in place of the next reply,
//! whatever the length of that timeout. The end of the rule releases it too, unless the fault has
//! [silenced](super::Links::silence) its connection.

use std::io::{self, ErrorKind};
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::entrance::Socket;
use super::probe::accept_from;
use super::proxy::Route;
use super::table::LinkView;
use super::{ANY_PORT, Links, bind};
use crate::links::{Link, Rule};
use crate::rng::SeededRng;

/// The least delay of a late reply. A client with many open requests sends again at once.
const LEAST_DELAY: Duration = Duration::from_millis(50);
/// How often the holder of a late reply asks whether it may go on.
pub(super) const HOLD_PERIOD: Duration = Duration::from_millis(2);
/// A probe waits for its reply for this part of its time, and then sends again.
const PATIENCE_SHARE: u32 = 8;

/// What a client sees in place of a lost reply. Some drivers repeat a request only after one of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Loss {
    Reset,
    Close,
}

/// The replies of one connection.
#[derive(Debug)]
pub(super) struct Replies {
    /// The place of the affected reply within the limit of a rule, in [0, 1).
    fraction: f64,
    loss: Loss,
    /// The replies since a rule began to apply.
    seen: u32,
    /// The length of the first bytes of the last reply.
    last_length: Option<usize>,
    /// The one late reply under the present rule, also after its release.
    held: Option<Held>,
    is_probe: bool,
}

#[derive(Debug)]
struct Held {
    since: Instant,
    is_asked_again: bool,
}

impl Replies {
    /// A rule affects the first reply of a probe, which is not counted.
    pub(super) fn new(rng: &mut SeededRng, is_probe: bool) -> Self {
        let fraction = if is_probe { 0.0 } else { rng.fraction() };
        let loss = if is_probe || rng.one_in(2) { Loss::Reset } else { Loss::Close };
        Self { fraction, loss, seen: 0, last_length: None, held: None, is_probe }
    }

    /// Counts a reply to a request over this link, and returns whether it is lost. It begins with so many bytes.
    pub(super) fn begin_next(&mut self, requests: &LinkView, length: usize) -> Option<Loss> {
        let Rule { loses_reply_within, spares_short_replies, holds_reply_within, .. } =
            *requests.rule.borrow();
        let is_longer = self.last_length.replace(length).is_some_and(|last| length > 2 * last);
        let is_spared = spares_short_replies && !is_longer && !self.is_probe;

        let within = loses_reply_within.or(holds_reply_within);
        self.seen = if within.is_some() { self.seen + u32::from(!is_spared) } else { 0 };
        self.asked_again();

        // A logarithmic scale suits both connections with one request and long conversations.
        let position = within.map(|within| (f64::from(within) + 1.0).powf(self.fraction) as u32);
        let is_hit = !is_spared && position.is_some_and(|position| self.seen >= position);
        let is_lost = is_hit && loses_reply_within.is_some();
        let is_late = is_hit && !is_lost && self.held.is_none();

        if is_late {
            self.held = Some(Held { since: Instant::now(), is_asked_again: false });
        } else if holds_reply_within.is_none() {
            self.held = None;
        }

        if !self.is_probe {
            let mut counters = requests.counters.lock();
            counters.replies += 1;
            counters.replies_lost += usize::from(is_lost);
            counters.replies_late += usize::from(is_late);
        }
        is_lost.then_some(self.loss)
    }

    /// More bytes of the client have arrived.
    pub(super) fn asked_again(&mut self) {
        if let Some(held) = &mut self.held {
            held.is_asked_again = true;
        }
    }

    /// Whether a late reply still has to wait, with all bytes after it.
    pub(super) fn are_held(&self, requests: &LinkView) -> bool {
        let waits = |held: &Held| !held.is_asked_again || held.since.elapsed() < LEAST_DELAY;
        self.held.as_ref().is_some_and(waits) && requests.rule.borrow().holds_reply_within.is_some()
    }
}

/// What happened to a request of the harness.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplyProbe {
    Answered,
    /// The request arrived and was answered, but both ends saw a reset instead of the reply.
    ReplyLost,
    /// The reply arrived only after another request.
    ReplyLate,
    /// The request did not arrive, or the time was over.
    Inconclusive,
}

impl Links {
    /// Sends a request over a link in a new connection, and answers it at the other end.
    ///
    /// # Errors
    /// When no sockets can be opened.
    pub async fn probe_reply(&self, link: &Link, wait: Duration) -> io::Result<ReplyProbe> {
        let round_trip = self.rule(link).latest() + self.rule(&link.reversed()).latest();
        let patience = wait / PATIENCE_SHARE + round_trip;
        let wait = wait + round_trip * 4;

        if let Some(switch) = self.0.switch.as_ref().filter(|_| link.is_between_nodes()) {
            let _port = switch.probe_port.lock().await;
            let (socket, listener) = switch.probe_sockets(link).await?;
            let address = listener.local_addr()?;
            let probe = async { converse(socket.connect(address).await?, listener, patience).await };
            return Ok(outcome(wait, probe).await);
        }

        let (listener, address) = bind(ANY_PORT).await?;
        let client = TcpStream::connect(address).await?;
        let accepted = accept_from(&listener, &client).await?;
        let route = Route::new(&self.0.table, link, self.upstream(address), None, true);
        let _proxy = JoinSet::from_iter([route.serve(Socket::new(accepted))]);
        Ok(outcome(wait, converse(client, listener, patience)).await)
    }
}

/// Other faults may hold or reset the connection of a probe, so its errors are not those of the harness.
async fn outcome(wait: Duration, probe: impl Future<Output = io::Result<ReplyProbe>>) -> ReplyProbe {
    timeout(wait, probe).await.ok().and_then(Result::ok).unwrap_or(ReplyProbe::Inconclusive)
}

async fn converse(
    mut client: TcpStream,
    listener: TcpListener,
    patience: Duration,
) -> io::Result<ReplyProbe> {
    client.write_u8(b'?').await?;
    let (mut server, _) = listener.accept().await?;
    server.read_u8().await?;
    server.write_u8(b'!').await?;

    let Ok(reply) = timeout(patience, client.read_u8()).await else {
        client.write_u8(b'?').await?;
        return client.read_u8().await.map(|_| ReplyProbe::ReplyLate);
    };

    let is_reset = |error: io::Error| error.kind() == ErrorKind::ConnectionReset;
    let Err(error) = reply else { return Ok(ReplyProbe::Answered) };
    let are_both_reset = is_reset(error) && server.read_u8().await.is_err_and(is_reset);
    Ok(if are_both_reset { ReplyProbe::ReplyLost } else { ReplyProbe::Inconclusive })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn replies(fraction: f64) -> Replies {
        Replies { fraction, ..Replies::new(&mut SeededRng::new(1), false) }
    }

    #[test]
    fn lost_replies_have_every_position_up_to_the_limit() {
        let view = LinkView::of_probe(Rule::losing_reply_within(16));
        let position = |percent: u8| {
            let mut replies = replies(f64::from(percent) / 100.0);
            (1..100).find(|_| replies.begin_next(&view, 1).is_some()).unwrap()
        };
        assert_eq!((0..100).map(position).collect::<BTreeSet<_>>(), (1..=16).collect());
    }

    #[test]
    fn handshake_and_empty_polls_can_be_spared() {
        let view = LinkView::of_probe(Rule { spares_short_replies: true, ..Rule::losing_reply_within(1) });
        let mut replies = replies(0.0);
        let lost =
            [150, 5, 4, 3, 4, 210].into_iter().find(|length| replies.begin_next(&view, *length).is_some());
        assert_eq!(lost, Some(210));
    }

    #[test]
    fn replies_before_the_rule_do_not_count() {
        let mut replies = replies(0.99);
        let open = LinkView::of_probe(Rule::OPEN);
        assert!(!(0..100).any(|_| replies.begin_next(&open, 1).is_some()));

        let losing = LinkView::of_probe(Rule::losing_reply_within(4));
        assert_eq!((1..100).find(|_| replies.begin_next(&losing, 1).is_some()), Some(4));
    }
}
