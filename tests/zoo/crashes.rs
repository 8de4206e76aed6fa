//! `shakedown crashes` on `journal.py`: each habit that could cause a false alarm, and each bug that could be
//! missed. Sweeps end after a number of states, so a busy machine only makes them slower.

use std::fs;
use std::process::Command;

use checker::RunOutcome;
use formats::crash_test::{CrashFinding, Cut, Stop, Sweep};
use internal::crash::{Call, Crash, Survival};
use judge::incident::{Doubt, Excuse, Standing};

use crate::common::{Folder, assert_has, ended, has};
use crate::machine::{CLIENT, Machine, Rights};

const SWEEP: &str = "crashes journal.toml --time-limit 500ms --budget 10m --seed 1";
/// Enough for a valid sweep, and for every class of a server that only appends.
const FEW_STATES: &str = "--jobs 1 --states 18";
const MORE_STATES: &str = "--jobs 1 --states 32";
const UNTIL_FOUND: &str = "--jobs 1 --states 500 --fail-fast";

const COMPACTION: &str = "operations.compact = 'GET /compact'";
const POWER: &str = "faults = ['kill', 'power']";
const SECTOR_BYTES: usize = 512;

/// A machine with a description of `journal.py`.
struct Journal(Machine);

impl Journal {
    /// `None` if this machine has no simulated disks. `keys` are added to the description.
    fn new(switches: &str, keys: &[&str]) -> Option<Self> {
        Self::with_rights(Rights::Own, switches, keys)
    }

    fn with_rights(rights: Rights, switches: &str, keys: &[&str]) -> Option<Self> {
        let journal = rights.are_available_with_disks().then(|| Self(Machine::without_server(rights)))?;
        journal.0.dir.write("journal.py", include_str!("journal.py"));
        journal.build("server", "", switches);
        journal.describe(keys);
        Some(journal)
    }

    /// Writes a launch script, which gets the address and the data directory.
    fn build(&self, name: &str, set_up: &str, switches: &str) {
        // An imported module is compiled only once.
        let script = format!(
            "#!/bin/sh
             {set_up}
             export PYTHONPATH={}
             exec python3 -S -c 'import journal; journal.main()' \"$@\" {switches}",
            self.0.dir.path().display()
        );
        self.0.dir.write(name, &script);
    }

    fn describe(&self, keys: &[&str]) {
        // The `python3` of a version manager is a script that takes longer than the server.
        let description = format!(
            "name = 'journal'
             command = ['./server', '{{ip}}', '{{data}}']
             path = ['/usr/bin']
             port = 8001
             nodes = 1
             request_timeout = '10s'
             forbidden_log = ['Traceback']
             {}{CLIENT}",
            keys.join("\n")
        );
        self.0.dir.write("journal.toml", &description);
    }

    #[track_caller]
    fn sweep(&self, code: i32, options: &str) -> Sweep {
        self.0.run(code, &format!("{SWEEP} {options}"));
        latest_sweep(&self.0.dir)
    }

    /// A sweep in which no state fails, not even one of the first start.
    #[track_caller]
    fn passes(&self, options: &str) -> Sweep {
        let sweep = self.sweep(0, options);
        assert_eq!(sweep.findings, []);
        sweep
    }

    #[track_caller]
    fn violation(&self, options: &str) -> CrashFinding {
        self.sweep(1, &format!("{UNTIL_FOUND} {options}")).findings.remove(0)
    }

    /// A sweep that tries no state, for a reason with these fragments.
    #[track_caller]
    fn refuses(&self, code: i32, reason: &[&str]) {
        assert_eq!(self.sweep(code, FEW_STATES).total(|row| row.states), 0);
        assert_has(&self.0.dir.verdict().reason, reason);
    }

    fn kept_journal(&self, finding: &CrashFinding) -> Vec<u8> {
        fs::read(self.0.dir.latest().dir.join(&finding.directory).join("nodes/n1/data/journal")).unwrap()
    }
}

fn latest_sweep(dir: &Folder) -> Sweep {
    serde_json::from_str(&dir.read("store/latest/crashes.json")).unwrap()
}

#[track_caller]
fn cut(finding: &CrashFinding) -> &Cut {
    finding.cut.as_ref().unwrap_or_else(|| panic!("no crash state has shown {finding:?}"))
}

