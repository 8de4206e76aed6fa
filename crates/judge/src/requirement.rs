//! What a run has to show to be valid: `requirements` in `run.json`.
//!
//! A plan makes the list, the planner and the extension of the load work towards it, and the judge compares the recorded facts
//! with it. A requirement is displayed as a clause.

use std::fmt;

use history::NodeId;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Requirement {
    /// So many operations of each function succeed, also while faults leave a quorum.
    Operations {
        least: Vec<(String, u64)>,
    },
    /// All of [`Self::of_workload`], without the numbers. The judge takes them from the workload.
    Workload,
    /// So many reads overlap a write of their key.
    Overlaps {
        least: u64,
    },
    /// The results that a workload needs to have seen, such as a transfer that moved money.
    Results,
    FinalReads,
    Replicas,
    /// Of a fault that the user has named.
    Effect {
        fault: String,
    },
    /// Of one of the faults that shakedown chose.
    AnyEffect {
        faults: Vec<String>,
    },
    /// A fault that the machine cannot apply, and without which the run is not valid.
    MissingFault {
        fault: String,
    },
    /// One of these faults leaves a quorum, outlasts the limit of an outage, and clients are served meanwhile.
    LongFault {
        faults: Vec<String>,
        victim: Victim,
        limit_ms: u64,
    },
    /// A fault lasts for the length that it has as its size.
    Outage {
        fault: String,
        length_ms: u64,
        /// What it stops, if shakedown chose it. The verdict then only says that it fell short.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        chosen_nodes: Vec<NodeId>,
    },
    Failover,
    /// A session is served both before and after a fault.
    Session,
    /// Each function that has succeeded on the baseline succeeds after the upgrade.
    ServedAfterUpgrade {
        /// For how long a function may fail.
        recovery_ms: u64,
        /// The functions that only read.
        readers: Vec<String>,
        /// The commands that only the baseline has are not among these. Empty for all functions.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        only: Vec<String>,
    },
    /// After the upgrade, the new build reads data that the baseline has acknowledged.
    OldData,
    Healing,
    Recovery,
    /// So many executions of these commands begin after the last heal, and succeed.
    Command {
        names: Vec<String>,
        executions: usize,
    },
    /// An execution of a command uses the nodes while a fault with an effect is active.
    CommandMeetsFault,
    /// No command is killed at its time limit.
    CommandsEnd,
    /// The check of this name has examined something.
    Check {
        name: String,
    },
    /// The terms of a role could be read.
    Terms {
        role: String,
    },
    /// The run has recorded the end of this step, without a problem.
    Step {
        step: Step,
    },
    /// A crash test has tried so many states from after the first acknowledged write, and each kind of crash.
    CrashStates {
        least: u64,
    },
    /// A crash test has no doubt.
    Confirmation,
    /// One of a later version. It is never met.
    #[serde(other)]
    Unknown,
}

/// The node that a fault has to hit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Victim {
    Any,
    Leader,
    Node(NodeId),
}

/// A part of a run whose result is neither in its history nor in its events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
pub enum Step {
    #[strum(to_string = "the nodes form one cluster")]
    Joins,
    #[strum(to_string = "samples of the varied data are returned or refused")]
    Samples,
    #[strum(to_string = "the system takes new keys before the load")]
    ManyKeys,
    #[strum(to_string = "writes succeed steadily before the first fault")]
    WarmUp,
    #[strum(to_string = "each function that has worked is served again after the faults")]
    #[serde(rename = "own-functions")]
    Functions,
    #[strum(to_string = "the reads after the load end in time")]
    FinalReads,
    #[strum(to_string = "no kind of request of the clients always fails")]
    Clients,
    #[strum(to_string = "assertions are read")]
    Assertions,
    #[strum(to_string = "the logs are searched")]
    Logs,
    #[strum(to_string = "the recording is complete, and its states can be judged")]
    Recording,
    #[strum(to_string = "the nodes are proven to run both builds")]
    Upgrade,
    #[strum(to_string = "the test reaches its end")]
    End,
}

/// The fact that a step has ended: an entry of `steps` in `run.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepEnd {
    pub step: Step,
    /// Sentences on what went wrong. The stored name marks them as free text, from which secrets are removed.
    #[serde(default, rename = "details", skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<String>,
}

impl From<Step> for Requirement {
    fn from(step: Step) -> Self {
        Self::Step { step }
    }
}

impl Requirement {
    /// The states that a valid crash test has tried at least.
    pub const LEAST_STATES: u64 = 10;

