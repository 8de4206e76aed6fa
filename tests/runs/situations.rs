//! Generated scenarios, and the steps that they are made of.

use checker::RunOutcome;
use history::{FaultPhase, RunEvent};
use internal::situations::is_case;
use serde_json::Value;

use crate::common::{Folder, assert_has, has};

const RUN: &str = "run raft --nodes 3 --workload register --rate 300 --seed 1";

fn steps(dir: &Folder) -> String {
    let detail = |event| match event {
        RunEvent::Fault { detail, .. } => Some(detail + "\n"),
        _ => None,
    };
    dir.events().into_iter().filter_map(detail).collect()
}

/// The scripts of the generated scenarios, with their seeds.
fn cases(dir: &Folder) -> Vec<(String, u64)> {
    let cases = dir.info().schedule.into_iter().filter(|fault| is_case(&fault.kind));
    cases.map(|case| (case.selector, case.seed)).collect()
}

#[test]
fn node_that_missed_a_change_is_asked_about_it() {
    let dir = Folder::in_memory();
    dir.write(
        "stale.scenario",
        "write keys; pick follower as F; isolate F; change keys; try ask F; sleep 1s",
    );

    // No worker uses this key.
    let options = "--read-consistency local --keys k1000000000 --time-limit 2m --extend 0 --fail-fast";
    let verdict =
        dir.judged(RunOutcome::Violation, &format!("{RUN} --faults scenario:stale.scenario {options}"));
    assert_has(&verdict.reason, &["k1000000000"]);
}

#[test]
fn program_of_the_user_runs_as_an_operation_while_the_named_file_is_held() {
    if !has("disks (FUSE)") {
        return;
    }

    let dir = Folder::in_memory();
    dir.write("maintain.sh", "#!/bin/sh\necho maintained $SHAKEDOWN_NODES\n");
    dir.run(0, &format!("{RUN} --faults operation:./maintain.sh@sync:wal --time-limit 2s --extend 60s"));

    assert_has(&steps(&dir), &["exit status 0", "maintained n"]);
    assert_has(&dir.read("store/latest/nemesis.jsonl"), &[".wal` of n"]);
}

#[test]
#[ignore = "part of `cargo xtask ci`"]
fn kills_at_file_steps_need_no_power_and_are_listed_with_their_steps() {
    if !has("disks (FUSE)") {
        return;
    }

    let dir = Folder::in_memory();
    let only = "--only-situation interrupted-recovery --min-cases 8 --time-limit 2s --extend 3m";
    dir.run(0, &format!("{RUN} --faults kill,partition {only}"));

    let run: Value = serde_json::from_str(&dir.read("store/latest/run.json")).unwrap();
    let mut done =
        run["recovery_steps"].as_object().unwrap().values().flat_map(|done| done.as_array().unwrap());
    assert!(done.any(|interruption| interruption == "kill"), "{}", steps(&dir));
}

#[test]
#[ignore = "part of `cargo xtask ci`"]
fn steps_of_a_catch_up_are_held_on_both_networks() {
    let mut networks = vec!["links"];
    networks.extend(has("network namespaces (switch)").then_some("switch"));
    let on_disk = has("disks (FUSE)").then_some("try start F; wait unusual on F; kill F");

    for network in networks {
        let dir = Folder::in_memory();
        let absence = "write keys; pick follower as F; kill F; write 200 times within 60s; try start F";
        dir.write(
            "twice.scenario",
            &format!("{absence}; wait bulk on F; kill F; {}", on_disk.unwrap_or_default()),
        );

        dir.run(
            0,
            &format!("{RUN} --net {network} --faults scenario:twice.scenario --time-limit 4s --extend 90s"),
        );
        assert_has(&steps(&dir), &["; the message of n", "was held for", on_disk.map_or("", |_| "` of n")]);
    }
}

#[test]
fn script_chooses_the_leader() {
    let dir = Folder::in_memory();
    let inject = if has("disks (FUSE)") { "inject slow-disk at n1" } else { "" };
    let script =
        format!("write keys; transfer to n1; elect n2; ask n2; heal links; transfer to n3; {inject}");
    dir.write("leaders.scenario", &script);

    dir.run(0, &format!("{RUN} --faults scenario:leaders.scenario --time-limit 4s --extend 90s"));
    assert_has(&steps(&dir), &["elect n2: n2 leads", "ask n2: n2 served", "to n3: n3 leads", inject]);
}

