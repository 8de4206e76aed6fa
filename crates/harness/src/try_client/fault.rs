//! The faults between the client and its node, and what they show.
//!
//! A finding rests on what other clients read, never on bytes. Each function has a client of its own, so that all wait for their time
//! limits at once.

use std::time::{Duration, Instant};

use futures_util::future::{join_all, try_join_all};
use workloads::{Completion, Invocation, Request};

use super::attempt::{Attempt, Effects, VISIBLE_LIMIT, count_effects};
use super::cases::{Case, Evidence};
use super::link::{ClientLink, FOREVER, REQUEST_FOLLOWS};
use super::observers::{Observers, PERIOD};
use super::output::Bug;
use super::serving::Clients;
use super::{FIRST_NUMBER, holds_by};
use crate::cluster::node_client::{Exchange, NodeClient, PAUSE};
use crate::cluster::object::Object;

/// For functions that need a reply before they change anything, replies are delayed by this part of the time limit: a longer delay
/// would end the operation before it is sent.
const DELAY_PART: u32 = 5;
/// The time limit for a client to succeed again after a fault.
const RECOVERY_LIMIT: Duration = Duration::from_secs(15);

/// What happens during a request. The names have up to 12 characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display, strum::IntoStaticStr, strum::VariantArray)]
pub(super) enum Fault {
    /// The request takes effect, and the client never gets a reply.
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

    fn loses_reply(self) -> bool {
        matches!(self, Self::LostReply | Self::Reset)
    }

    fn applies_to(self, case: &Case) -> bool {
        match self {
            Self::LostReply | Self::Reset => !case.request.is_read(),
            Self::Refused => case.own_setup.is_none(),
            Self::LostRequest | Self::Hanging => true,
        }
    }
}

/// What one request under a fault showed.
pub(super) enum Shown {
    Correct(Exchange),
    /// With what else was seen.
    Bug(Bug, Exchange, String),
    /// Nothing, for this reason.
    Nothing(Lack),
}

/// Why a request under a fault showed nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub(super) enum Lack {
    #[display("another client could not prepare its key")]
    Key,
    #[display("the client could not acquire a lock")]
    Lock,
    #[display("the node stopped accepting writes")]
    Service,
    #[display("the reply could not be separated from the write")]
    Separation,
    #[display("another client could not overwrite the value on all nodes in time")]
    Overwriting,
}

/// A function under test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Function {
    pub(super) name: &'static str,
    /// In [`Case::all`]. Transactions have several cases.
    position: usize,
}

/// An exchange, and the time of its end.
type Answer = (Exchange, Instant);

/// The tested clients, and the other clients.
pub(super) struct Testbed<'a> {
    pub(super) clients: Clients<'a>,
    /// They reach the node of `clients.tested` through the links.
    tested: Vec<NodeClient>,
    object: Object,
    /// The last number that was used for a key or a value.
    last: i64,
    /// Whether other clients can see that an operation took effect twice.
    pub(super) counts_effects: bool,
    /// Those that had no effect while all replies were held. They may connect for each operation, or read before they write.
    needing_replies: Vec<Function>,
}

impl<'a> Testbed<'a> {
    pub(super) fn new(clients: Clients<'a>, object: Object) -> Self {
        let last = FIRST_NUMBER;
        Self { clients, tested: Vec::new(), object, last, counts_effects: true, needing_replies: Vec::new() }
    }

    /// The functions that a fault can test.
    pub(super) fn functions(&self, fault: Fault) -> Vec<Function> {
        let all = Case::all(self.clients.cluster.target.offers(), self.last).into_iter().enumerate();
        let function = |(position, case): (usize, Case)| Function { name: case.function(), position };
        all.filter(|(_, case)| fault.applies_to(case)).map(function).collect()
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
        let mut attempts = [Attempt::new(Case::write(self.object, self.next()))];
        let Clients { tested, observers, .. } = &mut self.clients;

        let is_written = tested.invoke(&attempts[0].case.request).await.is_ok();
        if !is_written || !attempts[0].is_seen_by(Instant::now() + VISIBLE_LIMIT, observers).await {
            return false;
        }

        undo(&mut attempts, tested, observers).await;
        count_effects(&mut attempts, observers).await;

        let [attempt] = attempts;
        attempt.effects == Effects::One && attempt.undone.is_some() == attempt.undo().is_some()
    }

