//! Compares what a container sees with what it sees under a real engine. `probe.sh` prints the facts.

use std::collections::BTreeMap;

use expect_test::expect_file;
use serde_json::json;

use crate::common::{Folder, has_server, is_available};
use crate::images::with_image;
use crate::machine::{Machine, Rights};

/// The facts that differ under Podman, and why.
const DIFFERENCES: [(&str, &str); 6] = [
    ("/.dockerenv exists", "Docker creates it: daemon/initlayer in moby"),
    ("change to the own account", "under an engine that entrypoint would be root, which may"),
    ("is process 1", "a stated limit"),
    ("names of localhost", "Docker's lines: libnetwork/etchosts in moby"),
    ("owner of /etc", "a stated limit"),
    ("variables", "Podman adds `container` and `TERM`; those that shakedown adds are documented"),
];

/// A machine with `redis.tar` and the probe, and what that prints in a node.
fn probed(rights: Rights) -> Option<(Machine, String)> {
    let machine = with_image(rights, "redis")?;
    machine.dir.write("probe.sh", include_str!("probe.sh"));

    let service = json!({
        "image": "redis.tar",
        "hostname": "zk1.test",
        "entrypoint": ["sh", "-c", "/probe.sh; exec redis-server > /dev/null"],
        "volumes": [{ "type": "bind", "source": "probe.sh", "target": "/probe.sh", "read_only": true }],
    });
    machine.dir.write("compose.json", &json!({ "services": { "db": service } }).to_string());
    machine.dir.write("probe.toml", "name = 'probe'\ncompose = 'compose.json'\nrole.db.port = 6379\nworkload.w = { inside = true, run = ['id'] }");
    machine.run(0, "run probe.toml --faults none --time-limit 200ms --rate 5");

    let printed = machine.dir.read("store/latest/nodes/db1/stdout.log");
    Some((machine, printed))
}

#[test]
fn container_sees_the_same_with_any_rights() {
    for (_, printed) in [Rights::Own, Rights::User].into_iter().filter_map(probed) {
        expect_file!["probe.txt"].assert_eq(&printed);
    }
}

#[test]
#[ignore = "part of `cargo xtask nightly`"]
fn container_sees_what_it_sees_under_podman() {
    let is_root = is_available(rustix::process::geteuid().is_root(), "Podman needs root here");
    if !is_root || !has_server("podman", "podman") || !has_server("runc", "runc") {
        return;
    }
    let Some((machine, ours)) = probed(Rights::Own) else { return };

    // It gets a store of its own, and no network. A CI container may lack systemd, and the right to raise limits.
    let store = Folder::new();
    let podman = format!(
        "podman --root {0}/root --runroot {0}/run --storage-driver vfs --cgroup-manager cgroupfs --events-backend none --runtime runc",
        store.path().display()
    );
    let script = format!(
        "image=$({podman} pull -q docker-archive:redis.tar) && {podman} run --rm --pull never --network none --http-proxy=false \
         --ulimit nofile=1024 --ulimit nproc=4096 --hostname zk1.test --user redis --volume $PWD/probe.sh:/probe.sh:ro \
         --entrypoint /probe.sh $image > theirs"
    );
    machine.dir.bash(0, &script);
    let theirs = machine.dir.read("theirs");

    let facts = BTreeMap::from_iter(ours.lines().filter_map(|line| line.split_once(": ")));
    let differing = facts.into_iter().filter(|(fact, value)| !theirs.contains(&format!("{fact}: {value}\n")));
    assert_eq!(
        Vec::from_iter(differing.map(|(fact, _)| fact)),
        DIFFERENCES.map(|(fact, _)| fact),
        "{ours}\n{theirs}"
    );
}
