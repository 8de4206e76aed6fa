//! What a valid run has and has not tested. It takes the place of a proof on the first screen.

use formats::requirement::Requirement;
use formats::text::fault_name;
use history::MissingFault;

use crate::faults::tallies;
use crate::load::Run;
use crate::metrics::Metrics;
use crate::text::{by_outcome, prefixed, shortened};
use crate::{commands, conclusion, situations};

/// The maximum length of an item, in characters. The section on coverage has the rest.
const ITEM_CHARACTERS: usize = 300;

pub(super) struct Tested {
    tested: Vec<String>,
    untested: Vec<String>,
}

impl Tested {
    pub(super) fn of(run: &Run, metrics: &Metrics) -> Self {
        let reached = metrics.situations.iter().filter(|one| one.not_reached.is_none());
        let reached = Vec::from_iter(reached.map(|one| one.name.as_str())).join(", ");
        let tested = [
            match run.has_commands() {
                true => {
                    format!("Workload {}, {}", run.info.workload, commands::by_result(metrics.operations))
                }
                false => format!("Workload {}: {}", run.info.workload, by_outcome(metrics.operations)),
            },
            prefixed("Faults: ", &conclusion::by_kind(run)),
            prefixed("Generated scenarios: ", &reached),
            prefixed("Reached: ", &run.assertions.reached().unwrap_or_default()),
        ];

        let tallies = tallies(run);
        let absent = tallies.iter().filter(|tally| tally.injected == 0);
        let absent = Vec::from_iter(absent.map(|tally| fault_name(&tally.kind))).join(", ");
        let idle = tallies.iter().filter(|tally| tally.injected > 0 && tally.effective == 0);
        let idle = Vec::from_iter(idle.map(|tally| fault_name(&tally.kind))).join(", ");
        let untested = [
            situations::unreached(&metrics.situations).unwrap_or_default(),
            prefixed("Faults that were never injected: ", &absent),
            prefixed("Faults without an effect: ", &idle),
            prefixed("Missing here: ", &MissingFault::grouped(&run.missing_faults).join("; ")),
            prefixed("No fault hit ", &spared(run).join(", ")),
            "Other workloads, faults and timings".to_owned(),
        ];

        Self { tested: [items(&tested), items(&requirements(run))].concat(), untested: items(&untested) }
    }

    pub(super) fn columns(&self) -> [(&'static str, &[String]); 2] {
        [("Tested", &self.tested), ("Not tested", &self.untested)]
    }
}

/// What the plan required. The run is valid, so it has met all but those on faults that may be missing. The items on the
/// workload and the faults have the real numbers, and the section on coverage has the steps of the run.
fn requirements(run: &Run) -> Vec<String> {
    use Requirement::{AnyEffect, Effect, Operations, Outage, Step};

    let all = run.origin.requirements.iter().flatten();
    let is_unmet = |one: &Requirement| {
        matches!(one, Outage { .. }) && !run.verdict.coverage.met.contains(&one.to_string())
    };
    let others = all.filter(|one| {
        !matches!(one, Operations { .. } | Effect { .. } | AnyEffect { .. } | Step { .. }) && !is_unmet(one)
    });
    others.map(|one| internal::text::capitalized(&one.to_string().replace('`', ""))).collect()
}

fn items(texts: &[String]) -> Vec<String> {
    texts.iter().filter(|text| !text.is_empty()).map(|text| shortened(text, ITEM_CHARACTERS)).collect()
}

/// The roles and links without a fault.
fn spared(run: &Run) -> Vec<&str> {
    let tables =
        run.origin.hits.iter().flat_map(|hits| crate::hits::tables(hits, !run.origin.roles.is_uniform()));
    let rows = tables.flat_map(|(.., rows)| rows.iter());
    rows.filter(|row| row.faults.is_empty()).map(|row| row.name.as_str()).collect()
}
