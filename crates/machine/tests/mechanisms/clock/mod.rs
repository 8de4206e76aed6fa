//! Simulated clocks, as programs in several languages see them.

mod deadlines;
mod programs;
mod reader;

use std::fs;
use std::io::Write;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use machine::clock::{Area, Movement, NodeClock};
use machine::guardian::{Account, SpawnCommand};
use reader::Round;
use strum::VariantArray;

use crate::common::cluster::{ROLE, TestHost, guardian_behind, guardian_command, has_role, own_program};
use crate::common::{eventually, holds, n, within};

const SECOND: i64 = 1_000_000_000;
/// A file that stops a reader while it exists.
const QUIET: &str = "quiet";
const DAY: i64 = 86_400 * SECOND;
/// The offset of a clock that alternates between two settings.
const JUMP: i64 = DAY;

#[test]
fn reader_process() {
    if has_role("clock::reader") && Path::new(QUIET).exists() {
        print!("{QUIET}");
        std::io::stdout().flush().unwrap();
        std::thread::sleep(Duration::from_secs(3600));
    }
    if has_role("clock::reader") {
        reader::read_for_ever();
    }
}

#[test]
fn watcher_process() {
    if has_role("clock::watcher") {
        reader::watch_two_offsets([0, JUMP]);
    }
}

/// A node, its clocks, and its output.
struct Watched {
    host: TestHost,
    clock: Arc<NodeClock>,
}

impl Watched {
    /// Starts a command with simulated clocks.
    async fn start(command: SpawnCommand, host: TestHost) -> Self {
        host.processes.add(n(1), command);
        let clock = host.processes.give_clock(&n(1), &host.path("clock"), Area::VARIANTS).unwrap();
        host.processes.launch(&n(1)).await.unwrap();
        Self { host, clock }
    }

    async fn role(role: &str) -> Self {
        let host = TestHost::new();
        Self::start(host.role(&n(1), &own_program(), role).await, host).await
    }

    async fn shell(script: &str) -> Self {
        let host = TestHost::new();
        Self::start(host.command(&n(1), "/bin/sh", &["sh", "-c", script]).await.unwrap(), host).await
    }

    /// The readings must agree with the wall clock before and after a change.
    async fn follows(&self, movement: Movement) {
        self.reads(Area::Wall).await;
        self.clock.change(Area::Wall, movement);
        self.reads(Area::Wall).await;
    }

    fn log(&self) -> String {
        self.host.output(&n(1))
    }

    fn rounds(&self) -> Option<u64> {
        Round::last(&self.log()).map(|round| round.number)
    }

    /// The next complete round of readings must agree with the node's clock.
    async fn reads(&self, area: Area) {
        let now = self.rounds().unwrap_or(0);
        // The round after the last complete one may be half over.
        let another = || self.rounds().is_some_and(|round| round >= now + 2);
        if !holds(another).await {
            panic!("no other round: {:#?}, {}", self.host.processes.tree(&n(1)), self.log());
        }
        let wrong = Round::last(&self.log()).unwrap().wrong(|area| self.clock.skew(area));
        assert_eq!(wrong, None);
        assert!(self.clock.is_seen(area), "{}", self.log());
    }
}

#[tokio::test]
async fn every_clock_function_returns_the_configured_time() {
    let watched = Watched::role("clock::reader").await;
    for area in [Area::Wall, Area::Monotonic] {
        watched.reads(area).await;
        for movement in [
            Movement::Jump(3 * DAY),
            Movement::Drift(0.5),
            Movement::Jump(12_345_678),
            Movement::Drift(1.0),
            Movement::Strobe(3_600 * SECOND, Duration::from_millis(7)),
        ] {
            watched.clock.change(area, movement);
            for _ in 0..3 {
                watched.reads(area).await;
            }
        }
        assert!(watched.clock.make_right(area));
        watched.reads(area).await;
    }
    watched.follows(Movement::Jump(-400 * DAY)).await;
    watched.follows(Movement::Drift(-0.3)).await;
}

#[tokio::test]
async fn strobe_shows_both_times() {
    let watched = Watched::role("clock::reader").await;
    let period = Duration::from_millis(20);
    let skew = watched.clock.change(Area::Wall, Movement::Strobe(DAY, period));
    let mut sides = [false; 2];
    within(async {
        while sides != [true; 2] {
            watched.reads(Area::Wall).await;
            let [before, shown, _] = Round::last(&watched.log()).unwrap().readings[0];
            sides[usize::from(shown - before >= skew.delta_ns)] = true;
        }
    })
    .await;
}

