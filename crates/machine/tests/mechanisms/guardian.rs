//! The guardian with real processes: what it starts and reports, and that no process survives it.

use std::collections::BTreeSet;
use std::error::Error;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::process::Stdio;
use std::time::Duration;

use futures_util::FutureExt;
use history::RunEvent;
use machine::guardian::{ExitStatus, Guardian, GuardianError, Mounter, SpawnCommand, end_leftovers};
use machine::procfs::{self, Identity};
use rustix::process::Signal;
use tokio::sync::mpsc;

use crate::common::cluster::{MARK, TestHost, has_role, is_alone, role_command};
use crate::common::{LIMIT, eventually, n};

/// A shell with a child, a daemon that left its session and its environment, and a main process that replaced the shell.
const MESSY: &str = "sleep 7711 & (env -i setsid sleep 7712 &) ; exec sleep 7713";

/// The variable with the file in which a mock orchestrator reports the loss of its guardian.
const REPORT: &str = "SHAKEDOWN_TEST_REPORT";

/// Waits until the tree of `n1` has this many processes, and this many of them sleep: then no shell is about to start a
/// child or to exit.
async fn grown(host: &TestHost, processes: usize, sleepers: usize) {
    let sleeps = |process: &&Identity| {
        fs::read(format!("/proc/{}/cmdline", process.pid)).is_ok_and(|line| line.starts_with(b"sleep\0"))
    };
    eventually("the tree has grown", || {
        let tree = host.processes.tree(&n(1));
        (tree.len(), tree.iter().filter(sleeps).count()) == (processes, sleepers)
    })
    .await;
}

#[tokio::test]
async fn start_and_crash_are_recorded_in_order() {
    let mut host = TestHost::new();
    let identity = host.start_shell(&n(1), "echo out; exit 3").await;
    let started = host.next_event(|_| true).await;
    assert!(matches!(started, RunEvent::Started { generation: 0, pid, .. } if pid == identity.pid));
    assert_eq!(host.exit().await, ("exit status 3".to_owned(), false));
    assert_eq!(host.output(&n(1)), "out\n");
}

#[tokio::test]
async fn silent_guardian_is_killed_with_its_nodes() {
    let mut host = TestHost::new();
    let node = host.start_shell(&n(1), "exec sleep 7714").await;
    procfs::identity(host.processes.guardian().pid()).unwrap().signal(Signal::STOP);

    tokio::time::pause();
    let answer = host.processes.guardian().open("/bin/sh".as_ref()).await;
    tokio::time::resume();

    assert!(matches!(answer, Err(GuardianError::Silent)), "{answer:?}");
    host.next_event(|event| matches!(event, RunEvent::Infrastructure { .. })).await;
    assert!(host.entries.iter().any(|entry| entry.explains_failures));
    eventually("the node has ended", || !node.exists()).await;
}

#[tokio::test]
async fn kill_ends_the_whole_process_tree_and_is_expected() {
    let mut host = TestHost::new();
    let identity = host.start_shell(&n(1), MESSY).await;
    grown(&host, 3, 3).await;
    let tree = host.processes.tree(&n(1));
    host.processes.kill(&n(1)).await.unwrap();
    assert_eq!(host.processes.ended(&n(1), identity).await.unwrap(), ExitStatus::KILLED);
    assert!(tree.iter().all(|process| !process.exists()));
    assert_eq!(host.exit().await, ("signal 9".to_owned(), true));

    let next = host.processes.launch(&n(1)).await.unwrap();
    assert_ne!(next, identity);
    let started = host.next_event(|event| matches!(event, RunEvent::Started { .. })).await;
    assert!(matches!(started, RunEvent::Started { generation: 1, .. }));
}

