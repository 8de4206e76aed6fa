//! The simulation detects the mutants that the catalogue assigns to it, and reports no control.
//!
//! Every mutant runs on the same seeds in order until a violation is found. The simulation has no code for
//! particular mutants. The correct server runs on the same seeds in `random_faults_violate_no_property`.

use super::{Coverage, run};
use node::{Detector, Mutant};

/// The maximum number of seeds to detect a mutant. Most need one, few more than a hundred.
const MAX_SEEDS: u64 = 1000;
/// The number of seeds for each control.
const CONTROL_SEEDS: u64 = 300;

/// The first of `seeds` seeds with a violation, and the violation.
fn first_violation(mutant: Mutant, seeds: u64) -> Option<(u64, String)> {
    (0..seeds).find_map(|seed| {
        let violation = run(seed, Some(mutant), Coverage::default()).err()?;
        Some((seed, violation.lines().next().unwrap_or_default().chars().take(120).collect()))
    })
}

#[test]
fn mutants_are_detected_within_a_bounded_number_of_seeds() {
    let mut missed = Vec::new();
    for mutant in Mutant::ALL.iter().filter(|mutant| mutant.detected_by().contains(&Detector::Simulation)) {
        match first_violation(*mutant, MAX_SEEDS) {
            Some((seed, violation)) => println!("{mutant:?}: seed {seed}: {violation}"),
            None => missed.push(mutant),
        }
    }
    assert!(missed.is_empty(), "not detected within {MAX_SEEDS} seeds: {missed:?}");
}

#[test]
fn controls_cause_no_violation() {
    for id in node::control_ids() {
        let control = Mutant::parse(id).expect("a catalogued id");
        assert_eq!(first_violation(control, CONTROL_SEEDS), None, "{id}");
    }
}
