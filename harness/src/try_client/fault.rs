//! The faults between the client and its node, and what they show.
//!
//! A finding rests on what other clients read, never on bytes. What a fault held is discarded before the link is restored, so that
//! an operation that takes effect later was sent by the client.

use std::time::{Duration, Instant};

use machine::links::{Endpoint, FaultId, Link, LinkStats, Links, Rule};
use workloads::{Completion, Request};

use super::observers::Effects;
use super::output::Bug;
use super::serving::Clients;
use super::{FIRST_NUMBER, holds_by};
use crate::cluster::RunCluster;
use crate::cluster::node_client::{Exchange, NodeClient, PAUSE};
use crate::cluster::object::Object;

/// Longer than any client waits.
const FOREVER: Duration = Duration::from_secs(3600);
/// For clients that connect for each operation, replies are delayed by this part of the time limit: a longer delay would end the
/// operation before it is sent.
const DELAY_PART: u32 = 5;
/// The time in which a request follows the first bytes of a client.
const REQUEST_FOLLOWS: Duration = Duration::from_millis(20);
/// The time limit for a successful write to be visible. Nodes that need longer are left out before.
const VISIBLE_LIMIT: Duration = Duration::from_secs(3);
/// How long a write that should have no effect is looked for.
const ABSENT_FOR: Duration = Duration::from_millis(500);
/// The time limit for a client to succeed again after a fault.
const RECOVERY_LIMIT: Duration = Duration::from_secs(15);
/// The rule that delays or holds.
const HOLDS: FaultId = FaultId(0);
/// The rule that makes connections half-open.
const CUTS: FaultId = FaultId(1);
/// The time limit for connections to obey.
const LIMIT: Duration = Duration::from_secs(1);
/// The pause between two readings of the counters.
const PERIOD: Duration = Duration::from_millis(2);

/// What happens while the client writes. The names have up to 12 characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display, strum::IntoStaticStr, strum::VariantArray)]
pub(super) enum Fault {
    /// The write takes effect, and the client never gets a reply.
    #[strum(to_string = "Lost reply")]
    LostReply,
    /// The same, and then the connection is reset.
    Reset,
    /// The connection is reset before the request arrives.
    #[strum(to_string = "Lost request")]
    LostRequest,
    /// No connection can be made.
    Refused,
    /// Nothing arrives, and the connection stays open.
    Hanging,
}

impl Fault {
    pub(super) fn name(self) -> &'static str {
        self.into()
    }
}

/// What one write under a fault showed.
pub(super) enum WriteResult {
    Correct(Exchange),
    /// With what else was seen.
    Bug(Bug, Exchange, String),
    /// Nothing, for this reason.
    Nothing(String),
}

/// A write whose reply was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lost {
    /// Another client had overwritten it before the client gave up, if it can be overwritten.
    Overwritten,
    /// The client gave up earlier.
    Present,
}

/// The tested client, the other clients, and the link between the tested client and its node.
pub(super) struct Testbed<'a> {
    pub(super) clients: Clients<'a>,
    object: Object,
    /// The last number that was used for a key or a value.
    last: i64,
    /// Whether other clients can see that an operation took effect twice.
    pub(super) counts_effects: bool,
    /// How long replies are delayed before they are discarded.
    delay: Duration,
}

impl<'a> Testbed<'a> {
    pub(super) fn new(clients: Clients<'a>, object: Object) -> Self {
        Self { clients, object, last: FIRST_NUMBER, counts_effects: true, delay: FOREVER }
    }

    /// The link between the tested client and its present node.
    fn link(&self) -> ClientLink {
        let requests = Link::new(Endpoint::Clients, self.clients.home());
        ClientLink { links: self.clients.cluster.links.clone(), requests }
    }

    /// A number that was not used before.
    fn next(&mut self) -> i64 {
        self.last += 1;
        self.last
    }

