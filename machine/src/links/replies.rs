//! Decides which reply of a connection is lost, and probes that. Proxies and the switch share it.
//!
//! The side that opened a connection sends the requests. A *reply* begins with the first bytes that the other
//! side sends after it has received some. This needs no knowledge of the protocol, and works with TLS.
//!
//! Each connection loses the reply at a position of its own. If it were always the next reply, every new
//! connection would end in its handshake, and no transaction would reach its commit.

use std::io::{self, ErrorKind};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::probe::accept_from;
use super::proxy::{Route, Socket};
use super::table::LinkView;
use super::{ANY_PORT, Links, bind};
use crate::links::Link;

/// The replies of one connection.
#[derive(Debug)]
pub(super) struct Replies {
    /// The place of the lost reply within the limit of the rule, in [0, 1).
    fraction: f64,
    /// The replies since the rule began to apply.
    seen: u32,
    is_probe: bool,
}

impl Replies {
    /// A probe loses its first reply, and is not counted.
    pub(super) fn new(fraction: f64, is_probe: bool) -> Self {
        Self { fraction: if is_probe { 0.0 } else { fraction }, seen: 0, is_probe }
    }

    /// Counts a reply to a request over this link, and returns whether it is lost.
    pub(super) fn loses_next(&mut self, requests: &LinkView) -> bool {
        let within = requests.rule.borrow().loses_reply_within;
        self.seen = if within.is_some() { self.seen + 1 } else { 0 };

        // A logarithmic scale suits both connections with one request and long conversations.
        let position = within.map(|within| (f64::from(within) + 1.0).powf(self.fraction) as u32);
        let is_lost = position.is_some_and(|position| self.seen >= position);

        if !self.is_probe {
            let mut counters = requests.counters.lock();
            counters.replies += 1;
            counters.replies_lost += usize::from(is_lost);
        }
        is_lost
    }
}

/// What happened to a request of the harness.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplyProbe {
    Answered,
    /// The request arrived and was answered, but both ends saw a reset instead of the reply.
    ReplyLost,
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
        let wait = wait + round_trip * 3;

        if let Some(switch) = self.0.switch.as_ref().filter(|_| link.is_between_nodes()) {
            let _port = switch.probe_port.lock().await;
            let (socket, listener) = switch.probe_sockets(link).await?;
            let address = listener.local_addr()?;
            let probe = async { converse(socket.connect(address).await?, listener).await };
            return Ok(outcome(wait, probe).await);
        }

        let (listener, address) = bind(ANY_PORT).await?;
        let client = TcpStream::connect(address).await?;
        let accepted = accept_from(&listener, &client).await?;
        let route = Route::new(&self.0.table, link, self.upstream(address), None, true);
        let _proxy = JoinSet::from_iter([route.serve(Socket::new(accepted))]);
        Ok(outcome(wait, converse(client, listener)).await)
    }
}

/// Other faults may hold or reset the connection of a probe, so its errors are not those of the harness.
async fn outcome(wait: Duration, probe: impl Future<Output = io::Result<ReplyProbe>>) -> ReplyProbe {
    timeout(wait, probe).await.ok().and_then(Result::ok).unwrap_or(ReplyProbe::Inconclusive)
}

async fn converse(mut client: TcpStream, listener: TcpListener) -> io::Result<ReplyProbe> {
    client.write_u8(b'?').await?;
    let (mut server, _) = listener.accept().await?;
    server.read_u8().await?;
    server.write_u8(b'!').await?;

    let is_reset = |error: io::Error| error.kind() == ErrorKind::ConnectionReset;
    let Err(error) = client.read_u8().await else { return Ok(ReplyProbe::Answered) };
    let are_both_reset = is_reset(error) && server.read_u8().await.is_err_and(is_reset);
    Ok(if are_both_reset { ReplyProbe::ReplyLost } else { ReplyProbe::Inconclusive })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::links::Rule;

    #[test]
    fn lost_replies_have_every_position_up_to_the_limit() {
        let view = LinkView::of_probe(Rule::losing_reply_within(16));
        let position = |percent: u8| {
            let mut replies = Replies::new(f64::from(percent) / 100.0, false);
            (1..100).find(|_| replies.loses_next(&view)).unwrap()
        };
        assert_eq!((0..100).map(position).collect::<BTreeSet<_>>(), (1..=16).collect());
    }

    #[test]
    fn replies_before_the_rule_do_not_count() {
        let mut replies = Replies::new(0.99, false);
        let open = LinkView::of_probe(Rule::OPEN);
        assert!(!(0..100).any(|_| replies.loses_next(&open)));

        let losing = LinkView::of_probe(Rule::losing_reply_within(4));
        assert_eq!((1..100).find(|_| replies.loses_next(&losing)), Some(4));
    }
}
