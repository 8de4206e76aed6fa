//! Nodes from container images of etcd, Redis and PostgreSQL, which `examples/images/build.py` makes of installed files.
//!
//! Their entrypoints call `chown` and change the account if they start as root, as those of the usual images do.

use std::process::Command;

use checker::RunOutcome;
use serde_json::Value;

use crate::common::{ROOT, assert_has, has_server, is_available};
use crate::machine::{Machine, Rights, WITHOUT_FAULTS};

/// The load goes on after its time limit until it has covered its faults. Bursts let the operations of a fast server overlap.
const DENSE: &str = "--extend 90s --rate 100 --vary bursts --nemesis-interval fixed:1s --seed 1";
/// After a pause, Debian's etcd has a real stale read: `etcd-20418`.
const ETCD_FAULTS: &str = "kill,partition,power";
/// A single node has no peer to be partitioned from.
const NODE_FAULTS: &str = "kill,pause,power";

const FILES: [(&str, &str); 5] = [
    ("etcd.toml", include_str!("images/etcd.toml")),
    ("redis.toml", include_str!("images/redis.toml")),
    ("postgres.toml", include_str!("images/postgres.toml")),
    ("postgres.py", include_str!("images/postgres.py")),
    ("schema.sql", include_str!("images/schema.sql")),
];

/// A machine with `SERVER.toml` and `SERVER.tar`, unless the test has to be skipped.
pub(crate) fn with_image(rights: Rights, server: &str) -> Option<Machine> {
    let is_installed = match server {
        "etcd" => has_server("etcd", "etcd-server"),
        "redis" => has_server("redis-server", "redis-server"),
        _ => has_server("postgres", "postgresql"),
    };
    if !is_installed || !rights.are_available_with_disks() {
        return None;
    }

    let machine = Machine::with_empty_cache(rights);
    for (name, text) in FILES {
        machine.dir.write(name, text);
    }
    machine.dir.copy(format!("{ROOT}/targets/systems/redis/node.sh"));
    machine.add_image(server, &format!("{server}.tar"));
    Some(machine)
}

/// The digest that the newest run has recorded for an image.
fn recorded_id(machine: &Machine, name: &str) -> String {
    let run: Value = serde_json::from_str(&machine.dir.read("store/latest/run.json")).unwrap();
    run["images"][name].as_str().unwrap_or_else(|| panic!("{name} is not in {}", run["images"])).to_owned()
}

#[track_caller]
fn assert_valid_with(machine: &Machine, faults: &str) {
    let verdict = machine.dir.verdict();
    assert_eq!(verdict.outcome, RunOutcome::Valid, "{}", verdict.reason);
    for fault in faults.split(',') {
        let is_verified = verdict.faults.iter().any(|tally| tally.kind == fault && tally.evidenced > 0);
        assert!(is_verified, "{fault} is not verified in {:?}", verdict.faults);
    }
}

fn survives(rights: Rights, server: &str, faults: &str, timing: &str) {
    let Some(machine) = with_image(rights, server) else { return };
    machine.run(0, &format!("run {server}.toml {timing} --faults {faults}"));
    assert_valid_with(&machine, faults);
}

#[test]
fn redis_of_an_ordinary_user_is_valid_under_faults() {
    survives(Rights::User, "redis", NODE_FAULTS, &format!("--time-limit 5s {DENSE}"));
}

#[test]
fn image_without_the_server_is_refused() {
    let Some(machine) = with_image(Rights::Own, "redis") else { return };
    assert_has(&machine.run(2, "run etcd --image redis.tar"), &["redis.tar", "etcd", "PATH"]);
}

#[test]
fn rerun_uses_the_recorded_image_until_it_is_pruned() {
    let Some(machine) = with_image(Rights::User, "redis") else { return };
    machine.run(0, &format!("run redis.toml {WITHOUT_FAULTS}"));
    let first = recorded_id(&machine, "redis.tar");

    machine.add_image("redis", "newer.tar");
    std::fs::rename(machine.dir.join("newer.tar"), machine.dir.join("redis.tar")).unwrap();
    machine.run(0, "rerun store/latest");
    assert_eq!(recorded_id(&machine, "redis.tar"), first);

    assert_has(&machine.run(0, "prune --older-than 1d"), &["cached: 1 image", "removed: 0 images"]);
    assert_has(&machine.run(0, "prune --older-than 1ms --dry-run"), &["surplus: 1 image"]);
    assert_has(&machine.run(0, "prune --older-than 1ms"), &["removed: 1 image"]);

    assert_has(&machine.run(0, "rerun store/latest"), &["the cache no longer has the image"]);
    assert_ne!(recorded_id(&machine, "redis.tar"), first);
}

