//! The extension of a load whose coverage is insufficient after the planned time.

use crate::common::{Folder, assert_has};

/// Three operations per second are never enough.
const RUN: &str = "run --workload register --nodes 1 --nemesis none --rate 3 --time-limit 1s --seed 1";

#[test]
fn load_is_extended_until_the_coverage_is_sufficient_and_a_rerun_repeats_that() {
    let dir = Folder::in_memory();
    assert_has(&dir.run(0, &format!("{RUN} --extend 20s")), &["extending the load by at most 20 s"]);
    let first = dir.info();
    let load_ms = first.load_ms.unwrap();
    assert!((1001..21_000).contains(&load_ms), "{load_ms}");
    assert_eq!((first.time_limit_ms, first.extend_ms), (1000, Some(20_000)));

    dir.run(0, "rerun store/latest");
    assert!(dir.info().load_ms.unwrap() >= load_ms);
}

#[test]
fn load_without_extension_ends_in_time_with_advice() {
    let dir = Folder::in_memory();
    dir.run(3, &format!("{RUN} --extend 0"));
    assert!(dir.info().load_ms.unwrap() <= 1000);
    let reason = dir.verdict().reason;
    assert!(reason.ends_with("Use a longer --time-limit or a higher --rate."), "{reason}");
}