    /// Calls some of the functions under a fault, at least one. That is repeated if a leader change may have caused a result.
    pub(super) async fn call_under(
        &mut self,
        fault: Fault,
        functions: &[Function],
    ) -> anyhow::Result<Vec<(Function, Shown)>> {
        // A link has one delay for all its connections.
        let needs_replies = |function: &Function| self.needing_replies.contains(function);
        let is_delayed = fault.loses_reply() && functions.iter().all(needs_replies);
        let mut functions = functions.to_vec();
        functions.retain(|function| !fault.loses_reply() || needs_replies(function) == is_delayed);

        let delay = if is_delayed { self.clients.tested.timeout() / DELAY_PART } else { FOREVER };
        loop {
            let shown = self.call_once_under(fault, &functions, delay).await?;
            let is_correct = shown.iter().all(|shown| matches!(shown, Shown::Correct(_)));
            if !is_correct && self.clients.follow_leader().await? {
                continue;
            }

            let results = Vec::from_iter(functions.into_iter().zip(shown));
            let unseparated =
                results.iter().filter(|(_, shown)| matches!(shown, Shown::Nothing(Lack::Separation)));
            self.needing_replies.extend(unseparated.map(|(function, _)| *function));
            return Ok(results);
        }
    }

    async fn call_once_under(
        &mut self,
        fault: Fault,
        functions: &[Function],
        delay: Duration,
    ) -> anyhow::Result<Vec<Shown>> {
        let cluster = self.clients.cluster;
        let mut attempts = Vec::new();
        for function in functions {
            let case = Case::all(cluster.target.offers(), self.next()).swap_remove(function.position);
            attempts.push(Attempt::new(case));
        }

        // Other clients prepare first: they may take long, and an idle connection of a tested one may be closed.
        let mut obstacles = self.prepare_keys(&attempts).await;
        self.connect(attempts.len()).await?;
        let deadline = Instant::now() + RECOVERY_LIMIT;
        for (position, attempt) in attempts.iter().enumerate().filter(|_| fault != Fault::Refused) {
            let obstacle = self.prepare_client(position, &attempt.case, deadline).await;
            obstacles[position] = obstacle.or(obstacles[position].take());
        }

        let link = ClientLink::of(cluster);
        let requests = Vec::from_iter(attempts.iter().map(|attempt| attempt.case.request.clone()));
        let (answers, discarded) = match fault {
            Fault::LostReply | Fault::Reset => {
                link.delay_replies(delay);
                self.lose_replies(&link, &mut attempts, &requests, fault == Fault::Reset).await
            }
            Fault::LostRequest => {
                let limit = self.clients.tested.timeout();
                (link.losing_requests(limit, invoke_all(&mut self.tested, &requests)).await, None)
            }
            Fault::Hanging => (link.hanging(invoke_all(&mut self.tested, &requests)).await, None),
            Fault::Refused => {
                let (mut refused, _reserved) = cluster.refused(&self.clients.home(), requests.len()).await?;
                (invoke_all(&mut refused, &requests).await, None)
            }
        };

        // A worker releases its lock before anything else.
        for ((request, (exchange, _)), tested) in requests.into_iter().zip(&answers).zip(&mut self.tested) {
            let release = Invocation::Request(request).release(&exchange.completion);
            if let Some((_, Invocation::Request(release))) = release
                && fault != Fault::Refused
            {
                tested.invoke(&release).await;
            }
        }

        let shown = self.judge(fault, attempts, answers, discarded).await;
        Ok(obstacles.into_iter().zip(shown).map(|(obstacle, shown)| obstacle.unwrap_or(shown)).collect())
    }

