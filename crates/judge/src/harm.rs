//! What failures have taken away from a run: nodes, the service, the comparison of replicas, or the success of a command.
//!
//! A failure blocks only a requirement that it overlaps in nodes and time. A log line or a wrong response takes nothing away.

use checker::Anomaly;
use history::{Nanos, NodeId, Operations, Outcome, RunEvent, RunPhase};
use internal::lists::merge_ranges;

use crate::incident::{Doubt, Excuse, Standing};
use crate::ledger::Lack;
use crate::seen::Judged;
use crate::seen::examination::failed_function;
use crate::{Evidence, Sign, Span};

/// What a requirement has needed, and when.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Needs<'a> {
    /// A system that serves.
    Service(Span),
    /// The same for most of the time, or for so much of it that a count would have been reached at its pace.
    Count { during: Span, found: u64, least: u64 },
    /// A system that serves, and this node.
    Node(&'a NodeId, Span),
    /// That one function, or each, is served on all keys: through this node, or through each.
    Function(Option<(&'a str, &'a NodeId)>, Span),
    /// A system that serves, and all nodes.
    AllNodes(Span),
    /// That, and replicas that agree.
    Replicas(Span),
    /// All nodes, whether the system serves or not.
    Processes(Span),
    /// All nodes, and an execution of one of these commands that passes.
    Command(&'a [String], Span),
}

struct Harm<'a> {
    failure: &'a Judged,
    span: Span,
    loss: Loss<'a>,
}

#[derive(PartialEq)]
enum Loss<'a> {
    Service,
    Node(&'a NodeId),
    /// On some keys, through one node or through all.
    Function(&'a str, Option<&'a NodeId>),
    Replica,
    Command(&'a str),
}

/// Violations come first, so that a doubt beside one does not take its place.
pub(crate) struct Harms<'a>(Vec<Harm<'a>>);

impl Needs<'_> {
    /// A system that serves for most of a time.
    pub(crate) fn most_of(during: Span) -> Self {
        Self::Count { during, found: 0, least: 1 }
    }
}

impl<'a> Harms<'a> {
    pub(crate) fn of(judged: &'a [Judged], evidence: &Evidence<'a>, writers: &[&str]) -> Self {
        let (violations, others): (Vec<_>, Vec<_>) = judged.iter().partition(|one| one.is_violation());

        // After other excused failures the run has restarted the node at once, and is expected to show everything.
        let lasts = |one: &&Judged| match one.standing {
            Standing::Excused(excuse) => matches!(excuse, Excuse::Machine | Excuse::ChosenData),
            Standing::Violation | Standing::Doubt(_) => true,
        };
        let failures = violations.into_iter().chain(others.into_iter().filter(lasts));
        Self(failures.filter_map(|failure| Harm::of(failure, evidence, writers)).collect())
    }

    /// The first failure that overlaps what an entry has needed.
    pub(crate) fn block(&self, needs: Needs<'_>) -> Option<Lack> {
        if let Needs::Count { during, found, least } = needs {
            let whole = u128::from((during.to - during.from).0);
            let served = whole - u128::from(self.unserved(during).0);
            if 2 * served > whole && u128::from(found) * whole < u128::from(least) * served {
                return None;
            }
        }

        self.0.iter().find(|harm| harm.overlaps(needs)).map(Harm::lack)
    }

