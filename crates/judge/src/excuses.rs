//! The one table that says what a failure means beside a recorded fact. The first row that applies decides.
//!
//! A failure without a row is a violation or a doubt, by its [`Sign`]. What counts as a failure in the first place is the
//! matter of its check or examination: an outage without a quorum is none, for example.
//! `docs/reference/excuses.md` is generated from the table.

#[cfg(test)]
mod tests;

use crate::incident::Standing::{Doubt as Doubted, Excused};
use crate::incident::{Doubt, Excuse, Standing};
use crate::seen::Sign::*;
use crate::timeline::Circumstance;
use crate::{Fact, Seen, Sign, Span, Timeline};

/// Which failures of its signs a row covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Covers {
    /// The one with which the fact was recorded.
    Itself,
    /// Those of the fact's nodes that were proven in its time.
    ItsNodes,
    /// Those of any node that were proven in its time, because each node can cause them.
    AnyNode,
}

#[derive(Debug)]
pub struct Row {
    pub fact: Fact,
    pub signs: &'static [Sign],
    pub covers: Covers,
    /// The nodes and the time of the fact, for the manual.
    pub when: &'static str,
    pub standing: Standing,
}

/// What a node does by itself.
const OF_NODES: &[Sign] =
    &[Exit, HiddenExit, FailedRestart, ForbiddenLine, ChildCrash, ChildAbort, ChildTimeout, Panic];
/// What is not served. None of these is a wrong answer.
const UNSERVED: &[Sign] =
    &[Outage, PartialOutage, Silence, Refusal, MissingMember, FailedMigration, RefusedFunction];

/// How a process ends by itself.
const ENDS: &[Sign] = &[Exit, HiddenExit, ChildCrash, ChildAbort, ChildTimeout];
/// What can follow from that.
const AFTER_ENDS: &[Sign] = &[
    Exit,
    FailedRestart,
    ForbiddenLine,
    Outage,
    PartialOutage,
    Silence,
    Refusal,
    MissingMember,
    UnansweredChange,
    FailedReplica,
    WrongResult,
    FailedTest,
];

/// What a crash state can show.
const OF_STATES: &[Sign] =
    &[RefusedStart, Exit, ForbiddenLine, Panic, BrokenInvariant, Outage, WrongResult, MissingData];
/// The same without a panic, which is a doubt anyway.
const PROVEN_BY_STATES: &[Sign] =
    &[RefusedStart, Exit, ForbiddenLine, BrokenInvariant, Outage, WrongResult, MissingData];
/// What a loss of data can cause.
pub(crate) const OF_LOSSES: &[Sign] = &[
    RefusedStart,
    Exit,
    FailedRestart,
    ForbiddenLine,
    Outage,
    Silence,
    Refusal,
    WrongResult,
    MissingData,
    FailedTest,
];

const fn row(
    fact: Fact,
    signs: &'static [Sign],
    covers: Covers,
    standing: Standing,
    when: &'static str,
) -> Row {
    Row { fact, signs, covers, when, standing }
}