    /// For each attempt, why it will show nothing.
    async fn prepare_keys(&mut self, attempts: &[Attempt]) -> Vec<Option<Shown>> {
        let home = self.clients.home();
        let observers = &mut self.clients.observers;

        let mut are_prepared = Vec::new();
        for attempt in attempts {
            are_prepared.push(match &attempt.case.setup {
                Some(setup) => observers.of(&home).invoke(setup).await.is_ok(),
                None => true,
            });
        }

        let deadline = Instant::now() + VISIBLE_LIMIT;
        for (attempt, is_prepared) in attempts.iter().zip(&mut are_prepared) {
            let Some(probe) = attempt.case.prepared.as_ref().filter(|_| *is_prepared) else { continue };
            let is_everywhere = async || observers.counts(probe).await.into_iter().min() > Some(0);
            *is_prepared = holds_by(deadline, PERIOD, is_everywhere).await;
        }

        let obstacle = || Shown::Nothing(Lack::Key);
        are_prepared.into_iter().map(|is_prepared| (!is_prepared).then(obstacle)).collect()
    }

    /// Makes sure that so many tested clients exist.
    async fn connect(&mut self, count: usize) -> anyhow::Result<()> {
        let home = self.clients.home();
        self.tested.retain(|tested| tested.options.home == home);

        let further = (self.tested.len()..count).map(|_| self.clients.cluster.linked(&home));
        let further = try_join_all(further).await?;
        self.tested.extend(further);
        Ok(())
    }

    /// A client succeeds before the fault, so that it has a connection if it keeps any. Returns why it has not.
    async fn prepare_client(&mut self, position: usize, case: &Case, deadline: Instant) -> Option<Shown> {
        let home = self.clients.home();
        loop {
            let write = Case::write(self.object, self.next()).request;
            let exchange = self.tested[position].invoke(&write).await;
            if exchange.is_ok() {
                break;
            }

            if !self.clients.observers.can_write_through(&home).await {
                return Some(Shown::Nothing(Lack::Service));
            }
            if Instant::now() > deadline {
                let seen = format!("it did not succeed within {} s", RECOVERY_LIMIT.as_secs());
                return Some(Shown::Bug(Bug::NOT_RECOVERED, exchange, seen));
            }
            tokio::time::sleep(PAUSE).await;
        }

        let exchange = self.tested[position].invoke(case.own_setup.as_ref()?).await;
        let is_held = matches!(exchange.completion, Completion::Ok(result) if result != false);
        (!is_held).then_some(Shown::Nothing(Lack::Lock))
    }

    /// Discards the delayed replies when other clients see effects. These overwrite what they can before the tested ones give up.
    /// Returns the time of the loss, if there was one.
    async fn lose_replies(
        &mut self,
        link: &ClientLink,
        attempts: &mut [Attempt],
        requests: &[Request],
        is_reset: bool,
    ) -> (Vec<Answer>, Option<Instant>) {
        let Clients { tested: home, observers, .. } = &mut self.clients;
        let counts_effects = self.counts_effects;

        let interfere = async {
            let has_probes = attempts.iter().any(Attempt::has_probe);
            let shows_any = async || look_at_all(attempts, observers).await || !has_probes;
            holds_by(Instant::now() + home.timeout(), PERIOD, shows_any).await;

            // The other requests were sent at the same time.
            if attempts.iter().any(|attempt| !attempt.is_applied) {
                tokio::time::sleep(REQUEST_FOLLOWS).await;
                look_at_all(attempts, observers).await;
            }

            let discarded = link.discard().await.then(Instant::now);
            if counts_effects {
                undo(attempts, home, observers).await;
            }
            if is_reset {
                link.reset();
            }
            discarded
        };
        let (answers, discarded) = tokio::join!(invoke_all(&mut self.tested, requests), interfere);
        link.restore().await;

        if counts_effects {
            count_effects(attempts, observers).await;
        }
        (answers, discarded)
    }

