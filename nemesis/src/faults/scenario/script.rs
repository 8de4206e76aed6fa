//! The language of scenarios: one step per line, or several separated by `;`, with comments after `#`.
//!
//! ```text
//! needs 5 nodes                  the smallest cluster for the script
//! wait leader as L               until there is a leader; L names it from here on
//! wait new leader as M           until there is another leader than in the last wait
//! wait E leads                   until E reports that it leads
//! wait uncommitted on L          until L has entries that it does not know to be committed
//! wait acked as M                until a node M answers a client's write; the answer waits for the next change
//! pick follower as F             a node without a name that does not lead
//! pick 2 followers as A B
//! others as R                    all nodes without a name
//! cut L -> R                     from L to R; `<->` cuts both directions; `clients` can stand on either side
//! isolate L                      from all other nodes
//! slow E -> R by 80ms            or `by 0.5 units`
//! reset L <-> R                  resets connections; bytes in flight are lost
//! kill L · power L · term L · start L · try start L · pause L · resume L
//! remove F · remove F at M       removes the member F, by a request to M or any node; its process may exit
//! add F · add F at M             adds F again as a new member with empty data, and waits until it answers
//! try remove F at M · try add F at M     one request to M, whatever its result is
//! sleep 2 units                  or `300ms`, `1.5s`, `1..3 units` (random); a unit is an election timeout
//! heal L -> R · heal links · heal
//! ```
//!
//! Names begin with a capital letter. Errors have file and line. This module does not access the cluster.

mod parser;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::Trigger;
use crate::network::link_probes::PROBE_WAIT;
use parser::Reader;

/// The planned duration of a wait for a leader, in election timeouts.
const WAIT_UNITS: f64 = 1.2;
/// The planned duration of a change of links or processes, with its verification.
const CHANGE: Duration = PROBE_WAIT;
/// The planned duration of a start.
const START: Duration = Duration::from_millis(200);
/// The planned duration of a change of members: a removed process exits, a new one starts and catches up.
const MEMBERS: Duration = Duration::from_millis(1500);
/// Additional planned time for all steps together, in election timeouts.
const SLACK_UNITS: f64 = 4.0;

/// Why a script is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ScriptError {
    /// A line is invalid.
    #[error("{file}:{line}: `{step}`: expected {expected}")]
    Line {
        /// The file.
        file: String,
        /// The line, counted from 1.
        line: usize,
        /// The step as written.
        step: String,
        /// The expected syntax.
        expected: String,
    },
    /// No step changes the cluster.
    #[error("{0}: no step does anything to the cluster, such as `cut L -> R` or `kill L`")]
    Idle(String),
}

/// A script, and the smallest cluster for it.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Script {
    pub(crate) steps: Vec<Line>,
    pub(crate) nodes_needed: usize,
}

/// A step, and its text.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Line {
    pub(crate) step: Step,
    pub(crate) text: String,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Step {
    WaitLeader {
        new: bool,
        name: String,
    },
    WaitLeads(String),
    WaitUncommitted(String),
    /// Waits for an event, and names its node.
    WaitEvent(Trigger, String),
    Pick(Vec<String>),
    Others(String),
    Links(LinkChange, Vec<Way>),
    Isolate(Vec<String>),
    Process(ProcessChange, Vec<String>),
    Members(MemberChange),
    Sleep(Span),
    HealLinks,
    Heal,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum LinkChange {
    Cut,
    Slow(Span),
    Reset,
    Heal,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProcessChange {
    Kill,
    Power,
    Term,
    Start,
    /// A start that does not wait for an answer.
    TryStart,
    Pause,
    Resume,
}

/// A change of members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MemberChange {
    pub(crate) adds: bool,
    pub(crate) node: String,
    /// The node that gets the request.
    pub(crate) at: Option<String>,
    /// Whether it is requested once, without waiting for the change.
    pub(crate) only_tried: bool,
}

/// All links from one side to the other.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Way {
    pub(crate) from: Vec<Side>,
    pub(crate) to: Vec<Side>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Side {
    Named(String),
    Clients,
}

impl Side {
    fn name(&self) -> Option<&String> {
        match self {
            Self::Named(name) => Some(name),
            Self::Clients => None,
        }
    }
}

/// A duration.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Span {
    /// Random between two numbers of election timeouts.
    Units(f64, f64),
    Exactly(Duration),
}

impl Span {
    /// The duration for a random fraction in [0, 1).
    pub(crate) fn length(self, unit: Duration, fraction: f64) -> Duration {
        match self {
            Self::Units(low, high) => unit.mul_f64(low + fraction * (high - low)),
            Self::Exactly(length) => length,
        }
    }
}

