//! `shakedown crashes` on `journal.py`: each habit that could cause a false alarm, and each bug that could be
//! missed. Sweeps end after a number of states, so a busy machine only makes them slower.

mod long;

use std::fs;
use std::process::Command;

use checker::RunOutcome;
use internal::crash::{Call, Crash, Survival};
use judge::crash_test::{CrashFinding, Cut, Stop, Sweep};
use judge::incident::{Doubt, Excuse, Standing};

use crate::common::{Folder, assert_has, ended, has};
use crate::machine::{CLIENT, Machine, Rights, WITHOUT_FAULTS};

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
        let description = format!(
            "name = 'journal'
             command = ['./server', '{{ip}}', '{{data}}']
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

const EMPTYING_INIT: &str =
    r#"init = ['sh', '-c', '( [ ! -s "$DATA/key" ] && echo $$ | tee "$DATA/key" ) > "$KEY"']"#;
const NEEDS_KEY: &str = r#"[ ! -s "$2/key" ] || cmp -s "$2/key" "$KEY" || exit 7"#;

#[test]
fn init_that_refuses_and_empties_its_key_accuses_no_server() {
    let variables = "env = { KEY = '{state}/key', DATA = '{data}' }";
    let Some(journal) = Journal::new("", &[variables, EMPTYING_INIT]) else { return };
    journal.build("server", NEEDS_KEY, "");

    let sweep = journal.sweep(3, FEW_STATES);
    assert_eq!(sweep.findings[0].standing, Standing::Doubt(Doubt::FirstStart));
    assert_has(&sweep.remarks.concat(), &["`{state}/key`"]);
}

#[test]
fn log_of_the_job_is_no_file_of_the_set_up() {
    // Through `init`, the log grows at the same moments as a key would change.
    let variables = "env = { KEY = '{state}/key', DATA = '{data}', LOG = '{here}/job.log' }";
    let init = EMPTYING_INIT.replace("'( [", r#"'echo $$ >> "$LOG"; ( ["#);
    let Some(journal) = Journal::new("", &[variables, &init]) else { return };
    journal.build("server", NEEDS_KEY, "");

    for (log, doubt) in [("other.log", Doubt::Untested), ("job.log", Doubt::FirstStart)] {
        journal.0.dir.bash(3, &format!("exec >>{log}; $0 {SWEEP} {FEW_STATES} >/dev/null; exit"));
        assert_eq!(latest_sweep(&journal.0.dir).findings[0].standing, Standing::Doubt(doubt));
    }
}

#[test]
fn server_that_recovers_from_elsewhere_is_not_valid() {
    let Some(journal) = Journal::new("copy-elsewhere", &[]) else { return };
    journal.sweep(3, FEW_STATES);
    assert_has(&journal.0.dir.verdict().reason, &["{data}"]);
}

#[test]
fn data_of_an_earlier_test_is_named_and_accuses_no_server() {
    let Some(journal) = Journal::new("copy-elsewhere", &[]) else { return };
    journal.0.run(0, &format!("run journal.toml --workload register {WITHOUT_FAULTS}"));
    journal.refuses(5, &["the system has old data"]);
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
    let refusal = r#"! grep -qs 'k[0-9]=' "$2/journal" || { echo cannot load the journal; exit 7; }"#;
    journal.build("server", refusal, "");

    let finding = journal.sweep(1, FEW_STATES).findings.remove(0);
    assert_eq!((finding.stop, finding.cut), (Some(Stop::Orderly), None));
    assert!(finding.states > 1, "no crash state has failed like it");
}

#[test]
fn violation_is_no_doubt_besides_when_the_data_before_the_load_fails_like_it() {
    let Some(journal) = Journal::new("", &[]) else { return };
    journal.build("server", r#"[ ! -s "$2/journal" ] || { echo cannot load the journal; exit 7; }"#, "");

    let standings = Vec::from_iter(journal.sweep(1, FEW_STATES).findings.iter().map(|one| one.standing));
    assert_eq!(standings, [Standing::Violation]);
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
