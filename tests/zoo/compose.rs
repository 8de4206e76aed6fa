//! Compose files that rely on what Docker does: shared folders, fixed addresses, hooks, published ports and restarts.

use history::RunEvent;
use serde_json::{Value, json};

use crate::common::assert_has;
use crate::images::with_image;
use crate::machine::{Machine, Rights};

const REDIS: &str = "exec redis-server --protected-mode no --appendonly yes --appendfsync always";
const POWER: &str = "run kv.toml --faults power --time-limit 3s --extend 90s --rate 5 --seed 1";
const NO_FAULTS: &str = "run kv.toml --faults none --time-limit 1s --rate 5 --seed 1";

/// All services have the image of Redis, and their `command` is a line for the shell.
fn composed(rights: Rights, mut services: Value, keys: &str) -> Option<Machine> {
    let machine = with_image(rights, "redis")?;
    for service in services.as_object_mut().unwrap().values_mut() {
        service["image"] = "redis.tar".into();
        service["command"] = json!(["sh", "-ec", service["command"]]);
    }

    let networks = json!({ "own": { "ipam": { "config": [{ "subnet": "192.0.2.0/28" }] } } });
    machine.dir.write(
        "compose.json",
        &json!({ "name": "kv", "services": services, "networks": networks }).to_string(),
    );
    machine.dir.write(
        "kv.toml",
        &format!("name = 'kv'\ncompose = 'compose.json'\nelection_timeout = '300ms'\n{keys}"),
    );
    Some(machine)
}

fn starts(machine: &Machine, name: &str) -> usize {
    let events = machine.dir.events().into_iter();
    events.filter(|event| matches!(event, RunEvent::Started { node, .. } if node.0 == name)).count()
}

/// A job prepares the server's folder without a sync, and two other services mount it. One of them keeps it in use.
fn with_shared_folder(rights: Rights) -> Option<Machine> {
    let at = |target: &str| json!([{ "type": "bind", "source": "db-data", "target": target }]);
    let server = r#"
        for n in 1 2 3 4 5 6 7 8; do [ "$(cat $n.conf)" = ok ]; done
        while sleep 0.05; do echo > state; sync state; done &
        exec redis-server --protected-mode no"#;

    // The image has a port, so a service that does not listen would be waited for.
    let services = json!({
        "init": { "command": "for n in 1 2 3 4 5 6 7 8; do echo ok > /db/$n.conf; done", "volumes": at("/db") },
        "db": { "command": server, "volumes": at("/data"), "depends_on": { "init": { "condition": "service_completed_successfully" } } },
        "tests": { "command": "redis-server --dir /tmp & exec sleep infinity", "volumes": at("/db") },
        "holder": { "command": "redis-server --dir /tmp & cd /db; exec sleep infinity", "volumes": at("/db") },
    });
    let keys = r#"
        role.db.port = 6379
        role.tests = { data = false }
        role.holder = { data = false }
        [workload.w]
        inside = "tests"
        run    = ["sh", "-c", "redis-cli -e -h db incr n && sleep 0.2"]
        final  = ["sh", "-c", "redis-cli -e -h db save && ls /db/dump.rdb"]
    "#;
    composed(rights, services, keys)
}

#[test]
fn fixed_addresses_hooks_input_and_published_ports_work() {
    let fixed = |address: &str| json!({ "own": { "ipv4_address": address } });
    let services = json!({
        "db": {
            "command": format!("{REDIS} --bind 192.0.2.9"),
            "networks": fixed("192.0.2.9"),
            "ports": [{ "target": 6379, "published": "16379" }],
        },
        "shell": {
            "command": "redis-server & cat",
            "stdin_open": true,
            "environment": { "SERVICE_VOLUME": null },
            "extra_hosts": ["old-name=192.0.2.9"],
            "post_start": [{
                "command": ["sh", "-c", "until redis-cli -h old-name set hook $WORD$PWD$SERVICE_VOLUME; do sleep 0.1; done; sleep 600 &"],
                "environment": { "WORD": "in" },
                "working_dir": "/tmp",
            }],
        },
    });
    let Some(machine) = composed(Rights::User, services, "") else { return };
    machine.dir.write(
        "test",
        "#!/bin/sh\n[ \"$(redis-cli -p 16379 get hook) $SHAKEDOWN_ADDRESSES\" = 'in/tmp 192.0.2.9:6379' ]",
    );

    machine.run(0, &format!("{NO_FAULTS} --test ./test"));
}

#[test]
fn program_on_the_machine_needs_consent_beside_a_fixed_address_that_a_host_can_have() {
    let services = json!({
        "db": { "command": REDIS, "expose": ["6379"], "networks": { "own": { "ipv4_address": "172.28.0.9" } } },
    });
    let client = "client.redis = { read = 'GET {key}', write = 'SET {key} {value}' }";
    let Some(machine) = composed(Rights::User, services, client) else { return };
    machine.dir.write("clean", "#!/bin/sh");
    let description = machine.dir.read("kv.toml");
    let with_operation = |command: &str| {
        machine.dir.write("kv.toml", &format!("{description}\noperations.clean = {command}"));
    };

    with_operation("['redis-cli', 'save']");
    machine.run(0, NO_FAULTS);

    with_operation("['./clean']");
    for command in [NO_FAULTS, "try kv.toml", "crashes kv.toml"] {
        assert_has(&machine.run(2, command), &["fixed address 172.28.0.9", "--yes"]);
    }
    machine.run(0, &format!("{NO_FAULTS} --yes"));
}