impl Script {
    /// Parses a script; `file` is used in errors only.
    ///
    /// # Errors
    /// The first invalid line, and the expected syntax.
    pub(crate) fn parse(file: &str, text: &str) -> Result<Self, ScriptError> {
        let mut reader =
            Reader { file, script: Self { steps: Vec::new(), nodes_needed: 1 }, names: BTreeSet::new() };
        for (number, line) in (1..).zip(text.lines()) {
            let line = line.split_once('#').map_or(line, |(before, _)| before);
            for step in line.split(';').map(str::trim).filter(|step| !step.is_empty()) {
                reader.read(number, step)?;
            }
        }
        if reader.script.steps.iter().any(|line| line.step.changes()) {
            Ok(reader.script)
        } else {
            Err(ScriptError::Idle(file.to_owned()))
        }
    }

    /// The script in one line, without comments.
    pub(crate) fn one_line(&self) -> String {
        let needs = (self.nodes_needed > 1).then(|| format!("needs {} nodes", self.nodes_needed));
        let steps = self.steps.iter().map(|line| line.text.clone());
        needs.into_iter().chain(steps).collect::<Vec<_>>().join("; ")
    }

    /// Whether it changes members.
    pub(crate) fn changes_members(&self) -> bool {
        self.steps.iter().any(|line| matches!(line.step, Step::Members(_)))
    }

    /// Whether the nodes need simulated disks.
    pub(crate) fn needs_disks(&self) -> bool {
        self.steps.iter().any(|line| line.step.needs_disks())
    }

    /// The maximum duration with all waits, in election timeouts.
    pub(crate) fn units(&self, unit: Duration) -> f64 {
        let units = |time: Duration| time.as_secs_f64() / unit.as_secs_f64();
        let of_step = |line: &Line| match line.step {
            Step::WaitLeader { .. } | Step::WaitLeads(_) | Step::WaitUncommitted(_) | Step::WaitEvent(..) => {
                WAIT_UNITS
            }
            Step::Pick(_) | Step::Others(_) => 0.0,
            Step::Process(ProcessChange::Start, _) | Step::Heal => units(START),
            Step::Members(_) => units(MEMBERS),
            Step::Sleep(span) => units(span.length(unit, 1.0)),
            // The verification takes as long as the delay of the link.
            Step::Links(LinkChange::Slow(span), _) => units(CHANGE + span.length(unit, 1.0)),
            Step::Links(..) | Step::Isolate(_) | Step::Process(..) | Step::HealLinks => units(CHANGE),
        };
        self.steps.iter().map(of_step).sum::<f64>() + SLACK_UNITS
    }

    /// The maximum number of affected nodes of `nodes`, as if all changes were active at the same time: the smallest
    /// set without which the others are running and connected.
    pub(crate) fn harms(&self, nodes: usize) -> usize {
        let sizes = self.sizes(nodes);
        let names: Vec<&str> = sizes.keys().copied().collect();
        let is_harmless = |without: u32| {
            let spared = |name: &str| {
                names.iter().position(|known| *known == name).is_some_and(|i| without & (1 << i) == 0)
            };
            self.steps.iter().all(|line| line.step.spares(&spared))
        };
        let size = |set: u32| {
            (0..names.len()).filter(|i| set & (1 << i) != 0).map(|i| sizes[names[i]]).sum::<usize>()
        };
        let sets = (0..1_u32 << names.len()).filter(|set| is_harmless(*set));
        sets.map(size).min().unwrap_or(nodes).min(nodes)
    }

    /// The number of nodes of each name.
    fn sizes(&self, nodes: usize) -> BTreeMap<&str, usize> {
        let mut sizes: BTreeMap<&str, usize> = BTreeMap::new();
        for line in &self.steps {
            match &line.step {
                Step::WaitLeader { name, .. } | Step::WaitEvent(_, name) => _ = sizes.insert(name, 1),
                Step::Pick(names) => sizes.extend(names.iter().map(|name| (name.as_str(), 1))),
                Step::Others(name) => {
                    let rest = nodes.saturating_sub(sizes.values().sum());
                    sizes.insert(name, rest);
                }
                _ => {}
            }
        }
        sizes
    }
}

impl Step {
    /// Whether it changes processes or links.
    pub(crate) fn changes(&self) -> bool {
        matches!(self, Self::Links(..) | Self::Isolate(_) | Self::Process(..) | Self::Members(_))
    }

    /// Whether it needs simulated disks.
    fn needs_disks(&self) -> bool {
        match self {
            Self::Process(ProcessChange::Power, _) => true,
            Self::WaitEvent(trigger, _) => trigger.event.needs_disks(),
            _ => false,
        }
    }

    /// Whether it takes no time, so that an event can be held meanwhile.
    pub(crate) fn is_instant(&self) -> bool {
        matches!(self, Self::Pick(_) | Self::Others(_))
    }

    /// Whether it affects links of clients.
    pub(crate) fn is_about_clients(&self) -> bool {
        let has_clients = |way: &Way| way.from.iter().chain(&way.to).any(|side| *side == Side::Clients);
        matches!(self, Self::Links(_, ways) if ways.iter().any(has_clients))
    }