#[tokio::test]
async fn exit_of_a_node_ends_its_process_tree() {
    let mut host = TestHost::new();
    // Each child keeps only one sign of its node: the session, the limit, or the environment.
    let children = "env -i prlimit --locks=9: sleep 7711 & (env -i setsid sleep 7712 &) ; \
                    (prlimit --locks=9: setsid sleep 7713 &)";
    let fifo = host.path("fifo");
    host.start_shell(&n(1), &format!("mkfifo fifo; {children} ; read line < fifo; kill -9 $$")).await;
    grown(&host, 4, 3).await;
    let tree = host.processes.tree(&n(1));
    tokio::task::spawn_blocking(|| fs::write(fifo, "go\n")).await.unwrap().unwrap();
    assert_eq!(host.exit().await, ("signal 9".to_owned(), false), "it was not requested");
    assert!(tree.iter().all(|process| !process.exists()));
}

#[tokio::test]
async fn server_behind_a_script_finishes_its_orderly_end() {
    let mut host = TestHost::new();
    let server = "trap 'sleep 0.3; echo saved > end; exit' TERM; sleep 7714 & wait";
    host.start_shell(&n(1), &format!("sh -c \"{server}\"; exit")).await;
    grown(&host, 3, 1).await;
    host.processes.terminate(&n(1)).await.unwrap();
    assert_eq!(host.exit().await, ("signal 15".to_owned(), true));
    assert_eq!(fs::read_to_string(host.path("end")).unwrap(), "saved\n");
}

#[tokio::test]
async fn error_during_shutdown_is_a_crash() {
    let mut host = TestHost::new();
    host.start_shell(&n(1), "trap 'exit 7' TERM; echo ready; while :; do sleep 0.01; done").await;
    eventually("the node traps the signal", || host.output(&n(1)).contains("ready")).await;
    host.processes.terminate(&n(1)).await.unwrap();
    assert_eq!(host.exit().await, ("exit status 7".to_owned(), false));
}

#[tokio::test]
async fn pause_stops_all_tasks_of_the_tree_until_resume() {
    let host = TestHost::new();
    host.start_shell(&n(1), MESSY).await;
    grown(&host, 3, 3).await;
    let count = || host.tasks(&n(1));
    assert_eq!(host.processes.pause(&n(1)).await.unwrap(), 3);
    eventually("all tasks are stopped", || count().all_stopped() && count().stopped == 3).await;
    assert_eq!(host.processes.resume(&n(1)).await.unwrap(), 3);
    eventually("all tasks run", || count().none_stopped()).await;
}

/// Its child may start to run only after it has stopped itself.
#[tokio::test]
async fn pause_stops_concurrently_forked_children() {
    let host = TestHost::new();
    host.start_shell(&n(1), "while :; do (while :; do :; done) & kill -9 $!; wait; done").await;
    for _ in 0..500 {
        host.processes.pause(&n(1)).await.unwrap();
        eventually("all tasks are stopped", || host.tasks(&n(1)).all_stopped()).await;
        host.processes.resume(&n(1)).await.unwrap();
    }
}

