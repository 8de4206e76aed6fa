//! What a bug is known by from outside, and where a campaign has seen it.

use std::collections::{BTreeMap, BTreeSet};

pub use checker::symptom::Symptom;
use checker::{Extent, RunOutcome};
use history::{MissingFault, NodeId};
use internal::lists::Order;
use judge::incident::Doubt;
use serde::{Deserialize, Serialize};

use super::plan::{Cell, PlanHeader, RunResult};
use super::share::Share;
use super::summary::{Row, Status};
use judge::failure::Failure;
use judge::requirement::Requirement;
use judge::text::prefixed;

/// The kind of failure of a run whose expected violation did not appear.
pub const UNEXPECTED_PASS: &str = "unexpected pass";

/// How many symptoms of one kind keep their evidence in a result, and how many doubts do.
const MOST_EXPLAINED: usize = 20;

/// What a result keeps of the incidents of one symptom.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct IncidentSummary {
    /// That of its anomaly in the report of the run. Several failed tests can have the same, and a doubt has none.
    #[serde(default)]
    pub id: String,
    #[serde(flatten)]
    pub symptom: Symptom,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<NodeId>,
    /// Why it is a doubt, if it is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub because: Option<Doubt>,
    /// Empty if only the run has it; see [`RunResult::abridge`].
    pub explanation: String,
    /// Whether its proof ends before the first fault.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_before_faults: bool,
    /// Whether a node has failed by itself with the new build of an upgrade, as in a crash.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_new_build: bool,
    /// Whether it is certain that only nodes with the old build have failed in this way.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_old_build: bool,
    /// How often it occurred; 0 if that was not recorded.
    #[serde(default, skip_serializing_if = "internal::is_zero")]
    pub count: u64,
    /// The time from the start of the load to its earliest proof, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detected_s: Option<f64>,
    /// How many of how many keys or operations have the symptom. Of several checks, the one that has found most.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extent: Option<Extent>,
    /// See [`RunResult::abridge`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proofs: Option<Proofs>,
    /// The record in the verdict of its run. The machine that merges a campaign may not have that run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Box<Failure>>,
}

/// Some proofs of one symptom.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Proofs {
    /// The headline of the first: `lost write on n1; the kill of n1 lies between the cas and the read`.
    pub headline: String,
    pub count: u32,
    /// What holds for each of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shared: Vec<ProofFact>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProofFact {
    /// The function of the operation that the wrong result contradicts.
    Contradicts(String),
    /// That of the operation with the wrong result.
    SeenBy(String),
    /// A kind of fault that was active in the time of the proof.
    During(String),
}

impl Proofs {
    #[must_use]
    pub fn and(mut self, other: Self) -> Self {
        self.count += other.count;
        self.shared.retain(|fact| other.shared.contains(fact));
        self
    }
}

impl IncidentSummary {
    /// Its extent, or else the number of its occurrences.
    pub fn share(&self) -> Share {
        self.extent.filter(|extent| extent.affected > 0).map_or(Share::times(self.count.max(1)), Share::from)
    }

    /// A doubt that only stands for an open requirement has none, so no known entry covers it.
    pub fn has_symptom(&self) -> bool {
        self.because.is_none_or(Doubt::has_symptom)
    }

    /// What happened. A doubt begins with its nodes, because long sentences are cut.
    pub fn sentence(&self) -> String {
        let evidence = match self.explanation.as_str() {
            "" => "The report of the run has the evidence.",
            explanation => explanation,
        };
        let Some(because) = self.because else { return evidence.to_owned() };

        let nodes = Vec::from_iter(self.nodes.iter().map(NodeId::to_string)).join(", ");
        format!("In doubt{}: {because}. {evidence}", prefixed(" on ", &nodes))
    }
}

impl RunResult {
    /// Those of its violations, in the order of the run's report.
    pub fn symptoms(&self) -> Vec<Symptom> {
        let all = self.ordered_kinds().into_iter().flat_map(|kind| self.symptoms_of(kind));
        all.map(|(symptom, _)| symptom).collect()
    }

    fn symptoms_of(&self, kind: &str) -> Vec<(Symptom, Option<&IncidentSummary>)> {
        if self.anomaly(kind).is_none() {
            let title = self.title_of(kind).unwrap_or_default().to_owned();
            return vec![(Symptom { kind: kind.to_owned(), title, ..Symptom::default() }, None)];
        }

        let own = self.anomalies.iter().filter(|one| one.symptom.kind == kind);
        own.map(|one| (one.symptom.clone(), Some(one))).collect()
    }