    /// Whether it leaves the nodes and the links between them unchanged.
    fn spares(&self, spared: &impl Fn(&str) -> bool) -> bool {
        match self {
            Self::Isolate(names)
            | Self::Process(
                ProcessChange::Kill | ProcessChange::Power | ProcessChange::Term | ProcessChange::Pause,
                names,
            ) => !names.iter().any(|name| spared(name)),
            Self::Members(change) => change.adds || !spared(&change.node),
            Self::Links(LinkChange::Cut, ways) => ways.iter().all(|way| {
                let any = |sides: &[Side]| {
                    sides.iter().any(|side| matches!(side, Side::Named(name) if spared(name)))
                };
                !(any(&way.from) && any(&way.to))
            }),
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNIT: Duration = Duration::from_millis(200);

    fn parse(text: &str) -> Result<Script, String> {
        Script::parse("a.scenario", text).map_err(|error| error.to_string())
    }

    #[test]
    fn script_in_one_line_is_the_same_script() {
        let text = "
            needs 5 nodes    # the paper has five
            wait leader as L; pick 2 followers as A B
            others   as R
            cut L A -> R
            cut clients <-> L
            slow R -> B by 0.5 units; slow R -> B by 80ms
            wait uncommitted on L
            wait acked:2 as W; power W
            sleep 1..3 units
            kill L; wait new leader as M; wait M leads
            heal R -> B; heal links; reset L <-> R; start L; isolate B; pause B; resume B; term B; sleep 1.5s
            remove B; add B; remove B at M; add B at M; try remove A at M; try add A at M; heal";
        let script = parse(text).unwrap();
        assert_eq!((script.nodes_needed, script.steps.len()), (5, 30));
        assert!(script.needs_disks());
        assert_eq!(parse(&script.one_line()).unwrap(), script);
    }

    #[test]
    fn parse_error_has_file_line_and_expectation() {
        let cases = [
            "wait leader as L\n\ncut L",
            "wait leader as L\nkill L; kil L",
            "wait leader as L\ncut L -> R",
            "wait leader as leader",
            "pick 2 followers as A",
            "wait for a leader",
            "wait acked:0 as M",
            "kill",
            "sleep 3..1 units",
            "sleep 3",
            "sleep 10000s",
            "wait leader as L; remove L at",
            "wait leader as L; try remove L",
            "wait leader as L; try kill L at L",
            "wait leader as L; remove L at M",
            "needs five nodes",
            "kill clients",
            "# nothing\nwait leader as L\nsleep 1 unit",
        ];
        let messages = cases.map(|text| parse(text).unwrap_err() + "\n");
        expect_test::expect_file!["snapshots/mistakes.txt"].assert_eq(&messages.concat());
        assert!(parse(&"kill A;".repeat(300)).is_err());
    }

    #[test]
    fn double_arrow_cuts_both_directions() {
        let script = parse("wait leader as L; others as R; cut L <-> R clients").unwrap();
        let Step::Links(LinkChange::Cut, ways) = &script.steps[2].step else { panic!("{script:?}") };
        let (leader, rest) = (vec![Side::Named("L".into())], vec![Side::Named("R".into()), Side::Clients]);
        let there = Way { from: leader.clone(), to: rest.clone() };
        assert_eq!(*ways, [there, Way { from: rest, to: leader }]);
    }

    #[test]
    fn harm_is_the_smallest_set_of_nodes_that_explains_all_cuts() {
        for (text, harmed) in [
            ("wait leader as L; others as R; cut L -> R", 1),
            ("wait leader as L; others as R; cut R -> L; kill L", 1),
            ("wait leader as L; pick follower as A; others as R; cut L A <-> R", 2),
            ("wait leader as L; pick follower as A; others as R; cut L <-> R; kill A", 2),
            ("wait leader as L; others as R; kill R", 4),
            ("wait leader as L; kill L; wait new leader as M; isolate M", 2),
            ("wait leader as L; pick follower as F; remove F; isolate L", 2),
            ("wait leader as L; remove L; add L", 1),
            ("wait acked as M; power M", 1),
            ("wait leader as L; cut clients <-> L", 0),
            ("wait leader as L; others as R; slow L -> R by 1 unit", 0),
        ] {
            assert_eq!(parse(text).unwrap().harms(5), harmed, "{text}");
        }
    }

    #[test]
    fn planned_time_covers_sleeps_and_waits() {
        let script = parse("wait leader as L; kill L; sleep 2..4 units; sleep 1s").unwrap();
        assert!((script.units(UNIT) - (WAIT_UNITS + 0.5 + 4.0 + 5.0 + SLACK_UNITS)).abs() < 1e-9);
        assert_eq!(Span::Units(2.0, 4.0).length(UNIT, 0.5), UNIT * 3);
        let slow = parse("wait leader as L; others as R; slow R -> L by 4 units").unwrap();
        assert!((slow.units(UNIT) - (WAIT_UNITS + 0.5 + 4.0 + SLACK_UNITS)).abs() < 1e-9);
    }
}
