//! A sample of the mutants that the default run detected with every seed: others each day, and with new seeds.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{bail, ensure};
use serde::Deserialize;

use crate::campaigns;

/// The number of mutants in a sample.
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

/// A campaign of default runs detects the mutants of the day. A run may miss one by chance, but not several in a row.
pub(crate) fn sample(root: &Path, with_mutants: &Path, work: &Path) -> anyhow::Result<()> {
    let file = root.join("bench/detection.json");
    let day = crate::time::day();
    let mut missed = of_day(crate::files::read_json(&file)?, day);
    ensure!(!missed.is_empty(), "{}: no mutant was detected with {SEEDS} seeds", file.display());
    let block =
        |id: &String| format!("[[cells]]\nlabel = '{id}'\nexpect = 'violation'\noptions.mutant = '{id}'\n");
    for seed in day * ATTEMPTS..(day + 1) * ATTEMPTS {
        let (plan, seed) = (missed.iter().map(block).collect::<String>(), seed.to_string());
        let rows =
            campaigns::rows_of_text(with_mutants, &plan, &["--jobs=1", "--seed", &seed], &work.join(&seed))?;
        missed.retain(|id| !rows.iter().any(|row| row.label() == id && row.has_passed()));
        if missed.is_empty() {
            return Ok(());
        }
    }
    bail!("missed with {ATTEMPTS} seeds in a row: the mutants {}", missed.join(", "))
}

fn of_day(score: Score, day: u64) -> Vec<String> {
    let mut results: BTreeMap<String, Vec<bool>> = BTreeMap::new();
    // A random run is a default run without some of its faults.
    let is_default = |run: &Scored| run.target.is_none() && ["default", "random"].contains(&&*run.effort);
    for run in score.runs.into_iter().filter(is_default) {
        let is_detected = run.outcome == "violation";
        run.mutant.into_iter().for_each(|mutant| results.entry(mutant).or_default().push(is_detected));
    }
    results.retain(|_, detected| detected.len() >= SEEDS && detected.iter().all(|&detected| detected));
    let reliable: Vec<String> = results.into_keys().collect();
    let first = usize::try_from(day).unwrap_or_default() * MUTANTS;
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
        let days: Vec<_> = (20_000..20_004).map(|day| of_day(Score { runs: runs() }, day)).collect();
        assert!(days.iter().all(|sample| sample.len() == MUTANTS));
        let mut all: Vec<&str> = days.iter().flatten().map(String::as_str).collect();
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), 20);
        assert!(all.iter().all(|mutant| mutant.starts_with('A')));
        assert!(of_day(Score { runs: Vec::new() }, 7).is_empty());
    }
}
