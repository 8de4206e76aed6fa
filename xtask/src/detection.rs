//! Checks that runs with the default faults still detect mutants: the same few among the acceptance runs, and others each night.

use std::path::Path;

use anyhow::{bail, ensure};

use crate::campaigns;

/// Those of [`RELIABLE`] that runs detect within 25 seconds.
const FIXED: [&str; 3] = ["B7", "B14", "D8"];
/// The mutants that `selftest --score` detected with each of 13 seeds, so that several misses in a row mean a regression.
const RELIABLE: [&str; 23] = [
    "A1", "A7", "A9", "A11", "B3", "B4", "B5", "B6", "B7", "B8", "B14", "B22", "C1", "C4", "C5", "C10", "D1",
    "D2", "D3", "D4", "D8", "E1", "F10",
];
/// The number of mutants of a day.
const MUTANTS: usize = 6;
/// How many seeds may miss a mutant before it counts as not detected any more.
const ATTEMPTS: u64 = 3;

/// One run for each of a few mutants, with one seed. It ends at the violation, and its long limit is for a busy machine.
pub(crate) fn fixed(with_mutants: &Path, work: &Path) -> anyhow::Result<()> {
    let settings = "time-limit = '3m'\noptions.fail-fast = true\n";
    let missed = missed(with_mutants, FIXED.map(str::to_owned).into(), settings, 1, work)?;
    ensure!(missed.is_empty(), "not detected: the mutants {}", missed.join(", "));
    Ok(())
}

/// Default runs detect the mutants of the day, with its seeds. A run may miss one by chance, but not several in a row.
pub(crate) fn of_day(work: &Path, day: u64) -> anyhow::Result<()> {
    let mut mutants = choose(day);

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

fn choose(day: u64) -> Vec<String> {
    let first = usize::try_from(day).unwrap_or_default() % RELIABLE.len() * MUTANTS;
    RELIABLE.into_iter().cycle().skip(first).take(MUTANTS).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_reliably_detected_mutant_gets_its_day() {
        let days = Vec::from_iter((20_000..20_004).map(choose));
        let all: BTreeSet<&str> = days.iter().flatten().map(String::as_str).collect();

        assert!(days.iter().all(|sample| sample.len() == MUTANTS));
        assert_eq!(all, BTreeSet::from(RELIABLE));
    }
}
