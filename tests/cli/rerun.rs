//! `shakedown rerun`.

use crate::common::{Folder, assert_has, stderr};

const EXITS: &[&str] = &["#!/bin/sh", "exit 3"];

#[test]
fn attempts_before_one_that_cannot_start_are_reported() {
    let dir = Folder::new();
    dir.save("server", EXITS);
    dir.save("other", &["#!/bin/sh", &format!("rm '{}'", dir.join("other").display()), "exit 3"]);
    dir.run(5, "run --nodes 1 --time-limit 1s --binary ./server");
    assert_has(&dir.run(2, "rerun store/latest --shrink"), &["needs a run with a violation"]);
    let text = dir.run(2, "rerun store/latest --times 3 --binary ./other");
    assert_has(&text, &["1 of 1 reproduced"]);
    assert_has(&stderr(&text), &["check --binary"]);
}

#[test]
fn upgrade_build_of_a_run_with_upgrades_is_replaced() {
    let dir = Folder::new();
    dir.save("server", EXITS);
    dir.save("newer", EXITS);
    let rerun = |code, path: &str| stderr(&dir.run(code, &format!("rerun store/latest --upgrade-to {path}")));
    dir.run(5, "run --nodes 3 --time-limit 9s --binary ./server");
    assert_has(&rerun(2, "./newer"), &["no fault `upgrade`"]);

    dir.run(5, "run --nodes 3 --time-limit 9s --binary ./server --nemesis upgrade --upgrade-to ./newer");
    std::fs::remove_file(dir.join("newer")).unwrap();
    assert_has(&rerun(2, "/no/such/build"), &["/no/such/build"]);
    rerun(5, "./server");
}

#[test]
fn search_says_when_it_found_nothing_smaller() {
    let dir = Folder::in_memory();
    let load = "--nodes 1 --nemesis none --time-limit 1s --extend 0";
    let lies = "--node-arg=--lie=lost-update --node-arg=--one-in=20";
    dir.run(1, &format!("run liar --workload counter {load} {lies}"));
    // The first attempt, which repeats the run, takes longer than the second budget. The first one is over before it.
    for (budget, code) in [("0", 3), ("1s", 1)] {
        let text = dir.run(code, &format!("rerun store/latest --shrink --times 1 --budget {budget}"));
        assert_has(&text, &["no smaller run with the violation was found"]);
        assert!(!text.contains("smallest:"), "{text}");
    }
}
