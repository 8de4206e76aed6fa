//! Checks that runs with the default faults still detect mutants: the same few in continuous integration, and others each night.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{bail, ensure};
use serde::Deserialize;

use crate::campaigns;

/// In `bench/detection.json`, each of these was detected with all 13 seeds, and within 25 seconds.
const FIXED: [&str; 3] = ["B7", "B14", "D8"];
/// The number of mutants of a day.
const MUTANTS: usize = 6;
/// With how many seeds a mutant must have been detected.
const SEEDS: usize = 10;
/// How many seeds may miss a mutant before it counts as not detected any more.
const ATTEMPTS: u64 = 3;

/// The part of `bench/detection.json` that matters here.
#[derive(Debug, Deserialize)]
struct Score {
    runs: Vec<Scored>,
}

#[derive(Debug, Deserialize)]
struct Scored {
    effort: String,
    /// `None` for the Raft server.
    target: Option<String>,
    mutant: Option<String>,
    outcome: String,
}

/// One run for each of a few mutants, with one seed. It ends at the violation, and its long limit is for a busy machine.
pub(crate) fn fixed(with_mutants: &Path, work: &Path) -> anyhow::Result<()> {
    let settings = "time-limit = '3m'\noptions.fail-fast = true\n";
    let missed = missed(with_mutants, FIXED.map(str::to_owned).into(), settings, 1, work)?;
    ensure!(missed.is_empty(), "not detected: the mutants {}", missed.join(", "));
    Ok(())
}

/// Default runs detect the mutants of the day, with its seeds. A run may miss one by chance, but not several in a row.
pub(crate) fn of_day(root: &Path, work: &Path, day: u64) -> anyhow::Result<()> {
    let file = root.join("bench/detection.json");
    let mut mutants = choose(crate::files::read_json(&file)?, day);
    ensure!(!mutants.is_empty(), "{}: no mutant was detected with {SEEDS} seeds", file.display());

    let with_mutants = crate::cargo::build_with_mutants(work)?;
    for attempt in 0..ATTEMPTS {
        let seed = day.wrapping_mul(ATTEMPTS).wrapping_add(attempt);
        mutants = missed(&with_mutants, mutants, "", seed, &work.join(format!("mutants-{seed}")))?;
        if mutants.is_empty() {
            return Ok(());
        }
    }
    bail!("missed with {ATTEMPTS} seeds in a row: the mutants {}", mutants.join(", "))
}

/// Runs each mutant once, with further keys of its combination. Returns those that showed no violation.
fn missed(
    with_mutants: &Path,
    mut mutants: Vec<String>,
    settings: &str,
    seed: u64,
    work: &Path,
) -> anyhow::Result<Vec<String>> {
    let block = |id: &String| {
        format!("[[cells]]\nlabel = '{id}'\nexpect = 'violation'\n{settings}options.mutant = '{id}'\n")
    };
    let plan: String = mutants.iter().map(block).collect();
    let rows = campaigns::rows_of_text(with_mutants, &plan, &["--jobs=1", &format!("--seed={seed}")], work)?;

    mutants.retain(|id| !rows.iter().any(|row| row.label() == id && row.has_passed()));
    Ok(mutants)
}

fn choose(score: Score, day: u64) -> Vec<String> {
    let mut results: BTreeMap<String, Vec<bool>> = BTreeMap::new();
    // A random run is a default run without some of its faults.
    let is_default = |run: &Scored| run.target.is_none() && ["default", "random"].contains(&&*run.effort);
    for run in score.runs.into_iter().filter(is_default) {
        let is_detected = run.outcome == "violation";
        run.mutant.into_iter().for_each(|mutant| results.entry(mutant).or_default().push(is_detected));
    }
    results.retain(|_, detected| detected.len() >= SEEDS && detected.iter().all(|&detected| detected));
    let reliable: Vec<String> = results.into_keys().collect();
    let first = usize::try_from(day).unwrap_or_default() % reliable.len().max(1) * MUTANTS;
    (first..first + MUTANTS.min(reliable.len())).map(|i| reliable[i % reliable.len()].clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_reliably_detected_mutant_gets_its_day() {
        let run = |mutant: &str, outcome: &str| Scored {
            effort: "default".to_owned(),
            target: None,
            mutant: Some(mutant.to_owned()),
            outcome: outcome.to_owned(),
        };
        let runs = || {
            let reliable = (0..20).flat_map(|i| (0..SEEDS).map(move |_| run(&format!("A{i}"), "violation")));
            let missed = (0..=SEEDS).map(|seed| run("B1", if seed == 3 { "valid" } else { "violation" }));
            reliable.chain(missed).chain([run("B2", "violation")]).collect()
        };
        let days: Vec<_> = (20_000..20_004).map(|day| choose(Score { runs: runs() }, day)).collect();
        assert!(days.iter().all(|sample| sample.len() == MUTANTS));
        let mut all: Vec<&str> = days.iter().flatten().map(String::as_str).collect();
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), 20);
        assert!(all.iter().all(|mutant| mutant.starts_with('A')));
        assert!(choose(Score { runs: Vec::new() }, 7).is_empty());
    }
}
