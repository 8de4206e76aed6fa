//! The recorded facts that can change what a failure means, each with the nodes and the time that it covers.
//!
//! This file only lists them. [`crate::excuses`] says which fact matters for which failure.

mod crashed;
mod not_started;

use checker::events::fault_events;
use history::{Caveat, FaultPhase, Nanos, NodeId, RunEntry, RunEvent, StartControl};
use rustc_hash::FxHashMap;

pub use self::crashed::without_quorum;
use crate::run_health::{first_acknowledged, never_began, show};
use crate::{Evidence, Nodes, Span};

/// For how long after a fault a watchdog may still react to it: Gunicorn's default `timeout` of 30 s, and a margin.
const WATCHDOG_TIME: Nanos = Nanos::from_millis(35_000);
/// A shorter stall of the test machine wakes no watchdog.
const LEAST_STALL: Nanos = Nanos::from_millis(1000);
/// The longest time between the end of a wait and the record of its failure. The node is asked once more for the reason.
const RECORD_TIME: Nanos = Nanos::from_millis(10_000);

const MAY_BE_WATCHDOG: &str = "A child process was aborted after a fault, by a bug or by a watchdog. If its manager does that to late \
    workers, name the line in `allowed_log`.";

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::VariantArray)]
pub enum Fact {
    // These are part of the timeline.
    /// shakedown or the test machine made nodes fail.
    MachineFailure,
    /// shakedown ran out of descriptors, threads or memory, so that clients, links and disks fail by themselves.
    Shortage,
    /// A node of a role failed before anything had happened to the system.
    RoleNotStarted,
    BeforeFirstWrite,
    /// The cluster failed before the test began.
    NeverBegan,
    /// Crashes have left a role that the clients need without its quorum.
    CrashedQuorum,
    /// A fault or a stall of the test machine may have made a worker late.
    Delay,
    /// The same for a node that has got holds at sites since then, which look for an abort.
    DelayBeforeHolds,
    /// The walk has shown that a start failed because of its breakpoints.
    Breakpoints,
    /// A wait ended while other processes held the CPUs.
    Starvation,
    /// The system had not served steadily before the first fault.
    Unsteady,
    /// The same, with data that an exploration chose.
    ChosenData,

    // These are recorded with one failure, and cover only that.
    /// A fault that the node need not survive.
    ToleratedFault,
    /// The line has a string of `allowed_log`.
    AllowedLine,
    /// A fault would have excused an error status of the node's command.
    RecentFault,
    /// The process was traced for sites, and nothing confirms a crash.
    Traced,
    /// The failure can follow from the end of such a process.
    AfterTracedEnd,
    /// Without the nodes that refused work after such a fault, the others had no quorum, or did not serve when they were asked.
    NeededNode,
    RestartPolicy,
    /// A role had answered a process nothing since a fault cut their connection, and the process logged no panic.
    LostConnection,
    StopSignal,
    LongOutage,
    /// The check had reported such anomalies less and less often, until the time to settle was over.
    Backlog,
    /// The anomaly needs a change whose unusual response may be a refusal.
    UnusualResponse,
    /// See [`Caveat::SeveralLeaders`].
    SeveralLeaders,
    /// A fault had corrupted stored data, so that a node may have forgotten its term, its vote or its entries.
    DamagedData,
    /// See [`crate::seen::unseen_sync`].
    UnseenSync,
    /// Another process had the number in a pid file of the crash state.
    PidTaken,
    /// The state has a torn write and passes without its unsynced data, and the description has `allow_torn_write_refusal`.
    AllowedTornWrite,
    /// The other nodes had not been started yet.
    BareMajority,
    /// No write had been acknowledged, neither before the crash nor in the trial, and `--first-start` was not given.
    FirstStart,
    /// The same with `--first-start=false`.
    AcceptedFirstStart,
    /// Only a strict disk leaves the state, and the user has not asked for one.
    StrictDisk,
    /// A wait of the trial ended while other processes held the CPUs.
    StarvedTrial,
    /// The trial has set `{data}` back to an earlier time, to see whether the server has state elsewhere.
    SetBack,
    /// A repeated set-up had changed a file that no state sets back.
    ChangedBySetUp,
    /// The change had often got the same error before any crash, so the error may depend on its key.
    Habit,
    NotTriedAgain,
    PassedSecondTry,
    ActiveFault,
    NotServing,
    BrokenConnection,
    /// A command that cannot be repeated met a connection that the last restart had broken.
    StaleConnection,
    InconclusiveStatus,
    /// No execution had passed in the whole time to recover.
    NoPassSinceHeal,
    BeforeFaults,
    /// The results of a command cannot be read.
    UnreadResults,
    /// An ordinary test has kept failing since an interrupted execution, while the system served.
    Leftovers,
    /// A command failed within the time to recover, and has passed later.
    PassedLater,
    /// A command failed within the time to recover, or shakedown ended it before its runner was done.
    Unconfirmed,
}

/// A fact, and what it covers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Circumstance {
    pub fact: Fact,
    pub nodes: Nodes,
    pub span: Span,
    /// Sentences for the failures that it turns into doubts. It may be empty.
    pub detail: String,
}

impl Circumstance {
    /// One of the whole system.
    pub fn new(fact: Fact, span: Span) -> Self {
        Self { fact, nodes: Nodes::All, span, detail: String::new() }
    }

    #[must_use]
    pub fn with_detail(self, detail: String) -> Self {
        Self { detail, ..self }
    }
}

