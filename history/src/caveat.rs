//! What the verdict on a run needs beside its history and its events: a fault that was missing, something that was not
//! tested, a failure of the test machine, the meaning of a log line.
//!
//! A run stores its caveats in `run.json`. Histories of other programs have none.

use serde::{Deserialize, Serialize};

use crate::{Nanos, NodeId, Note, Process, Topic};

/// One entry of `caveats` in `run.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Caveat {
    /// The machine cannot apply a fault, or the fault did not reach the server.
    MissingFault(MissingFault),
    /// Something that the run is meant to test was not tested. The outcome is at best `unknown`.
    Untested {
        /// Sentences with the cause and the fix.
        detail: String,
    },
    /// A fact that the reader of the verdict has to know. It does not change the outcome.
    Remark {
        /// Complete sentences.
        detail: String,
    },
    /// Like a remark, with another topic.
    Note(Note),
    /// A possible cause of lost data. It is shown only with anomalies that operations prove.
    LossHint {
        /// Complete sentences.
        detail: String,
    },
    /// Changes without an fsync that power failures have undone. It is shown only with a proof that spans one of them.
    PowerLoss {
        /// When these power failures happened.
        times: Vec<Nanos>,
        /// Complete sentences.
        detail: String,
    },
    /// What was seen of a system that did not serve after a heal. It is shown with the anomaly `not-recovered`; if there
    /// are several, in their order.
    NotRecovered {
        /// Complete sentences.
        detail: String,
    },
    /// A worker did not connect again after the last heal. It is a doubt that is also shown with failed operations.
    UnconnectedWorker {
        /// Complete sentences.
        detail: String,
    },
    /// Before the load one node served a read, and all others kept refusing it. Final reads through one node may
    /// then be enough.
    OnlyLeaderServes {
        /// The errors with which they refused.
        refusals: Vec<String>,
        /// The time in which the system notices a failed leader.
        election_timeout: Nanos,
    },
    /// What the final reads lack need not be lost: an interrupt or a deadline ended them, or shakedown dropped messages.
    FinalReadsInconclusive,
    /// shakedown or the test machine made nodes fail. The outcome is `infrastructure`, unless there is an independent violation.
    MachineFailure {
        /// From this time on, crashes and failed restarts of the nodes are not violations.
        time: Nanos,
        /// The affected node; `None` for all.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<NodeId>,
        /// The evidence, and the fix.
        detail: String,
    },
    /// A [forbidden line](crate::RunEvent::ForbiddenLog) says that a child process of its node died of a memory or
    /// arithmetic error. That is a crash, although the node went on.
    ChildCrash {
        /// The name of the node.
        node: NodeId,
        /// The log.
        file: String,
        /// The line number, counted from 1.
        line: u64,
    },
    /// What a process wrote as it died, or before the run gave up waiting for its restart. It is found when a run is judged.
    LastWords {
        /// The time of the exit, or of the failed restart.
        time: Nanos,
        /// The name of the node.
        node: NodeId,
        /// The log.
        file: String,
        /// The line number, counted from 1.
        line: u64,
        /// The line, shortened. Further lines have its exceptions and its first frame.
        text: String,
    },
    /// A line shows that a process which has ended had a bug: it has a panic, a failed assertion, a memory fault, a fatal error of the
    /// runtime or the allocator, or a finding of a sanitizer. It is found when a run is judged.
    Confirmation {
        /// The time of the exit, or of the line that reports the death of a child.
        time: Nanos,
        /// The name of the node.
        node: NodeId,
        /// The log.
        file: String,
        /// The line number, counted from 1.
        line: u64,
        /// The line, shortened.
        text: String,
    },
    /// A node was traced for sites.
    Traced(TracedPeriod),
    /// A log has a failure that is no [forbidden line](crate::RunEvent::ForbiddenLog), or whose meaning depends on the faults.
    Logged {
        /// The name of the node.
        node: NodeId,
        /// The log.
        file: String,
        /// What the lines say.
        sort: LineSort,
        /// The first line with this symptom, shortened.
        text: String,
        /// The time and the line number of its occurrences. Of those within a tenth of a second, one may stand for all.
        lines: Vec<(Nanos, u64)>,
    },
    /// A log has forbidden lines with more symptoms than the run has recorded.
    UnlistedLines {
        /// The name of the node.
        node: NodeId,
        /// The log.
        file: String,
    },
    /// A running member that had answered before gave no response after the load, while others did.
    Unresponsive {
        /// The end of the attempts.
        time: Nanos,
        /// The name of the node.
        node: NodeId,
        /// How long it was asked.
        limit: Nanos,
        /// The error of the last attempt.
        error: String,
    },
    /// A running member that was healthy before the faults was not after them, and made no progress.
    Unhealthy {
        /// The end of the attempts.
        time: Nanos,
        /// The name of the node.
        node: NodeId,
        /// How long it was asked.
        limit: Nanos,
        /// The result of the last attempt.
        error: String,
    },
    /// A running member did not list other running members that it had listed before the load.
    MembersMissing {
        /// The end of the attempts.
        time: Nanos,
        /// The node that was asked.
        node: NodeId,
        /// How long it was asked.
        limit: Nanos,
        /// The members that its last list lacked.
        missing: Vec<NodeId>,
    },
    /// When a node last passed the question of an examination that it has failed later. It changes no outcome.
    LastSuccess {
        /// The time of the answer.
        time: Nanos,
        /// The name of the node. For a comparison of replicas, the first node of their role.
        node: NodeId,
        /// The kind of anomaly that the failure is.
        anomaly: String,
    },
    /// A node answered with errors for the whole time to recover, after a fault under which it may exit. It was restarted.
    ErrorsAfterFault {
        /// The end of the attempts.
        time: Nanos,
        /// The name of the node.
        node: NodeId,
        /// The kind of anomaly that this would be without the fault.
        anomaly: String,
        /// Its last error.
        error: String,
    },
    /// An upgrade ran the new build of a role with `once = true`, such as a migration. It changes no outcome.
    JobRan {
        /// The name of the job.
        node: NodeId,
        /// The start of its first attempt.
        began: Nanos,
        /// The end of its last attempt.
        ended: Nanos,
        /// The number of lines that each of its logs had before, by the name of the file.
        earlier_lines: Vec<(String, u64)>,
    },
    /// Requests failed for the whole time to recover while no fault was active: those of one function on some keys or through one
    /// node, or all of them until nodes with [errors](Self::ErrorsAfterFault) were restarted.
    NotServed {
        /// The beginning of the attempts.
        since: Nanos,
        /// Their end.
        time: Nanos,
        /// `None` if the system did not serve at all.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        function: Option<String>,
        /// `None` if no node served them.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<NodeId>,
        /// The last error of the function.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        error: String,
        /// Complete sentences, with the keys and the error of each node.
        detail: String,
    },
    /// Whether the requests that were [not served](Self::NotServed) need the nodes that answered with errors.
    WithoutNodes {
        /// The end of the attempts that had failed.
        time: Nanos,
        /// The nodes with [errors](Self::ErrorsAfterFault).
        nodes: Vec<NodeId>,
        /// Whether the other nodes served those requests while these were down. They are not asked if they lack a quorum.
        others_served: bool,
    },
    /// A role with `once = true` failed when the upgrade from a baseline ran it again.
    JobFailed {
        /// The end of its last attempt.
        time: Nanos,
        /// The name of the job.
        node: NodeId,
        /// The line of its output that says why, or else how it has ended.
        text: String,
        /// Whether the run had other faults, so that the job may have lacked its database.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_beside_faults: bool,
        /// Complete sentences.
        detail: String,
    },
    /// The system was still doing background work when the longest time to settle was over.
    Backlog {
        /// How long the run waited.
        waited: Nanos,
        /// The kinds of anomalies that had become fewer in the last part of that time.
        anomalies: Vec<String>,
    },
    /// A time limit was lengthened fourfold, and ran out while processes outside the run held the CPUs.
    Starved {
        /// The end of the wait.
        time: Nanos,
        /// What is undecided, as it follows "waiting for". Without it, the wait matters only if a failure follows.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        awaited: Option<String>,
    },
    /// Before the load, a built-in client wrote a value and read something else. That is a violation.
    WrongBytes {
        /// Complete sentences.
        detail: String,
    },
    /// Before the load, a value or a key of varied data was acknowledged, and a client of the user read something else.
    ChangedSample {
        /// What was sent: `a value of 256 bytes`.
        sample: String,
        /// Complete sentences.
        detail: String,
    },
    /// One of several forms of response that only their status made a success. It may be a refusal in unknown words.
    ResponseForm(ResponseForm),
    /// Several nodes of a role led steadily outside faults and their time to recover, and its description lacks `shards`.
    SeveralLeaders {
        /// The end of the observation.
        time: Nanos,
        /// The nodes that led.
        nodes: Vec<NodeId>,
    },
    /// The processes that listened for the clients of a node have ended by themselves, and the command of the node went on.
    ServerExit(ServerExit),
    /// After a heal, TCP waited before it sent again what the switch had dropped.
    Retransmissions {
        /// Each from the heal to the first packet of a connection, in ascending order.
        waits: Vec<(Nanos, Nanos)>,
    },
    /// shakedown chose these faults, and not the user. It is enough that one of them has an effect.
    ChosenFaults {
        /// The faults, as named on the command line.
        faults: Vec<String>,
    },
}