#[rustfmt::skip]
pub const TABLE: &[Row] = &[
    // What shakedown has done to a node.
    row(Fact::RestartPolicy, &[Exit], Covers::Itself, Excused(Excuse::Restart),
        "a node with `restart`, during a fault of a role that it needs and shortly after it; or a first start that is retried"),
    row(Fact::LostConnection, &[Exit], Covers::Itself, Excused(Excuse::Restart),
        "a node with `restart`, once and without a signal or panic, if a role has answered it nothing since a fault broke their connection"),
    row(Fact::RestartPolicy, &[HiddenExit], Covers::Itself, Excused(Excuse::Restart),
        "a node with `restart = \"always\"`, at any time"),
    row(Fact::RecentFault, &[HiddenExit], Covers::Itself, Excused(Excuse::Fault),
        "while an error status would be excused: by `restart`, the long outage, or a fault that the node need not survive"),
    row(Fact::StopSignal, &[Exit], Covers::Itself, Excused(Excuse::StopSignal),
        "status 1 of the process that got the stop signal"),
    row(Fact::LongOutage, &[Exit, FailedTest], Covers::Itself, Excused(Excuse::LongOutage),
        "the roles and commands that need the stopped role, during the long outage"),
    row(Fact::ToleratedFault, &[Exit, ForbiddenLine, Refusal], Covers::Itself, Excused(Excuse::Fault),
        "the node of a fault that it need not survive, until 5 s after the heal; its refusals until its restart"),
    row(Fact::NeededNode, &[Outage, PartialOutage], Covers::Itself, Excused(Excuse::Fault),
        "the system, until such nodes are restarted, if the others have no quorum without them, or do not serve while they are down"),
    row(Fact::Delay, &[ChildTimeout], Covers::ItsNodes, Excused(Excuse::Watchdog),
        "an abort whose manager has logged a timeout: on all nodes that a fault has not ended, during it and for 35 s, or until they get holds at sites; the same after a stall of the machine"),
    row(Fact::Breakpoints, OF_NODES, Covers::ItsNodes, Excused(Excuse::Breakpoints),
        "a start in the walk, if the node [starts only without breakpoints](../design/sites.md#a-process-that-ends-while-it-is-traced)"),
    row(Fact::DamagedData, &[BrokenInvariant], Covers::Itself, Excused(Excuse::DamagedData),
        "conflicts of terms after `damage` or `bit-flip`; forgotten terms, votes and entries in the traces of such a run"),

    // What the description accepts.
    row(Fact::AllowedLine, &[ForbiddenLine], Covers::Itself, Excused(Excuse::Allowed),
        "a forbidden line, a panic or a report with a string of that node's `allowed_log`"),

    // Failures of the test itself. The outcome is `infrastructure`.
    row(Fact::MachineFailure, OF_NODES, Covers::ItsNodes, Excused(Excuse::Machine),
        "the nodes that lacked disk space, memory or a system call, from then on"),
    row(Fact::MachineFailure, UNSERVED, Covers::AnyNode, Excused(Excuse::Machine),
        "all nodes, from then on"),
    row(Fact::Shortage, OF_NODES, Covers::AnyNode, Excused(Excuse::Machine),
        "all nodes, after shakedown ran out of descriptors, threads or memory"),
    row(Fact::Shortage, UNSERVED, Covers::AnyNode, Excused(Excuse::Machine),
        "the same"),
    row(Fact::Shortage, &[FailedTest], Covers::AnyNode, Excused(Excuse::Machine),
        "the executions that had not ended by then"),
    row(Fact::RoleNotStarted, OF_NODES, Covers::ItsNodes, Excused(Excuse::Machine),
        "a node of a role that ended with an error status before any fault and any success, for the whole run"),
    row(Fact::RoleNotStarted, UNSERVED, Covers::AnyNode, Excused(Excuse::Machine),
        "all nodes of such a run"),
    row(Fact::RoleNotStarted, &[WrongResult, FailedTest], Covers::AnyNode, Excused(Excuse::Machine),
        "its whole history, because work is left undone"),
    row(Fact::BeforeFirstWrite, &[Exit, FailedRestart], Covers::AnyNode, Excused(Excuse::NotStarted),
        "all nodes, until the first acknowledged write"),
    row(Fact::NeverBegan, OF_NODES, Covers::AnyNode, Excused(Excuse::NotStarted),
        "all nodes of a cluster that did not start"),

    // The consequence of a failure that is reported itself.
    row(Fact::CrashedQuorum, &[Outage], Covers::AnyNode, Excused(Excuse::Crash),
        "the system, while crashes leave the role of the clients, or one that it needs, without a quorum"),

    // What keeps a failure from being proven.
    row(Fact::ChosenData, &[Outage], Covers::AnyNode, Excused(Excuse::ChosenData),
        "a run that was unsteady before its first fault, with data that an exploration chose"),
    row(Fact::ChosenData, &[PartialOutage], Covers::AnyNode, Doubted(Doubt::Unsteady),
        "the same"),
    row(Fact::Unsteady, &[Outage, PartialOutage], Covers::AnyNode, Doubted(Doubt::Unsteady),
        "any other run that was unsteady before its first fault"),
    row(Fact::Starvation, &[FailedRestart, UnansweredChange], Covers::AnyNode, Doubted(Doubt::Starved),
        "all nodes, for 10 s after a wait that ended starved"),
    row(Fact::Backlog, &[WrongResult], Covers::Itself, Doubted(Doubt::Undecided),
        "the kinds of anomalies that were still becoming fewer at the final reads"),
    row(Fact::UnusualResponse, &[WrongResult], Covers::Itself, Doubted(Doubt::UnusualResponse),
        "the kinds of anomalies that vanish once [unusual acknowledgements](clients.md#unusual-acknowledgements) count as `info`"),
    row(Fact::SeveralLeaders, &[FailedReplica, BrokenInvariant], Covers::Itself, Doubted(Doubt::Shards),
        "`replica-stuck` in a role without the key `shards`, if several of its nodes led steadily outside faults and their time to recover"),

    // Crash states. A second try can prove a failure, but never excuses one.
    row(Fact::PidTaken, &[RefusedStart], Covers::Itself, Excused(Excuse::PidTaken),
        "a first start from a crash state, while another process had the number in one of its pid files"),
    row(Fact::AllowedTornWrite, &[RefusedStart], Covers::Itself, Excused(Excuse::TornWrite),
        "a state with a torn write that passes without its unsynced data, with `allow_torn_write_refusal`"),
    row(Fact::BareMajority, &[Outage, MissingData], Covers::Itself, Excused(Excuse::BareMajority),
        "a bare majority of a crash state, until the other nodes are started"),
    row(Fact::AcceptedFirstStart, OF_STATES, Covers::Itself, Excused(Excuse::FirstStart),
        "a crash state until its first acknowledged write, with `--first-start=false`"),
    row(Fact::StrictDisk, OF_STATES, Covers::Itself, Excused(Excuse::StrictDisk),
        "a state that only a strict disk leaves, without `--disk strict`"),
    row(Fact::StarvedTrial, &[Outage, MissingData], Covers::Itself, Doubted(Doubt::Starved),
        "a crash state with a wait that ended starved"),
    row(Fact::SetBack, PROVEN_BY_STATES, Covers::Itself, Doubted(Doubt::Unconfirmed),
        "a start from data that a crash test has set back, to look for state outside `{data}`"),
    row(Fact::ChangedBySetUp, &[RefusedStart, Exit, ForbiddenLine, BrokenInvariant, Outage], Covers::Itself, Doubted(Doubt::Untested),
        "a crash state that did not start or serve, after a repeated `init` had changed a file outside `{data}` and `{state}`"),
    row(Fact::Habit, &[Outage], Covers::Itself, Doubted(Doubt::Unsteady),
        "a change that a crash state keeps refusing, with an error that made up a tenth of the answers before any crash"),
    row(Fact::FirstStart, PROVEN_BY_STATES, Covers::Itself, Doubted(Doubt::FirstStart),
        "a crash state until its first acknowledged write, without `--first-start`"),
    row(Fact::NotTriedAgain, &[RefusedStart], Covers::Itself, Doubted(Doubt::Unconfirmed),
        "a crash state that had no second try"),
    row(Fact::PassedSecondTry, &[RefusedStart], Covers::Itself, Doubted(Doubt::NotRepeated),
        "a crash state that did not fail in the same way again"),

    // Test commands.
    row(Fact::NoPassSinceHeal, &[FailedTest], Covers::Itself, Doubted(Doubt::NoAnswer),
        "an execution that could not tell, after a whole time to recover without a pass"),
    row(Fact::InconclusiveStatus, &[FailedTest], Covers::Itself, Excused(Excuse::Inconclusive),
        "any other execution with a status of `inconclusive`"),
    row(Fact::BeforeFaults, &[FailedTest], Covers::Itself, Doubted(Doubt::NotStarted),
        "`setup`, an ordinary test before the first fault, and a command whose program was never found"),
    row(Fact::ActiveFault, &[FailedTest, FailedMigration], Covers::Itself, Excused(Excuse::Fault),
        "an ordinary test that met a fault, and got no answer after it; a migration in a run with other faults, which then ends"),
    row(Fact::NotServing, &[FailedTest], Covers::Itself, Excused(Excuse::NotServing),
        "an ordinary test in the time to recover, while a probe said that the system did not serve"),
    row(Fact::BrokenConnection, &[FailedTest], Covers::Itself, Excused(Excuse::Connection),
        "an ordinary test in that time, with a refused, broken or unanswered connection on its path, also between roles"),
    row(Fact::StaleConnection, &[FailedTest], Covers::Itself, Doubted(Doubt::StaleConnection),
        "a final check that met a connection that the last restart had broken"),
    row(Fact::UnreadResults, &[FailedTest], Covers::Itself, Doubted(Doubt::Undecided),
        "an execution whose results cannot be read"),
    row(Fact::Leftovers, &[FailedTest], Covers::Itself, Doubted(Doubt::Leftovers),
        "an ordinary test that never passes again after an interrupted execution, in the executions that the system served"),
    row(Fact::PassedLater, &[FailedTest], Covers::Itself, Doubted(Doubt::NotRepeated),
        "an execution in the time to recover, if a later one has passed"),
    row(Fact::Unconfirmed, &[FailedTest], Covers::Itself, Doubted(Doubt::Unconfirmed),
        "any other execution in that time, and one that shakedown ended early"),

    // Limits of shakedown's own means. They come last, so that they take no excuse away.
    row(Fact::Traced, ENDS, Covers::Itself, Doubted(Doubt::Traced),
        "a process that was traced for sites, unless [something confirms the crash](../design/sites.md#a-process-that-ends-while-it-is-traced)"),
    row(Fact::AfterTracedEnd, AFTER_ENDS, Covers::Itself, Doubted(Doubt::Traced),
        "what follows from that until the node is started again; of replicas only a stuck one, and of results only missed limits of availability"),
    row(Fact::Delay, &[ChildAbort], Covers::ItsNodes, Doubted(Doubt::Watchdog),
        "an abort without a logged timeout or a sign of a bug, where a timeout would excuse it"),
    row(Fact::DelayBeforeHolds, &[ChildAbort, ChildTimeout], Covers::ItsNodes, Doubted(Doubt::Watchdog),
        "the rest of those 35 s, for a node that has got holds at sites"),
    row(Fact::UnseenSync, OF_LOSSES, Covers::Itself, Doubted(Doubt::UnseenSync),
        "after a power failure has undone changes from before a `sync` or `syncfs`: [what that loss can cause](../design/disks.md#sync-and-syncfs)"),
];

