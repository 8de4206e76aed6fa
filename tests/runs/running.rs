//! A cluster that runs already: `examples/running-cluster`, at addresses of its own.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::time::Duration;

use checker::RunOutcome;
use rustix::process::Signal;
use serde_json::Value;

use crate::common::{Folder, ROOT, Running, SHAKEDOWN, assert_has, ended, search_path, signal, wait_for};

/// The ports of the nodes for clients.
const PORTS: [u16; 3] = [8001, 8002, 8003];
/// The time between two writes of another program that uses the cluster.
const PAUSE: Duration = Duration::from_millis(20);

/// A loopback address whose port is free.
fn free_host(port: u16) -> String {
    static TRIED: AtomicU8 = AtomicU8::new(1);
    let [a, b, ..] = std::process::id().to_le_bytes();
    let host = || format!("127.{}.{b}.{}", 1 + a % 250, TRIED.fetch_add(1, Ordering::Relaxed));
    wait_for("a free address", || {
        Some(host()).filter(|host| TcpListener::bind((host.as_str(), port)).is_ok())
    })
}

/// Three nodes that the test has started, until it is dropped.
struct Cluster {
    folder: Folder,
    host: String,
}

impl Cluster {
    fn start() -> Self {
        let cluster = Self { folder: Folder::in_memory(), host: free_host(PORTS[0]) };
        let example = Path::new(ROOT).join("examples/running-cluster");
        cluster.folder.copy(example.join("node.sh"));
        let description = fs::read_to_string(example.join("staging.toml")).unwrap();
        cluster.folder.write("staging.toml", &description.replace("127.0.0.1", &cluster.host));
        PORTS.iter().for_each(|port| cluster.node("start", *port));
        cluster
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        let folder = self.folder.path();
        command.current_dir(folder).env("TMPDIR", folder).env("CLUSTER_DATA", folder.join("data"));
        command.env("PATH", search_path());
        command.env("STORE", Path::new(ROOT).join("examples/python-kv/mykv.py"));
        command
    }

    fn script(&self, step: &str, port: u16) -> Command {
        let mut command = self.command("./node.sh");
        command.args([step, &format!("{}:{port}", self.host)]);
        command
    }

    fn node(&self, step: &str, port: u16) {
        assert!(self.script(step, port).status().unwrap().success());
    }

    fn shakedown(&self, line: &str) -> Output {
        self.command(SHAKEDOWN).args(line.split(' ')).output().unwrap()
    }

    /// The status and the body of an answer; `None` if there is none.
    fn ask(&self, method: &str, key: &str, body: &str) -> Option<(u16, String)> {
        let mut stream = TcpStream::connect((self.host.as_str(), PORTS[0])).ok()?;
        let headers = format!("Connection: close\r\nContent-Length: {}", body.len());
        write!(stream, "{method} /kv/{key} HTTP/1.1\r\n{headers}\r\n\r\n{body}").ok()?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).ok()?;
        let (head, body) = answer.split_once("\r\n\r\n")?;
        Some((head.split(' ').nth(1)?.parse().ok()?, body.to_owned()))
    }

    /// The keys of all writes that were ever made.
    fn written_keys(&self) -> BTreeSet<String> {
        let log = self.folder.read("data/n1/log");
        let key = |line| serde_json::from_str::<[String; 2]>(line).unwrap()[0].replace("/kv/", "");
        log.lines().map(key).collect()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // After a failed test some nodes may not run, and a second panic would abort all other tests.
        for port in PORTS {
            let _may_not_run = self.script("stop", port).status();
        }
    }
}

/// Another program that uses the cluster: returns what it read and had not written, or had overwritten before.
fn use_for_something_else(cluster: &Cluster, is_over: &AtomicBool) -> Vec<String> {
    let (mut possible, mut wrong) = (Vec::new(), Vec::new());
    for i in 1.. {
        if cluster.ask("PUT", "theirs", &i.to_string()).is_some_and(|(status, _)| status == 204) {
            possible.clear();
        }
        // Without an answer it may have been written.
        possible.push(i.to_string());
        let read = cluster.ask("GET", "theirs", "").filter(|(status, _)| [200, 404].contains(status));
        wrong.extend(read.map(|(_, value)| value).filter(|value| !possible.contains(value)));
        if is_over.load(Ordering::Relaxed) {
            break;
        }
        std::thread::sleep(PAUSE);
    }
    wrong
}