#[derive(Debug, Clone, Default)]
pub struct Timeline(Vec<Circumstance>);

impl Timeline {
    /// `others` are those that need the plan of the run.
    pub fn of(evidence: &Evidence<'_>, others: impl IntoIterator<Item = Circumstance>) -> Self {
        let Evidence { roles, events, entries, caveats, .. } = *evidence;

        let mut all = Vec::from_iter(shortage(entries));
        all.extend(caveats.iter().filter_map(of_caveat));
        all.extend(not_started::find(evidence));
        all.extend(start(events));
        all.extend(delays(events));
        all.extend(
            without_quorum(roles, events)
                .into_iter()
                .map(|span| Circumstance::new(Fact::CrashedQuorum, span)),
        );
        all.extend(others);
        Self(all)
    }

    pub fn with(&self, fact: Fact) -> impl Iterator<Item = &Circumstance> {
        self.0.iter().filter(move |one| one.fact == fact)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Circumstance> {
        self.0.iter()
    }
}

impl FromIterator<Circumstance> for Timeline {
    fn from_iter<I: IntoIterator<Item = Circumstance>>(all: I) -> Self {
        Self(Vec::from_iter(all))
    }
}

/// The first shortage of shakedown's own resources.
pub fn shortage(entries: &[RunEntry]) -> Option<Circumstance> {
    let marked = entries.iter().filter(|entry| entry.explains_failures);
    let RunEvent::Infrastructure { time, detail } = &marked.min_by_key(|entry| entry.event.time())?.event
    else {
        return None;
    };
    Some(Circumstance::new(Fact::Shortage, Span::since(*time)).with_detail(detail.clone()))
}

fn of_caveat(caveat: &Caveat) -> Option<Circumstance> {
    match caveat {
        Caveat::MachineFailure { time, node, detail } => Some(Circumstance {
            fact: Fact::MachineFailure,
            nodes: node.clone().map_or(Nodes::All, Nodes::Only),
            span: Span::since(*time),
            detail: detail.clone(),
        }),
        Caveat::Traced(period) if period.control == Some(StartControl::Breakpoints) => Some(Circumstance {
            nodes: Nodes::Only(period.node.clone()),
            ..Circumstance::new(Fact::Breakpoints, Span { from: period.from, to: period.to })
        }),
        Caveat::Starved { time, awaited: None } => {
            let span = Span { from: *time, to: *time + RECORD_TIME };
            Some(Circumstance::new(Fact::Starvation, span).with_detail(starved(*time)))
        }
        _ => None,
    }
}

/// Sentences on a wait that has ended starved.
pub(crate) fn starved(time: Nanos) -> String {
    format!(
        "The run was starved at {}: other processes held the CPUs for most of a time limit, although that was lengthened \
         fourfold. Use fewer --jobs, or a machine with less other work.",
        show(time)
    )
}

fn start(events: &[RunEvent]) -> impl Iterator<Item = Circumstance> {
    let before = match first_acknowledged(events) {
        Some(first) => first.0.checked_sub(1).map(|last| Span { from: Nanos(0), to: Nanos(last) }),
        None => Some(Span::ALWAYS),
    };
    let before = before.map(|span| Circumstance::new(Fact::BeforeFirstWrite, span));
    before.into_iter().chain(never_began(events).then(|| Circumstance::new(Fact::NeverBegan, Span::ALWAYS)))
}

/// A worker may wait for any other node, so only the end of its own node is ruled out.
fn delays(events: &[RunEvent]) -> Vec<Circumstance> {
    let healed = fault_events(events).filter(|event| event.phase == FaultPhase::Healed);
    let healed = FxHashMap::from_iter(healed.map(|event| (event.fault, event.time)));

    // A hold at a site is far too short for a watchdog, and an abort is what it looks for.
    let injected = fault_events(events).filter(|event| event.phase == FaultPhase::Injected);
    let (holds, others): (Vec<_>, Vec<_>) = injected.partition(|event| event.kind.starts_with("hold@code"));

    let of_faults = others.into_iter().flat_map(|event| {
        let end = healed.get(&event.fault).copied().unwrap_or(Span::END);
        let to = Nanos(end.0.saturating_add(WATCHDOG_TIME.0));
        let ends_processes = matches!(event.kind.split([':', '@', ' ']).next(), Some("kill" | "power"));
        let ended: &[NodeId] = if ends_processes { event.nodes } else { &[] };

        let delay = |to, spared: &[NodeId]| Circumstance {
            nodes: Nodes::AllBut([ended, spared].concat()),
            ..Circumstance::new(Fact::Delay, Span { from: event.time, to })
        };
        match holds.iter().find(|hold| (end..to).contains(&hold.time)) {
            Some(hold) => {
                let doubted = Circumstance::new(Fact::DelayBeforeHolds, Span { from: hold.time, to });
                let doubted = Circumstance { nodes: Nodes::AllBut(ended.to_vec()), ..doubted };
                vec![delay(hold.time, &[]), delay(to, hold.nodes), doubted]
            }
            None => vec![delay(to, &[])],
        }
    });

    let stalls = checker::events::stalls(events).into_iter().filter(|(from, to)| *to - *from >= LEAST_STALL);
    let of_stalls =
        stalls.map(|(from, to)| Circumstance::new(Fact::Delay, Span { from, to: to + WATCHDOG_TIME }));
    of_faults.chain(of_stalls).map(|delay| delay.with_detail(MAY_BE_WATCHDOG.to_owned())).collect()
}
