//! A verdict depends on the server alone: not on how it is started, nor on the command that judges it.
//!
//! The tests that always run have each server in one mode, and `cargo xtask ci` in a second one. One of the two is a whole run.
//! `cargo xtask nightly` runs the remaining combinations.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Stdio;

use checker::RunOutcome;

use crate::common::{Running, assert_has, said, wait_for};
use crate::machine::{CLIENT, Machine, Rights, SLOW_STORE, list_entries};

const JOURNAL: &str = "
    command = [START 'python3', '-S', 'journal.py', '{ip}', '{data}' SWITCHES]
    nodes = 1
    ready = 'log: serving'
    forbidden_log = ['ERROR', 'Traceback']";
const STORE: &str = "
    command = [START 'python3', '-S', 'store.py', '{index}', '{ip}', '{peers}', '--data={data}' SWITCHES]
    peers.each = '{peer.ip}'
    start_timeout = '30s'";

/// Its check accepts any history, so only shakedown's own checks can object.
const OWN_WORKLOAD: &str = r#"
    [workload.own]
    about = 'anything goes'
    check = ['sh', '-c', 'echo "{\"checked\": $(wc -l)}"']
    keys = 3
    operations = [{ f = 'write', value = '{unique}' }, { f = 'read', final = true }]"#;

#[derive(Debug, Clone, Copy)]
struct Server {
    description: &'static str,
    switches: &'static str,
    /// The switch that lets reads and writes overlap. It would only slow a sweep down.
    slow: &'static str,
    has_own_workload: bool,
    /// A part of the output that shows its bug.
    bug: Option<&'static str>,
}

impl Server {
    const fn journal(switches: &'static str, bug: Option<&'static str>) -> Self {
        Self { description: JOURNAL, switches, slow: "batches", has_own_workload: false, bug }
    }

    const fn store(switches: &'static str, bug: Option<&'static str>) -> Self {
        Self { description: STORE, slow: SLOW_STORE, ..Self::journal(switches, bug) }
    }

    const fn with_own_workload(self) -> Self {
        Self { has_own_workload: true, ..self }
    }