    /// What every crash test has to show.
    pub fn of_crash_test() -> Vec<Self> {
        vec![
            Step::Recording.into(),
            Step::End.into(),
            Self::Confirmation,
            Self::CrashStates { least: Self::LEAST_STATES },
        ]
    }

    /// What a workload needs, apart from the `unused` functions, which its target lacks.
    pub fn of_workload(needs: &checker::Requirements, unused: &[&str], has_faults: bool) -> Vec<Self> {
        let used = needs.functions.iter().filter(|(function, _)| !unused.contains(function));
        let least = Vec::from_iter(used.map(|(function, least)| ((*function).to_owned(), *least)));

        let all = [
            (!least.is_empty()).then_some(Self::Operations { least }),
            (has_faults && needs.overlaps > 0).then_some(Self::Overlaps { least: needs.overlaps }),
            needs.final_reads.then_some(Self::FinalReads),
            needs.replicas.then_some(Self::Replicas),
        ];
        all.into_iter().flatten().collect()
    }
}

impl fmt::Display for Requirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Operations { least } => {
                let each =
                    Vec::from_iter(least.iter().map(|(function, least)| format!("{least} `{function}`")));
                write!(f, "enough operations succeed ({})", each.join(", "))
            }
            Self::Overlaps { least } => write!(f, "reads overlap writes of their key (at least {least})"),
            Self::Workload => f.write_str("the workload has the operations that it needs"),
            Self::Results => f.write_str("operations have the results that the checks need"),
            Self::FinalReads => f.write_str("every node answers the final reads"),
            Self::Replicas => f.write_str("the replicas are compared"),
            Self::Effect { fault } => write!(f, "`{fault}` has an effect"),
            Self::AnyEffect { faults } => write!(f, "{} has an effect", any_of(faults)),
            Self::MissingFault { fault } => write!(f, "`{fault}` can be applied"),
            Self::LongFault { faults, victim, limit_ms } => {
                let victim = match victim {
                    Victim::Any => String::new(),
                    Victim::Leader => " of the leader".to_owned(),
                    Victim::Node(node) => format!(" of {node}"),
                };
                let limit = *limit_ms as f64 / 1000.0;
                write!(f, "{}{victim} leaves a quorum and outlasts the limit of {limit} s", any_of(faults))
            }
            Self::Outage { fault, chosen_nodes, .. } if chosen_nodes.is_empty() => {
                write!(f, "`{fault}` lasts for its whole length")
            }
            Self::Outage { length_ms, chosen_nodes, .. } => {
                let nodes = Vec::from_iter(chosen_nodes.iter().map(|node| node.0.as_str())).join(", ");
                write!(f, "an outage of {nodes} lasts {} s", *length_ms as f64 / 1000.0)
            }
            Self::Failover => f.write_str("another node leads after a fault"),
            Self::Session => f.write_str("a session is served before and after a fault"),
            Self::ServedAfterUpgrade { .. } => f.write_str("each function succeeds after the upgrade"),
            Self::OldData => f.write_str("the new build reads data that the baseline wrote"),
            Self::Healing => f.write_str("every fault is healed"),
            Self::Recovery => f.write_str("the system serves after the load"),
            Self::Command { names, executions: ..=1 } => {
                write!(f, "{} succeeds after the last heal", any_of(names))
            }
            Self::Command { names, executions } => {
                write!(f, "{} succeeds in {executions} nodes after the last heal", any_of(names))
            }
            Self::CommandMeetsFault => f.write_str("a command that uses the nodes meets a fault"),
            Self::CommandsEnd => f.write_str("no command hangs"),
            Self::Check { name } => write!(f, "the check `{name}` has something to examine"),
            Self::Terms { role } if role.is_empty() => f.write_str("the terms are read"),
            Self::Terms { role } => write!(f, "the terms of `{role}` are read"),
            Self::Step { step } => step.fmt(f),
            Self::CrashStates { least } => write!(
                f,
                "each kind of crash is tried, and {least} states from after the first acknowledged write"
            ),
            Self::Confirmation => f.write_str("no failure is left unconfirmed"),
            Self::Unknown => f.write_str("a requirement of a later version of shakedown is met"),
        }
    }
}

/// `` `a`, `b` or `c` ``.
fn any_of(names: &[String]) -> String {
    match names {
        [others @ .., last] if !others.is_empty() => format!("`{}` or `{last}`", others.join("`, `")),
        _ => format!("`{}`", names.concat()),
    }
}