/// The contents of a [`Caveat::ResponseForm`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResponseForm {
    /// The first of these responses, in quotes. The others differ from it in numbers and ids.
    pub response: String,
    /// The key and value for the table of the client that keep it from counting as `ok`: `fail = "not leader"`.
    pub line: String,
    /// The changes that got it.
    pub changes: Vec<Changes>,
}

/// All operations of one function that one process began in a time, and that ended `ok`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    /// The function.
    pub f: String,
    /// The process.
    pub process: Process,
    /// The invocation of the first one.
    pub from: Nanos,
    /// The invocation of the last one.
    pub to: Nanos,
}

/// The circumstances of a [`Caveat::ServerExit`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerExit {
    /// When it was noticed.
    pub time: Nanos,
    /// The name of the node.
    pub node: NodeId,
    /// When another process listened in their place, unless the node was restarted or the run ended before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced: Option<Nanos>,
    /// Whether a fault would have excused an error status of the node's command at that time.
    pub is_tolerated: bool,
    /// Whether the node has `restart = "always"`.
    pub always_restarts: bool,
}

/// The time of a [`Caveat::Traced`]. It concerns one start of the node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TracedPeriod {
    /// The name of the node.
    pub node: NodeId,
    /// When sites were armed.
    pub from: Nanos,
    /// Shortly after they were disarmed, or the exit of the node.
    pub to: Nanos,
    /// Set if the node failed to start with breakpoints, and further starts have shown why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control: Option<StartControl>,
}