fn tried_crashes(sweep: &Sweep) -> Vec<Crash> {
    sweep.crashes.iter().filter(|row| row.classes_tried > 0).map(|row| row.crash).collect()
}

#[test]
fn correct_server_of_an_ordinary_user_survives_the_strictest_disk() {
    let keys = [POWER, COMPACTION, "ready = 'log: serving'"];
    let Some(journal) = Journal::with_rights(Rights::User, "", &keys) else { return };
    let sweep = journal.passes("--disk strict --jobs 2 --states 40");

    let steps = Vec::from_iter(sweep.steps.iter().map(|step| step.name.as_str()));
    assert_eq!(steps[..4], ["first start", "load", "operation `compact`", "orderly restart"]);
    for crash in [Crash::Kill, Crash::Lost, Crash::Torn, Crash::StrictNames] {
        assert!(tried_crashes(&sweep).contains(&crash), "{crash} is not in {sweep:?}");
    }

    let tried = sweep.total(|row| row.classes_tried);
    let classes = sweep.total(|row| row.classes);
    assert_has(&journal.0.dir.verdict().reason, &[&format!("{tried} of {classes} kinds")]);
    assert!(!journal.0.dir.join("store/latest/jobs").exists());
}

#[test]
fn value_that_was_read_before_the_cut_must_survive() {
    let Some(journal) = Journal::new("dirty-read", &[]) else { return };
    assert_eq!(cut(&journal.violation("")).crash, Crash::Kill);
}

#[test]
fn acknowledgement_between_two_calls_belongs_to_the_earlier_state() {
    let Some(journal) = Journal::new("late-write", &[]) else { return };
    assert_eq!(cut(&journal.violation("")).crash, Crash::Kill);
}

#[test]
fn buffer_that_only_an_orderly_stop_writes_is_a_violation() {
    let Some(journal) = Journal::new("buffered", &[]) else { return };
    assert_eq!(journal.violation("").anomaly.kind, "nonlinearizable");
}

#[test]
fn late_fsync_is_a_violation_only_with_power() {
    let Some(journal) = Journal::new("late-fsync", &[]) else { return };
    assert_eq!(tried_crashes(&journal.passes(FEW_STATES)), [Crash::Kill]);

    let finding = journal.violation("--faults power");
    assert!(cut(&finding).crash.is_power_failure());
}

#[test]
fn unused_data_directory_is_not_valid() {
    let Some(journal) = Journal::new("data-beside", &[]) else { return };
    journal.refuses(3, &["`journal`", "{data}"]);
}

/// Each `init` puts a new key at this path. The next start locks the data with it, and later ones need the same key.
fn locked(switches: &str, key: &str) -> Option<Journal> {
    let variables = format!("env = {{ KEY = '{key}', DATA = '{{data}}' }}");
    let init = r#"init = ['sh', '-c', 'echo $$ > "$KEY"; rm -f "$DATA/key"']"#;
    let journal = Journal::new("", &[&variables, init, COMPACTION])?;

    let unlock = r#"[ -s "$2/key" ] || [ ! -s "$KEY" ] || cat "$KEY" > "$2/key"
        [ ! -s "$2/key" ] || cmp -s "$2/key" "$KEY" || { echo wrong key; exit 7; }"#;
    journal.build("server", unlock, switches);
    Some(journal)
}

#[test]
fn each_state_begins_with_the_key_of_its_recording() {
    let Some(journal) = locked("", "{state}/key") else { return };
    let sweep = journal.passes(MORE_STATES);
    assert!(sweep.first_start_states > 0);
}

#[test]
fn failure_after_init_has_overwritten_a_key_is_a_doubt() {
    let Some(journal) = locked("", "{dir}/operators-key") else { return };
    journal.sweep(3, MORE_STATES);
    assert_has(&journal.0.dir.verdict().reason, &["`nodes/n1/operators-key`", "{state}"]);
}

#[test]
fn key_in_any_folder_that_the_description_names_is_watched() {
    let elsewhere = tempfile::tempdir().unwrap();
    let key = elsewhere.path().join("operators-key");
    let Some(journal) = locked("", key.to_str().unwrap()) else { return };

    journal.sweep(3, MORE_STATES);
    assert_has(&journal.0.dir.verdict().reason, &["operators-key`", "{state}"]);
}

