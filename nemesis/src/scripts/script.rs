//! The language of scenarios: one step per line, or several separated by `;`, with comments after `#`.
//!
//! ```text
//! needs 5 nodes                  the smallest cluster for the script
//! wait leader as L               until there is a leader; L names it from here on
//! wait new leader as M           until there is another leader than in the last wait
//! wait E leads                   until E reports that it leads
//! wait uncommitted on L          until L has entries that it does not know to be committed
//! wait acked as M                until a node M answers a client's write; the answer waits for the next change
//! wait bulk on F                 until this node has the event. `try wait` goes on without it after a while
//! wait names:snap on F           an event on the disk can name a part of the file's path
//! pick follower as F             a node without a name that does not lead
//! pick 2 followers as A B
//! pick api as A                  a node of a role that has no name yet; or a certain node
//! others as R                    all nodes without a name
//! cut L -> R                     from L to R; `<->` cuts both directions; `clients` can stand on either side
//! isolate L                      from all other nodes
//! slow E -> R by 80ms            or `by 0.5 units`
//! reset L <-> R                  resets connections; bytes in flight are lost. `try reset` also works with a switch
//! lose replies api -> db         until the link is healed; each connection is reset in place of a reply
//! kill L · power L · term L · start L · try start L · pause L · resume L
//! remove F · remove F at M       removes the member F, by a request to M or any node; its process may exit
//! add F · add F at M             adds F again as a new member with empty data, and waits until it answers
//! try remove F at M · try add F at M     one request to M, whatever its result is
//! elect F · transfer to F        makes F the leader, by cutting links or by a request
//! inject clock at L              also `slow-disk`, `disk-error` and `operation:NAME`; until `heal`
//! try inject operation:NAME at L runs the operation once, and goes on if it fails
//! write keys · change keys at M  a client of the script creates keys, and changes them in every way
//! ask F · try ask F              it asks F about them with every kind of operation
//! read keys at L · try read keys at L    it only reads them
//! write 1000 times within 3s     lengthens the log of the system, as fast as that can be done
//! pause clients · resume clients the workers of the load
//! sleep 2 units                  or `300ms`, `1.5s`, `1..3 units` (random); a unit is an election timeout
//! heal L -> R · heal links · heal injected · heal
//! ```
//!
//! The names that steps give begin with a capital letter. A node or a role can stand in their place. Steps wait and pick
//! in the main role, or in the one before `as`: `wait leader of db as L`.
//!
//! Errors have file and line. This module does not access the cluster.

use std::collections::BTreeMap;
use std::slice::from_ref;
use std::time::Duration;

use ProcessChange::{Kill, Pause, Power, Term};
use machine::links::CLIENTS;

use super::places::Place;
use super::syntax::{is_place, name, split_role, step};
use crate::faults::network::link_probes::PROBE_WAIT;
use crate::terms::lists::list;
use crate::{KeyStep, Kind, Nemesis, Trigger};

/// The planned duration of a wait for a leader, in election timeouts.
const WAIT_UNITS: f64 = 1.2;
/// The planned duration of a change of links or processes, with its verification.
const CHANGE: Duration = PROBE_WAIT;
/// The planned duration of a start.
const START: Duration = Duration::from_millis(200);
/// The planned duration of a change of members: a removed process exits, a new one starts and catches up.
const MEMBERS: Duration = Duration::from_millis(1500);
/// The planned duration of a dozen requests, one of which may time out.
const REQUESTS: Duration = Duration::from_millis(500);
/// Additional planned time for all steps together, in election timeouts.
const SLACK_UNITS: f64 = 4.0;
/// How long an event is waited for at least, beside an election timeout.
const LEAST_WAIT: Duration = Duration::from_secs(1);
const STEPS_LIMIT: usize = 200;
const NAMES_LIMIT: usize = 12;

/// How long the event of a certain node is waited for. A leader may have backed off from a node that was away.
pub(super) fn event_limit(unit: Duration, only_tried: bool) -> Duration {
    if only_tried { unit + LEAST_WAIT } else { 4 * unit + Duration::from_secs(5) }
}