    async fn judge(
        &mut self,
        fault: Fault,
        mut attempts: Vec<Attempt>,
        answers: Vec<Answer>,
        discarded: Option<Instant>,
    ) -> Vec<Shown> {
        let ended = Instant::now();
        let mut findings = Vec::new();
        for (attempt, (exchange, answered)) in attempts.iter_mut().zip(&answers) {
            // Only what was seen before the loss shows that the reply to this very request was lost.
            let lack = fault.loses_reply().then(|| self.lack(attempt, *answered, discarded)).flatten();

            let bug = match attempt.contradiction(exchange, ended, &mut self.clients.observers).await {
                twice if attempt.effects == Effects::Two => twice,
                _ if self.clients.tested.is_too_late(exchange) => Some((Bug::NO_ANSWER, String::new())),
                other => other.or_else(|| Some((Bug::PROTOCOL, exchange.problem.clone()?))),
            };
            findings.push((bug, lack));
        }

        // A client that learns the addresses of other nodes can succeed without this link.
        let is_cut_off = matches!(fault, Fault::Refused | Fault::Hanging)
            && !attempts.iter().zip(&answers).any(|(attempt, (one, _))| attempt.has_reached_system(one));

        let mut shown = Vec::new();
        for ((attempt, (exchange, _)), finding) in attempts.iter().zip(answers).zip(findings) {
            let needs_system = !matches!(attempt.case.evidence, Evidence::Needless);
            shown.push(match finding {
                (Some((bug, seen)), _) => Shown::Bug(bug, exchange, seen),
                _ if is_cut_off && needs_system && exchange.is_ok() => {
                    Shown::Bug(Bug::OK_WITHOUT_SERVER, exchange, String::new())
                }
                (None, Some(lack)) if needs_system => Shown::Nothing(lack),
                _ => Shown::Correct(exchange),
            });
        }
        shown
    }

    /// Why a right answer does not show that the client copes with a lost reply.
    fn lack(&self, attempt: &Attempt, answered: Instant, discarded: Option<Instant>) -> Option<Lack> {
        let is_before_answer = |time: Option<Instant>| time.is_some_and(|time| time < answered);
        if !is_before_answer(discarded) || attempt.has_probe() && !attempt.is_applied {
            return Some(Lack::Separation);
        }

        let is_undone = attempt.undo().is_none() || is_before_answer(attempt.undone);
        let is_counted = is_undone && attempt.effects != Effects::Unknown;
        (self.counts_effects && attempt.has_probe() && !is_counted).then_some(Lack::Overwriting)
    }
}

/// Each request has the client at its position.
async fn invoke_all(clients: &mut [NodeClient], requests: &[Request]) -> Vec<Answer> {
    let invocations = clients.iter_mut().zip(requests).map(|(client, request)| async move {
        let exchange = client.invoke(request).await;
        (exchange, Instant::now())
    });
    join_all(invocations).await
}

/// Returns whether one of them has taken effect.
async fn look_at_all(attempts: &mut [Attempt], observers: &mut Observers) -> bool {
    let mut is_applied = false;
    for attempt in attempts {
        is_applied |= attempt.look(observers).await;
    }
    is_applied
}

/// Overwrites the effects that were seen, through the node of the tested client, so that a second effect shows.
async fn undo(attempts: &mut [Attempt], tested: &NodeClient, observers: &mut Observers) {
    let mut overwritten = Vec::new();
    for attempt in attempts.iter_mut().filter(|attempt| attempt.is_applied) {
        if let Some(undo) = attempt.undo()
            && observers.of(&tested.options.home).invoke(undo).await.is_ok()
        {
            overwritten.push(attempt);
        }
    }

    let deadline = Instant::now() + tested.timeout();
    for attempt in overwritten {
        attempt.wait_until_undone(deadline, observers).await;
    }
}
