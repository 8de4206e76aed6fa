//! A container changes no kernel setting of the machine, and leaves no secret in a run. The server is `contained.py`.

use serde_json::json;

use crate::common::assert_has;
use crate::machine::{CLIENT, Machine, Rights};

const RUN: &str = "run kv.toml --time-limit 1s --extend 90s --rate 200 --faults none --seed 1";

/// It only asks for permissions, and writes nothing.
const INSPECTION: &str = r#"
import fcntl, os

mounts = [line.split()[4] for line in open("/proc/self/mountinfo")]
settings = ["/proc/sys/kernel/core_pattern", "/proc/sysrq-trigger", "/proc/irq/default_smp_affinity", "/sys/power/state"]
print("writable files:", [path for path in settings if os.access(path, os.W_OK)])

kernel = [path for path in [*mounts, "/sys", "/proc/sys"] if path.startswith(("/sys", "/proc/sys")) and os.path.exists(path)]
print("writable mounts:", [path for path in kernel if not os.statvfs(path).f_flag & os.ST_RDONLY])
print("unmasked:", [path for path in ["/proc/keys", "/proc/interrupts", "/sys/firmware"] if os.path.exists(path) and path not in mounts])

# NS_GET_USERNS is refused if the mounts belong to an outer user namespace, in which this process has no capabilities.
try:
    fcntl.ioctl(os.open("/proc/self/ns/mnt", os.O_RDONLY), 0xB701)
except PermissionError:
    print("cannot remount")
"#;

fn with_python() -> Option<Machine> {
    if !Rights::Own.are_available() {
        return None;
    }
    let machine = Machine::with_empty_cache(Rights::Own);
    machine.dir.write("contained.py", include_str!("contained.py"));
    machine.add_image("python", "python.tar");
    Some(machine)
}

#[test]
fn node_and_its_commands_cannot_change_the_kernel() {
    let Some(machine) = with_python() else { return };
    let keys = r#"
        name    = "kv"
        image   = "python.tar"
        nodes   = 1
        port    = 80
        volumes = ["/data"]
        files   = { "/srv/contained.py" = "contained.py", "/srv/ask.py" = "ask.py" }
        command = ["sh", "-ec", "python3 /srv/ask.py; exec python3 /srv/contained.py /data"]
        init    = ["python3", "/srv/ask.py"]
        election_timeout = "300ms""#;
    machine.dir.write("kv.toml", &format!("{keys}{CLIENT}"));
    machine.dir.write("ask.py", INSPECTION);

    machine.run(0, RUN);

    for log in ["nodes/n1/stdout.log", "init.log"] {
        assert_has(
            &machine.dir.read(&format!("store/latest/{log}")),
            &["writable files: []", "writable mounts: []", "unmasked: []", "cannot remount"],
        );
    }
}

/// The forbidden line is found by its secret, and one password is a word of the history.
#[test]
fn failed_run_has_no_password_of_a_compose_file_and_keeps_its_verdict() {
    let Some(machine) = with_python() else { return };
    let script = r#"echo "$DSN $JAVA_OPTS $0 $(cat /run/secrets/token)"; exec python3 /contained.py /data"#;
    let project = json!({
        "name": "kv",
        "secrets": { "token": { "file": "token.txt" } },
        "services": { "db": {
            "image": "python.tar",
            "command": ["sh", "-c", script, "--password=made-up-option"],
            "environment": { "DSN": "app:made-up-login@tcp(db:3306)/kv", "JAVA_OPTS": "-Xmx1g -Ddb.password=invoke" },
            "ports": [{ "target": 80 }],
            "secrets": [{ "source": "token" }],
            "volumes": [
                { "type": "bind", "source": machine.dir.join("contained.py"), "target": "/contained.py" },
                { "type": "volume", "target": "/data" },
            ],
        } },
    });
    let keys =
        "name = 'kv'\ncompose = 'compose.json'\nelection_timeout = '300ms'\nforbidden_log = ['up-login']";
    machine.dir.write("kv.toml", &format!("{keys}{CLIENT}"));
    machine.dir.write("compose.json", &project.to_string());
    machine.dir.write("token.txt", "made-up-first\nmade-up-last\n");

    let printed = machine.run(1, RUN);

    let line = "app:[removed]@tcp(db:3306)/kv -Xmx1g -Ddb.password=[removed] --password=[removed] [removed]";
    assert_has(&machine.dir.read("store/latest/nodes/db1/stdout.log"), &[&format!("{line}\n[removed]\n")]);
    assert_has(&machine.dir.read("store/latest/report.html"), &["app:[removed]@tcp"]);
    assert!(!printed.contains("made-up"), "{printed}");
    machine.dir.bash(0, "! find store -type f -exec zcat -f {} + | grep -a made-up");

    assert_has(&machine.run(1, "check store/latest"), &["app:[removed]@tcp"]);
}
