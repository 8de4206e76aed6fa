//! What a comparison reads of one run of either build. It does not depend on the labels that an earlier comparison gave the run.

use checker::RunOutcome;

use super::final_output::FinalOutput;
use super::outline::may_be;
use super::share::Share;
use super::summary::Row;
use super::symptom::{IncidentSummary, Symptom, symptoms_besides_doubts};

pub(super) struct Sample<'a> {
    pub(super) row: &'a Row,
    pub(super) failures: Vec<SampledFailure<'a>>,
}

pub(super) struct SampledFailure<'a> {
    pub(super) symptom: Symptom,
    pub(super) source: Source,
    pub(super) incident: Option<&'a IncidentSummary>,
}

/// The worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    /// A failed start, or an expected violation that is missing. No entry tolerates these.
    Run,
    Violation,
    Doubt,
    StrictDisk,
}

impl<'a> Sample<'a> {
    pub(super) fn of(row: &'a Row) -> Self {
        let Some(result) = row.result.as_ref().filter(|_| !row.has_no_baseline()) else {
            return Self { row, failures: Vec::new() };
        };

        let mut failures = Vec::new();
        for (symptom, incident) in symptoms_besides_doubts(row) {
            let source = if result.kinds.contains(&symptom.kind) { Source::Violation } else { Source::Run };
            failures.extend((symptom.kind != row.status.name()).then_some(SampledFailure {
                symptom,
                source,
                incident,
            }));
        }

        let other = |symptom: &Symptom, source, incident| SampledFailure {
            symptom: symptom.clone(),
            source,
            incident,
        };
        let doubts = result.doubts.iter().filter(|doubt| doubt.has_symptom());
        failures.extend(doubts.map(|doubt| other(&doubt.symptom, Source::Doubt, Some(doubt))));
        failures.extend(result.on_strict_disk.iter().map(|symptom| other(symptom, Source::StrictDisk, None)));
        Self { row, failures }
    }

    pub(super) fn is_of_tested_build(&self) -> bool {
        !self.row.planned.on_baseline
    }

    /// Its failure with this symptom. A milder one, such as a doubt, does not stand for a violation.
    pub(super) fn like(&self, other: &SampledFailure<'_>) -> Option<&SampledFailure<'a>> {
        let is_alike = |own: &&SampledFailure<'_>| {
            own.source <= other.source.max(Source::Violation)
                && (may_be(&own.symptom, &other.symptom) || may_be(&other.symptom, &own.symptom))
        };
        self.failures.iter().find(is_alike)
    }

    /// Whether its violations are all that has kept it from its requirements, as a crash can be.
    pub(super) fn is_cut_short(&self) -> bool {
        self.row.result.as_ref().is_some_and(|result| {
            result.outcome == RunOutcome::Violation
                && result.doubts.is_empty()
                && result.unexplained_lack().is_none()
        })
    }
}

impl<'a> SampledFailure<'a> {
    pub(super) fn extent(&self) -> Share {
        let printed = self.final_output().and_then(|output| output.extent());
        printed.or(self.incident.map(IncidentSummary::share)).unwrap_or(Share::times(1))
    }

    pub(super) fn final_output(&self) -> Option<FinalOutput<'a>> {
        FinalOutput::of(self.incident?)
    }
}