impl Row {
    /// The sentences of the fact, if it covers the failure. They may be empty.
    fn cover<'a>(&self, seen: &Seen, timeline: &'a Timeline) -> Option<&'a str> {
        if !self.signs.contains(&seen.sign) {
            return None;
        }

        // A failure at an unknown time is covered only by a fact that has lasted until the end.
        let proven = seen.span.map_or(Span::END, |span| span.to);
        let covers = |one: &&Circumstance| {
            one.span.contains(proven)
                && (self.covers == Covers::AnyNode || one.nodes.contains(seen.node.as_ref()))
        };
        match self.covers {
            Covers::Itself => seen.facts.contains(&self.fact).then_some(""),
            Covers::ItsNodes | Covers::AnyNode => {
                timeline.with(self.fact).find(covers).map(|one| &*one.detail)
            }
        }
    }
}

/// What a failure means for the verdict.
pub fn standing(seen: &Seen, timeline: &Timeline) -> Standing {
    with_detail(seen, timeline).0
}

/// The same, and the sentences of the fact that has decided it.
pub(crate) fn with_detail<'a>(seen: &Seen, timeline: &'a Timeline) -> (Standing, &'a str) {
    let covered = TABLE.iter().find_map(|row| Some((row.standing, row.cover(seen, timeline)?)));
    covered.unwrap_or((seen.sign.standing(), ""))
}
