//! Verdicts and outputs of recorded runs. No test here starts a process, so each gives the same result on every machine.
//! `README.md` says how to add a recording.

mod judged;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read;

use checker::RunOutcome::{self, Infrastructure, Unknown, Valid, Violation};
use expect_test::expect_file;
use flate2::read::GzDecoder;

use crate::judged::{FOLDER, Judged};

/// Each recording with its outcome, and with all its failures: the kind, and then `violation` or the reason of the doubt or excuse.
/// `open` is followed by a reason for which the ledger has open entries.
const RECORDINGS: &[(&str, RunOutcome, &[&str])] = &[
    ("correct-cluster", Valid, &[]),
    ("empty-log", Valid, &[]),
    // Violations.
    ("lost-write", Violation, &["nonlinearizable violation"]),
    (
        "lost-update",
        Violation,
        &["G-single violation", "causality-violation violation", "lost-update violation"],
    ),
    ("wrong-bytes", Violation, &["wrong-bytes violation"]),
    ("two-leaders", Violation, &["two-leaders violation", "open idle"]),
    ("exit-at-restart", Violation, &["crash violation", "restart-failed violation", "open blocked"]),
    ("outage-after-crash", Violation, &["crash violation", "not-recovered crash", "open blocked"]),
    ("panic-at-stop", Violation, &["crash violation", "open idle", "open too-few"]),
    ("aborted-child", Violation, &["crash violation", "open idle"]),
    ("two-panics", Violation, &["crash violation", "forbidden-log violation", "open blocked"]),
    ("hang-after-restart", Violation, &["not-recovered violation", "open blocked"]),
    ("hung-follower", Violation, &["unresponsive violation", "open blocked"]),
    ("unhealthy-node", Violation, &["unhealthy violation", "open idle"]),
    (
        "unavailable",
        Violation,
        &[
            "slow-recovery violation",
            "unavailable violation",
            "untested untested",
            "open idle",
            "open too-few",
            "open untested",
        ],
    ),
    ("failed-assertion", Violation, &["assertion-failed:index-matches-log violation"]),
    (
        "final-fails",
        Violation,
        &["command-failed:final violation", "command-failed:run fault", "open blocked"],
    ),
    ("wrong-data-after-long-outage", Violation, &["command-failed:run violation", "open failed-fast"]),
    ("crash-test-late-fsync", Violation, &["nonlinearizable violation"]),
    // Excuses.
    ("inconclusive-test", Valid, &["command-failed:run inconclusive"]),
    ("worker-backs-off", Valid, &["command-failed:run long-outage"]),
    ("stale-pool", Valid, &["command-failed:run connection", "command-failed:run fault"]),
    ("status-1-at-stop", Valid, &["exit stop-signal"]),
    ("watchdog-after-pause", Valid, &["crash watchdog"]),
    ("exit-at-disk-error", Valid, &["exit fault", "forbidden-log fault"]),
    ("crash-test-strict-disk", Valid, &["nonlinearizable strict-disk"]),
    ("crash-test-torn-write", Valid, &["torn-write-refusal torn-write"]),
    // Doubts.
    ("panic-with-restart-always", Unknown, &["exit restart", "panic panic"]),
    ("loss-seen-once", Unknown, &["command-failed:run fault", "command-failed:run not-repeated"]),
    (
        "command-hangs",
        Unknown,
        &["command-hangs no-answer", "untested untested", "open idle", "open unanswered", "open untested"],
    ),
    ("broken-follower", Unknown, &["unanswered-read no-answer", "open unanswered"]),
    ("missing-log", Unknown, &["unsearched-log no-answer", "open unanswered"]),
    (
        "setup-fails",
        Infrastructure,
        &[
            "command-failed:setup not-started",
            "open broken",
            "open idle",
            "open too-few",
            "open undecided",
            "open unfinished",
            "open unmet",
            "open unseen",
        ],
    ),
    ("crash-test-first-start", Unknown, &["crash first-start"]),
    // Open requirements.
    ("too-few-operations", Unknown, &["open too-few"]),
    ("fault-misses-data", Unknown, &["untested untested", "open missing-fault"]),
    ("no-failover", Unknown, &["open idle", "open too-few", "open unmet"]),
    ("no-value-returned", Unknown, &["open unmet"]),
    ("commands-meet-no-fault", Unknown, &["open too-few", "open unmet"]),
    ("lock-never-free", Unknown, &["open idle"]),
    ("no-increment", Unknown, &["open unmet"]),
    (
        "too-few-descriptors",
        Infrastructure,
        &["open broken", "open too-few", "open undecided", "open unfinished", "open unseen"],
    ),
    ("killed-run", Unknown, &["open too-few", "open unfinished", "open unseen"]),
];

/// The recordings whose terminal output, JUnit file and `failure.md` are compared.
const WITH_OUTPUTS: [&str; 12] = [
    "correct-cluster",
    "lost-write",
    "lost-update",
    "two-panics",
    "hang-after-restart",
    "final-fails",
    "crash-test-late-fsync",
    "stale-pool",
    "loss-seen-once",
    "setup-fails",
    "too-few-operations",
    "killed-run",
];

#[test]
fn each_recording_has_its_outcome_and_its_failures() {
    let mut wrong = Vec::new();
    for (name, outcome, failures) in RECORDINGS {
        let judged = Judged::recording(name);
        let expected = BTreeSet::from_iter(failures.iter().copied().map(str::to_owned));

        let mut found = judged.failures();
        found.extend(judged.lacks().iter().map(|lack| format!("open {lack}")));
        if judged.outcome() != *outcome || found != expected {
            wrong.push(format!("{name}: {:?} with {found:?}", judged.outcome()));
        }
    }
    assert!(wrong.is_empty(), "these differ from the table:\n{}", wrong.join("\n"));
}

#[test]
fn each_verdict_gives_its_reasons() {
    let described =
        RECORDINGS.iter().map(|(name, ..)| format!("== {name}\n{}", Judged::recording(name).reasons()));
    expect_file![format!("{FOLDER}/verdicts.txt")].assert_eq(&Vec::from_iter(described).join("\n"));
}

#[test]
fn terminal_junit_and_failure_record_are_as_stored() {
    for name in WITH_OUTPUTS {
        expect_file![format!("{FOLDER}/outputs/{name}.txt")].assert_eq(&Judged::recording(name).outputs());
    }
}

#[test]
fn each_recording_is_in_the_table_and_names_no_folder_of_a_machine() {
    for entry in fs::read_dir(format!("{FOLDER}/runs")).unwrap() {
        let archive = entry.unwrap().path();
        assert!(
            RECORDINGS.iter().any(|(name, ..)| archive.ends_with(format!("{name}.tar.gz"))),
            "{archive:?}"
        );

        let mut bytes = Vec::new();
        GzDecoder::new(File::open(&archive).unwrap()).read_to_end(&mut bytes).unwrap();
        let text = String::from_utf8_lossy(&bytes);
        for folder in ["/home/", "/root/", "/tmp/", "/dev/shm/"] {
            assert!(!text.contains(folder), "{archive:?} names {folder}");
        }
    }
}
