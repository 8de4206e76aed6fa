//! Faults count only if they reach the server, and limits of their mechanisms are not held against it.

use checker::RunOutcome;
use history::RunEvent;

use crate::common::{Folder, assert_has, has};

const RUN: &str = "run elusive.toml --workload set --time-limit 2s --rate 200 --concurrency 4 --seed 2";
const DISKS: &str = "disks (FUSE)";

/// A folder with the server `elusive.py` and its description.
fn server(switches: &str) -> Folder {
    let switches = Vec::from_iter(switches.split(' ').map(|switch| format!("{switch:?}"))).join(", ");
    let description = format!(
        r#"name = "elusive"
nodes = 1
port = 8001
election_timeout = "200ms"
command = ["python3", "elusive.py", "{{ip}}", "{{port}}", "{{data}}", {switches}]
forbidden_log = ["fatal error"]

[client.http]
add = {{ send = "POST /", body = "{{value}}" }}
elements = {{ send = "GET /" }}
"#
    );

    let dir = Folder::new();
    dir.write("elusive.py", include_str!("../clients/elusive.py"));
    dir.write("elusive.toml", &description);
    dir
}

/// The reason of a run that ends with this exit code.
fn reason(code: i32, switches: &str, options: &str) -> String {
    let dir = server(switches);
    dir.run(code, &format!("{RUN} {options}"));
    dir.verdict().reason
}

#[test]
fn disk_faults_do_not_count_if_the_data_is_beside_the_disk() {
    if !has(DISKS) {
        return;
    }
    let dir = server("beside");
    let output = dir.run(3, &format!("{RUN} --faults power,power@acked,slow-disk"));
    let names = ["`power`", "`power@acked`", "`slow-disk`", "{data}", "while `wal.log` changed outside it"];
    assert_has(&dir.verdict().reason, &names);
    assert!(!output.contains("faults had an effect"), "the load was extended for them: {output}");

    let with_log = reason(3, "beside request-log", "--faults power --extend 0");
    assert_has(&with_log, &["neither fsynced nor read `requests.txt`", "`wal.log`"]);
}

#[test]
fn scratch_does_not_hide_data_beside_the_disk() {
    if !has(DISKS) {
        return;
    }
    let dir = server("beside request-log");
    dir.write("elusive.toml", &format!("scratch = ['{{dir}}/*.log']\n{}", dir.read("elusive.toml")));

    dir.run(3, &format!("{RUN} --faults slow-disk --extend 0"));
    assert_has(&dir.verdict().reason, &["`wal.log`", "and not in `scratch`"]);
}

#[test]
fn pattern_that_matches_no_written_file_is_named() {
    if has(DISKS) {
        assert_has(&reason(3, "usual", "--faults disk-error:sst$ --extend 0"), &["wrote only `wal.log`"]);
    }
}

#[test]
fn server_with_attributes_and_more_files_than_descriptors_is_valid() {
    if has(DISKS) {
        let line = format!("ulimit -n 512; $0 {RUN} --faults slow-disk --extend 60s");
        server("many-files attributes").bash(0, &line);
    }
}

#[test]
fn calls_that_the_simulated_disk_lacks_are_named() {
    if has(DISKS) {
        assert_has(&reason(5, "tmpfile", "--faults power --extend 0"), &["simulated disk", "O_TMPFILE"]);
    }
}

#[test]
fn loss_after_syncfs_is_a_doubt() {
    if has(DISKS) {
        assert_has(&reason(3, "syncfs", "--faults power@acked"), &["`syncfs`", "lost"]);
    }
}

#[test]
fn clock_counts_only_if_the_server_below_a_supervisor_reads_it() {
    let dir = server("supervised reads-time");
    dir.judged(RunOutcome::Valid, &format!("{RUN} --faults clock"));

    let unread = reason(3, "supervised", "--faults clock --extend 0");
    assert_has(&unread, &["`clock`", "no process that listens for clients read the simulated wall clock"]);
}

#[test]
fn clock_does_not_count_if_a_process_beside_the_server_lacks_it() {
    let lacking = reason(3, "reads-time clockless-helper", "--faults clock --extend 0");
    assert_has(&lacking, &["`clock`", "on n1, `cat` has the clocks of the machine"]);
}

#[test]
fn slow_death_after_a_memory_limit_is_not_a_crash() {
    for switches in ["dies-slowly", "dies-slowly supervised no-respawn"] {
        let dir = server(switches);
        dir.run(0, &format!("{RUN} --faults memory-limit"));
        let is_restart = |event: &RunEvent| matches!(event, RunEvent::Started { generation: 1, .. });
        assert!(dir.events().iter().any(is_restart), "{switches}");
    }
}

#[test]
fn partition_does_not_count_if_nodes_share_a_file() {
    if has("network namespaces (switch)") {
        let dir = server("shared");
        dir.write("elusive.toml", &dir.read("elusive.toml").replace("nodes = 1", "nodes = 2"));
        dir.run(3, &format!("{RUN} --faults partition --extend 0"));
        assert_has(&dir.verdict().reason, &["`partition`", "sent each other nothing"]);
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn rename_without_an_fsync_of_its_directory_is_lost_and_named() {
        if !has(DISKS) {
            return;
        }
        let lost = reason(1, "renames", "--faults power@acked --extend 60s");
        assert_has(&lost, &["undid changes of `wal.log`", "got no fsync"]);

        let dir = server("renames");
        let output =
            dir.run(1, "crashes elusive.toml --workload set --faults power --time-limit 1s --fail-fast");
        assert_has(&output.split_whitespace().collect::<Vec<_>>().join(" "), &["loses unsynced data and"]);
    }
}