/// A script, and the smallest cluster for it.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Script {
    pub(crate) steps: Vec<Line>,
    pub(crate) nodes_needed: usize,
    /// The nodes and roles that it names.
    pub(crate) places: Vec<Place>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Line {
    pub(crate) step: Step,
    pub(crate) text: String,
    /// The role after `of`.
    pub(crate) of: Option<String>,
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
    /// Waits for an event of a certain node.
    WaitEventOn {
        trigger: Trigger,
        node: String,
        only_tried: bool,
    },
    Pick(Vec<String>),
    /// Names one node of a role, or a certain node.
    PickAmong {
        place: String,
        name: String,
    },
    Others(String),
    Links(LinkChange, Ways),
    Isolate(Vec<String>),
    Process(ProcessChange, Vec<String>),
    Members(MemberChange),
    Elect(String),
    Transfer(String),
    Inject(Nemesis, Vec<String>),
    /// A maintenance operation that may fail.
    TryOperation(Nemesis, Vec<String>),
    /// Operations through the first of these nodes that serves them; without names, through any node.
    Keys {
        step: KeyStep,
        at: Vec<String>,
        only_tried: bool,
    },
    /// Writes outside the history, until so many are acknowledged or the time is over.
    Fill {
        writes: usize,
        limit: Span,
    },
    PauseClients,
    ResumeClients,
    Sleep(Span),
    HealLinks,
    HealInjected,
    Heal,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum LinkChange {
    Cut,
    Slow(Span),
    Reset,
    /// A reset if there are connections. A switch has lost what it held anyway.
    TryReset,
    LoseReplies,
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
pub(crate) struct Ways {
    pub(crate) from: Vec<String>,
    pub(crate) to: Vec<String>,
    /// Whether the opposite directions are included.
    pub(crate) and_back: bool,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Span {
    /// Random between two numbers of election timeouts.
    Units(f64, f64),
    Exactly(Duration),
}

impl Span {
    /// No load lasts longer. Many units of a long election timeout would overflow the times of a run.
    const LONGEST: Duration = Duration::from_hours(48);

    /// The duration for a random fraction in [0, 1).
    pub(crate) fn length(self, unit: Duration, fraction: f64) -> Duration {
        match self {
            Self::Units(low, high) => unit.mul_f64(low + fraction * (high - low)).min(Self::LONGEST),
            Self::Exactly(length) => length,
        }
    }
}

impl Script {
    /// Parses a script; `file` is used in errors only.
    ///
    /// # Errors
    /// The first invalid line, and the expected syntax.
    pub(crate) fn parse(file: &str, text: &str) -> Result<Self, String> {
        let mut script = Self { steps: Vec::new(), nodes_needed: 1, places: Vec::new() };
        for (number, line) in (1..).zip(text.lines()) {
            let line = line.split_once('#').map_or(line, |(before, _)| before);
            for step in line.split(';').map(str::trim).filter(|step| !step.is_empty()) {
                let wrong = |expected| format!("{file}:{number}: `{step}`: expected {expected}");
                script.push(number, &step.split_whitespace().collect::<Vec<_>>()).map_err(wrong)?;
            }
        }
        let idle = format!("{file}: no step does anything to the cluster, such as `cut L -> R` or `kill L`");
        if script.has(Step::changes) { Ok(script) } else { Err(idle) }
    }

    /// Adds a step, or returns what is expected in its place.
    fn push(&mut self, line: usize, words: &[&str]) -> Result<(), String> {
        if let ["needs", count, "nodes"] = words {
            self.nodes_needed = count.parse().map_err(|_| "a number of nodes")?;
            return Ok(());
        }
        let (of, without_role) = split_role(words);
        let step = step(&without_role)?;
        let known = self.sizes(0);

        // Every valid step gives the names after `as`, and uses all others.
        let mut used = words.iter().take_while(|word| **word != "as").filter(|word| name(word).is_ok());
        if let Some(unknown) = used.find(|name| !known.contains_key(**name)) {
            let which = if known.is_empty() { "there are none yet" } else { "known are " };
            let known = list(known.keys());
            return Err(format!(
                "a name in the place of {unknown} that an earlier step gave; {which}{known}"
            ));
        }
        if self.steps.len() == STEPS_LIMIT || known.len() + step.gives().len() > NAMES_LIMIT {
            return Err(format!("at most {STEPS_LIMIT} steps and {NAMES_LIMIT} names"));
        }

        let places = step.uses().into_iter().filter(|word| is_place(word)).chain(&of);
        let position = self.steps.len();
        self.places.extend(places.map(|name| Place { name: name.clone(), line, step: position }));
        self.steps.push(Line { step, text: words.join(" "), of });
        Ok(())
    }

    /// The script in one line, without comments.
    pub(crate) fn one_line(&self) -> String {
        let needs = (self.nodes_needed > 1).then(|| format!("needs {} nodes", self.nodes_needed));
        let steps = self.steps.iter().map(|line| line.text.clone());
        needs.into_iter().chain(steps).collect::<Vec<_>>().join("; ")
    }

    /// Whether any step is of a certain kind.
    pub(crate) fn has(&self, kind: fn(&Step) -> bool) -> bool {
        self.steps.iter().any(|line| kind(&line.step))
    }

    /// The maximum duration with all waits, in election timeouts.
    pub(crate) fn units(&self, unit: Duration) -> f64 {
        let units = |time: Duration| time.as_secs_f64() / unit.as_secs_f64();
        let of_step = |line: &Line| match line.step {
            Step::WaitLeader { .. } | Step::WaitLeads(_) | Step::WaitUncommitted(_) | Step::WaitEvent(..) => {
                WAIT_UNITS
            }
            Step::Pick(_) | Step::PickAmong { .. } | Step::Others(_) | Step::ResumeClients => 0.0,
            Step::Process(ProcessChange::Start, _) | Step::Heal | Step::HealInjected => units(START),
            Step::WaitEventOn { only_tried, .. } => units(event_limit(unit, only_tried)),
            Step::PauseClients => units(REQUESTS),
            Step::Members(_) => units(MEMBERS),
            Step::Elect(_) => 2.0 * (WAIT_UNITS + units(CHANGE)),
            Step::Transfer(_) | Step::Inject(..) | Step::TryOperation(..) | Step::Keys { .. } => {
                WAIT_UNITS + units(REQUESTS)
            }
            Step::Sleep(span) | Step::Fill { limit: span, .. } => units(span.length(unit, 1.0)),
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
        // Each bit stands for a name.
        let size_if_enough = |set: u32| {
            let harmed =
                || sizes.iter().zip(0..).filter(|(_, bit)| set & (1 << bit) != 0).map(|(name, _)| name);
            let spared = |name: &String| name != CLIENTS && harmed().all(|(other, _)| other != name);
            let is_enough = self.steps.iter().all(|line| line.step.spares(&spared));
            // A name that is given again may stand for another node.
            let times = |name| {
                self.steps.iter().filter(|line| line.step.gives().iter().any(|given| given == name)).count()
            };
            is_enough.then(|| harmed().map(|(name, size)| size * times(name)).sum())
        };
        (0..1 << sizes.len()).filter_map(size_if_enough).fold(nodes, usize::min)
    }

    /// The number of nodes of each name.
    fn sizes(&self, nodes: usize) -> BTreeMap<&str, usize> {
        let mut sizes: BTreeMap<&str, usize> = BTreeMap::new();
        for Line { step, .. } in &self.steps {
            let size =
                if matches!(step, Step::Others(_)) { nodes.saturating_sub(sizes.values().sum()) } else { 1 };
            sizes.extend(step.gives().iter().map(|name| (name.as_str(), size)));
        }
        sizes
    }
}

impl Step {
    /// Whether it can leave writes unfinished.
    pub(super) fn interrupts(&self) -> bool {
        match self {
            Self::Process(change, _) => {
                !matches!(change, ProcessChange::Start | ProcessChange::TryStart | ProcessChange::Resume)
            }
            other => matches!(other, Self::Isolate(_) | Self::Links(LinkChange::Cut, _)),
        }
    }

    /// The names, nodes and roles that it works on.
    fn uses(&self) -> Vec<&String> {
        match self {
            Self::WaitLeads(name) | Self::WaitUncommitted(name) | Self::PickAmong { place: name, .. } => {
                vec![name]
            }
            Self::Elect(name) | Self::Transfer(name) | Self::WaitEventOn { node: name, .. } => vec![name],
            Self::Keys { at, .. } | Self::Inject(_, at) | Self::TryOperation(_, at) => at.iter().collect(),
            Self::Links(_, ways) => ways.from.iter().chain(&ways.to).collect(),
            Self::Isolate(names) | Self::Process(_, names) => names.iter().collect(),
            Self::Members(change) => change.at.iter().chain([&change.node]).collect(),
            _ => Vec::new(),
        }
    }

    /// The names that it defines.
    pub(super) fn gives(&self) -> &[String] {
        match self {
            Self::WaitLeader { name, .. }
            | Self::WaitEvent(_, name)
            | Self::Others(name)
            | Self::PickAmong { name, .. } => from_ref(name),
            Self::Pick(names) => names,
            _ => &[],
        }
    }

    /// How much longer than planned it took for a reason that no plan knows: how fast the system starts, stops,
    /// serves and elects.
    pub(crate) fn overrun(&self, took: Duration) -> Duration {
        match self {
            Self::Process(..)
            | Self::Inject(..)
            | Self::TryOperation(..)
            | Self::Heal
            | Self::HealInjected => took.saturating_sub(START),
            Self::Keys { .. } | Self::PauseClients | Self::Elect(_) => took.saturating_sub(REQUESTS),
            Self::Members(_) => took.saturating_sub(MEMBERS),
            Self::WaitEventOn { only_tried: true, .. } => took.saturating_sub(LEAST_WAIT),
            _ => Duration::ZERO,
        }
    }

    /// Whether it changes processes, links or clients.
    pub(crate) fn changes(&self) -> bool {
        self.changes_links()
            || *self == Self::PauseClients
            || matches!(self, Self::Process(..) | Self::Members(_) | Self::Transfer(_))
            || matches!(self, Self::Inject(..) | Self::TryOperation(..))
    }

    pub(crate) fn ends_processes(&self) -> bool {
        matches!(self, Self::Process(ProcessChange::Kill | ProcessChange::Power | ProcessChange::Term, _))
    }

    pub(crate) fn changes_links(&self) -> bool {
        matches!(self, Self::Links(..) | Self::Isolate(_) | Self::Elect(_))
    }

    pub(crate) fn needs_leader(&self) -> bool {
        matches!(self, Self::WaitLeader { .. } | Self::WaitLeads(_) | Self::Elect(_) | Self::Transfer(_))
    }

    pub(crate) fn needs_disks(&self) -> bool {
        match self {
            Self::Process(ProcessChange::Power, _) => true,
            Self::Inject(fault, _) => fault.needs_disks(),
            Self::WaitEvent(trigger, _) | Self::WaitEventOn { trigger, .. } => trigger.event.needs_disks(),
            _ => false,
        }
    }

    /// Whether it takes no time, so that an event can be held meanwhile.
    pub(crate) fn is_instant(&self) -> bool {
        matches!(self, Self::Pick(_) | Self::PickAmong { .. } | Self::Others(_))
    }

    pub(crate) fn is_about_clients(&self) -> bool {
        matches!(self, Self::Links(_, ways) if ways.from.iter().chain(&ways.to).any(|end| end == CLIENTS))
    }

    /// Whether it leaves the nodes and the links between them unchanged.
    fn spares(&self, spared: &dyn Fn(&String) -> bool) -> bool {
        let any = |names: &[String]| names.iter().any(spared);
        match self {
            Self::Isolate(names) | Self::Process(Kill | Power | Term | Pause, names) => !any(names),
            Self::Inject(fault, names) if fault.kind() == Kind::DiskError => !any(names),
            Self::Elect(_) => false,
            Self::Members(change) => change.adds || !spared(&change.node),
            Self::Links(LinkChange::Cut, ways) => !(any(&ways.from) && any(&ways.to)),
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNIT: Duration = Duration::from_millis(200);

    fn parse(text: &str) -> Result<Script, String> {
        Script::parse("a.scenario", text)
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
            write keys; change keys at M; elect A; transfer to B; inject clock at A; ask A B; try ask L
            pause clients; read keys at A; try read keys at L; resume clients; write 20 times within 2 units
            inject disk-error at A B; try inject operation:compact at A; heal injected
            remove B; add B; remove B at M; add B at M; try remove A at M; try add A at M; heal";
        let script = parse(text).unwrap();
        assert_eq!((script.nodes_needed, script.steps.len()), (5, 45));
        assert!(script.has(Step::needs_disks));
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
            "inject kill at n1",
            "try inject clock at n1",
            "change n1",
            "write 0 times within 1s",
            "read keys",
            "elect n1 n2",
            "needs five nodes",
            "kill clients",
            "# nothing\nwait leader as L\nsleep 1 unit",
        ];
        let messages = cases.map(|text| parse(text).unwrap_err() + "\n");
        expect_test::expect_file!["snapshots/mistakes.txt"].assert_eq(&messages.concat());
        assert!(parse(&"kill A;".repeat(300)).is_err());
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
            ("wait leader as L; pick follower as F; inject disk-error at L F", 2),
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