#[test]
fn images_are_refused_without_namespaces() {
    let Some(machine) = with_image(Rights::Container, "redis") else { return };
    assert_has(&machine.run(5, "run redis.toml"), &["images need namespaces", "a plain `command`"]);
    assert!(!machine.dir.join("store").exists(), "nothing was started");
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn etcd_is_valid_under_faults() {
        for rights in [Rights::Own, Rights::User] {
            survives(rights, "etcd", ETCD_FAULTS, &format!("--time-limit 6s {DENSE}"));
        }
    }

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn redis_with_own_rights_is_valid_under_faults() {
        survives(Rights::Own, "redis", NODE_FAULTS, &format!("--time-limit 5s {DENSE}"));
    }

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn postgres_is_valid_under_faults() {
        // Its recovery takes seconds, so it would never serve between faults that are a second apart.
        let timing = "--time-limit 15s --extend 90s --rate 60 --vary bursts --concurrency 6 --nemesis-interval fixed:5s --seed 1";
        for rights in [Rights::Own, Rights::User] {
            survives(rights, "postgres", NODE_FAULTS, timing);
        }
    }

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn etcd_without_fsync_loses_writes_at_power_failures() {
        let Some(machine) = with_image(Rights::User, "etcd") else { return };

        // A single node can recover from its peers, but the run ends with a power failure of all nodes.
        let run = "run etcd.toml --setting no-fsync --time-limit 3s --extend 5s --rate 100 --seed 1";
        machine.run(1, &format!("{run} --faults power@acked"));
        assert_eq!(machine.dir.verdict().outcome, RunOutcome::Violation);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn redis_ends_leases_early_when_its_clock_jumps() {
        let Some(machine) = with_image(Rights::User, "redis") else { return };
        let run = "run redis.toml --setting no-log --workload lease --time-limit 2m --fail-fast --seed 2";
        let text = machine.run(1, &format!("{run} --faults clock --nemesis-interval fixed:2s"));
        assert_has(&machine.dir.verdict().reason, &["lease"]);
        assert!(!text.contains("crashed"), "{text}");
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn data_outside_volumes_makes_disk_faults_missing() {
        let Some(machine) = with_image(Rights::User, "etcd") else { return };
        machine.run(
            3,
            &format!("run etcd.toml --setting no-volume --nodes 1 --time-limit 3s {DENSE} --faults power"),
        );
        assert_eq!(machine.missing_faults(), ["power"]);
        assert_has(&machine.dir.verdict().reason, &["/tmp/etcd"]);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn built_in_and_shipped_targets_take_their_server_from_an_image() {
        for server in ["etcd", "postgres", "redis"] {
            let Some(machine) = with_image(Rights::User, server) else { continue };
            machine.run(
                0,
                &format!("run {server} --image {server}.tar --nodes 1 --time-limit 3s {DENSE} --faults kill"),
            );
            assert_valid_with(&machine, "kill");
            assert!(recorded_id(&machine, &format!("{server}.tar")).starts_with("sha256:"));
        }
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn upgrade_restarts_nodes_into_another_image() {
        let Some(machine) = with_image(Rights::User, "etcd") else { return };
        machine.add_image("etcd", "newer.tar");
        machine.run(
            0,
            &format!("run etcd.toml --time-limit 5s {DENSE} --faults upgrade --upgrade-to newer.tar"),
        );
        assert_valid_with(&machine, "upgrade");
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn sweep_starts_the_image_from_crash_states() {
        let Some(machine) = with_image(Rights::User, "redis") else { return };
        machine.run(0, "crashes redis.toml --time-limit 500ms --budget 10m --seed 1 --jobs 1 --states 32");
        assert_eq!(machine.dir.verdict().outcome, RunOutcome::Valid);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn archive_of_skopeo_with_zstd_layers_runs() {
        if !is_available(Command::new("skopeo").output().is_ok(), "skopeo not found (install skopeo)") {
            return;
        }
        let Some(machine) = with_image(Rights::Own, "redis") else { return };

        let copy = "skopeo --insecure-policy copy --dest-compress-format zstd docker-archive:redis.tar oci-archive:oci.tar:7";
        machine.dir.bash(0, &format!("timeout 5m {copy} && rm redis.tar"));
        machine.run(0, &format!("run redis.toml --image oci.tar:7 {WITHOUT_FAULTS}"));
        assert!(recorded_id(&machine, "oci.tar:7").starts_with("sha256:"));
    }
}