#[tokio::test]
async fn failed_start_is_an_error_with_the_reason() {
    let host = TestHost::new();
    let missing = host.processes.open("/nonexistent/server".as_ref()).await.unwrap_err();
    let unspeakable = host.processes.open(OsStr::from_bytes(b"/caf\xe9/server").as_ref()).await.unwrap_err();

    let data = host.path("not-a-program");
    fs::write(&data, "data").unwrap();
    host.processes.add(n(1), host.command(&n(1), data.to_str().unwrap(), &["x"]).await.unwrap());
    let refused = host.processes.launch(&n(1)).await.unwrap_err();

    let running = host.start_shell(&n(2), "exec sleep 7713").await.to_string();
    let twice = host.processes.launch(&n(2)).await.unwrap_err().to_string().replace(&running, "…");
    expect_test::expect![[r#"
        cannot open the executable /nonexistent/server: No such file or directory (os error 2)
        cannot write to the guardian: path contains invalid UTF-8 characters
        n1: cannot execute the program: Permission denied (os error 13)
        n2: n2 is running already: …"#]]
    .assert_eq(&format!("{missing}\n{unspeakable}\n{refused}\n{twice}"));
}

#[tokio::test]
async fn replaced_script_does_not_change_a_restarted_node() {
    let mut host = TestHost::new();
    let script = host.script("server.sh", "echo old $1");
    host.processes.add(n(1), host.command(&n(1), &script, &["server", "argument"]).await.unwrap());
    fs::rename(host.script("server.new", "echo new $1"), script).unwrap();
    host.processes.launch(&n(1)).await.unwrap();
    host.exit().await;
    assert_eq!(host.output(&n(1)), "old argument\n");
}

#[tokio::test]
async fn node_inherits_no_environment_or_descriptors() {
    let mut host = TestHost::new();
    let script = "ls /proc/self/fd | wc -l; readlink /proc/self/fd/0; grep -E 'Sig(Blk|Ign)' /proc/self/status; env | grep -v ^_= | sort | sed 's/=.*//' | grep -v PWD";
    host.start_shell(&n(1), script).await;
    host.exit().await;
    // `ls` adds the directory that it reads.
    let expected =
        "4\n/dev/null\nSigBlk:\t0000000000000000\nSigIgn:\t0000000000000000\nPATH\nSHAKEDOWN_NODE\n";
    assert_eq!(host.output(&n(1)), expected);
}

#[tokio::test]
async fn shutdown_ends_paused_nodes_as_expected_exits() {
    let mut host = TestHost::new();
    for i in 1..=2 {
        host.start_shell(&n(i), MESSY).await;
    }
    host.processes.pause(&n(2)).await.unwrap();
    let trees: Vec<Identity> = [n(1), n(2)].iter().flat_map(|node| host.processes.tree(node)).collect();
    host.processes.shutdown().await.unwrap();
    host.processes.shutdown().await.unwrap();
    assert!(trees.iter().all(|process| !process.exists()));
    for _ in 1..=2 {
        assert_eq!(host.exit().await, ("signal 9".to_owned(), true));
    }
}

/// An orchestrator that repeatedly starts, pauses and kills nodes with many processes. Its parent, a test, kills it or
/// its guardian.
#[tokio::test(flavor = "multi_thread")]
async fn orchestrator_process() {
    if !has_role("guardian::orchestrator") {
        return;
    }
    let mut host = TestHost::new();
    let mut events = std::mem::replace(&mut host.events, mpsc::channel(1).1);
    // This fails when the guardian is killed, which may happen in any step.
    let work = tokio::spawn(async move { start_and_stop_for_ever(&host).await });
    while !matches!(events.recv().await.map(|entry| entry.event), Some(RunEvent::Infrastructure { .. })) {}
    fs::write(std::env::var(REPORT).unwrap(), "the guardian died").unwrap();
    let _ = work.await;
    std::future::pending().await
}

async fn start_and_stop_for_ever(host: &TestHost) -> Result<(), Box<dyn Error + Send + Sync>> {
    for i in 1..=3 {
        host.add_shell(&n(i), MESSY).await?;
    }
    let processes = &host.processes;
    processes.launch(&n(3)).await?;
    loop {
        let running = [processes.launch(&n(1)).await?, processes.launch(&n(2)).await?];
        processes.pause(&n(2)).await?;
        for (i, identity) in [1, 2].into_iter().zip(running) {
            processes.kill(&n(i)).await?;
            processes.ended(&n(i), identity).await?;
        }
    }
}

/// Living processes with the mark of one test.
fn marked(mark: &str) -> Vec<Identity> {
    let variable = (MARK.into(), mark.into());
    let all = ::procfs::process::all_processes().unwrap().flatten();
    let marked = all.filter(|process| process.environ().into_iter().flatten().any(|entry| entry == variable));
    marked.filter_map(|process| procfs::identity(process.pid)).collect()
}

/// The times after the start at which a process is killed: from the first steps, through the start of nodes, to full
/// operation.
fn moments() -> impl Iterator<Item = Duration> {
    (0..25).map(|i| Duration::from_micros(400 * i * i))
}

fn start_orchestrator(mark: &str, report: &std::path::Path) -> std::process::Child {
    let mut command = role_command("guardian::orchestrator");
    command.env(MARK, mark).env(REPORT, report).stdout(Stdio::null());
    command.spawn().unwrap()
}

#[tokio::test]
async fn killed_orchestrator_leaves_no_process() {
    if !is_alone("guardian::killed_orchestrator_leaves_no_process") {
        return;
    }
    for moment in moments() {
        let mark = format!("orchestrator-{}-{moment:?}", std::process::id());
        let directory = tempfile::tempdir().unwrap();
        let mut orchestrator = start_orchestrator(&mark, &directory.path().join("report"));
        // This does not wait for a condition: the time itself is tested.
        tokio::time::sleep(moment).await;
        orchestrator.kill().unwrap();
        orchestrator.wait().unwrap();
        eventually("nothing survives the orchestrator", || marked(&mark).is_empty()).await;
    }
}

#[tokio::test]
async fn killed_guardian_leaves_no_process_and_is_noticed() {
    for moment in moments() {
        let mark = format!("guardian-{}-{moment:?}", std::process::id());
        let directory = tempfile::tempdir().unwrap();
        let report = directory.path().join("report");
        let mut orchestrator = start_orchestrator(&mark, &report);
        let own = procfs::identity(orchestrator.id().cast_signed()).unwrap();
        let guardian = || procfs::children(own.pid).first().copied().and_then(procfs::identity);
        eventually("there is a guardian", || guardian().is_some()).await;
        let guardian = guardian().unwrap();
        // This does not wait for a condition: the time itself is tested.
        tokio::time::sleep(moment).await;
        assert!(guardian.signal(Signal::KILL));
        eventually("only the orchestrator survives", || marked(&mark) == [own]).await;
        eventually("the orchestrator knows", || report.exists()).await;
        assert_eq!(procfs::descendants(own.pid).len(), 0, "not even zombies");
        orchestrator.kill().unwrap();
        orchestrator.wait().unwrap();
    }
}

/// An orchestrator with a paused node, a running one, and one that starts a daemon when a file appears beside the report.
#[tokio::test]
async fn doomed_process() {
    if !has_role("guardian::doomed") {
        return;
    }
    let report = std::env::var(REPORT).unwrap();
    let host = TestHost::new();
    host.start_shell(&n(1), MESSY).await;
    grown(&host, 3, 3).await;
    host.start_shell(&n(2), "sleep 7714 & sleep 7715; exit").await;
    host.processes.pause(&n(1)).await.unwrap();

    let late = format!("while [ ! -e {report}.go ]; do sleep 0.01; done; setsid sleep 7716; exit");
    host.start_shell(&n(3), &late).await;
    fs::write(report, "").unwrap();
    std::future::pending().await
}

#[tokio::test]
async fn processes_end_with_both_parents_or_with_the_next_command_which_spares_a_living_run() {
    if !is_alone(
        "guardian::processes_end_with_both_parents_or_with_the_next_command_which_spares_a_living_run",
    ) {
        return;
    }
    let living = TestHost::new();
    living.start_shell(&n(1), MESSY).await;
    grown(&living, 3, 3).await;

    let report = living.path("report");
    let mut command = role_command("guardian::doomed");
    command.env(REPORT, &report).env("TMPDIR", living.directory.path()).stdout(Stdio::null());
    let mut orchestrator = command.spawn().unwrap();
    eventually("the nodes run", || report.exists()).await;

    // A stopped guardian cannot find the daemon. Neither parent gets the time to clean up.
    let pid = orchestrator.id().cast_signed();
    let parents = BTreeSet::from([pid, procfs::children(pid)[0]].map(|pid| procfs::identity(pid).unwrap()));
    parents.iter().for_each(|parent| assert!(parent.signal(Signal::STOP)));
    eventually("both are stopped", || procfs::TaskCount::of(&parents).all_stopped()).await;

    fs::write(report.with_extension("go"), "").unwrap();
    let is_daemon = |process: &Identity| {
        fs::read(format!("/proc/{}/cmdline", process.pid)).is_ok_and(|line| line == b"sleep\x007716\0")
    };
    eventually("the daemon runs", || procfs::descendants(pid).iter().any(is_daemon)).await;
    let (daemon, others): (Vec<_>, Vec<_>) = procfs::descendants(pid).into_iter().partition(is_daemon);

    parents.iter().for_each(|parent| _ = parent.signal(Signal::KILL));
    orchestrator.wait().unwrap();
    eventually("the kernel has ended the others", || !others.iter().any(Identity::is_alive)).await;

    end_leftovers();
    eventually("the daemon has ended", || !daemon[0].is_alive()).await;
    assert_eq!(living.tasks(&n(1)).running, 3);
}

#[test]
fn supervisor_process() {
    if has_role("guardian::supervisor") {
        machine::guardian::supervise(&"sh".into(), &["-c".into(), "sleep 7717; exit".into()]).unwrap();
    }
}

#[tokio::test]
async fn client_program_ends_with_its_killed_parent() {
    if !is_alone("guardian::client_program_ends_with_its_killed_parent") {
        return;
    }
    let mut parent = role_command("guardian::supervisor").stdin(Stdio::piped()).spawn().unwrap();
    let pid = parent.id().cast_signed();
    eventually("the program has a child", || procfs::descendants(pid).len() == 2).await;
    let program = procfs::descendants(pid);

    parent.kill().unwrap();
    parent.wait().unwrap();

    // The parent may have been killed right after the start, before the program had a lifeline.
    end_leftovers();
    eventually("both have ended", || !program.iter().any(Identity::is_alive)).await;
}

#[tokio::test]
async fn other_guardians_survive_the_end_of_one() {
    let mut dying = TestHost::new();
    let other = TestHost::new();
    let survivor = other.start_shell(&n(1), MESSY).await;
    dying.kill_guardian().await;
    eventually("the loss is known", || dying.processes.guardian_died()).await;
    assert!(survivor.exists());
    assert_eq!(other.processes.identity(&n(1)), Some(survivor));
}

#[tokio::test]
async fn descriptor_of_a_cancelled_request_does_not_go_to_the_next() {
    // A mock that answers each request with a pipe that contains the request.
    const MOCK: &str = "
import os, socket, sys
descriptors = socket.socket(fileno=1)
for request in sys.stdin.buffer:
    reader, writer = os.pipe()
    os.write(writer, request)
    os.close(writer)
    socket.send_fds(descriptors, [b'0'], [reader])
    os.write(0, sys.argv[1].encode())
";
    let reply = serde_json::json!({"Reply": {"Ok": [Mounter::Guardian, 1]}});
    let mut mock = std::process::Command::new("python3");
    mock.args(["-c", MOCK, &format!("{reply}\n")]);
    let (guardian, _events) = Guardian::start(mock).unwrap();
    assert!(guardian.mount("cancelled".as_ref(), false).now_or_never().is_none());
    let (pipe, _) = guardian.mount("awaited".as_ref(), false).await.unwrap();
    let request = std::io::read_to_string(fs::File::from(pipe)).unwrap();
    assert!(request.contains("awaited"), "{request}");
}

#[tokio::test]
async fn command_with_unused_pipes_reads_the_end_of_its_input() {
    let host = TestHost::new();
    let command = SpawnCommand { is_piped: true, ..host.command(&n(1), "/bin/cat", &["cat"]).await.unwrap() };
    let status = host.processes.execute(&n(1), command, LIMIT).await.unwrap();
    assert_eq!(status, Some(ExitStatus::Code(0)));
}