    /// Whether the run has seen a violation or left a doubt, or a node did not start.
    pub fn has_failure(&self) -> bool {
        self.outcome == RunOutcome::Violation || self.kind.is_some() || !self.doubts.is_empty()
    }

    /// The fault whose lack one of its doubts stands for. That lack was certain before the run began.
    pub fn missing_fault_of(&self, doubt: &IncidentSummary) -> Option<&MissingFault> {
        let is_named = |missing: &&MissingFault| {
            let requirement = Requirement::MissingFault { fault: missing.fault.clone() };
            doubt.symptom.name == missing.fault || doubt.symptom.name == requirement.to_string()
        };
        self.missing_faults.iter().find(is_named).filter(|_| doubt.because == Some(Doubt::Untested))
    }

    /// What happened in one of its incidents. A missing fault is not called a doubt.
    pub fn sentence_about(&self, incident: &IncidentSummary) -> String {
        match self.missing_fault_of(incident) {
            Some(MissingFault { fault, cause, fix, .. }) => {
                format!("`{fault}` was not tested, because {cause}; {fix}.")
            }
            None => incident.sentence(),
        }
    }

    /// Whether it left something undecided because other processes held the CPUs.
    pub fn was_starved(&self) -> bool {
        self.doubts.iter().any(|doubt| doubt.because == Some(Doubt::Starved))
    }

    /// Limits its size, without changing its status. Every failure keeps its symptom, and unknown ones keep their evidence first.
    pub fn abridge(&mut self, is_tolerated: &dyn Fn(&Symptom) -> bool) {
        let closed = self.ledger.entries.iter_mut().filter(|entry| entry.lack().is_none());
        closed.for_each(|entry| entry.explanation.clear());

        self.doubts.order_by_key(|one| one.has_symptom() && is_tolerated(&one.symptom));
        for one in self.doubts.iter_mut().skip(MOST_EXPLAINED) {
            one.explanation.clear();
            one.failure = None;
        }

        self.anomalies.order_by_key(|one| is_tolerated(&one.symptom));

        let mut counts = BTreeMap::new();
        for one in &mut self.anomalies {
            let count = counts.entry(&one.symptom.kind).or_insert(0);
            *count += 1;
            if *count > MOST_EXPLAINED {
                one.explanation.clear();
                one.proofs = None;
                one.failure = None;
            }
        }
    }
}

impl Cell {
    /// What its runs consist of.
    pub fn ingredients(&self) -> BTreeSet<&str> {
        let named = self.nemesis.iter().chain(&self.variant).chain([&self.workload]);
        named.map(String::as_str).chain(self.is_sweep.then_some("crashes")).collect()
    }
}

/// A symptom in one run. A run that has not passed for another reason has its status as the kind.
#[derive(Debug, Clone)]
pub struct RunSymptom<'a> {
    pub row: &'a Row,
    pub symptom: Symptom,
    /// That of the run, unless this symptom is known or a doubt.
    pub status: Status,
    /// `None` if the judge has not reported it, as with a run that has no result.
    pub incident: Option<&'a IncidentSummary>,
}

impl<'a> RunSymptom<'a> {
    /// Those of all runs, the smallest first.
    pub fn all(plan: &PlanHeader, rows: &'a [Row]) -> Vec<Self> {
        let mut all = Vec::from_iter(rows.iter().flat_map(|row| Self::of_run(plan, row)));
        all.order_by_key(|one| {
            let detected_ms = one.detected_s().map_or(u64::MAX, |seconds| (seconds * 1e3) as u64);
            (one.size(), detected_ms, one.row.planned.run)
        });
        all
    }