/// Why a start with breakpoints has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum StartControl {
    /// Directly after a start that served, the node fails with the breakpoints and starts without them.
    Breakpoints,
    /// It followed a kill at a site. After a start that served, the node starts with the same breakpoints.
    InterruptedStart,
}

/// What the lines of [`Caveat::Logged`] say.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum LineSort {
    /// They are forbidden or begin a panic, and were written during a fault that the node need not survive.
    DuringFault,
    /// A child process died of `SIGABRT`, which its manager may have sent.
    Abort,
    /// The same after its manager had logged a timeout.
    AbortAfterTimeout,
    /// They begin a panic that the description neither forbids nor allows.
    Panic,
    /// They would be a failure, but have a string of `allowed_log`.
    Allowed,
}

/// A kind of fault with which the system was not tested.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissingFault {
    /// The fault, as named on the command line: `partition`, `power@acked`, …
    pub fault: String,
    /// Why it is missing, as a short clause: `this machine does not allow network namespaces`.
    pub cause: String,
    /// What to change, as a clause in the imperative.
    pub fix: String,
    /// Whether the outcome is at best `unknown` without it.
    pub required: bool,
}

impl MissingFault {
    /// Describes faults, those with the same cause and fix together: `` `power`, `slow-disk` (CAUSE; FIX) ``.
    pub fn grouped<'a>(faults: impl IntoIterator<Item = &'a Self>) -> Vec<String> {
        let mut groups: Vec<(String, Vec<String>)> = Vec::new();
        for Self { fault, cause, fix, .. } in faults {
            let name = format!("`{fault}`");
            let explanation = format!("{cause}; {fix}");
            match groups.iter_mut().find(|(known, _)| *known == explanation) {
                Some((_, names)) if names.contains(&name) => {}
                Some((_, names)) => names.push(name),
                None => groups.push((explanation, vec![name])),
            }
        }
        groups.iter().map(|(explanation, names)| format!("{} ({explanation})", names.join(", "))).collect()
    }
}

impl Caveat {
    /// Something that was not tested, and that the user can add. It does not change the outcome.
    pub fn gap(text: impl Into<String>) -> Self {
        Self::Note(Topic::Gap.note(text))
    }

    /// What this caveat adds to a verdict, if it is only to be shown.
    pub fn note(&self) -> Option<Note> {
        match self {
            Self::Remark { detail } => Some(Topic::Remark.note(detail)),
            Self::Note(note) => Some(note.clone()),
            _ => None,
        }
    }

    /// A fault that was injected, but did not reach the server.
    pub fn unreached(fault: impl Into<String>, cause: impl Into<String>, fix: impl Into<String>) -> Self {
        let missing =
            MissingFault { fault: fault.into(), cause: cause.into(), fix: fix.into(), required: true };
        Self::MissingFault(missing)
    }

    /// The longest part of an outage that TCP spent waiting to send again, if this caveat shows one.
    pub fn retransmission_wait(&self, from: Nanos, to: Nanos) -> Option<Nanos> {
        let Self::Retransmissions { waits } = self else { return None };

        // A connection that was still waiting when the outage ended has not caused it.
        let within = waits.iter().filter(|(_, resumed)| from < *resumed && *resumed <= to);
        within.map(|(healed, resumed)| resumed.saturating_sub(from.max(*healed))).max()
    }

    /// The fault, if this caveat is about one.
    pub fn missing_fault(&self) -> Option<&MissingFault> {
        match self {
            Self::MissingFault(missing) => Some(missing),
            _ => None,
        }
    }
}
