//! A shakedown with too few descriptors or threads, or too little memory.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use rustix::process::{Signal, getuid};

use crate::common::{Folder, assert_has, has, signal, wait_for};
use crate::logs::server_after;

const RUN: &str = "run raft --nodes 1 --faults none --workload register --time-limit 60s --extend 0";

/// Lowers a limit of shakedown alone, once its load has begun. Returns what it has printed.
fn limited_under_load(dir: &Folder, options: &str, limit: &str) -> String {
    let await_load =
        r#"until grep -qs '"load"' store/*/nemesis.jsonl; do kill -0 $! || exit 9; sleep 0.05; done"#;
    dir.bash(5, &format!("$0 {RUN} {options} & {await_load}; prlimit --pid $! {limit}; wait $!"))
}

#[test]
fn too_many_clients_for_the_descriptors_accuse_no_node() {
    for net in
        ["links", "switch"].into_iter().filter(|net| *net == "links" || has("network namespaces (switch)"))
    {
        let dir = Folder::new();
        let text = dir.bash(5, &format!("ulimit -n 200; $0 {RUN} --net {net} --concurrency 400 --rate 4000"));
        assert_has(&text, &["INFRASTRUCTURE", "shakedown ran out of file descriptors"]);

        assert!(!dir.latest().dir.join("failure.md").exists(), "{text}");
        assert_has(&dir.run(5, "check store/latest"), &["shakedown ran out of file descriptors"]);
    }
}

#[test]
fn included_server_is_not_started_with_too_few_descriptors_for_its_clients() {
    let text = Folder::new().bash(5, "ulimit -n 100; $0 crashes raft");
    assert_has(&text, &["`raft` needs at least 192 file descriptors"]);
}

#[test]
fn server_that_runs_out_of_descriptors_has_failed_by_itself() {
    let script = "{ await_load; echo 'ERROR Too many open files (os error 24)'; } &";
    let dir = server_after(script, "forbidden_log = ['ERROR']");

    let text = dir.run(1, "run kv.toml --faults none --time-limit 1s --rate 50");
    assert!(!text.contains("shakedown ran out of"), "{text}");
}

#[test]
fn failed_allocation_ends_the_run_with_its_cause_and_leaves_no_node() {
    let dir = Folder::new();
    let text = limited_under_load(&dir, "--rate 0", "--as=1000000 --data=1000000");
    assert_has(&text, &["shakedown ran out of "]);

    let run = dir.partial_run().unwrap_or_else(|| dir.latest());
    let (events, _) = history::read_run_events(&run.nemesis()).unwrap();
    let node = events.iter().find_map(|event| match event {
        history::RunEvent::Started { pid, .. } => Some(format!("/proc/{pid}")),
        _ => None,
    });
    let node = node.unwrap();
    wait_for("the end of the node", || (!fs::exists(&node).unwrap()).then_some(()));

    assert_has(&dir.run(5, &format!("check {}", run.dir.display())), &["shakedown ran out of "]);
}

#[test]
fn run_without_threads_ends_with_its_cause() {
    let dir = Folder::new();
    fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o777)).unwrap();

    // The limit does not hold for root, and another user may not be able to reach the program.
    let user = if getuid().is_root() { "setpriv --reuid 65534 --regid 65534 --clear-groups" } else { "" };
    let text = dir.bash(5, &format!("exec 3<$0; {user} prlimit --nproc=1 /proc/self/fd/3 {RUN}"));

    assert_has(&text, &["shakedown ran out of threads and processes"]);
    assert!(!text.contains("panicked"), "{text}");
}

#[test]
fn killed_run_leaves_no_link_in_the_temporary_folder() {
    let dir = server_after("", "");
    let temporary = tempfile::tempdir_in("/tmp").unwrap();
    let entries = || fs::read_dir(&temporary).unwrap().count();

    let store = "long".repeat(20);
    let mut command = dir.command(&format!("run kv.toml --faults none --time-limit 60s --out {store}"));
    let mut run = command.env("TMPDIR", temporary.path()).spawn().unwrap();
    let has_started = |run: fs::DirEntry| run.path().join("nodes/n1/started").exists();
    wait_for("the node", || fs::read_dir(dir.join(&store)).ok()?.flatten().any(has_started).then_some(()));
    assert_eq!(entries(), 1);

    signal(&run, Signal::KILL);
    run.wait().unwrap();
    wait_for("the removal of the link", || (entries() == 0).then_some(()));
}
