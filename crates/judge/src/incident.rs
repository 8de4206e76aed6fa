//! The record of failures: one incident for each distinct symptom of a node, with the times of its occurrences.
//!
//! Nothing that is added here is dropped. The judge gives each occurrence its [`Standing`], and an incident has the worst of
//! them.

use checker::Extent;
use checker::symptom::Symptom;
use history::{Nanos, NodeId};
use internal::lists::Order;
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

/// The incidents of each [`Standing::rank`]. Further symptoms become the one of [`Symptom::unlisted`].
pub const MOST_INCIDENTS: usize = 1000;
/// The kind of the doubt for a check that has given up.
pub const UNDECIDED_CHECK: &str = "undecided-check";
/// The listed occurrences of each rank in one incident. Further ones are counted.
const MOST_OCCURRENCES: usize = 10;

/// Why a failure does not count. It is displayed as a clause.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, strum::Display,
)]
#[serde(rename_all = "kebab-case")]
pub enum Excuse {
    #[strum(to_string = "a fault was active, or the system was recovering from one")]
    Fault,
    #[strum(to_string = "a probe said that the system did not serve yet")]
    NotServing,
    #[strum(to_string = "a link that it needs had a refused, broken or unanswered connection")]
    Connection,
    #[strum(to_string = "it gave up in the long outage, whose length shakedown chose")]
    LongOutage,
    #[strum(to_string = "the command said that it could not tell")]
    Inconclusive,
    #[strum(to_string = "`restart` allows the exit")]
    Restart,
    #[strum(to_string = "shakedown had sent the stop signal")]
    StopSignal,
    #[strum(to_string = "a watchdog may have aborted a worker that a fault delayed")]
    Watchdog,
    #[strum(to_string = "the server starts only without breakpoints")]
    Breakpoints,
    /// Only stored verdicts have it.
    #[strum(to_string = "`forbidden_log` does not name the line")]
    NotForbidden,
    #[strum(to_string = "`allowed_log` names the line")]
    Allowed,
    #[strum(to_string = "shakedown or the test machine failed")]
    Machine,
    #[strum(to_string = "crashes had left too few nodes to serve")]
    Crash,
    #[strum(to_string = "the test had not begun")]
    NotStarted,
    #[strum(to_string = "the exploration chose more data than the system serves")]
    ChosenData,
    #[strum(to_string = "a fault had corrupted stored data")]
    DamagedData,
    #[strum(to_string = "only a disk less orderly than ext4 leaves this state")]
    StrictDisk,
    #[strum(to_string = "the crash came before the first acknowledged write")]
    FirstStart,
    #[strum(to_string = "the description allows a refusal to start after a torn write")]
    TornWrite,
    #[strum(to_string = "another process had the pid in a pid file")]
    PidTaken,
    #[strum(to_string = "only a bare majority had been started, and it may wait for the others")]
    BareMajority,
}

/// Why something is neither excused nor proven. It is displayed as a clause.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, strum::Display,
)]
#[serde(rename_all = "kebab-case")]
pub enum Doubt {
    #[strum(to_string = "it did not happen again")]
    NotRepeated,
    #[strum(to_string = "the test ended before it could be confirmed")]
    Unconfirmed,
    #[strum(to_string = "it met a connection that the last restart had broken, and cannot be repeated")]
    StaleConnection,
    #[strum(to_string = "what an interrupted execution has left behind can be the cause")]
    Leftovers,
    #[strum(to_string = "no value was returned, so it is unknown whether the data is right")]
    NoAnswer,
    #[strum(to_string = "the system had not served steadily before the first fault")]
    Unsteady,
    #[strum(to_string = "the command of the node has hidden how its server ended")]
    HiddenExit,
    #[strum(to_string = "the worker may connect only when it has work")]
    Unconnected,
    #[strum(to_string = "it may be a limit that the description does not state")]
    Changed,
    #[strum(to_string = "the test could not begin")]
    NotStarted,
    #[strum(to_string = "a result cannot be read or judged")]
    Undecided,
    #[strum(to_string = "a part of the test did not work")]
    Untested,
    #[strum(to_string = "other processes held the CPUs")]
    Starved,
    #[strum(to_string = "the crash came before the first acknowledged write")]
    FirstStart,
    #[strum(to_string = "the server called `sync` or `syncfs`, which the simulated disk does not see")]
    UnseenSync,
    #[strum(to_string = "neither `forbidden_log` nor `allowed_log` names the panic")]
    Panic,
    #[strum(to_string = "an unusual response that counts as `ok` may be a refusal")]
    UnusualResponse,
    #[strum(to_string = "several nodes have led together, and the description lacks `shards`")]
    Shards,
    #[strum(to_string = "a watchdog may have aborted a worker that an earlier fault had made late")]
    Watchdog,
    #[strum(to_string = "tracing for sites may be the cause")]
    Traced,
}

