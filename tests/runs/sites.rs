//! Faults at sites, on a server in C behind a launch script. It aborts if tracing changes what it sees.

use std::process::Command;

use history::{Nanos, RunEvent, ScheduledFault};

use crate::common::{Folder, assert_has, has_server};

const RUN: &str = "run sites.toml --workload register --rate 200 --concurrency 4 --seed 1";

/// `None` if this machine cannot compile or trace the server.
fn store(switch: &str) -> Option<Folder> {
    built(switch, &[])
}

fn built(switch: &str, options: &[&str]) -> Option<Folder> {
    if !has_server("cc", "gcc") || !crate::common::has("clock") {
        return None;
    }

    let dir = Folder::in_memory();
    dir.write("sites.c", include_str!("sites.c"));
    let mut compiler = Command::new("cc");
    compiler.args(["-std=c2x", "-O2", "-Wall", "-Wextra", "-Werror", "-pthread", "-o", "server", "sites.c"]);
    assert!(compiler.args(options).current_dir(dir.path()).status().unwrap().success());

    dir.write("start.sh", &format!("#!/bin/sh\n{} \"$@\" {switch}\nexit $?", dir.join("server").display()));
    dir.write(
        "sites.toml",
        "name = 'sites'
         command = ['./start.sh', '{ip}', '{data}']
         port = 8001
         nodes = 1
         election_timeout = '300ms'
         request_timeout = '5s'
         [client.http]
         read = { send = 'GET /{key}', absent = 404 }
         write = { send = 'PUT /{key}/{value}' }",
    );
    Some(dir)
}

fn fault(kind: &str, selector: &str, at_ms: u64, duration_ms: u64) -> ScheduledFault {
    let (at, duration) = (Nanos::from_millis(at_ms), Nanos::from_millis(duration_ms));
    ScheduledFault { at, duration, kind: kind.into(), selector: selector.into(), seed: 1 }
}

/// The sentences of the hits.
fn hits(dir: &Folder) -> Vec<String> {
    let of_site = |event| match event {
        RunEvent::Held { on, detail, .. } if on == "code" => Some(detail),
        _ => None,
    };
    dir.events().into_iter().filter_map(of_site).collect()
}

#[test]
fn holds_name_their_function_and_a_repeated_run_aims_at_them() {
    let Some(dir) = store("strict") else { return };
    dir.run(0, &format!("{RUN} --faults hold@code:put --time-limit 3s --extend 60s"));

    let held = hits(&dir);
    assert!(
        !held.is_empty() && held.iter().all(|hit| hit.starts_with("a thread of n1 was held in `put` for "))
    );
    assert_has(&dir.info().schedule[0].selector, &[" at 0x", ":put"]);
    assert_has(&dir.read("store/latest/report.html"), &["that were seen to run"]);
}

#[test]
fn name_without_a_match_is_refused_with_the_nearest_ones() {
    let Some(dir) = store("") else { return };
    let said = dir.run(5, &format!("{RUN} --faults kill@code:recovr"));
    assert_has(&said, &["recovr", "`recover`"]);
}

#[test]
fn walk_and_sweep_kill_at_sites_and_a_stop_signal_ends_the_tracing() {
    let Some(dir) = store("strict") else { return };
    dir.run(0, &format!("{RUN} --faults kill --time-limit 2s --extend 60s"));

    // No thread reaches `recover` without a start, so the last sites stay armed until the stop.
    let schedule = [
        fault("kill@code", "start-walk", 200, 2500),
        fault("kill@code", "sweep", 3000, 2500),
        fault("pause@code:recover", "source", 6000, 3000),
        fault("term", "one", 7000, 100),
    ];
    dir.rerun_with(0, 9500, &schedule[..3]);
    let killed = hits(&dir).join("\n");
    assert_has(&killed, &["n1 was killed in `recover` while it started", "where a thread had waited"]);

    dir.rerun_with(0, 9500, &schedule[2..]);
}

#[test]
#[ignore = "part of `cargo xtask ci`"]
fn pause_at_a_site_works_beside_a_clock_fault() {
    let Some(dir) = store("") else { return };
    dir.run(
        0,
        &format!("{RUN} --faults pause@code:get,clock --accept-missing clock --time-limit 6s --extend 20s"),
    );
    assert_has(&hits(&dir).join("\n"), &["a thread of n1 was held in `get`", "pause of n1"]);
}

#[test]
#[ignore = "part of `cargo xtask nightly`"]
fn leak_sanitizer_of_a_forked_child_does_not_meet_the_tracer() {
    let Some(dir) = built("strict", &["-fsanitize=address"]) else { return };
    dir.run(0, &format!("{RUN} --faults hold@code --time-limit 3s --extend 60s"));
}

#[test]
#[ignore = "part of `cargo xtask nightly`"]
fn default_run_finds_a_race_between_two_locks() {
    let Some(dir) = store("race") else { return };
    let said = dir.run(1, "run sites.toml --seed 1 --fail-fast");
    assert_has(&said, &["was held in `put`"]);
}

#[test]
#[ignore = "part of `cargo xtask ci`"]
fn walk_does_not_kill_a_server_in_the_handler_of_its_crash() {
    let Some(dir) = store("fragile") else { return };
    dir.run(0, &format!("{RUN} --faults kill --time-limit 2s --extend 60s"));

    dir.rerun_with(1, 3000, &[fault("kill@code", "start-walk", 200, 2500)]);
    assert_has(&dir.read("store/latest/verdict.json"), &["crashed"]);
    assert!(hits(&dir).iter().all(|hit| !hit.contains("on_crash")), "{:?}", hits(&dir));
}

/// The reason of the verdict on a walk through the starts.
fn walk_starts(code: i32, switch: &str) -> Option<String> {
    let dir = store(switch)?;
    dir.run(0, &format!("{RUN} --faults kill --time-limit 2s --extend 60s"));

    dir.rerun_with(code, 3000, &[fault("kill@code", "start-walk", 200, 2500)]);
    Some(dir.verdict().reason)
}

#[test]
#[ignore = "part of `cargo xtask ci`"]
fn walk_ends_if_the_server_starts_only_without_breakpoints() {
    let Some(reason) = walk_starts(0, "guarded") else { return };
    assert_has(&reason, &["The walk ended early: n1 failed to start with breakpoints"]);
}

#[test]
#[ignore = "part of `cargo xtask ci`"]
fn start_that_fails_once_after_an_interrupted_one_is_a_crash() {
    let Some(reason) = walk_starts(1, "stumbles") else { return };
    assert_has(&reason, &["Node n1 crashed with exit status 1"]);
}