    /// The failure that had taken a node away at a time, if it is a violation or tracing may have caused it.
    pub(crate) fn lost_node(&self, time: Nanos) -> Option<Lack> {
        let counts = |harm: &&Harm<'_>| {
            matches!(harm.failure.standing, Standing::Violation | Standing::Doubt(Doubt::Traced))
        };
        self.0
            .iter()
            .filter(counts)
            .find(|harm| harm.overlaps(Needs::Processes(Span::at(time))))
            .map(Harm::lack)
    }

    /// The same for a requirement that has had several chances until an `end`, each at one moment. A failure has to overlap most of them.
    pub(crate) fn block_most(&self, chances: &[Nanos], end: Nanos) -> Option<Lack> {
        // If the system has served and its nodes came back, the run could still have met the requirement.
        let stays_out = self.block(Needs::AllNodes(Span::at(end))).is_some();
        let needs = if stays_out { Needs::AllNodes } else { Needs::Service };

        let blocks = Vec::from_iter(chances.iter().filter_map(|time| self.block(needs(Span::at(*time)))));
        (2 * blocks.len() >= chances.len()).then(|| blocks.into_iter().next()).flatten()
    }

    /// How much of a time lies in outages.
    fn unserved(&self, during: Span) -> Nanos {
        let within = self.outages().into_iter().filter(|outage| outage.overlaps(during));
        let mut parts =
            Vec::from_iter(within.map(|outage| (outage.from.max(during.from), outage.to.min(during.to))));
        merge_ranges(&mut parts, |end, next| next <= end);
        parts.iter().fold(Nanos(0), |sum, (from, to)| sum + (*to - *from))
    }

    /// The times in which the system did not serve.
    pub(crate) fn outages(&self) -> Vec<Span> {
        self.0.iter().filter(|harm| harm.loss == Loss::Service).map(|harm| harm.span).collect()
    }
}

impl<'a> Harm<'a> {
    /// The match has no wildcard, so that a new sign needs a rule.
    fn of(failure: &'a Judged, evidence: &Evidence<'a>, writers: &[&str]) -> Option<Self> {
        let seen = &failure.seen;
        let operations = &evidence.history.operations;
        let Span { from, to } = seen.span?;
        let harm = |loss, span| Some(Self { failure, span, loss });

        match seen.sign {
            Sign::Exit | Sign::FailedRestart | Sign::Silence => {
                let node = seen.node.as_ref()?;
                let span = absence(seen.sign, node, Span { from, to }, evidence);
                harm(if is_served(span, evidence) { Loss::Node(node) } else { Loss::Service }, span)
            }
            Sign::Outage => {
                let is_write = |at: usize| {
                    let function = operations.names().get(operations.function(at)).unwrap_or_default();
                    writers.is_empty() || function == "txn" || writers.contains(&function)
                };
                let recovered =
                    first_after(to, evidence, |event| matches!(event, RunEvent::Recovered { .. }));
                let span = between_successes(Span { from, to }, operations, &is_write);
                harm(Loss::Service, Span { to: span.to.min(recovered), ..span })
            }
            Sign::PartialOutage => {
                let function = failed_function(seen, evidence.caveats)?;

                // No restart lies between the final reads and the last examination.
                let from = from.min(evidence.began(RunPhase::FinalReads));
                harm(Loss::Function(function, seen.node.as_ref()), Span { from, to })
            }
            Sign::FailedReplica => harm(Loss::Replica, Span::since(from)),
            Sign::FailedTest
                if matches!(failure.standing, Standing::Violation | Standing::Doubt(Doubt::Leftovers)) =>
            {
                let function = operations.function(operations.position_of(seen.operation?)?);
                let is_same = |at: usize| operations.function(at) == function;
                let span = Span { from, ..between_successes(Span { from, to }, operations, &is_same) };
                let name = seen.symptom.kind.split_once(':')?.1;
                harm(Loss::Command(name), span)
            }
            Sign::FailedTest
            | Sign::ForbiddenLine
            | Sign::HiddenExit
            | Sign::ChangedSample
            | Sign::ChildCrash
            | Sign::ChildAbort
            | Sign::ChildTimeout
            | Sign::Panic
            | Sign::Refusal
            | Sign::MissingMember
            | Sign::UnconnectedWorker
            | Sign::UnansweredChange
            | Sign::RefusedStart
            | Sign::WrongResult
            | Sign::MissingData
            | Sign::BrokenInvariant
            | Sign::FailedMigration
            | Sign::RefusedFunction => None,
        }
    }

    fn lack(&self) -> Lack {
        let Judged { seen, anomaly, .. } = self.failure;
        Lack::Blocked { by: seen.symptom.kind.clone(), node: seen.node.clone(), anomaly: anomaly.clone() }
    }