impl Doubt {
    /// Whether it is about a failure of the system, which a known entry can name. All others stand for an open entry of the ledger.
    pub fn has_symptom(self) -> bool {
        match self {
            Self::NotRepeated
            | Self::Unconfirmed
            | Self::StaleConnection
            | Self::Leftovers
            | Self::NoAnswer
            | Self::HiddenExit
            | Self::Unconnected
            | Self::Changed
            | Self::Unsteady
            | Self::FirstStart
            | Self::UnseenSync
            | Self::Panic
            | Self::UnusualResponse
            | Self::Shards
            | Self::Watchdog
            | Self::Traced => true,
            Self::NotStarted | Self::Undecided | Self::Untested | Self::Starved => false,
        }
    }
}

/// What a failure means for the verdict, the worst first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(tag = "standing", content = "because", rename_all = "kebab-case")]
pub enum Standing {
    #[default]
    Violation,
    /// It prevents `valid`, and no other run makes up for it.
    Doubt(Doubt),
    Excused(Excuse),
}

impl Standing {
    /// Lower is worse. Each rank has limits of its own, so that excused failures cannot displace others.
    pub fn rank(self) -> usize {
        match self {
            Self::Violation => 0,
            Self::Doubt(_) => 1,
            Self::Excused(_) => 2,
        }
    }

    pub fn is_doubt(self) -> bool {
        matches!(self, Self::Doubt(_))
    }

    pub fn is_excused(self) -> bool {
        matches!(self, Self::Excused(_))
    }
}

/// One time at which a symptom was seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Occurrence {
    /// The start, on the clock of the run.
    pub from: Nanos,
    /// The end. For a single event it equals the start.
    pub to: Nanos,
    #[serde(flatten)]
    pub standing: Standing,
}

/// A symptom of one node, or of the whole system: an entry of `incidents` in `verdict.json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incident {
    /// That of the anomaly that shows a violation. Several failed tests of one command can have the same.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub id: String,
    #[serde(flatten)]
    pub symptom: Symptom,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// The worst of all occurrences.
    #[serde(flatten)]
    pub standing: Standing,
    /// Sentences with the evidence of the first occurrence that has this standing.
    pub explanation: String,
    /// Sentences on what may explain it. Unlike the other remarks of a verdict, they are shown with the failure.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hints: Vec<String>,
    /// The operation of that occurrence, by the index of its invocation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<u64>,
    /// How much of the history has the symptom. Of several checks, the one that has found most.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extent: Option<Extent>,
    /// The number of all occurrences.
    pub count: u64,
    /// The first ones of each rank, as far as their times are known.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub occurrences: Vec<Occurrence>,
}

impl Incident {
    /// One occurrence, at an unknown time and on no particular node.
    pub fn new(symptom: Symptom, standing: Standing, explanation: String) -> Self {
        Self { symptom, standing, explanation, count: 1, ..Self::default() }
    }

    #[must_use]
    pub fn on(self, node: Option<&NodeId>) -> Self {
        Self { node: node.cloned(), ..self }
    }

    #[must_use]
    pub fn at(self, time: Nanos) -> Self {
        self.during(time, time)
    }

    #[must_use]
    pub fn during(mut self, from: Nanos, to: Nanos) -> Self {
        self.list(Occurrence { from, to, standing: self.standing });
        self
    }

    fn list(&mut self, next: Occurrence) {
        let alike = self.occurrences.iter().filter(|one| one.standing.rank() == next.standing.rank());
        if alike.count() < MOST_OCCURRENCES {
            self.occurrences.push(next);
        }
    }

    /// The first occurrence with the standing of the incident.
    pub fn first(&self) -> Option<&Occurrence> {
        self.occurrences.iter().find(|one| one.standing == self.standing)
    }

    fn absorb(&mut self, other: Self) {
        if other.standing.rank() < self.standing.rank() {
            self.id = other.id;
            self.standing = other.standing;
            self.explanation = other.explanation;
            self.operation = other.operation;
        }

        self.extent = self.extent.into_iter().chain(other.extent).max_by_key(|extent| extent.affected);
        self.count += other.count;
        other.occurrences.into_iter().for_each(|next| self.list(next));
    }
}

