//! A test machine with little disk space.

use std::process::Command;

use crate::common::{Folder, assert_has, is_available};
use crate::logs::server_after;

const RUN: &str = "$0 run kv.toml --out small --faults none --time-limit 3s --extend 0 --rate 20";

/// Runs a line of bash with a file system of its own at `small`; `None` if the machine does not allow that.
fn with_disk(dir: &Folder, options: &str, code: i32, line: &str) -> Option<String> {
    let mount = format!("mkdir -p small && mount -t tmpfs -o {options} tmpfs small");
    let probe = Command::new("unshare").args(["-rm", "sh", "-c", &mount]).current_dir(dir.path()).output();
    let can_mount = is_available(probe.is_ok_and(|probe| probe.status.success()), "no mount namespaces");
    can_mount.then(|| dir.bash(code, &format!("unshare -rm bash -c '{mount}; {line}' $0")))
}

#[test]
fn error_is_infrastructure_only_if_the_disk_has_little_room() {
    let script = "{ await_load; fallocate -l 3G segment; } &";
    let dir = server_after(script, "forbidden_log = ['fallocate']");

    let Some(text) = with_disk(&dir, "size=40m", 5, RUN) else { return };
    assert_has(&text, &["node n1 failed for lack of disk space: only 39 MiB are free"]);

    let text = with_disk(&dir, "size=2g", 1, RUN).unwrap();
    assert_has(&text, &["No space left on device"]);
}

#[test]
fn crash_without_inodes_is_infrastructure_and_no_report_is_named() {
    let dir = server_after("{ await_load; touch $(seq 200); kill -ABRT $$; } &", "");

    let Some(text) = with_disk(&dir, "size=2g,nr_inodes=100", 5, RUN) else { return };
    assert_has(&text, &["INFRASTRUCTURE", " inodes and "]);
    assert!(!text.contains("\nreport "), "{text}");
}

#[test]
fn full_disk_does_not_hide_an_earlier_violation() {
    let script = "echo ERROR checksum; { await_load; sleep 0.3; cat /dev/zero >other; } &";
    let dir = server_after(script, "forbidden_log = ['ERROR']");

    let Some(text) = with_disk(&dir, "size=40m", 1, RUN) else { return };
    assert_has(&text, &["ERROR checksum"]);
}

#[test]
fn campaign_stops_at_a_full_disk_and_continues_with_space() {
    // The working directory is small/night/runs/CELL/RUN/nodes/n1.
    let script = "small=../../../../../..; mkdir $small/once && fallocate -l 30M $small/other";
    let dir = server_after(script, "");
    let cell =
        "{ target = 'kv.toml', faults = 'none', time-limit = '1s', options = { extend = '60s', rate = 20 } }";
    dir.write("campaign.toml", &format!("cells = [{cell}]"));

    let campaign =
        "$0 campaign --config campaign.toml --seeds 2 --date 2027-01-01 --jobs 1 --out small/night";
    let Some(text) = with_disk(&dir, "size=40m", 0, &format!("{campaign}; rm small/other; {campaign}"))
    else {
        return;
    };
    assert_has(&text, &["Stopped only ", "2 not run"]);
}
