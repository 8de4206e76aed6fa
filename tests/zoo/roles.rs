//! The start of a system with roles, and the disks of its roles.

use crate::common::{assert_has, has_server};
use crate::machine::{Machine, Rights, WITHOUT_FAULTS};

const RUN: &str = "run store.toml --workload register --time-limit 2s --extend 90s --rate 100 --seed 1";

/// The store behind a role without data. The keys that follow belong to the store.
const ROLES: &str = "
    [role.api]
    command = ['python3', '-S', 'front.py', '{ip}', '{kv.ip}', '{kv.port}']
    port    = 8000

    [role.kv]
    peer_ports = [8002]
";

fn machine(rights: Rights, keys: &str) -> Machine {
    let machine = Machine::new(rights, "", &format!("{ROLES}{keys}"));
    machine.dir.write("front.py", include_str!("front.py"));
    machine
}

#[test]
fn worker_that_cannot_start_is_not_a_violation() {
    let machine = machine(Rights::Own, "[role.worker]\ncommand = ['false', '{api.ip}']\nport = false");

    let said = machine.run(5, &format!("run store.toml --workload register {WITHOUT_FAULTS}"));
    assert_has(&said, &["node worker1 did not start"]);
}

#[test]
fn role_with_its_data_elsewhere_does_not_hide_behind_one_that_uses_its_disk() {
    if !Rights::Own.are_available_with_disks() {
        return;
    }
    let keys = "
        [role.jobs]
        command = ['sh', '-c', 'echo up; while sleep 0.1; do echo {data} >> queue; done']
        port    = false
        ready   = 'log: up'";
    let machine = machine(Rights::Own, keys);

    let said = machine.run(3, &format!("{RUN} --faults power"));
    assert_has(&said, &["`jobs`", "`queue`"]);
    assert_eq!(machine.missing_faults(), ["power"]);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn worker_finds_the_schema_and_the_results_of_every_init_also_without_namespaces() {
        if !has_server("postgres", "postgresql") {
            return;
        }
        let keys = r#"
            init = ['sh', '-c', 'sleep 1; touch "$HOME/kv"']

            [role.other]
            command = ['sh', '-c', 'echo up; exec sleep 600']
            port    = false
            ready   = 'log: up'
            init    = ['sh', '-c', 'sleep 1; touch "$HOME/other"']

            [role.db]
            from   = 'postgres'
            schema = 'schema.sql'

            [role.worker]
            command = ['sh', '-ec', 'cd; cat kv other; psql -h {db.ip} -U shop -c "table members"; sleep 600']
            port    = false
            ready   = 'log: (0 rows)'
            after   = ['kv', 'other', 'db']"#;
        let schema = "create user shop; create database shop owner shop;\n\\c shop shop\ncreate table members (id int);";

        for rights in [Rights::User, Rights::OwnContainer]
            .into_iter()
            .filter(|rights| rights.are_available_with_disks())
        {
            let machine = machine(rights, keys);
            machine.dir.write("schema.sql", schema);

            machine.run(0, &format!("run store.toml --workload register {WITHOUT_FAULTS}"));
        }
    }
}
