//! What becomes of a fault that a container cannot apply depends on who chose it.

use crate::common::{assert_has, has_server};
use crate::machine::{Machine, PROXIES, RUN, Rights};

fn container(keys: &str) -> Option<Machine> {
    Rights::Container.are_available().then(|| Machine::new(Rights::Container, "", keys))
}

#[test]
fn typed_fault_is_refused_before_anything_starts() {
    let Some(machine) = container("") else { return };
    machine.dir.write("outage.scenario", "pick follower as F\npower F\nstart F\n");
    for (code, line) in [
        (2, "run store.toml --faults kill,partition"),
        (5, "run store.toml --faults kill,power"),
        (5, "run raft --faults kill,power@acked"),
        (5, "run raft --faults scenario:./outage.scenario --dry-run"),
        (2, "campaign --target raft,./store.toml --faults kill,partition"),
        (5, "campaign --target raft --faults kill,power"),
    ] {
        assert_has(&machine.run(code, line), &["this machine", "shakedown doctor", "--accept-missing"]);
    }
    assert!(!machine.dir.join("store").exists() && !machine.dir.join("campaigns").exists());

    assert_has(&machine.run(0, "campaign plan --faults power"), &["the plan cannot run here"]);
}

#[test]
fn default_fault_that_is_left_out_is_named_in_every_file() {
    let Some(machine) = container("") else { return };
    machine.run(0, "run --nodes 3 --workload register --time-limit 3s --extend 90s --seed 1");
    assert_eq!(machine.missing_faults(), ["power@acked"]);

    let reason = machine.dir.verdict().reason;
    let first_sentence = reason.split(". ").next().unwrap();
    for text in [
        first_sentence,
        &machine.dir.read("store/latest/junit.xml"),
        &machine.dir.read("store/latest/report.html"),
    ] {
        assert_has(text, &[" without ", "power@acked", "allow /dev/fuse"]);
    }
}

#[test]
fn cluster_without_network_faults_is_unknown_also_when_it_is_checked_or_run_again() {
    let Some(machine) = container("") else { return };
    for line in [RUN, "check store/latest", "rerun store/latest"] {
        assert_has(
            &machine.run(3, line),
            &["without `partition`", "peer_ports", "--accept-missing partition"],
        );
    }
    assert_eq!(machine.dir.info().nemesis, ["kill", "pause"]);
    assert_has(&machine.dir.verdict().repro, &["shakedown rerun "]);
}

#[test]
fn doctor_judges_the_plan_of_the_run() {
    let with_power = format!("{PROXIES}\nfaults = ['partition', 'power']");
    let in_options = "options = ['--faults', 'kill,power', '--disk', 'strict']";
    for (keys, arguments, code, fragment) in [
        ("", "", 5, "at best unknown"),
        ("", "partition", 5, "the run is refused"),
        ("", "-- --faults all", 5, "no   latency"),
        ("", "-- --accept-missing partition", 0, "no   partition"),
        ("", "partition -- --accept-missing partition --quorum never", 0, "no   partition"),
        ("", "-- --accept-missing partiton", 5, "did you mean"),
        (PROXIES, "", 0, "pause, partition"),
        (PROXIES, "-- --faults all --time-limit 5m", 0, "no   power "),
        (&with_power, "", 5, "at best unknown"),
        (&with_power, "-- --faults all", 5, "at best unknown"),
        (in_options, "", 5, "at best unknown"),
        ("faults = []", "", 0, "without faults"),
    ] {
        let Some(machine) = container(keys) else { return };
        assert_has(&machine.run(code, &format!("doctor store.toml {arguments}")), &[fragment]);
    }
}

#[test]
fn shipped_system_can_be_valid_unless_no_fault_is_left() {
    if has_server("redis-server", "redis-server") {
        let Some(machine) = container("") else { return };
        assert_has(&machine.run(0, "doctor redis"), &["yes  kill", "no   power"]);
        assert_has(&machine.run(5, "doctor redis -- --setting everysec"), &["at best unknown"]);
    }
}

#[test]
fn campaign_says_first_that_a_fault_is_missing_and_calls_that_no_doubt() {
    let Some(machine) = container("options = ['--rate', '120', '--extend', '90s']") else { return };
    let text = machine.run(3, "campaign --target ./store.toml --time-limit 2s --seed 1 --out night");
    assert_has(
        &text,
        &["Warning this machine cannot test `partition`", "Not decided: `partition` was not tested"],
    );

    let read = |file: &str| machine.dir.read(&format!("night/{file}"));
    for text in [read("summary.md"), read("junit.xml"), read("index.html"), text] {
        assert!(!text.to_lowercase().contains("doubt"), "{text}");
    }
    assert_has(&read("summary.json"), &[r#""decision":"not-decided","cause":"missing-fault""#]);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn campaign_begins_with_the_faults_that_it_lacks() {
        let options = "options = ['--rate', '120', '--extend', '90s']";
        let Some(machine) = container(&format!("faults = ['kill', 'partition']\n{options}")) else { return };
        for (out, arguments, code) in
            [("accepted", "--accept-missing partition", 0), ("all", "--faults all", 3)]
        {
            let text = machine.run(
                code,
                &format!("campaign --target ./store.toml --time-limit 2s --seed 1 --out {out} {arguments}"),
            );
            let said = if code == 0 { "Tested without `partition`" } else { "Not decided: `partition`" };
            assert_has(&text, &[said]);

            let read = |file: &str| machine.dir.read(&format!("{out}/{file}"));
            let top_of_summary: String = read("summary.md").lines().take(3).collect();
            let top_of_page = read("index.html").split("</header>").next().unwrap().to_owned();
            for text in [top_of_summary, top_of_page, read("junit.xml"), read("summary.json")] {
                assert_has(&text, &["partition", "allow user namespaces"]);
            }
        }
    }
}