    /// The bug, if the mode can see it. A sweep has a single node, and so no followers.
    fn visible_bug(self, mode: Mode) -> Option<&'static str> {
        self.bug.filter(|_| mode != Mode::Crashes || !self.switches.contains("follower"))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Start {
    Direct,
    /// A shell stays the parent of the server.
    Script,
    Manager,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Mode {
    Run,
    Crashes,
    FailFast,
    /// `check` of a run that was killed while a node was down.
    Killed,
}

const STARTS: [Start; 3] = [Start::Direct, Start::Script, Start::Manager];
const MODES: [Mode; 4] = [Mode::Run, Mode::Crashes, Mode::FailFast, Mode::Killed];

/// The mode in which a server is always tested.
fn usual_mode(server: usize) -> Mode {
    MODES[server % MODES.len()]
}

/// The mode in which continuous integration also tests it.
fn second_mode(server: usize) -> Mode {
    usual_mode(server + 1)
}

/// The start with which a server is tested in a mode.
fn usual_start(server: usize, mode: Mode) -> Start {
    STARTS[(server + mode as usize) % STARTS.len()]
}

fn machine(server: Server, start: Start, mode: Mode) -> Machine {
    let start = match start {
        Start::Direct => "",
        Start::Script => "'bash', 'start.sh',",
        Start::Manager => "'python3', '-S', 'manager.py',",
    };
    let slow = if mode == Mode::Crashes { "" } else { server.slow };
    let switches = list_entries(&format!("{slow} {}", server.switches));
    let keys = server.description.replace("START", start).replace("SWITCHES", &switches);
    let workload = if server.has_own_workload { OWN_WORKLOAD } else { "" };
    let description = format!(
        "name = 'zoo'
         port = 8001
         election_timeout = '300ms'
         faults = ['kill']{keys}{CLIENT}{workload}"
    );

    let machine = Machine::without_server(Rights::Own);
    machine.dir.write("zoo.toml", &description);
    machine.dir.write("journal.py", include_str!("journal.py"));
    machine.dir.write("store.py", include_str!("store.py"));
    machine.dir.write("manager.py", include_str!("manager.py"));
    machine.dir.write("start.sh", "\"$@\"\nexit $?\n");
    machine
}

/// Kills a run after a restart, when the next fault has begun or a node has crashed, and returns its directory.
fn kill_run(machine: &Machine) -> PathBuf {
    let mut command = machine.shakedown("run zoo.toml --time-limit 10m --rate 50 --seed 1");
    let _killed = Running(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());

    wait_for("the second fault", || {
        let run = machine.dir.partial_run()?;
        let events = fs::read_to_string(run.nemesis()).ok()?;
        let faults = events.matches(r#""phase":"injected""#).count();
        (faults >= 2 || events.contains(r#""licensed":false"#)).then_some(run.dir)
    })
}

/// A killed run is never valid. With a bug there are two exit codes, because the kill may come before the bug has shown.
fn check_killed_run(machine: &Machine, bug: Option<&str>) {
    let check = format!("check {}", kill_run(machine).display());
    let output = machine.shakedown(&check).output().unwrap();

    match (output.status.code(), bug) {
        (Some(3), _) => {}
        (Some(1), Some(bug)) => assert_has(&said(&output), &[bug]),
        _ => panic!("{}", said(&output)),
    }
}

fn test(server: Server, start: Start, mode: Mode) {
    if mode == Mode::Crashes && !Rights::Own.are_available_with_disks() {
        return;
    }
    println!("{server:?}, {start:?}, {mode:?}");
    let machine = machine(server, start, mode);
    let bug = server.visible_bug(mode);

    // A load that lacks coverage is extended, and that of a broken server always does.
    let extension = if bug.is_some() { "5s" } else { "90s" };
    let run = format!("run zoo.toml --time-limit 2s --extend {extension} --rate 100 --seed 1");
    let sweep = "crashes zoo.toml --time-limit 500ms --budget 10m --seed 1 --jobs 1 --states 18 --fail-fast";
    let line = match mode {
        Mode::Run => run,
        Mode::FailFast => format!("{run} --fail-fast"),
        Mode::Crashes => sweep.to_owned(),
        Mode::Killed => return check_killed_run(&machine, bug),
    };

    let output = machine.run(i32::from(bug.is_some()), &line);
    assert_has(&output, bug.as_slice());
    let expected = if bug.is_some() { RunOutcome::Violation } else { RunOutcome::Valid };
    assert_eq!(machine.dir.verdict().outcome, expected);

    if mode != Mode::Crashes {
        assert_has(&machine.run(i32::from(bug.is_some()), "check store/latest"), bug.as_slice());
    }
}

/// Tests for each server, so that they run in parallel and fail one by one.
macro_rules! matrix {
    ($($name:ident: $server:expr,)*) => {
        const NAMES: &[&str] = &[$(stringify!($name)),*];
        $(mod $name {
            use super::*;

            fn number() -> usize {
                NAMES.iter().position(|name| *name == stringify!($name)).unwrap()
            }

            #[test]
            fn in_one_mode() {
                let mode = usual_mode(number());
                test($server, usual_start(number(), mode), mode);
            }

            mod long {
                use super::*;

                #[test]
                #[ignore = "part of `cargo xtask ci`"]
                fn in_a_second_mode() {
                    let mode = second_mode(number());
                    test($server, usual_start(number(), mode), mode);
                }

                #[test]
                #[ignore = "part of `cargo xtask nightly`"]
                fn other_modes() {
                    let tested = [usual_mode(number()), second_mode(number())];
                    for mode in MODES.into_iter().filter(|mode| !tested.contains(mode)) {
                        test($server, usual_start(number(), mode), mode);
                    }
                }
            }

            #[test]
            #[ignore = "part of `cargo xtask nightly`"]
            fn other_starts() {
                for mode in MODES {
                    for start in STARTS.into_iter().filter(|start| *start != usual_start(number(), mode)) {
                        test($server, start, mode);
                    }
                }
            }
        })*
    };
}

matrix! {
    correct_node: Server::journal("", None),
    correct_cluster: Server::store("", None),
    correct_in_own_workload: Server::journal("", None).with_own_workload(),
    aborted_worker: Server::journal("aborts-worker", Some("was sent SIGABRT")),
    lost_writes: Server::journal("buffered", Some("nonlinearizable")),
    amnesia: Server::store("--bug=amnesia", Some("nonlinearizable")),
    segv_in_recovery: Server::journal("segv-in-recovery", Some("crash")),
    segv_in_worker: Server::journal("segv-in-worker", Some("was sent SIGSEGV")),
    unflushed_error: Server::journal("prints-error", Some("ERROR the index is damaged")),
    read_only: Server::journal("read-only", Some("not-recovered")),
    read_only_in_own_workload: Server::journal("read-only", Some("not-recovered")).with_own_workload(),
    hung_follower: Server::store("--bug=hung-follower", Some("unresponsive")),
}

#[test]
fn continuous_integration_has_a_whole_run_of_each_server() {
    for (server, name) in NAMES.iter().enumerate() {
        let modes = [usual_mode(server), second_mode(server)];
        assert!(modes.contains(&Mode::Run) || modes.contains(&Mode::FailFast), "{name}");
    }
}

#[test]
fn usual_starts_cover_each_pair() {
    let cases = Vec::from_iter((0..NAMES.len()).flat_map(|server| MODES.map(|mode| (server, mode))));
    let with_servers =
        BTreeSet::from_iter(cases.iter().map(|&(server, mode)| (server, usual_start(server, mode))));
    let with_modes =
        BTreeSet::from_iter(cases.iter().map(|&(server, mode)| (mode, usual_start(server, mode))));

    assert_eq!(with_servers.len(), NAMES.len() * STARTS.len());
    assert_eq!(with_modes.len(), MODES.len() * STARTS.len());
}