/// Three versions follow each other, so that each overwrites each of the others: correct, a very slow drift, and a
/// jump. A mixture of the base of one drift and the rate of another would be wrong by half an hour.
#[tokio::test]
async fn clock_changes_are_atomic() {
    let watched = Watched::role("clock::watcher").await;
    eventually("it reads", || watched.log().contains("batch")).await;
    let clock = watched.clock.clone();
    let flips = tokio::task::spawn_blocking(move || {
        for _ in 0..1_000_000 {
            clock.make_right(Area::Wall);
            clock.change(Area::Wall, Movement::Drift(1e-6));
            clock.change(Area::Wall, Movement::Jump(JUMP));
        }
    });
    flips.await.unwrap();
    let batches = watched.log().matches("batch").count();
    eventually("it goes on", || watched.log().matches("batch").count() > batches + 3).await;
    assert!(watched.clock.is_seen(Area::Wall), "the last version was applied");
    let log = watched.log();
    let mixtures: Vec<&str> = log.lines().filter(|line| line.starts_with("mixture")).collect();
    assert_eq!(mixtures, [""; 0], "in {} batches", log.matches("batch").count());
}

/// The commands by which a shell becomes a reader.
fn reader_command() -> String {
    format!("export {ROLE}=clock::reader; exec {} clock::reader_process --exact --nocapture", own_program())
}

#[tokio::test]
async fn launch_scripts_are_followed_to_the_server() {
    let host = TestHost::new();
    let inner = host.script("inner.sh", &format!("date; {}", reader_command()));
    for launch in [
        format!("exec {inner}"),
        format!("exec env -u NOTHING nice setsid --wait {inner}"),
        format!("{inner} & wait"),
        format!("exec find /dev/null -exec env -i PATH=$PATH setsid --wait {inner} ';'"),
        // More programs than the clock file has pages, before the server and beside it.
        format!("seq 40 | xargs -n 1 true; {inner} & seq 40 | xargs -n 1 true; wait"),
        format!("(sh -c '(exec {inner})'); true"),
        format!("sh -c '{inner} & true'; while :; do sleep 0.01; done"),
    ] {
        let watched = Watched::shell(&launch).await;
        watched.follows(Movement::Jump(DAY)).await;
        watched.host.processes.kill(&n(1)).await.unwrap();
    }
}

#[tokio::test]
async fn script_without_a_server_is_a_normal_node() {
    let watched = Watched::shell("trap 'exit 0' TERM; while :; do sleep 0.01; done").await;
    let identity = watched.host.processes.identity(&n(1)).unwrap();
    eventually("it has a child", || watched.host.processes.tree(&n(1)).len() == 2).await;
    watched.host.processes.terminate(&n(1)).await.unwrap();
    let ended = watched.host.processes.ended(&n(1), identity).await.unwrap();
    assert_eq!(ended.class(), machine::guardian::ExitClass::Orderly, "{ended}");
}

#[tokio::test]
async fn process_tree_with_a_traced_shell_can_be_paused() {
    let launch = format!("sleep 7711 & ({}) & wait", reader_command());
    let watched = Watched::shell(&launch).await;
    let processes = watched.host.processes.clone();
    let count = || watched.host.tasks(&n(1));
    watched.reads(Area::Wall).await;
    for _ in 0..20 {
        processes.pause(&n(1)).await.unwrap();
        eventually("all tasks are stopped", || count().all_stopped() && count().processes == 3).await;
        let rounds = watched.rounds();
        tokio::time::sleep(Duration::from_millis(10)).await;
        // The shell stops twice: for its tracer, which passes the signal on, and by the signal. In between the kernel runs it.
        eventually("all tasks are still stopped", || count().all_stopped()).await;
        assert_eq!(watched.rounds(), rounds);
        processes.resume(&n(1)).await.unwrap();
        eventually("all tasks run", || count().none_stopped()).await;
        watched.reads(Area::Wall).await;
    }
}

/// The readings of the previous process do not count for a new one.
#[tokio::test]
async fn restarted_node_has_the_same_clock_and_must_read_it_again() {
    let watched = Watched::role("clock::reader").await;
    watched.follows(Movement::Jump(-DAY)).await;
    watched.host.kill(&n(1)).await;
    fs::remove_file(watched.host.log(&n(1))).unwrap();
    assert!(watched.clock.is_seen(Area::Wall));
    watched.host.processes.launch(&n(1)).await.unwrap();
    eventually("the new process asks for the time", || watched.rounds().is_some()).await;
    watched.reads(Area::Wall).await;

    watched.host.kill(&n(1)).await;
    fs::write(watched.host.path(QUIET), "").unwrap();
    watched.host.processes.launch(&n(1)).await.unwrap();
    eventually("it has begun", || watched.log().ends_with(QUIET)).await;
    assert!(!watched.clock.is_seen(Area::Wall));
}