    /// Without those of the baseline.
    pub fn of_run(plan: &PlanHeader, row: &'a Row) -> Vec<Self> {
        let of_status = Self {
            row,
            symptom: Symptom { kind: row.status.name().to_owned(), ..Symptom::default() },
            status: row.status,
            incident: None,
        };
        let Some(result) = row.result.as_ref().filter(|_| !row.has_no_baseline()) else {
            return vec![of_status];
        };

        let mut all = Vec::new();
        for (symptom, incident) in symptoms_besides_doubts(row) {
            let mut one = Self { row, symptom, status: row.status, incident };
            if one.is_anomaly() && row.entry_for(plan, &one.symptom).is_some() {
                one.status = Status::Known;
            }
            all.push(one);
        }

        // No other symptom says why a run with only known failures does not count as such.
        let has_lack = row.new_doubts(plan).is_empty() && result.unexplained_lack().is_some();
        if has_lack && !row.status.is_decided() && all.iter().all(Self::is_anomaly) {
            all.push(of_status);
        }

        for doubt in &result.doubts {
            let is_known = doubt.has_symptom() && row.entry_for(plan, &doubt.symptom).is_some();
            let status = if is_known { Status::Known } else { Status::Unknown };
            all.push(Self { row, symptom: doubt.symptom.clone(), status, incident: Some(doubt) });
        }
        all.retain(|one| !row.labels.of_baseline.contains(&one.symptom));
        all
    }

    pub fn cell(&self) -> &'a Cell {
        &self.row.planned.cell
    }

    pub fn is_doubt(&self) -> bool {
        self.incident.is_some_and(|incident| incident.because.is_some())
    }

    /// A missing fault is no failure, and has none.
    pub fn record(&self) -> Option<&'a Failure> {
        self.incident?.failure.as_deref().filter(|_| self.missing_fault().is_none())
    }

    pub fn missing_fault(&self) -> Option<&'a MissingFault> {
        self.row.result.as_ref()?.missing_fault_of(self.incident?)
    }

    pub fn is_anomaly(&self) -> bool {
        !self.is_doubt()
            && self.row.result.as_ref().is_some_and(|result| result.kinds.contains(&self.symptom.kind))
    }

    /// Whether it belongs to a bug. A doubt proves none, and what else fails on a test machine has no history of its own.
    pub(super) fn is_recorded(&self) -> bool {
        !self.is_doubt() && self.symptom.kind != self.row.status.name()
    }

    pub fn detected_s(&self) -> Option<f64> {
        match self.incident {
            Some(incident) => incident.detected_s,
            None => self.row.result.as_ref()?.detected_s_of(&self.symptom.kind),
        }
    }

    /// Without a fault, then with fewer ingredients, then with fewer nodes.
    pub(super) fn size(&self) -> (bool, usize, usize) {
        let is_early = self.incident.is_some_and(|incident| incident.is_before_faults);
        let needs_faults = !is_early && !self.cell().nemesis.is_empty();
        (needs_faults, self.cell().ingredients().len(), self.cell().nodes)
    }

    /// What happened, without the remarks of the verdict.
    pub fn sentence(&self) -> String {
        let Some(result) = &self.row.result else { return "There is no result.".to_owned() };
        let has_failure = result.outcome == RunOutcome::Violation || !result.doubts.is_empty();
        if has_failure && self.incident.is_none() && self.symptom.kind == self.row.status.name() {
            return internal::text::capitalized(self.row.reason()) + ".";
        }

        match self.incident {
            Some(incident) => result.sentence_about(incident),
            None if result.outcome == RunOutcome::Violation => result.sentence_of(&self.symptom.kind),
            None if self.row.status == Status::Failed => {
                format!("Expected {}, but no violation was found.", self.row.planned.expect)
            }
            None => result.reason.clone(),
        }
    }
}

pub(super) fn symptoms_besides_doubts(row: &Row) -> Vec<(Symptom, Option<&IncidentSummary>)> {
    let kind = first_kind(row);
    let Some(result) = &row.result else {
        return vec![(Symptom { kind: kind.to_owned(), ..Symptom::default() }, None)];
    };

    match Status::of_code(result.code) {
        // Its violations were expected.
        Status::Passed => Vec::new(),
        Status::Unknown if !result.doubts.is_empty() => Vec::new(),
        _ if result.kinds.iter().any(|other| other == kind) => {
            result.ordered_kinds().into_iter().flat_map(|kind| result.symptoms_of(kind)).collect()
        }
        // The anomalies of a node that did not start are only consequences of that.
        _ => result.symptoms_of(kind),
    }
}

fn first_kind(row: &Row) -> &str {
    match &row.result {
        Some(result) if result.outcome == RunOutcome::Violation => {
            result.kind.as_ref().or(result.kinds.first()).map_or("violation", String::as_str)
        }
        Some(_) if row.status == Status::Failed => UNEXPECTED_PASS,
        Some(RunResult { kind: Some(kind), .. }) if row.status == Status::Infrastructure => kind,
        _ => row.status.name(),
    }
}
