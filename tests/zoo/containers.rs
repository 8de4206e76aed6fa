//! What a node finds in its container, and what it can change outside. The server is `contained.py` in an image with Python.

use history::RunEvent;
use serde_json::{Value, json};

use crate::common::assert_has;
use crate::machine::{CLIENT, Machine, Rights, WITHOUT_FAULTS};

const SHORT: &str = "--time-limit 3s --extend 90s --seed 1";

const SERVER: &str = r#"
image   = "python.tar"
command = ["python3", "/srv/contained.py", "{data}"]
files   = { "/srv/contained.py" = "contained.py" }
volumes = ["/var/lib/kv"]
port    = 80
"#;

fn with_python(rights: Rights) -> Option<Machine> {
    if !rights.are_available_with_disks() {
        return None;
    }
    let machine = Machine::with_empty_cache(rights);
    machine.dir.write("contained.py", include_str!("contained.py"));
    machine.add_image("python", "python.tar");
    Some(machine)
}

fn describe(machine: &Machine, keys: &str) {
    machine.dir.write("kv.toml", &format!("name = 'kv'\nelection_timeout = '300ms'\n{keys}\n{CLIENT}"));
}

#[test]
fn container_has_its_own_names_processes_and_low_ports() {
    let Some(machine) = with_python(Rights::User) else { return };
    let inspect = r#"
import os, socket
open("/dev/null", "w").close()
programs = [open("/proc/" + pid + "/cmdline").read() for pid in os.listdir("/proc") if pid.isdigit()]
open("{state}/key", "w").write("of init")
print("name", socket.gethostname(), "of", os.getuid())
print("other is", socket.gethostbyname("other1") == socket.gethostbyname("other") == "{other.ip}")
print("servers", sum(program.startswith("python3\0/srv/") for program in programs))
print("disks", len(set(line.split()[2] for line in open("/proc/self/mountinfo") if "fuse.shakedown" in line)))
"#;
    let keys = format!(
        r#"clients = "kv"
        [role.other]{SERVER}
        [role.kv]{SERVER}
        user  = "1234"
        after = ["other"]
        ready = "http://{{ip}}:80/"
        init  = ["python3", "-c", '''{inspect}''']
        logs  = ["/srv/output/*.txt"]
        env   = {{ ALSO_WRITES = "/srv/output/requests.txt /var/log/kv/kv.log /opt/kv/logs/gc.log /tmp/hsperfdata_kv/1 /tmp/sessions" }}
        scratch = ["/tmp/sess*"]
        status  = {{ ask = ["python3", "-c", "print(open('{{state}}/key').read(), open('/etc/hostname').read())"], leader = "kv1" }}"#
    );
    describe(&machine, &keys);

    machine.run(0, &format!("run kv.toml {SHORT} --rate 100 --vary bursts --faults power"));

    assert_has(
        &machine.dir.read("store/latest/init-kv.log"),
        &["name kv1 of 1234", "other is True", "servers 1", "disks 1"],
    );
    assert_eq!(machine.dir.read("store/latest/state/key"), "of init");
    assert_eq!(machine.missing_faults(), [""; 0]);
    assert_has(&machine.dir.verdict().reason, &["taken to hold no data", "`/var/log/kv/kv.log`"]);
    assert!(machine.dir.events().iter().any(|event| matches!(event, RunEvent::Leader { node: Some(_), .. })));
    assert!(machine.dir.join("store/latest/nodes/kv1/logs/srv/output").is_dir());
}

#[test]
fn entrypoint_that_needs_a_second_account_gets_advice() {
    let Some(machine) = with_python(Rights::Own) else { return };
    describe(
        &machine,
        "image = 'python.tar'\nnodes = 1\nport = 80\ncommand = ['sh', '-ec', 'chown 999 /tmp; sleep 60']",
    );
    assert_has(&machine.run(5, "run kv.toml"), &["Invalid argument", "in `user`"]);
}

