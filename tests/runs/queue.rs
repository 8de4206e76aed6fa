//! The queue of steps in real runs. Its rules are tested against models, in `nemesis`.

use checker::RunOutcome;
use history::{FaultPhase, Nanos, RunEvent, RunPhase, ScheduledFault};

use crate::common::{Folder, assert_has, has};

const DESCRIPTION: &str = r#"
name = "lagging"
port = 8001
options = ["--workload=durability", "--rate=60", "--seed=1"]
election_timeout = "200ms"
nodes = 1

[client.http]
read  = { send = "GET /{key}", absent = 404, fail = 421 }
write = { send = "GET /{key}={value}", fail = 421 }
"#;

fn store(habit: &str) -> Folder {
    let dir = Folder::in_memory();
    let command =
        format!("command = ['python3', 'lagging.py', '{{ip}}', '{{index}}', '{{here}}', '{habit}']");
    dir.write("store.toml", &(command + DESCRIPTION));
    dir.write("lagging.py", include_str!("../clients/lagging.py"));
    dir
}

#[test]
fn first_line_and_dry_run_say_when_the_run_ends() {
    let dir = store("correct");
    let run = "run store.toml --faults pause --time-limit 2s --extend 58s";
    let ends = "the run should take about 8 s, and its load ends after 60 s at the latest";

    assert_has(&dir.run(0, &format!("{run} --dry-run")), &[ends]);
    let said = dir.run(0, run);
    assert_has(said.lines().find(|line| line.contains("Starting")).unwrap(), &[ends]);
}

mod long {
    use super::*;

    /// The scenario ends only after the time to recover, which is longer on a busy machine.
    const DISK_RUN: &str = "run store.toml --faults scenario:disk.scenario --time-limit 3s --extend 5m";

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn hang_is_a_violation_before_a_restart_cures_it_and_the_run_goes_on() {
        let dir = store("refuses-after-a-pause");
        let verdict =
            dir.judged(RunOutcome::Violation, "run store.toml --faults kill,pause --time-limit 75s");
        assert_eq!(verdict.anomalies[0].kind, "not-recovered");

        let events = dir.events();
        let failure = events.iter().position(|event| matches!(event, RunEvent::NotRecovered { .. })).unwrap();
        let kinds = |events: &[RunEvent]| {
            Vec::from_iter(events.iter().filter_map(|event| match event {
                RunEvent::Fault { kind, phase: FaultPhase::Injected, .. } => Some(kind.clone()),
                _ => None,
            }))
        };
        let end = events.iter().position(|event| RunPhase::Heal.begins_with(event)).unwrap();

        assert_eq!(kinds(&events[..failure]).last().unwrap(), "pause");
        assert!(matches!(&kinds(&events[failure..end])[..], [restart, _, ..] if restart == "kill"));
        dir.run(1, "check store/latest");
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn errors_are_not_excused_by_a_fault_that_the_node_has_got_over() {
        if !has("disks (FUSE)") {
            return;
        }

        let dir = store("refuses-after-a-pause");
        dir.write("store.toml", &dir.read("store.toml").replace("{here}", "{data}"));
        let fault = |at_ms, kind: &str| ScheduledFault {
            at: Nanos::from_millis(at_ms),
            duration: Nanos::from_millis(300),
            kind: kind.to_owned(),
            selector: "one".to_owned(),
            seed: 1,
        };

        // This run only leaves a record with these kinds of faults, whatever its verdict is.
        dir.output("run store.toml --faults disk-full,pause --time-limit 1ms --extend 0");
        dir.rerun_with(1, 12_000, &[fault(500, "disk-full"), fault(5000, "pause")]);
        assert_eq!(dir.verdict().anomalies[0].kind, "not-recovered");
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn silence_is_not_excused_because_another_role_turns_it_into_an_error() {
        if !has("disks (FUSE)") {
            return;
        }

        let dir = store("correct");
        let roles = "
            clients = 'api'
            role.db.port = 8001
            role.db.command = ['python3', 'lagging.py', '{ip}', '1', '{data}', 'silent-after-a-disk-error']
            role.api.port = 8001
            role.api.command = ['python3', 'lagging.py', '{ip}', '1', '{db.ip}', 'proxy']
            role.api.after = ['db']";
        let shared = DESCRIPTION.replace("nodes = 1", "").replace("port = 8001", "");
        dir.write("store.toml", &(roles.to_owned() + &shared));

        dir.write("disk.scenario", "inject disk-error at db1; sleep 5 units; heal injected");
        let verdict = dir.judged(RunOutcome::Violation, DISK_RUN);
        assert_eq!(verdict.anomalies[0].kind, "not-recovered");
        assert!(!verdict.reason.contains("needed a restart"), "{}", verdict.reason);
    }

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn silence_is_not_excused_because_a_health_check_turns_it_into_an_error() {
        if !has("disks (FUSE)") {
            return;
        }

        for habit in ["silent-after-a-disk-error", "reads-hang-after-a-disk-error"] {
            let dir = store(habit);
            let description = dir.read("store.toml").replace("{here}", "{data}");
            let status = "[status]\nhealthy = 'http://{ip}:8001/watchdog'";
            dir.write("store.toml", &(description + status));

            dir.write("disk.scenario", "inject disk-error at n1; sleep 5 units; heal injected");
            let verdict = dir.judged(RunOutcome::Violation, DISK_RUN);
            assert_eq!(verdict.anomalies[0].kind, "not-recovered", "{habit}");
        }
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn node_that_is_not_ready_after_a_disk_error_is_restarted_unless_it_hangs() {
        if !has("disks (FUSE)") {
            return;
        }

        let reason = |habit, outcome| {
            let dir = store(habit);
            let description = dir.read("store.toml").replace("{here}", "{data}");
            let readiness = "ready = 'http://{ip}:8001/watchdog'\nstart_timeout = '10s'\n";
            dir.write("store.toml", &(readiness.to_owned() + &description));

            dir.write("disk.scenario", "inject disk-error at n1; sleep 5 units; heal injected");
            dir.judged(outcome, DISK_RUN).reason
        };

        assert_has(&reason("refuses-after-a-disk-error", RunOutcome::Valid), &["n1 needed a restart"]);
        assert_has(
            &reason("reads-hang-after-a-disk-error", RunOutcome::Violation),
            &["it was not restarted"],
        );
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn load_is_not_extended_while_nothing_is_served() {
        let dir = store("refuses-after-a-pause");
        let run =
            "run store.toml --faults pause --nemesis-interval fixed:1s --time-limit 2s --extend 1h --rate 2";

        assert_has(&dir.run(1, run), &["because no client is served"]);
    }
}
