//! The result of a run.

use std::path::Path;

use checker::Anomaly;
use history::RunPaths;
use serde::Deserialize;
use serde_json::Value;

use super::{LIMIT_MIB, items, options, symptom};
use crate::{IncidentSummary, RunResult, SCHEMA, Symptom};

/// `stored` is the same result in its file, and `campaign` the directory that may still have its run.
///
/// The figures that counted from the scheduled start, or only writes, are not read. No figure of today can be derived from them.
pub(super) fn convert(result: &mut RunResult, stored: &Value, campaign: Option<&Path>) {
    result.schema = SCHEMA;
    result.repro = options::command(&result.repro);
    result.version_end = options::version_end(&result.target_version);

    for (anomaly, stored) in result.anomalies.iter_mut().zip(items(&stored["anomalies"])) {
        symptom::convert(&mut anomaly.symptom, stored);
    }
    if result.anomalies.is_empty() {
        result.anomalies = of_kinds(result, campaign);
    }
}

/// The first releases stored only the kinds of the violations, and the sentence of one.
fn of_kinds(result: &RunResult, campaign: Option<&Path>) -> Vec<IncidentSummary> {
    let run = campaign.zip(result.directory.as_ref()).filter(|_| result.kinds.len() > 1);
    let of_run = run.and_then(|(campaign, run)| anomalies(&RunPaths::new(campaign.join(run))));
    let of_run = of_run.unwrap_or_default();

    let of_kind = |kind: &str| {
        let anomaly = of_run.iter().find(|anomaly| anomaly.kind == kind);
        let title = anomaly.map(Anomaly::name).or(result.title_of(kind)).unwrap_or_default();
        let mut symptom = Symptom { kind: kind.to_owned(), title: title.to_owned(), ..Symptom::default() };
        symptom::widen(&mut symptom);

        IncidentSummary {
            id: anomaly.map(|anomaly| anomaly.id.clone()).unwrap_or_default(),
            symptom,
            explanation: anomaly
                .map_or_else(|| result.sentence_of(kind), |anomaly| anomaly.explanation.clone()),
            detected_s: result.detected_s_of(kind),
            ..IncidentSummary::default()
        }
    };
    result.ordered_kinds().into_iter().map(of_kind).collect()
}

fn anomalies(run: &RunPaths) -> Option<Vec<Anomaly>> {
    #[derive(Deserialize)]
    struct Verdict {
        anomalies: Vec<Anomaly>,
    }

    let bytes = internal::files::read(&run.verdict(), LIMIT_MIB).ok()?;
    serde_json::from_slice(&bytes).ok().map(|verdict: Verdict| verdict.anomalies)
}