    fn overlaps(&self, needs: Needs<'_>) -> bool {
        let (Needs::Service(span)
        | Needs::Count { during: span, .. }
        | Needs::Node(_, span)
        | Needs::Function(_, span)
        | Needs::AllNodes(span)
        | Needs::Replicas(span)
        | Needs::Processes(span)
        | Needs::Command(_, span)) = needs;

        let is_needed = match (&self.loss, needs) {
            (Loss::Function(failed, through), Needs::Function(needed, _)) => {
                needed.is_none_or(|(function, node)| {
                    function == *failed && through.is_none_or(|through| through == node)
                })
            }
            (Loss::Function(..), _) | (_, Needs::Function(..)) => false,
            (Loss::Service, Needs::Processes(_)) => self.failure.seen.sign != Sign::Outage,
            (Loss::Service, _) => true,
            (Loss::Node(lost), Needs::Node(node, _)) => *lost == node,
            (Loss::Node(_), needs) => !matches!(needs, Needs::Service(_) | Needs::Count { .. }),
            (Loss::Replica, needs) => matches!(needs, Needs::Replicas(_)),
            (Loss::Command(failed), Needs::Command(names, _)) => names.iter().any(|name| name == failed),
            (Loss::Command(_), _) => false,
        };
        is_needed && self.span.overlaps(span)
    }
}

/// A failure that ends the recording of a crash test leaves no node and no time for any state.
pub(crate) fn of_recording(anomaly: &Anomaly) -> Lack {
    Lack::Blocked { by: anomaly.kind.clone(), node: None, anomaly: Some(anomaly.id.clone()) }
}

/// The time in which a node was out, until it was started again.
fn absence(sign: Sign, node: &NodeId, failure: Span, evidence: &Evidence<'_>) -> Span {
    let is_start = |event: &RunEvent| matches!(event, RunEvent::Started { node: of, .. } if of == node);
    let restarted = first_after(failure.to, evidence, is_start);

    // A client that knows all addresses is served under the name of a dead node, so only starts count after an exit.
    if sign == Sign::Exit {
        return Span { from: failure.from, to: restarted };
    }

    let operations = &evidence.history.operations;
    let is_through = |at: usize| operations.names().get(operations.home(at)) == Some(&*node.0);
    let unserved = between_successes(failure, operations, &is_through);

    let starts = evidence.events.iter().filter(|event| is_start(event)).map(RunEvent::time);
    let started = starts.filter(|time| *time <= failure.from).max().unwrap_or_default();
    Span { from: unserved.from.max(started), to: unserved.to.min(restarted) }
}

/// Whether the system has gone on serving in a time: most operations succeeded, or else it was seen to have recovered.
fn is_served(span: Span, evidence: &Evidence<'_>) -> bool {
    let operations = &evidence.history.operations;
    let within = (0..operations.len()).filter(|at| span.contains(operations.call(*at)));
    let (all, served) = within.fold((0, 0), |(all, served), at| {
        (all + 1, served + usize::from(operations.outcome(at) == Outcome::Ok))
    });

    let has_recovered = || {
        let is_recovery = |event: &RunEvent| matches!(event, RunEvent::Recovered { .. });
        evidence.events.iter().any(|event| is_recovery(event) && event.time() <= span.to)
    };
    if all > 0 { 2 * served >= all } else { has_recovered() }
}

/// Widens the time of a failure to the nearest successes of some operations.
fn between_successes(failure: Span, operations: &Operations, is_such: &dyn Fn(usize) -> bool) -> Span {
    let successes =
        || (0..operations.len()).filter(|at| operations.outcome(*at) == Outcome::Ok && is_such(*at));
    let before = successes().filter_map(|at| operations.ret(at)).filter(|end| *end <= failure.from).max();
    let after = successes().map(|at| operations.call(at)).filter(|call| *call >= failure.to).min();
    Span { from: before.unwrap_or_default(), to: after.unwrap_or(Span::END) }
}

fn first_after(time: Nanos, evidence: &Evidence<'_>, is_such: impl Fn(&RunEvent) -> bool) -> Nanos {
    let later = evidence.events.iter().filter(|event| is_such(event)).map(RunEvent::time);
    later.filter(|other| *other > time).min().unwrap_or(Span::END)
}