#[tokio::test]
async fn node_without_a_simulated_clock_keeps_the_vdso() {
    let host = TestHost::new();
    let identity = host.start_shell(&n(1), "exec sleep 7711").await;
    let maps = || fs::read_to_string(format!("/proc/{}/maps", identity.pid)).unwrap();
    eventually("it runs", || maps().contains("sleep")).await;
    assert!(!maps().contains("/clock"), "{}", maps());
    assert!(host.processes.clock(&n(1)).is_none());
}

#[tokio::test]
async fn program_without_the_clocks_is_named_unless_it_is_a_short_helper() {
    let hidden = |program| format!("mv clock hidden; {program}; mv hidden clock");
    let watched = Watched::shell(&format!("{}; echo $$; exec sleep 7711", hidden("/bin/true"))).await;
    eventually("the helper has ended", || watched.log().lines().count() == 3).await;
    watched.host.kill(&n(1)).await;
    assert_eq!(watched.clock.lack(), None);

    // The daemon has only inherited its program from a process that is gone.
    let watched = Watched::shell(&hidden("perl -e 'fork and exit; sleep 7711' | read never")).await;
    eventually("it is named", || watched.clock.lack().is_some()).await;
    expect_test::expect!["`perl` has the clocks of the machine: it cannot open the file of the clocks: No such file or directory (os error 2)"]
        .assert_eq(&watched.clock.lack().unwrap());
}

#[tokio::test]
async fn unusable_clock_file_is_a_start_error() {
    let host = TestHost::new();
    host.processes.add(n(1), host.command(&n(1), &own_program(), &["x"]).await.unwrap());
    let path = host.path("clock");
    host.processes.give_clock(&n(1), &path, Area::VARIANTS).unwrap();
    fs::remove_file(&path).unwrap();
    let refused = host.processes.launch(&n(1)).await.unwrap_err().to_string();
    assert!(refused.contains("clock: No such file"), "{refused}");
    fs::create_dir(&path).unwrap();
    let refused = host.processes.launch(&n(1)).await.unwrap_err().to_string();
    assert!(refused.contains("clock: Is a directory"), "{refused}");
    assert_eq!(host.processes.identity(&n(1)), None);
}

/// A reader that other accounts can execute, in a directory with this mode.
async fn public_reader(host: &TestHost, mode: u32) -> SpawnCommand {
    fs::set_permissions(&host.directory, fs::Permissions::from_mode(mode)).unwrap();
    internal::executables::copy(own_program().as_ref(), &host.path("reader")).unwrap();
    host.role(&n(1), host.path("reader").to_str().unwrap(), "clock::reader").await
}

/// The account `nobody`.
const UNPRIVILEGED: u32 = 65534;

#[tokio::test]
async fn clocks_work_without_privileges() {
    let Some(setpriv) = programs::find("setpriv").filter(|_| rustix::process::getuid().is_root()) else {
        internal::skip::report("only root can give up its privileges, with setpriv");
        return;
    };
    let mut command = Command::new(setpriv);
    command.args(["--reuid=65534", "--regid=65534", "--clear-groups", "--inh-caps=-all"]);
    let host = TestHost::with(guardian_behind(command));
    host.processes.add(n(1), public_reader(&host, 0o777).await);
    let path = host.path("clock");
    let clock = host.processes.give_clock(&n(1), &path, Area::VARIANTS).unwrap();
    chown(&path, Some(UNPRIVILEGED), Some(UNPRIVILEGED)).unwrap();
    let watched = Watched { host, clock };
    let identity = watched.host.processes.launch(&n(1)).await.unwrap();
    let status = fs::read_to_string(format!("/proc/{}/status", identity.pid)).unwrap();
    assert!(status.contains("Uid:\t65534\t65534"), "{status}");
    assert!(status.contains("CapEff:\t0000000000000000"), "{status}");
    watched.follows(Movement::Jump(DAY)).await;
}

#[tokio::test]
async fn node_that_refuses_root_can_have_a_wrong_clock() {
    if !machine::doctor::examine(&guardian_command).await.iter().any(|probe| probe.hides_root()) {
        internal::skip::report("no user namespaces here");
        return;
    }
    let host = TestHost::new();
    let command = SpawnCommand { account: Some(Account::Disguised), ..public_reader(&host, 0o755).await };
    let watched = Watched::start(command, host).await;
    watched.follows(Movement::Jump(DAY)).await;
}
