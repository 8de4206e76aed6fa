//! The number of threads changes nothing but measurements: random histories of every kind, whole and damaged.

use std::num::NonZeroUsize;
use std::path::Path;

use checker::Budget;
use checker::simulation::{Database, SimulatedModel, Simulation};
use history::{Nanos, threads};

use super::generate;
use crate::judge::{Reading, files};

/// The number of histories, unless `SHAKEDOWN_CASES` sets another one.
const CASES: u64 = 130;

/// The text of a history. `random` returns numbers below a limit.
fn text(seed: u64, random: &mut impl FnMut(usize) -> usize) -> Vec<u8> {
    let model = SimulatedModel::ALL[seed as usize % SimulatedModel::ALL.len()];
    let database = Database::ALL[random(Database::ALL.len())];
    let can_be_violated = !model.has_transactions() || database == Database::StrictSerializable;
    let simulation = Simulation {
        operations: 20 + random(600) as u64,
        concurrency: 1 + random(8) as u32,
        keys: 1 + random(8) as u64,
        unknown_percent: random(4) as f64,
        violations: if can_be_violated { random(3) as u32 } else { 0 },
        database,
        seed,
        ..Simulation::new(model)
    };
    let mut text = Vec::new();
    generate::write_to(&mut text, &simulation, Nanos(0)).unwrap();
    let start = random(text.len());
    let end = text.len().min(start + random(300));
    match random(12) {
        0 => text.truncate(start),
        1 => _ = text.drain(start..end),
        2 => text.extend_from_within(start..end),
        3 => text[start] = b"\n \"],1\xff"[random(7)],
        _ => {}
    }
    text
}

/// What `shakedown check` prints, without measurements.
fn printed(path: &Path, threads: usize) -> String {
    threads::choose(NonZeroUsize::new(threads).unwrap());
    let mut checked = match files(&[path.to_owned()], &Reading::default(), &Budget::default()) {
        Ok(checked) => checked,
        Err(error) => return format!("{error:#}"),
    };
    for check in &mut checked.verdict.checks {
        (check.duration_ms, check.peak_memory_bytes) = (0, 0);
    }
    format!("{:?}\n{}\n{}", checked.remarks, checked.to_json().unwrap(), checked.summary(None))
}

#[test]
fn result_does_not_depend_on_the_number_of_threads() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("history.jsonl");
    let cases = std::env::var("SHAKEDOWN_CASES").map_or(CASES, |cases| cases.parse().unwrap());
    for seed in 0..cases {
        let mut state = seed;
        let mut random = |limit: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) as usize % limit
        };
        std::fs::write(&path, text(seed, &mut random)).unwrap();
        assert_eq!(printed(&path, 1), printed(&path, 4), "seed {seed}");
    }
}