/// The incidents of a run, in the order in which their symptoms were added.
#[derive(Debug, Clone, Default)]
pub struct Incidents {
    all: Vec<Incident>,
    positions: FxHashMap<(Symptom, Option<NodeId>), usize>,
    /// How many symptoms have reached each rank.
    ranked: [usize; 3],
}

impl Incidents {
    /// Adds the occurrences to the incident with the same symptom and node, or as a new one.
    pub fn add(&mut self, mut incident: Incident) {
        let rank = incident.standing.rank();
        let mut key = (incident.symptom.clone(), incident.node.clone());

        let is_listed = |at: &usize| self.all[*at].standing.rank() <= rank;
        if !self.positions.get(&key).is_some_and(is_listed) {
            self.ranked[rank] += 1;
            if self.ranked[rank] > MOST_INCIDENTS {
                incident = Incident { symptom: Symptom::unlisted(), node: None, ..incident };
                key = (Symptom::unlisted(), None);
            }
        }

        match self.positions.get(&key) {
            Some(at) => self.all[*at].absorb(incident),
            None => {
                self.positions.insert(key, self.all.len());
                self.all.push(incident);
            }
        }
    }

    pub fn iter(&self) -> std::slice::Iter<'_, Incident> {
        self.all.iter()
    }

    /// The violations, then doubts, then what was excused, each in the order in which they were added.
    pub fn sorted(mut self) -> Vec<Incident> {
        self.all.iter_mut().for_each(|one| one.occurrences.order_by_key(|occurrence| occurrence.from));
        self.all.order_by_key(|one| one.standing.rank());
        self.all
    }
}

impl Extend<Incident> for Incidents {
    fn extend<I: IntoIterator<Item = Incident>>(&mut self, incidents: I) {
        incidents.into_iter().for_each(|incident| self.add(incident));
    }
}

impl IntoIterator for Incidents {
    type Item = Incident;
    type IntoIter = std::vec::IntoIter<Incident>;

    fn into_iter(self) -> Self::IntoIter {
        self.all.into_iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXCUSED: Standing = Standing::Excused(Excuse::Fault);

    fn failure(name: &str, standing: Standing, second: u64) -> Incident {
        let symptom = Symptom { name: name.to_owned(), ..Symptom::of_kind("crash") };
        Incident::new(symptom, standing, format!("At {second}.")).at(Nanos::from_millis(1000 * second))
    }

    #[test]
    fn incident_is_excused_only_if_each_occurrence_is() {
        let mut incidents = Incidents::default();
        incidents.extend((0..50).map(|second| failure("a", EXCUSED, second)));
        incidents.extend([failure("a", Standing::Violation, 50), failure("a", EXCUSED, 51)]);

        let [incident] = &incidents.sorted()[..] else { panic!("one symptom is one incident") };
        assert_eq!((incident.standing, incident.count), (Standing::Violation, 52));
        assert_eq!(incident.explanation, "At 50.");
        assert_eq!(incident.first().unwrap().from, Nanos::from_millis(50_000));
    }

    #[test]
    fn symptoms_beyond_the_limit_keep_their_standing_and_displace_no_worse_ones() {
        let mut incidents = Incidents::default();
        incidents.extend((0..2 * MOST_INCIDENTS).map(|number| failure(&number.to_string(), EXCUSED, 0)));
        incidents.add(failure("new", Standing::Violation, 1));

        let listed = incidents.clone().sorted();
        assert_eq!(listed.len(), MOST_INCIDENTS + 2);
        assert_eq!(listed[0].symptom.name, "new");

        incidents
            .extend((0..MOST_INCIDENTS).map(|number| failure(&number.to_string(), Standing::Violation, 2)));
        let unlisted = incidents.iter().find(|incident| incident.symptom.is_unlisted()).unwrap();
        assert_eq!(unlisted.standing, Standing::Violation);
    }

    #[test]
    fn stored_incident_names_its_standing_and_the_reason() {
        let incident = failure("a", EXCUSED, 1);
        let text = serde_json::to_string(&incident).unwrap();

        assert!(text.contains(r#""standing":"excused","because":"fault""#), "{text}");
        assert_eq!(serde_json::from_str::<Incident>(&text).unwrap(), incident);

        let violation = failure("a", Standing::Violation, 1);
        assert_eq!(serde_json::from_value::<Incident>(serde_json::json!(violation)).unwrap(), violation);
    }
}