#[test]
fn init_that_refuses_and_empties_its_key_accuses_no_server() {
    let variables = "env = { KEY = '{state}/key', DATA = '{data}' }";
    let init = r#"init = ['sh', '-c', '( [ ! -s "$DATA/key" ] && echo $$ | tee "$DATA/key" ) > "$KEY"']"#;
    let Some(journal) = Journal::new("", &[variables, init]) else { return };
    journal.build("server", r#"[ ! -s "$2/key" ] || cmp -s "$2/key" "$KEY" || exit 7"#, "");

    let sweep = journal.sweep(3, FEW_STATES);
    assert_eq!(sweep.findings[0].standing, Standing::Doubt(Doubt::FirstStart));
    assert_has(&sweep.remarks.concat(), &["`{state}/key`"]);
}

#[test]
fn server_that_recovers_from_elsewhere_is_not_valid() {
    let Some(journal) = Journal::new("copy-elsewhere", &[]) else { return };
    journal.sweep(3, FEW_STATES);
    assert_has(&journal.0.dir.verdict().reason, &["{data}"]);
}

#[test]
fn damage_that_shows_at_the_second_start_is_found() {
    let Some(journal) = Journal::new("keeps-torn", &[POWER]) else { return };
    let finding = journal.violation("");

    assert!(cut(&finding).crash.is_power_failure());
    assert_eq!(finding.second_crash, Some(Crash::Kill));
    assert!(finding.has_failing_data);
}

/// Writes three files without an fsync, and needs the last one.
const UNSYNCED_IDENTITY: &str = r#"
if not os.path.exists(sys.argv[2] + "/identity"):
    for name in ["hint", "server.lock", "identity"]:
        with open(f"{sys.argv[2]}/{name}", "w") as file:
            file.write("7")
if not os.path.getsize(sys.argv[2] + "/identity"):
    print("the identity is empty", flush=True)
    sys.exit("INFO no proxy for hint")
"#;

#[test]
fn file_that_the_server_names_comes_before_other_damage() {
    let Some(journal) = Journal::new("", &[POWER]) else { return };
    journal.0.dir.write("journal.py", &[include_str!("journal.py"), UNSYNCED_IDENTITY].concat());

    let finding = journal.violation("");
    let damaged = Vec::from_iter(cut(&finding).damaged.iter().map(|file| (&*file.path, file.is_named)));
    assert_eq!(damaged[..2], [("identity", true), ("hint", false)]);
    assert!(damaged.iter().all(|(path, _)| *path != "server.lock"));
    assert_has(&finding.anomaly.explanation, &["the identity is empty"]);

    let markdown = journal.0.dir.read("store/latest/failure.md");
    assert_has(
        &markdown,
        &["the identity is empty", "`identity` of n1 lost written data; the server names it"],
    );
    assert_eq!(markdown.matches("`hint`").count(), 1, "{markdown}");
}

#[test]
fn loss_after_an_orderly_stop_is_not_attributed_to_a_crash() {
    let Some(journal) = Journal::new("third-start", &[]) else { return };
    let finding = journal.violation("");
    assert_eq!(finding.cut, None);
    assert_has(&finding.circumstances, &["after an orderly stop"]);
}

#[test]
fn failure_of_the_orderly_restart_is_not_replaced_by_one_after_a_crash() {
    let Some(journal) = Journal::new("", &[]) else { return };
    journal.build("server", r#"[ ! -s "$2/journal" ] || { echo cannot load the journal; exit 7; }"#, "");

    let finding = journal.sweep(1, FEW_STATES).findings.remove(0);
    assert_eq!((finding.stop, finding.cut), (Some(Stop::Orderly), None));
    assert!(finding.states > 1, "no crash state has failed like it");
}

#[test]
fn loss_after_syncfs_is_a_doubt_for_an_ordinary_user() {
    let Some(journal) = Journal::with_rights(Rights::User, "syncfs", &[POWER]) else { return };
    let findings = journal.sweep(3, FEW_STATES).findings;

    assert!(!findings.is_empty());
    assert!(findings.iter().all(|one| one.standing == Standing::Doubt(Doubt::UnseenSync)), "{findings:?}");
}

#[test]
fn try_notices_a_server_that_dies_of_its_stop_signal() {
    let Some(journal) = Journal::new("", &[]) else { return };
    assert!(!journal.0.run(0, "try journal.toml").contains("stop signal"));

    let without_handler = include_str!("journal.py").replace("signal.signal(signal.SIGTERM,", "(");
    journal.0.dir.write("journal.py", &without_handler);
    assert_has(&journal.0.run(0, "try journal.toml"), &["n1 dies of its stop signal (signal 15)"]);
}

#[test]
fn replay_must_equal_the_real_directory() {
    let Some(journal) = Journal::new("bypass", &[]) else { return };
    journal.refuses(5, &["differs from its data directory in `unseen`"]);
}

#[test]
fn machine_without_fuse_is_refused_with_the_fix() {
    let Some(journal) = Journal::with_rights(Rights::Container, "", &[]) else { return };
    assert_has(&journal.0.run(5, SWEEP), &["/dev/fuse", "shakedown doctor"]);
}

#[test]
fn finding_is_reproduced_without_shakedown() {
    let Some(journal) = Journal::new("removes-first", &[POWER, COMPACTION]) else { return };
    let dir = &journal.0.dir;
    let finding = journal.violation("");
    assert_has(&dir.read("store/latest/junit.xml"), &["<failure", "the journal is missing"]);
    assert_has(&dir.read("store/latest/failure.md"), &["`remove journal`", "`rename compacted -> journal`"]);

    let Cut { crash, operations, .. } = cut(&finding);
    let next = operations.iter().position(|operation| operation.survival == Survival::NotReached).unwrap();
    assert_eq!(*crash, Crash::Kill);
    assert_eq!([operations[next - 1].call, operations[next].call], [Call::Remove, Call::Rename]);

    fs::rename(dir.latest().dir.join(&finding.directory), dir.join("sent finding")).unwrap();
    fs::remove_dir_all(dir.join("store")).unwrap();
    assert_has(&dir.read("sent finding/README.txt"), &["sh start.sh", "remove journal"]);

    // Another build changes only a copy of the data.
    let start = || {
        let mut command = Command::new("timeout");
        command.args(["10m", "sh"]).arg(dir.join("sent finding/start.sh"));
        command
    };
    dir.write("other", "#!/bin/sh\nmv \"$2/compacted\" \"$2/journal\"");
    ended(0, &start().env("SERVER", dir.join("other")).output().unwrap());
    assert_has(&ended(1, &start().output().unwrap()), &["the journal is missing"]);
}

#[test]
fn raft_cluster_survives_a_crash_of_all_nodes() {
    if has("disks (FUSE)") {
        let dir = Folder::in_memory();
        dir.run(0, &format!("crashes raft --nodes 3 --time-limit 1s --budget 10m --seed 1 {FEW_STATES}"));

        let sweep = latest_sweep(&dir);
        let steps: String = sweep.steps.iter().map(|step| step.name.as_str()).collect();
        assert_has(&steps, &["leader change", "catch-up"]);
        assert_eq!(sweep.findings, []);
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn message_that_the_next_write_brings_back_is_not_called_lost() {
        let Some(journal) = Journal::new("", &[]) else { return };
        journal.0.dir.write("waiting.py", include_str!("waiting.py"));
        journal.0.dir.write(
            "journal.toml",
            "name = 'waiting'
             command = ['python3', '-S', 'waiting.py', '{ip}', '{data}']
             client = ['python3', '-S', 'waiting.py', '{ip}']
             port = 8001
             nodes = 1
             request_timeout = '10s'
             start_timeout = '10s'",
        );

        let finding = journal.violation("--workload message-queue");
        assert_eq!(finding.anomaly.title, "stale read");
        assert_has(&finding.anomaly.explanation, &["only after further writes"]);
        assert_has(&finding.circumstances, &["died of its stop signal"]);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn write_that_fails_after_the_cut_may_be_in_the_state() {
        let Some(journal) = Journal::new("rolls-back", &[]) else { return };
        assert!(journal.passes(MORE_STATES).operations.fail > 0);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn unsynced_name_is_lost_only_on_a_strict_disk() {
        let Some(journal) = Journal::new("no-directory-fsync", &[POWER, COMPACTION]) else { return };
        assert!(journal.passes(FEW_STATES).crashes.iter().all(|row| !row.crash.is_strict()));
        assert_eq!(journal.violation("--disk strict").anomaly.kind, "nonlinearizable");
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn mapped_data_is_tested_only_by_power_failures() {
        let Some(journal) = Journal::new("mapped", &[]) else { return };
        journal.refuses(3, &["`journal` through shared mappings", "--faults power"]);

        let sweep = journal.passes(&format!("{FEW_STATES} --faults power"));
        assert!(tried_crashes(&sweep).contains(&Crash::Kept));
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn file_beside_the_data_is_refused_unless_it_is_scratch() {
        let Some(journal) = Journal::new("counter-beside mapped-counter", &[]) else { return };
        journal.refuses(3, &["`counter` outside {data}", "`scratch`"]);

        journal.describe(&["scratch = ['counter', 'data/counter']"]);
        journal.passes(FEW_STATES);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn finding_starts_with_its_copy_of_the_state() {
        let Some(journal) = locked("removes-first", "{state}/key") else { return };
        let finding = journal.violation("");
        let finding = journal.0.dir.latest().dir.join(finding.directory);

        journal.0.dir.write("other", "#!/bin/sh\ntest -s \"$KEY\"");
        let mut start = Command::new("sh");
        start.arg(finding.join("start.sh")).env("SERVER", journal.0.dir.join("other"));
        ended(0, &start.output().unwrap());
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn files_of_a_set_up_command_count_as_saved() {
        let Some(journal) = Journal::new("", &[POWER]) else { return };
        let set_up = r#"[ -e "$2/format" ] || { echo 1 > "$2/format"; sync --file-system "$2"; }"#;
        journal.build("server", set_up, "formatted");
        journal.passes(FEW_STATES);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn refusal_of_a_pid_file_counts_unless_the_pid_is_in_use() {
        let Some(journal) = Journal::new("", &[]) else { return };
        let lock =
            |pid: u32| format!("[ -s $2/lock.pid ] && exit 1; echo {pid} > $2/lock.pid; rm $2/lock.pid");

        journal.build("server", &lock(std::process::id()), "");
        assert_has(&journal.passes(MORE_STATES).remarks.concat(), &["pid file"]);

        // Above `PID_MAX_LIMIT`.
        journal.build("server", &lock(1 << 23), "");
        assert_eq!(journal.violation("").anomaly.kind, "crash");
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn part_of_one_write_is_not_the_result_of_a_kill() {
        let Some(journal) = Journal::new("blocks", &[POWER]) else { return };
        let sweep = journal.sweep(1, MORE_STATES);

        let weakest = sweep.findings.iter().map(|finding| cut(finding).crash).min();
        assert_eq!(weakest, Some(Crash::Kept));
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn state_has_the_path_address_and_metadata_of_its_recording() {
        let Some(journal) = Journal::new("identity", &[]) else { return };
        journal.passes(MORE_STATES);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn failure_of_the_first_start_is_a_doubt_unless_the_option_decides() {
        let Some(journal) = Journal::new("fragile-format", &[]) else { return };
        let standings =
            |code| Vec::from_iter(journal.sweep(code, FEW_STATES).findings.iter().map(|one| one.standing));

        assert_eq!(standings(3), [Standing::Doubt(Doubt::FirstStart)]);
        assert_has(&journal.0.dir.verdict().reason, &["--first-start=false"]);

        journal.describe(&["crashes.options = ['--first-start=false']"]);
        assert_eq!(standings(0), [Standing::Excused(Excuse::FirstStart)]);
        assert_has(&journal.violation("--first-start").anomaly.explanation, &["unknown format"]);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn init_runs_again_only_before_the_first_acknowledged_write() {
        let init = "init = ['python3', '-S', 'create.py', 'http://{ip}:8001/create']";
        let Some(journal) = Journal::new("table drops-table", &[init, COMPACTION]) else { return };
        journal.0.dir.write("create.py", "import sys, urllib.request\nurllib.request.urlopen(sys.argv[1])");

        // Without `init` the states of the first start would fail, and with it those of the compaction would pass.
        let sweep = journal.sweep(1, FEW_STATES);
        assert!(sweep.first_start_states > 0);
        assert!(sweep.findings.iter().all(|finding| cut(finding).step == "operation `compact`"), "{sweep:?}");
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn refusal_of_a_torn_write_can_be_allowed() {
        let Some(journal) = Journal::new("refuses-torn", &[POWER]) else { return };
        assert_eq!(journal.violation("").anomaly.kind, "torn-write-refusal");

        journal.describe(&[POWER, "crashes.allow_torn_write_refusal = true"]);
        let finding = journal.sweep(0, FEW_STATES).findings.remove(0);
        assert_eq!(finding.standing, Standing::Excused(Excuse::TornWrite));

        let last_written = journal.kept_journal(&finding).iter().rposition(|byte| *byte != 0).unwrap();
        assert_eq!((last_written + 1) % SECTOR_BYTES, 0);

        // The allowance covers no other exit.
        journal.build("server", "", "refuses-torn removes-first");
        journal.describe(&[POWER, COMPACTION, "crashes.allow_torn_write_refusal = true"]);
        assert_eq!(journal.violation("").anomaly.kind, "crash");
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn slow_recovery_gets_the_full_time_limit() {
        let Some(journal) = Journal::new("slow-recovery", &[COMPACTION]) else { return };
        journal.passes(FEW_STATES);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn silent_state_is_followed_by_others() {
        let keys = [COMPACTION, "crashes.start_timeout = '5s'"];
        let Some(journal) = Journal::new("dead-after-compaction", &keys) else { return };
        let sweep = journal.sweep(1, FEW_STATES);

        let finding = &sweep.findings[0];
        assert!(finding.anomaly.kind == "not-recovered" && finding.was_repeated, "{finding:?}");
        assert_eq!(sweep.total(|row| row.states), 18);
        assert!(sweep.waiting_ms > 0);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn failure_after_the_orderly_stop_does_not_hide_that_of_a_crash() {
        let Some(journal) = Journal::new("third-start removes-first", &[COMPACTION]) else { return };
        let findings = journal.sweep(1, MORE_STATES).findings;
        assert!(findings.iter().any(|finding| finding.anomaly.kind == "crash"), "{findings:?}");
        assert!(findings.iter().any(|finding| finding.anomaly.kind == "nonlinearizable"), "{findings:?}");
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn recording_has_a_size_limit() {
        let Some(journal) = Journal::new("flood", &[COMPACTION]) else { return };
        journal.refuses(5, &["exceeds its limit of 512 MiB", "--time-limit"]);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn server_that_runs_once_per_machine_gets_one_job() {
        let Some(journal) = Journal::new("single-instance", &[]) else { return };
        let sweep = journal.passes("--jobs 2 --states 18");
        assert_eq!(sweep.jobs, 1);
        assert_has(&sweep.remarks.concat(), &["Only one job ran"]);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn failure_of_a_second_start_is_confirmed_from_its_own_data() {
        let Some(journal) = Journal::new("rare-damage", &[COMPACTION]) else { return };
        let finding = journal.violation("");
        assert!(finding.was_repeated && finding.second_crash.is_some(), "{finding:?}");
        assert!(journal.0.dir.latest().dir.join(&finding.directory).join("nodes/n1/data/broken").exists());
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn exploration_lists_failures_of_a_strict_disk_apart_unless_that_was_asked_for() {
        let Some(journal) = Journal::new("no-directory-fsync", &[POWER, COMPACTION]) else { return };
        let explored =
            r#"--jobs 1 --states 60 --campaign={"name":"night","page":"index.html","explores":true}"#;

        let findings = journal.sweep(0, explored).findings;
        assert!(
            !findings.is_empty()
                && findings.iter().all(|finding| finding.standing == Standing::Excused(Excuse::StrictDisk))
        );
        assert_has(&journal.0.dir.read("store/latest/report.html"), &["need a disk less orderly than ext4"]);
        journal.sweep(1, &format!("{explored} --disk strict --fail-fast"));
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn rerun_records_a_repaired_build() {
        let Some(journal) = Journal::new("removes-first", &[COMPACTION]) else { return };
        assert_eq!(journal.sweep(1, FEW_STATES).findings.len(), 1);

        journal.build("repaired", "", "");
        journal.0.run(0, "rerun store/latest --binary ./repaired");
        assert_eq!(journal.0.dir.verdict().outcome, RunOutcome::Valid);
        assert_eq!(latest_sweep(&journal.0.dir).findings, []);
    }

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    #[cfg(feature = "mutants")]
    fn snapshot_that_is_stored_before_its_index_is_found() {
        if has("disks (FUSE)") {
            let dir = Folder::in_memory();
            dir.run(1, &format!("crashes raft --mutant E12 --budget 10m --seed 1 {UNTIL_FOUND}"));
            assert!(latest_sweep(&dir).findings[0].was_repeated);
        }
    }
}