    /// Whether other clients can tell a write that takes effect twice: without a fault it must take effect once.
    pub(super) async fn can_count_effects(&mut self) -> anyhow::Result<bool> {
        while !self.write_takes_effect_once().await {
            if !self.clients.follow_leader().await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn write_takes_effect_once(&mut self) -> bool {
        let (key, first, second) = (self.object.key(self.next()), self.next(), self.next());
        let limit = self.clients.tested.timeout();
        let home = self.clients.home();
        let exchange = self.clients.tested.invoke(&self.object.write(&key, first)).await;
        exchange.is_ok()
            && self.clients.observers.see(&key, first, VISIBLE_LIMIT).await
            && (!self.object.is_overwritten()
                || self.clients.observers.overwrite(&home, &key, second, limit).await)
            && self.clients.observers.effects(&key, first, second).await == Effects::One
    }

    /// Writes under a fault, and again if a leader change may have caused the result.
    pub(super) async fn write_under(&mut self, fault: Fault) -> anyhow::Result<WriteResult> {
        let delay = self.delay;
        loop {
            let result = self.write_once_under(fault).await?;
            if matches!(result, WriteResult::Correct(_)) || !self.clients.follow_leader().await? {
                return Ok(result);
            }
            self.delay = delay;
        }
    }

    /// The client succeeds before the fault, so that it has a connection if it keeps any.
    async fn write_once_under(&mut self, fault: Fault) -> anyhow::Result<WriteResult> {
        let mut deadline = Instant::now() + RECOVERY_LIMIT;
        loop {
            let (key, value) = (self.object.key(self.next()), self.next());
            let exchange = self.clients.tested.invoke(&self.object.write(&key, value)).await;
            if exchange.is_ok() {
                break;
            }
            if self.clients.follow_leader().await? {
                deadline = Instant::now() + RECOVERY_LIMIT;
            } else if Instant::now() > deadline {
                let seen = format!("it did not succeed within {} s", RECOVERY_LIMIT.as_secs());
                return Ok(WriteResult::Bug(Bug::NOT_RECOVERED, exchange, seen));
            }
            tokio::time::sleep(PAUSE).await;
        }
        let shown = match fault {
            Fault::LostReply | Fault::Reset => self.lose_reply(fault == Fault::Reset).await,
            Fault::LostRequest | Fault::Hanging => self.lose_request(fault == Fault::Hanging).await,
            Fault::Refused => self.refuse().await?,
        };
        Ok(match shown {
            WriteResult::Correct(exchange @ Exchange { problem: Some(_), .. }) => {
                let seen = exchange.problem.clone().unwrap_or_default();
                WriteResult::Bug(Bug::PROTOCOL, exchange, seen)
            }
            other => other,
        })
    }

    /// The write takes effect and its reply is lost. Another client overwrites the value before the tested one gives up.
    async fn lose_reply(&mut self, is_reset: bool) -> WriteResult {
        let (key, first, second) = (self.object.key(self.next()), self.next(), self.next());
        let (exchange, lost) = self.write_without_reply(&key, first, second, is_reset).await;
        let Some(lost) = lost else {
            // Perhaps the client connects for each operation.
            self.delay = self.clients.tested.timeout() / DELAY_PART;
            return WriteResult::Nothing("the reply could not be separated from the write".to_owned());
        };
        let effects = match lost {
            Lost::Overwritten if self.counts_effects => {
                self.clients.observers.effects(&key, first, second).await
            }
            _ => Effects::Unknown,
        };
        let seen = format!("another client had read {first} before this answer");
        match exchange.completion {
            _ if effects == Effects::Two => {
                WriteResult::Bug(Bug::SENT_TWICE, exchange, self.seen_twice(first, second))
            }
            _ if self.clients.tested.is_too_late(&exchange) => {
                WriteResult::Bug(Bug::NO_ANSWER, exchange, String::new())
            }
            Completion::Fail(_) => WriteResult::Bug(Bug::FAILED_BUT_APPLIED, exchange, seen),
            _ if self.counts_effects && effects == Effects::Unknown => WriteResult::Nothing(
                "another client could not overwrite the value on all nodes in time".to_owned(),
            ),
            _ => WriteResult::Correct(exchange),
        }
    }

    /// Delays the reply until other clients see the write, and then discards it. Returns `None` for the loss if the client had its
    /// answer before.
    async fn write_without_reply(
        &mut self,
        key: &str,
        first: i64,
        second: i64,
        is_reset: bool,
    ) -> (Exchange, Option<Lost>) {
        let link = self.link();
        let home = &self.clients.home();
        let object = self.object;
        let Clients { tested, observers, .. } = &mut self.clients;

        let (request, limit) = (object.write(key, first), tested.timeout());
        link.links.impose(HOLDS, &link.requests.reversed(), Rule::late(self.delay, Duration::ZERO));
        let write = async { (tested.invoke(&request).await, Instant::now()) };
        let interfere = async {
            if !observers.see(key, first, limit).await || !link.discard().await {
                return None;
            }
            let discarded = Instant::now();
            let is_settled = !object.is_overwritten() || observers.overwrite(home, key, second, limit).await;
            let settled = is_settled.then(Instant::now);
            if is_reset {
                link.links.reset(&link.requests);
            }
            Some((discarded, settled))
        };
        let ((exchange, answered), times) = tokio::join!(write, interfere);
        link.restore().await;
        let lost = times.filter(|(discarded, _)| *discarded < answered).map(|(_, settled)| {
            let is_in_time = settled.is_some_and(|settled| settled < answered);
            if is_in_time { Lost::Overwritten } else { Lost::Present }
        });
        (exchange, lost)
    }

    fn seen_twice(&self, first: i64, second: i64) -> String {
        match self.object.is_overwritten() {
            true => format!(
                "another client had read {first} and overwritten it with {second}; after this answer all nodes had {first} again"
            ),
            false => format!("{first} was there twice"),
        }
    }

    /// The request is held and then discarded, at once or after the client has given up.
    async fn lose_request(&mut self, hangs: bool) -> WriteResult {
        let (key, value, limit) = (self.object.key(self.next()), self.next(), self.clients.tested.timeout());
        let link = self.link();
        let (request, before) = (self.object.write(&key, value), link.stats());
        link.links.impose(HOLDS, &link.requests, Rule::HOLD);
        let holds_something = |now: LinkStats| now.bytes_in > before.bytes_in || now.waited > before.waited;
        let interfere = async {
            if !hangs && link.until(limit, holds_something).await {
                tokio::time::sleep(REQUEST_FOLLOWS).await;
                link.restore().await;
            }
        };
        let (exchange, ()) = tokio::join!(self.clients.tested.invoke(&request), interfere);
        link.restore().await;
        self.compared(exchange, &key, value).await
    }

    /// The client gets an address that refuses connections.
    async fn refuse(&mut self) -> anyhow::Result<WriteResult> {
        let (key, value) = (self.object.key(self.next()), self.next());
        let (mut refused, _reserved) = self.clients.cluster.refused(&self.clients.home()).await?;
        let exchange = refused.invoke(&self.object.write(&key, value)).await;
        Ok(self.compared(exchange, &key, value).await)
    }

    /// Compares an answer with the effect of a write that did not arrive, unless the client sent it again.
    async fn compared(&mut self, exchange: Exchange, key: &str, value: i64) -> WriteResult {
        let (bug, seen) = match exchange.completion {
            _ if self.clients.tested.is_too_late(&exchange) => (Bug::NO_ANSWER, String::new()),
            Completion::Ok(_) if !self.clients.observers.see(key, value, VISIBLE_LIMIT).await => {
                (Bug::OK_BUT_NOT_APPLIED, format!("no other client could read {value}"))
            }
            Completion::Fail(_) if self.clients.observers.see(key, value, ABSENT_FOR).await => {
                (Bug::FAILED_BUT_APPLIED, format!("another client read {value} later"))
            }
            _ => return WriteResult::Correct(exchange),
        };
        WriteResult::Bug(bug, exchange, seen)
    }
}

/// Sends a request while nothing arrives and the connection stays open. This needs no other client.
pub(super) async fn hanging(cluster: &RunCluster, tested: &mut NodeClient, request: &Request) -> Exchange {
    let requests = Link::new(Endpoint::Clients, tested.options.home.clone());
    let link = ClientLink { links: cluster.links.clone(), requests };

    link.links.impose(HOLDS, &link.requests, Rule::HOLD);
    let exchange = tested.invoke(request).await;
    link.restore().await;
    exchange
}

struct ClientLink {
    links: Links,
    /// From the client to the node.
    requests: Link,
}

impl ClientLink {
    fn stats(&self) -> LinkStats {
        self.links.stats().get(&self.requests).copied().unwrap_or_default()
    }

    /// Waits for a condition of the counters; returns whether it held in time.
    async fn until(&self, limit: Duration, condition: impl Fn(LinkStats) -> bool) -> bool {
        holds_by(Instant::now() + limit, PERIOD, async || condition(self.stats())).await
    }

    /// Discards what is under way in both directions, without notice to the client. New connections work. Returns whether there was
    /// a connection.
    async fn discard(&self) -> bool {
        let before = self.stats().halved;
        self.links.impose(CUTS, &self.requests, Rule::HALF_OPEN);
        let is_done = self.until(LIMIT, |stats| stats.halved > before).await;
        self.links.lift(HOLDS);
        is_done
    }

    /// Resets the client's connections, so that nothing that is held arrives later, and then lets everything pass.
    async fn restore(&self) {
        let opened = self.stats().connections;
        self.links.reset(&self.requests);
        self.until(LIMIT, |stats| stats.ended >= opened).await;
        self.links.heal_all();
    }
}
