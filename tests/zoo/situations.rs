//! Scenarios on servers without a status request, and behind a gateway.

use history::RunEvent;
use serde_json::Value;

use crate::common::assert_has;
use crate::machine::{CLIENT, Machine, PROXIES, Rights};

/// In `store.py` the running node with the lowest number leads.
const FAILOVER: &str = "write keys; wait leader as L; kill L; wait new leader as N; change keys at N";

fn steps_of(machine: &Machine, script: &str) -> String {
    machine.dir.write("a.scenario", script);
    machine.run(
        0,
        "run store.toml --faults scenario:a.scenario --time-limit 2s --extend 90s --rate 100 --seed 1",
    );

    let detail = |event| match event {
        RunEvent::Fault { detail, .. } => Some(detail + "\n"),
        _ => None,
    };
    machine.dir.events().into_iter().filter_map(detail).collect()
}

#[test]
fn only_node_that_accepts_writes_is_the_leader() {
    if !Rights::Own.are_available() {
        return;
    }
    let machine = Machine::new(Rights::Own, "--followers=refuse", PROXIES);
    assert_has(&steps_of(&machine, FAILOVER), &["L is n1", "wait new leader as N: n2 leads", "all 5 steps"]);
}

#[test]
fn log_shows_the_leader_behind_a_gateway() {
    if !Rights::Own.are_available() {
        return;
    }

    // The gateway uses only the first node, so the script stops none.
    let keys = format!(
        "{CLIENT}
         [role.api]
         command = ['python3', '-S', 'front.py', '{{ip}}', '{{kv.ip}}', '{{kv.port}}']
         port    = 8000
         after   = ['kv']

         [role.kv]
         nodes = 3
         {PROXIES}
         status.leader_log = 'became leader'"
    );
    let machine = Machine::new(Rights::Own, "--announce=yes", &keys);
    machine.dir.write("front.py", include_str!("front.py"));

    let script = "write keys; wait leader of kv as L; pick follower of kv as F; \
                  slow L -> F by 10ms; change keys at L; ask F";
    assert_has(&steps_of(&machine, script), &["change keys at L: api1 served", "ask F: api1 served"]);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn container_reaches_the_situations_that_need_no_leader() {
        if !Rights::Container.are_available_with_disks() {
            return;
        }
        let machine = Machine::new(Rights::Container, "", PROXIES);
        let cases = "--situations 75 --min-cases 1";
        machine.run(0, &format!("run store.toml --time-limit 20s {cases} --extend 90s --rate 80 --seed 1"));

        let metrics: Value = serde_json::from_str(&machine.dir.read("store/latest/metrics.json")).unwrap();
        let rows = metrics["situations"].as_array().unwrap();
        let detail = "the system reports no leader (see `[status]`), and writes do not show one";
        assert_eq!(rows[0]["not_reached"]["detail"], detail);
        assert!(rows.iter().any(|row| row["not_reached"].is_null()), "{rows:?}");

        let without_leader = rows.iter().filter(|row| row["not_reached"]["detail"] == detail);
        assert!(without_leader.clone().all(|row| row["completed"] == 0), "{rows:?}");
    }
}