#[test]
fn paused_clients_send_nothing_while_the_script_reads_and_writes() {
    let dir = Folder::in_memory();
    let errors = if has("disks (FUSE)") { "inject disk-error at n1 n2; heal injected" } else { "" };
    let script = format!(
        "write keys; pause clients; write 50 times within 60s; sleep 300ms; read keys at n1 n2 n3; resume clients; {errors}"
    );
    dir.write("quiet.scenario", &script);
    dir.run(0, &format!("{RUN} --faults scenario:quiet.scenario --time-limit 4s --extend 90s"));

    let times_of = |step: &str| {
        let is_step =
            |event: &RunEvent| matches!(event, RunEvent::Fault { detail, .. } if detail.starts_with(step));
        Vec::from_iter(dir.events().into_iter().filter(is_step).map(|event| event.time()))
    };
    // An earlier round may have been cut short.
    let end = *times_of("sleep 300ms").first().unwrap_or_else(|| panic!("{}", steps(&dir)));
    let begin = times_of("pause clients").into_iter().rfind(|time| *time < end).unwrap();

    let operations = dir.history().operations;
    let calls = (0..operations.len()).map(|at| operations.get(at).call);
    let during = Vec::from_iter(calls.filter(|call| (begin..end).contains(call)));
    assert_eq!(during, [], "from {begin:?} to {end:?}\n{}", steps(&dir));
    assert_has(&steps(&dir), &["within 60s: 5", "served 4 operations", "steps were done"]);
}

#[test]
fn load_goes_on_until_enough_cases_are_completed_and_a_rerun_repeats_them() {
    let dir = Folder::in_memory();
    let run = |dir: &Folder| serde_json::from_str::<Value>(&dir.read("store/latest/run.json")).unwrap();
    let begun = |dir: &Folder| run(dir)["begun_cases"].as_array().unwrap().clone();

    let said = dir.run(0, &format!("{RUN} --faults kill --time-limit 2s --min-cases 2 --extend 90s"));
    assert_has(&said, &["Extending the load by at most 90 s", "instead of 2 s"]);
    assert_eq!(steps(&dir).matches("steps were done").count(), 2, "{}", steps(&dir));
    let first = begun(&dir);

    // The same cases, even if nothing else asks for them.
    dir.edit_run(|run| run["min_cases"] = 0.into());
    dir.run(0, "rerun store/latest");
    assert_eq!(begun(&dir), first);
}

#[test]
fn option_that_yields_no_case_is_named_by_the_verdict() {
    let dir = Folder::in_memory();
    let said = dir.run(0, &format!("{RUN} --faults none --time-limit 1s --extend 90s --situations 50"));

    assert_has(&said, &["Warning `--situations 50` yields no generated scenario"]);
    assert_has(&dir.verdict().reason, &["yields no generated scenario"]);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn link_heals_after_the_longest_delay() {
        let dir = Folder::in_memory();
        dir.write("late.scenario", "wait leader as L; pick follower as F; slow F -> L by 60s; heal links");

        dir.run(0, &format!("{RUN} --faults scenario:late.scenario --time-limit 70s"));
        assert_has(&steps(&dir), &["took 13s", "all 4 steps were done"]);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn cases_overlap_with_nothing_are_reported_and_are_repeated() {
        let dir = Folder::in_memory();
        let said = dir
            .run(0, &format!("{RUN} --faults kill,partition --situations 70 --time-limit 14s --extend 90s"));
        assert_has(&said, &["of 17 kinds of generated scenarios"]);
        assert_has(&dir.read("store/latest/report.html"), &["<strong>needs other options</strong>"]);

        let mut active = Vec::new();
        let mut completed = 0;
        for event in dir.events() {
            let RunEvent::Fault { fault, kind, phase, .. } = event else { continue };
            match phase {
                FaultPhase::Injected => active.push((fault, is_case(&kind))),
                FaultPhase::Healed => active.retain(|(other, _)| *other != fault),
                FaultPhase::Effect if is_case(&kind) => completed += 1,
                _ => {}
            }
            assert!(active.len() < 2 || active.iter().all(|(_, is_case)| !is_case), "{active:?}");
        }

        let metrics: Value = serde_json::from_str(&dir.read("store/latest/metrics.json")).unwrap();
        let rows = metrics["situations"].as_array().unwrap();
        assert!(completed > 0, "{}", steps(&dir));
        assert_eq!(rows.iter().map(|row| row["completed"].as_u64().unwrap()).sum::<u64>(), completed);

        let first = cases(&dir);
        dir.run(0, "rerun store/latest");
        assert_eq!(cases(&dir), first);
    }
}
