//! `verdict.json` of format 1, which may have its failures only as anomalies, and its reason only as one text.

use crate::harness_error;
use crate::incident::{Incident, Standing};
use crate::{Reason, ReasonParts};
use checker::symptom::Symptom;
use checker::{Anomaly, CheckResult, Verdict};
use history::{RunEvent, RunPaths};
use serde::Deserialize;

use super::{record, symptom};
use crate::campaign_link::CampaignLink;
use crate::known;
use crate::run::StoredVerdict;
use crate::text::first_sentences;

/// The entries of `run.json` that decide the order of the anomalies.
#[derive(Deserialize)]
struct Expectation {
    expect: String,
    campaign: Option<CampaignLink>,
}

pub(super) fn of_run(mut stored: StoredVerdict, run: &RunPaths) -> StoredVerdict {
    stored.verdict.repro = record::repeat_command(&stored.verdict.repro);

    // The first releases did not list the known kinds last.
    if stored.verdict.anomalies.len() > 1
        && let Ok(Expectation { expect, campaign }) = super::read_record(run)
    {
        known::sort(&mut stored.verdict, &|kind| known::is_known(kind, &expect, campaign.as_ref()));
    }
    completed(stored, &super::events(run))
}

pub(super) fn completed(mut stored: StoredVerdict, events: &[RunEvent]) -> StoredVerdict {
    if stored.incidents.is_empty() {
        stored.incidents = stored.verdict.anomalies.iter().map(incident).collect();
    }
    if stored.reason_parts == ReasonParts::default() {
        stored.reason_parts = reason_parts(&stored.verdict, &stored.incidents, events);
    }
    stored
}

fn incident(anomaly: &Anomaly) -> Incident {
    let symptom = Symptom { name: symptom::name(anomaly), ..Symptom::of(anomaly) };
    let incident = Incident::new(symptom, Standing::Violation, anomaly.explanation.clone());
    Incident { id: anomaly.id.clone(), ..incident }
}

fn reason_parts(verdict: &Verdict, incidents: &[Incident], events: &[RunEvent]) -> ReasonParts {
    let is_quoted = |text: &String| verdict.reason.contains(text);
    let has_quoted_note = |check: &&CheckResult| check.note.as_ref().is_some_and(is_quoted);
    let texts = verdict.coverage.missing.iter().cloned().chain(events.iter().filter_map(harness_error));

    ReasonParts {
        checks: verdict.checks.iter().filter(has_quoted_note).map(|check| check.name.clone()).collect(),
        quoted: texts.filter(is_quoted).collect(),
        ..sentences(verdict, incidents)
    }
}

fn sentences(verdict: &Verdict, incidents: &[Incident]) -> ReasonParts {
    let parts = |cause: &str, rest: &str| ReasonParts {
        cause: cause.to_owned(),
        remarks: Vec::from_iter(Some(rest.trim().to_owned()).filter(|rest| !rest.is_empty())),
        ..ReasonParts::default()
    };

    // The explanation of a doubt can quote a requirement, so it is tried first.
    let mut doubts = incidents.iter().filter(|incident| incident.standing.is_doubt());
    let quoted =
        |doubt: &Incident| Some(parts(&doubt.explanation, verdict.reason.strip_prefix(&doubt.explanation)?));
    doubts.find_map(quoted).unwrap_or_else(|| match Reason::of(verdict) {
        Some(Reason::Anomaly { explanation, remarks }) => parts(explanation, remarks),
        Some(Reason::LowCoverage { missing, advice }) => {
            ReasonParts { is_low_coverage: true, advice: advice.to_owned(), ..parts(missing, "") }
        }
        Some(Reason::Untested { .. }) | None => {
            let (first, rest) = first_sentences(&verdict.reason, 1);
            parts(first, rest)
        }
    })
}
