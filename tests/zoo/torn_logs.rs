//! Servers that other tests expect to survive power failures. A power failure only seldom leaves zeros at the end of a log, so
//! these tests append them before every restart.

use crate::common::{ROOT, assert_has};
use crate::images::with_image;
use crate::machine::{Machine, Rights};

/// Its first argument is the log, which a first start does not find. The others start the server.
const TEAR: &str = r#"set -eu
[ ! -e "$1" ] || { printf '\0\0\0\0\0\0\0\0' >> "$1"; echo "the log is torn"; }
shift
exec "$@"
"#;

/// A run with `kill` ends with a restart of all nodes, which directly follows acknowledged writes.
const KILLS: &str = "--faults kill --time-limit 2s --extend 90s --rate 100 --vary bursts --seed 1";

/// Replaces a part of a description so that it calls `tear.sh`, and expects a valid run. Returns the output of the first node.
#[track_caller]
fn survives(machine: &Machine, description: &str, part: &str, replacement: &str) -> String {
    machine.dir.write("tear.sh", TEAR);
    machine.dir.write(description, &machine.dir.read(description).replacen(part, replacement, 1));

    machine.run(0, &format!("run {description} {KILLS}"));

    let output = machine.dir.read("store/latest/nodes/n1/stdout.log");
    assert_has(&output, &["the log is torn"]);
    output
}

#[test]
fn redis_in_an_image_gets_its_log_repaired() {
    let Some(machine) = with_image(Rights::User, "redis") else { return };
    let with_script =
        machine.dir.read("redis.toml").replacen("files = {", "files = { '/tear.sh' = 'tear.sh',", 1);
    machine.dir.write("redis.toml", &with_script);

    // Redis 7 has split the log into several files.
    let tear_either = "'sh', '/tear.sh', '{data}/appendonly.aof',
                       'sh', '/tear.sh', '{data}/appendonlydir/appendonly.aof.1.incr.aof', 'bash',";
    let output = survives(&machine, "redis.toml", "\"bash\",", tear_either);

    assert_has(&output, &["Successfully truncated AOF"]);
}

/// A run would show the loss only if this record is an acknowledged write that is read afterwards.
#[test]
fn store_keeps_the_record_before_the_zeros() {
    let machine = Machine::new(Rights::Own, "", "");
    let script = "
import os, store
def start(): return store.Node(1, ['unused'], store.OPTIONS | {'--data': '.'})
for key in 'ab':
    node = start()
    node.store(key, (1, 1, 'value'))
    os.write(node.journal, bytes(8))
print('keys:', *start().versions)";
    machine.dir.write("restarts.py", script);

    assert_has(&machine.dir.bash(0, "python3 -B restarts.py"), &["keys: a b"]);
}

#[test]
fn example_store_cuts_off_the_zeros() {
    if !Rights::Own.are_available() {
        return;
    }
    let machine = Machine::without_server(Rights::Own);
    machine.dir.bash(0, &format!("cp -r '{ROOT}'/examples/python-kv/. ."));

    // Nothing is served while the primary is down, so a cluster would need kills that happen to hit another node.
    machine.dir.write("sync.toml", &machine.dir.read("sync.toml").replace("nodes   = 3", "nodes = 1"));

    survives(&machine, "sync.toml", "\"python3\",", "'sh', 'tear.sh', '{data}/log', 'python3',");
}