/// A server and a service that holds a template. Both have the volume `state`, in which the commands count their calls.
fn composed(also_writes: &str) -> Option<Machine> {
    let machine = with_python(Rights::User)?;
    let driver = r#"#!/bin/sh
echo $$ >> /state/calls
until python3 -c "import urllib.request as u; u.urlopen('http://db/k=1', timeout=2)"; do sleep 1; done
"#;
    machine.dir.write("tests/main/parallel_driver_write", driver);

    // Python compiles its modules at their first use, and the first fault would come before the first request.
    machine.dir.write("tests/main/first_write", driver);
    machine.dir.write("conf/settings", "text of the source\n");

    let bind = |source: &str, target: &str| json!({ "type": "bind", "source": machine.dir.join(source), "target": target });
    let volume = |name: &str, target: &str| json!({ "type": "volume", "source": name, "target": target });
    let project: Value = json!({
        "name": "kv",
        "services": {
            "db": {
                "image": "python.tar",
                "command": ["sh", "-ec", "echo changed > /conf/settings; exec python3 /contained.py /data"],
                "environment": { "DB_PASSWORD": "hunter-two", "ALSO_WRITES": also_writes, "CHECKPOINTS": "" },
                "healthcheck": { "test": ["CMD", "python3", "-c", "import socket; socket.create_connection(('db', 80))"] },
                "volumes": [bind("contained.py", "/contained.py"), bind("conf", "/conf"), bind("absent", "/data"), volume("state", "/state")],
            },
            "tester": {
                "image": "python.tar",
                "command": ["sh", "-c", r#""$ANTITHESIS_STOP_FAULTS" 0 || exit; echo '{"antithesis_setup": "complete"}' >> $ANTITHESIS_OUTPUT_DIR/sdk.jsonl; exec sleep infinity"#],
                "depends_on": { "db": { "condition": "service_healthy" } },
                "volumes": [bind("tests", "/opt/antithesis/test/v1"), volume("state", "/state")],
            },
        },
        "volumes": { "state": { "name": "kv_state" } },
    });
    machine.dir.write("compose.json", &project.to_string());
    machine.dir.write("kv.toml", "name = 'kv'\ncompose = 'compose.json'\nelection_timeout = '300ms'");
    Some(machine)
}

#[test]
fn template_of_a_service_runs_and_no_source_or_secret_is_touched() {
    let Some(machine) = composed("") else { return };
    machine.run(0, &format!("run kv.toml {SHORT} --rate 3 --faults kill,power"));
    assert_eq!(machine.missing_faults(), [""; 0]);

    let starts = |name: &str| {
        let events = machine.dir.events().into_iter();
        events.filter(|event| matches!(event, RunEvent::Started { node, .. } if node.0 == name)).count()
    };
    assert!(starts("db1") > 1 && starts("tester1") == 1);

    assert_eq!(machine.dir.read("conf/settings"), "text of the source\n");
    assert!(!machine.dir.join("absent").exists());
    assert_has(&machine.dir.read("store/latest/nodes/db1/stdout.log"), &["started with [removed]"]);
    machine.dir.bash(0, "! find store -type f -exec zcat -f {} + | grep -a -e hunter-two -e 'text of the source' -e 'class Registers'");
}

#[test]
fn plain_program_finds_nodes_by_name_and_starts_beside_its_description() {
    if !Rights::User.are_available() {
        return;
    }
    let machine = Machine::new(Rights::User, "", "");
    let start = "import runpy, socket, sys\nassert socket.gethostbyname('n1') == sys.argv[2]\nrunpy.run_path('store.py', run_name='__main__')";
    machine.dir.write("project/__main__.py", start);
    let description = machine.dir.read("store.toml").replace("'store.py'", "'-B', '-m', 'project'");

    machine.dir.write("store.toml", &description);
    assert_has(&machine.run(5, "run store.toml --nodes 1"), &["workdir = \"{here}\""]);

    machine.dir.write("store.toml", &format!("workdir = '{{here}}'\n{description}"));
    machine.run(0, &format!("run store.toml --nodes 1 {WITHOUT_FAULTS}"));
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn image_is_copied_where_the_layers_would_be_on_an_overlay() {
        let Some(machine) = with_python(Rights::Own) else { return };
        describe(&machine, &format!("nodes = 1{SERVER}"));

        let layers = crate::common::Folder::new();
        let path = layers.path().display();
        let inside = format!(
            "mount -t tmpfs none {path} && mkdir {path}/{{lower,upper,work,home}} && \
             mount -t overlay overlay -o lowerdir={path}/lower,upperdir={path}/upper,workdir={path}/work {path}/home && \
             export XDG_DATA_HOME={path}/home && TMPDIR=$XDG_DATA_HOME $0 doctor kv.toml && $0 run kv.toml {WITHOUT_FAULTS}"
        );
        let text = machine.dir.bash(0, &format!("unshare --map-root-user --mount bash -c '{inside}' $0"));
        assert_has(&text, &["containers", "VALID"]);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn data_among_the_logs_makes_disk_faults_missing() {
        let Some(machine) = composed("/var/log/index/keys") else { return };
        let text = machine.run(3, &format!("run kv.toml {SHORT} --rate 3 --faults power"));

        assert_eq!(machine.missing_faults(), ["power"]);
        assert!(!text.contains("/state/calls"), "{text}");
        assert_has(&machine.dir.verdict().reason, &["role `db`", "the folder `/var/log/index`"]);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn service_that_ends_during_the_load_has_crashed_only_if_it_is_meant_to_stay() {
        let Some(machine) = composed("") else { return };
        let mut project: Value = serde_json::from_str(&machine.dir.read("compose.json")).unwrap();
        project["services"]["report"] = json!({
            "image": "python.tar",
            "command": ["sh", "-c", "until [ -e /state/calls ]; do sleep 0.1; done"],
            "volumes": [{ "type": "volume", "source": "state", "target": "/state" }],
        });
        machine.dir.write("compose.json", &project.to_string());

        let run = "run kv.toml --time-limit 3s --rate 3 --faults none --seed 1";
        assert_has(&machine.run(5, run), &["report1 exited with status 0", "`once = true`"]);

        machine.dir.write("kv.toml", &format!("{}\nrole.report.once = false", machine.dir.read("kv.toml")));
        assert_has(&machine.run(1, run), &["report1"]);
    }
}