#[test]
fn cluster_is_tested_twice_while_another_program_uses_it() {
    let cluster = Cluster::start();
    wait_for("the cluster", || cluster.ask("PUT", "theirs", "0").filter(|(status, _)| *status == 204));
    let is_over = AtomicBool::new(false);
    let first = "run staging.toml --seed 7 --time-limit 3s --rate 100 --extend 60s --faults restart";
    let description = cluster.folder.read("staging.toml");
    let (outputs, wrong) = std::thread::scope(|scope| {
        let other = scope.spawn(|| use_for_something_else(&cluster, &is_over));
        let outputs = [first, "rerun store/latest"].map(|line| {
            let output = cluster.shakedown(line);
            cluster
                .folder
                .write("staging.toml", &format!("# It has changed since the first run.\n{description}"));
            output
        });
        is_over.store(true, Ordering::Relaxed);
        (outputs, other.join().unwrap())
    });
    let load = format!("Loading {0}:8001, {0}:8002, {0}:8003 with ", cluster.host);
    for text in outputs.map(|output| ended(0, &output)) {
        assert_has(&text, &[&load]);
        assert!(!text.contains("target/staging.toml"), "the scripts beside it are needed: {text}");
    }
    assert_eq!(wrong, Vec::<String>::new());
    assert!(cluster.folder.verdict().faults[0].effective > 0);
    let runs = fs::read_dir(cluster.folder.join("store")).unwrap().flatten();
    let records = runs.filter_map(|run| fs::read(run.path().join("run.json")).ok());
    let prefix =
        |record: Vec<u8>| serde_json::from_slice::<Value>(&record).unwrap()["key_prefix"].to_string();
    let prefixes: BTreeSet<String> = records.map(prefix).map(|text| text.replace('"', "")).collect();
    assert_eq!(prefixes.len(), 2, "the runs have the same seed, and other keys");
    let keys = cluster.written_keys();
    for prefix in &prefixes {
        assert!(keys.iter().any(|key| key.starts_with(prefix)), "{prefix} is not in {keys:?}");
    }
    let is_known = |key: &String| key == "theirs" || prefixes.iter().any(|prefix| key.starts_with(prefix));
    assert!(keys.iter().all(is_known), "{keys:?}");
}

#[test]
fn command_that_fails_is_no_violation() {
    let cluster = Cluster::start();
    let description = cluster.folder.read("staging.toml");
    cluster.folder.write("staging.toml", &description.replace("./node.sh", "false"));
    ended(5, &cluster.shakedown("run staging.toml --time-limit 6s --rate 20 --extend 0 --seed 1"));
    let verdict = cluster.folder.verdict();
    assert_eq!(verdict.outcome, RunOutcome::Infrastructure);
    assert!(verdict.reason.contains("false: exit status: 1"), "{}", verdict.reason);
}

#[test]
fn client_that_uses_the_keys_of_other_runs_is_found() {
    let cluster = Cluster::start();
    assert_has(&ended(0, &cluster.shakedown("try staging.toml")), &["Other key"]);
    let nodes = PORTS.map(|port| format!("'{}:{port}'", cluster.host)).join(", ");
    let client =
        format!(r#"client = ["python3", "{ROOT}/tests/clients/faulty.py", "shared", "{{ip}}:{{port}}"]"#);
    cluster.folder.write("staging.toml", &format!("name = 'staging'\nnodes = [{nodes}]\n{client}\n"));
    assert_has(&ended(1, &cluster.shakedown("try staging.toml")), &["uses the data of other runs"]);
}

#[test]
fn node_that_has_failed_by_itself_counts_for_the_quorum() {
    let cluster = Cluster::start();
    wait_for("the cluster", || cluster.ask("PUT", "theirs", "0").filter(|(status, _)| *status == 204));

    // The fault stops another node than its own, so the run has no record of that.
    let other = format!("{}:{}", cluster.host, PORTS[2]);
    let fault = format!("[fault.harm]\nstart = ['sh', '-c', 'echo >>hits; ./node.sh stop {other}']\n");
    cluster.folder.write("staging.toml", &(cluster.folder.read("staging.toml") + &fault));

    let options = "--nemesis-interval fixed:500ms --time-limit 10m --rate 5";
    let mut command = cluster.command(SHAKEDOWN);
    command.args(["run", "staging.toml", "--faults", "custom:harm n2"]).args(options.split(' '));
    let run = Running(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());

    let reason = "n3 does not answer, so the existing cluster could lose its quorum or a shard";
    wait_for("a skipped fault", || {
        let mut runs = fs::read_dir(cluster.folder.join("store")).ok()?.flatten();
        runs.find(|run| {
            fs::read_to_string(run.path().join("nemesis.jsonl")).is_ok_and(|all| all.contains(reason))
        })
    });
    drop(run);
    cluster.node("start", PORTS[2]);
    assert_eq!(cluster.folder.read("hits"), "\n");
}

#[test]
fn runs_on_the_same_cluster_take_turns() {
    let cluster = Cluster::start();
    let dir = &cluster.folder;
    let start = |line: &str, word: &str| {
        let mut process = Running(dir.command(line).spawn().unwrap());
        let mut lines = BufReader::new(process.0.stderr.take().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap().contains(word)), "`{line}` did not print {word}");
        process
    };
    let first = start("run staging.toml --faults none --rate 2 --time-limit 10m", "Starting");

    let mut trial = start("try staging.toml", "Waiting for another run");
    signal(&trial.0, Signal::INT);
    assert_eq!(trial.0.wait().unwrap().code(), Some(130));

    let cell = "target = 'staging.toml'\nfaults = 'none'\noptions = { extend = '60s', rate = 20 }";
    dir.write("campaign.toml", &format!("seeds = 2\ntime-limit = '1s'\n[[cells]]\n{cell}"));
    let mut campaign = start(
        "campaign --config campaign.toml --date 2027-01-01 --jobs 2 --out night",
        "Waiting for another run",
    );
    drop(first);
    assert_eq!(campaign.0.wait().unwrap().code(), Some(0));

    let started = |line| serde_json::from_str::<Value>(line).unwrap()["started_ms"].as_u64().unwrap();
    let results = dir.read("night/results.jsonl");
    let starts: Vec<u64> = results.lines().map(started).collect();
    assert!(starts[0] + 1000 <= starts[1], "the second run began during the load of the first: {results}");
}