/// Reports a failure through the vendor's library if there is one, as all SDKs do.
const SDK: &str = r#"
    #include <dlfcn.h>
    #include <string.h>
    int main(int count, char **lines) {
        void (*send)(char *, size_t) = dlsym(dlopen("/usr/lib/libvoidstar.so", RTLD_NOW), "fuzz_json_data");
        send(lines[1], strlen(lines[1]));
    }
"#;

#[test]
fn assertions_arrive_in_spite_of_the_vendors_library_and_its_marks_spare_a_service() {
    let bind = |source: &str, target: &str| json!({ "type": "bind", "source": source, "target": target, "read_only": true });
    let failure = r#"{"antithesis_assert":{"assert_type":"always","hit":true,"condition":false,"id":"a"}}"#;
    let services = json!({
        "db": {
            "command": format!("/sdk '{failure}'; {REDIS}"),
            "volumes": [bind("sdk", "/sdk"), bind("stub.so", "/usr/lib/libvoidstar.so")],
            "annotations": { "com.antithesis.exclude.faults": "all" },
        },
    });
    let Some(machine) = composed(Rights::User, services, "") else { return };
    machine.dir.write("sdk.c", SDK);
    machine.dir.write("stub.c", "void fuzz_json_data() {}");
    machine.dir.bash(0, "cc -o sdk sdk.c -ldl && cc -shared -fPIC -o stub.so stub.c");

    assert_has(&machine.run(1, NO_FAULTS), &["assertion-failed:a"]);
    assert_has(&machine.run(0, &format!("{NO_FAULTS} --dry-run")), &["is spared"]);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn folder_of_several_services_is_one_folder_on_the_disk_of_its_server() {
        for machine in [Rights::Own, Rights::User].into_iter().filter_map(with_shared_folder) {
            machine.run(0, POWER);

            assert_eq!(machine.missing_faults(), [""; 0]);
            assert_eq!(
                ["db1", "holder1", "tests1"].map(|node| starts(&machine, node) > 1),
                [true, true, false]
            );
            assert!(!machine.dir.join("db-data").exists());
        }
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn first_start_is_not_saved_if_the_user_asks_to_test_it() {
        let Some(machine) = with_shared_folder(Rights::Own) else { return };
        assert_has(&machine.run(1, &format!("{POWER} --first-start --fail-fast")), &["db1", "--first-start"]);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn load_of_a_service_is_tested_only_with_assertions() {
        let assertion =
            r#"{"antithesis_assert":{"assert_type":"always","hit":true,"condition":true,"id":"a"}}"#;
        for (code, report) in
            [(3, ":".to_owned()), (0, format!("echo '{assertion}' >> $ANTITHESIS_OUTPUT_DIR/sdk.jsonl"))]
        {
            let services = json!({ "db": { "command": format!("{report}; {REDIS}") } });
            let Some(machine) = composed(Rights::Own, services, "") else { return };
            assert_has(&machine.run(code, NO_FAULTS), &["the services have to make the load"]);
        }
    }

    /// The database, its migration and the application share an image. Both lines run only in that of the new build.
    fn released(migration: &str, start: &str) -> Option<Machine> {
        let if_new = |line: &str| format!("[ $FILE = old.tar ] || {{ {line}; }}");
        let after = |service: &str, condition: &str| json!({ service: { "condition": condition } });

        // As in Docker, `service_started` does not mean that the database listens. Here it always needs a moment.
        let await_database = "until redis-cli -e -h db ping; do sleep 0.1; done";
        let services = json!({
            "db": { "command": format!("sleep 0.3; {REDIS}") },
            "migrate": {
                "command": format!("{await_database}; {}", if_new(migration)),
                "depends_on": after("db", "service_started"),
            },
            "app": {
                "command": format!("{}; {REDIS}", if_new(start)),
                "depends_on": after("migrate", "service_completed_successfully"),
                "restart": "always",
            },
        });
        let keys = "mixed_versions = false
            start_timeout = '20s'
            clients = 'app'
            role.db.port = 6379
            role.app.port = 6379
            client.redis = { read = 'GET {key}', write = 'SET {key} {value}' }";

        let machine = composed(Rights::Own, services, keys)?;
        machine.add_image("redis", "old.tar");
        Some(machine)
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn upgrade_migrates_while_only_the_database_runs_and_quotes_what_fails() {
        let line =
            "run kv.toml --baseline old.tar --faults none --time-limit 3s --extend 90s --rate 100 --seed 1";
        let Some(machine) = released("if redis-cli -e -h app ping; then exit 1; fi", "true") else { return };
        machine.run(0, line);

        let failure = "echo unknown column >&2; exit 1";
        for (migration, start) in [(failure, "true"), ("true", failure)] {
            let machine = released(migration, start).unwrap();
            machine.run(1, line);
            assert_has(&machine.dir.verdict().reason, &["unknown column"]);
        }
    }
}
