//! Generated scenarios on a server that reports no leader.

use serde_json::Value;

use crate::machine::{Machine, PROXIES, Rights};

#[test]
fn container_reaches_the_situations_that_need_no_leader() {
    if !Rights::Container.are_available_with_disks() {
        return;
    }
    let machine = Machine::new(Rights::Container, "", PROXIES);
    machine.run(&[0], "run store.toml --time-limit 20s --situations 75 --extend 90s --rate 150 --seed 1");

    let metrics: Value = serde_json::from_str(&machine.dir.read("store/latest/metrics.json")).unwrap();
    let rows = metrics["situations"].as_array().unwrap();
    assert_eq!(rows[0]["not_reached"]["detail"], "the system reports no leader (see `[status]`)");
    assert!(rows.iter().any(|row| row["not_reached"].is_null()), "{rows:?}");
}
