//! What a valid run has and has not tested. It takes the place of a proof on the first screen.

use checker::Counts;
use history::Topic;
use judge::origin::meets_outage;
use judge::requirement::Requirement;

use crate::load::Run;
use crate::metrics::Metrics;
use crate::text::{by_outcome, prefixed, shortened};
use crate::{commands, conclusion, situations, untested};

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
                true => format!("Workload {}, {}", run.info.workload, executions(run)),
                false => format!("Workload {}: {}", run.info.workload, by_outcome(metrics.operations)),
            },
            prefixed("Faults: ", &conclusion::by_kind(run)),
            prefixed(&format!("{}: ", situations::words(&metrics.situations).unwrap_or_default()), &reached),
            prefixed("Reached: ", &run.assertions.reached().unwrap_or_default()),
        ];

        let details = run.notes_on(Topic::Tested).map(str::to_owned);
        let tested = Vec::from_iter(tested.into_iter().chain(requirements(run)).chain(details));

        let mut untested = Vec::from_iter(untested::of(run).into_iter().map(|note| note.text));
        untested.push("Other workloads, faults and timings.".to_owned());

        Self { tested: items(&tested), untested }
    }

    pub(super) fn columns(&self) -> [(&'static str, &[String]); 2] {
        [("Tested", &self.tested), ("Not tested", &self.untested)]
    }
}

/// What the plan required. The run is valid, so it has met all but those on faults that may be missing. The items on the
/// workload and the faults have the real numbers, and the section on coverage has the steps of the run.
fn requirements(run: &Run) -> Vec<String> {
    use Requirement::{AnyEffect, Effect, Operations, Outage, Step, Workload};

    let all = run.origin.requirements.iter();
    let is_unmet = |one: &Requirement| {
        matches!(one, Outage { .. }) && !run.verdict.coverage.met.contains(&one.to_string())
    };
    let others = all.filter(|one| {
        !matches!(one, Workload | Operations { .. } | Effect { .. } | AnyEffect { .. } | Step { .. })
            && !is_unmet(one)
    });
    others.map(|one| internal::text::capitalized(&one.to_string().replace('`', ""))).collect()
}

/// The results of commands. Those in the long outage could not pass, so they are counted apart.
fn executions(run: &Run) -> String {
    let outage = run.ignored_outage();
    let mut counts = Counts::default();
    let mut in_outage = 0;
    for execution in run.history.operations.iter() {
        match meets_outage(&execution, outage) {
            true => in_outage += 1,
            false => counts.add(execution.outcome),
        }
    }

    let others =
        if in_outage > 0 { format!("; {in_outage} more met the long outage") } else { String::new() };
    commands::by_result(counts) + &others
}

fn items(texts: &[String]) -> Vec<String> {
    texts.iter().filter(|text| !text.is_empty()).map(|text| shortened(text, ITEM_CHARACTERS)).collect()
}
