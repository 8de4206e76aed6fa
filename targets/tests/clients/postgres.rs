//! A real PostgreSQL server with the settings of a run: log messages about a damaged page and a crash, and an interrupted commit.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::net::SocketAddr;
use std::os::unix::fs::{FileExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use history::NodeId;
use targets::postgres::POSTGRES;
use targets::{Launch, Server as _, Start};
use tokio_postgres::{Config, NoTls, SimpleQueryMessage};
use workloads::{Completion, Request};

use crate::{LONG, client_of, eventually, read, servers, write};

/// The uid and gid of the user `nobody`. The server refuses to run as root.
const UNPRIVILEGED: u32 = 65534;
/// The offset of a page's free space bounds, and bytes that are invalid there.
const BOUNDS: (u64, [u8; 4]) = (12, [0xff; 4]);

/// A server in a temporary directory, which is stopped at the end of the test.
struct Server {
    binaries: PathBuf,
    address: SocketAddr,
    directory: tempfile::TempDir,
    process: Option<Child>,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Server {
    /// Prints a message and returns `None` when PostgreSQL is not installed.
    fn new() -> Option<Self> {
        let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
        let binaries =
            versions.map(|version| version.path().join("bin")).find(|bin| bin.join("postgres").is_file());
        let Some(binaries) = binaries else { return servers::skip("PostgreSQL", "postgresql") };
        let directory = tempfile::tempdir().expect("a directory");
        fs::create_dir(directory.path().join("data")).expect("a directory");
        if is_root() {
            for path in [directory.path().to_owned(), directory.path().join("data")] {
                chown(path, Some(UNPRIVILEGED), Some(UNPRIVILEGED)).expect("root may do that");
            }
        }
        Some(Self { binaries, address: servers::free(), directory, process: None })
    }

    fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.current_dir(self.directory.path());
        if is_root() {
            command.uid(UNPRIVILEGED).gid(UNPRIVILEGED);
        }
        command
    }

    /// Starts the server as a run does, with additional arguments, and waits until it answers.
    async fn start(&mut self, extra: &[&str]) {
        let launch = Launch {
            node: NodeId::numbered(1),
            data: self.directory.path().join("data"),
            trace: "unused".into(),
            client_listen: self.address,
            peer_listen: self.address,
            peers: BTreeMap::new(),
            cluster: BTreeMap::new(),
            mutant: None,
            joins: None,
            contact: None,
            is_empty: true,
            loses_power: false,
            serves_commands: false,
            state: "state".into(),
            run: "unused".into(),
        };
        let started = POSTGRES.command(&launch);
        let log = OpenOptions::new().append(true).create(true).open(self.log_path()).expect("a log");
        let mut command = self.command(Path::new("/bin/sh"));
        let Start::Launcher(launcher) = POSTGRES.process().start else { panic!("it has a launcher") };
        command.args(["-c", launcher]).arg(self.binaries.join("postgres"));
        command.args(started.args).args(extra).envs(started.env).stdout(Stdio::null()).stderr(log);
        self.process = Some(command.spawn().expect("a shell"));
        assert!(eventually(async || self.query("").await).await.is_some(), "{}", self.log());
    }

    /// Shuts the server down, with all data written to disk.
    fn stop(&mut self) {
        let Some(mut process) = self.process.take() else { return };
        let database = self.directory.path().join("data/database");
        let mut stop = self.command(&self.binaries.join("pg_ctl"));
        stop.args(["stop", "--mode=fast", "-D"]).arg(database).stdout(Stdio::null()).stderr(Stdio::null());
        if !stop.status().is_ok_and(|status| status.success()) {
            // An error means that the process has exited already.
            let _ = process.kill();
        }
        let _ = process.wait();
    }

    fn log_path(&self) -> PathBuf {
        self.directory.path().join("stderr.log")
    }

    fn log(&self) -> String {
        fs::read_to_string(self.log_path()).unwrap_or_default()
    }

    /// Runs a query in a new session and returns the first column of the first row; `None` when the query failed.
    async fn query(&self, query: &str) -> Option<String> {
        let stream = tokio::net::TcpStream::connect(self.address).await.ok()?;
        let mut config = Config::new();
        let login = config.user("shakedown").dbname("postgres").connect_raw(stream, NoTls);
        let connected = tokio::time::timeout(LONG, login).await.expect("the server answers a login");
        let (session, connection) = connected.ok()?;
        tokio::spawn(connection);
        let answer = session.simple_query(query).await.ok()?;
        let first = answer.iter().find_map(|message| match message {
            SimpleQueryMessage::Row(row) => row.get(0).map(str::to_owned),
            _ => None,
        });
        Some(first.unwrap_or_default())
    }

    async fn invoke(&self, request: &Request) -> Completion {
        client_of(&POSTGRES, self.address).invoke(request).await
    }

    fn has_forbidden_log(&self) -> bool {
        POSTGRES.forbidden_log().iter().any(|text| self.log().contains(text))
    }
}

fn is_root() -> bool {
    // The files in /proc/self belong to the user of the process.
    std::os::unix::fs::MetadataExt::uid(&fs::metadata("/proc/self").expect("/proc")) == 0
}

#[tokio::test]
async fn damaged_page_causes_a_forbidden_log_message() {
    let Some(mut server) = Server::new() else { return };
    server.start(&[]).await;
    assert_eq!(server.invoke(&write("k", 1)).await, Completion::Ok(serde_json::Value::Null));
    let table = server.query("select pg_relation_filepath('objects')").await.expect("a path");
    server.stop();
    assert!(!server.has_forbidden_log(), "{}", server.log());
    let file = server.directory.path().join("data/database").join(table);
    let file = File::options().write(true).open(file).expect("the table");
    file.write_all_at(&BOUNDS.1, BOUNDS.0).expect("a page");
    server.start(&[]).await;
    let read = server.invoke(&read("k")).await;
    assert!(matches!(&read, Completion::Fail(why) if why.starts_with("XX001: invalid page")), "{read:?}");
    assert!(server.has_forbidden_log(), "{}", server.log());
}

#[tokio::test]
async fn crash_of_a_session_causes_a_forbidden_log_message() {
    let Some(mut server) = Server::new() else { return };
    server.start(&[]).await;
    server.query("copy (select 1) to program 'kill -SEGV $PPID'").await;
    let logged = eventually(async || server.has_forbidden_log().then_some(())).await;
    assert!(logged.is_some(), "{}", server.log());
}

#[tokio::test]
async fn commit_has_an_unknown_outcome_when_its_session_is_terminated() {
    const TERMINATE: &str =
        "select count(pg_terminate_backend(pid)) from pg_stat_activity where wait_event = 'SyncRep'";
    let Some(mut server) = Server::new() else { return };
    server.start(&["-c", "synchronous_standby_names=absent"]).await;
    let request = write("k", 7);
    let terminated = eventually(async || server.query(TERMINATE).await.filter(|count| count == "1"));
    let (written, terminated) = tokio::join!(server.invoke(&request), terminated);
    terminated.expect("a commit waits for the standby");
    assert!(matches!(written, Completion::Info(_)), "{written:?}");
    let read = server.invoke(&read("k")).await;
    assert_eq!(read, Completion::Ok(7.into()), "it was committed before");
}
