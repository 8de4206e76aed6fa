//! Programs that speak the protocol of [Maelstrom](https://github.com/jepsen-io/maelstrom): nodes that exchange JSON objects over
//! their standard input and output.
//!
//! The user names the program in place of a target. A router passes on the messages between the nodes, and serves
//! [`services`](mod@services). A program answers the requests of one workload.

mod client;
mod offsets;
pub mod services;
pub mod topology;

use std::fs::File;
use std::io::Read;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use checker::Isolation;
use history::NodeId;
use parking_lot::Mutex;
use serde_json::{Value, json};
use workloads::outcome::Exchange;
use workloads::{Client, Feature, Transcript};

use self::client::{MaelstromClient, ReadError};
use self::offsets::CommittedOffsets;
use self::topology::Topology;
use crate::search::is_executable;
use crate::{
    CatchUp, ClientFinding, ClientOptions, Clients, Control, DefaultFaults, Executable, FaultPolicy,
    Inheritance, IsolationLevel, Launch, Leadership, NodeCommand, ProbeFailure, ProcessOptions, Properties,
    Provider, Routes, Server, Situation, Start, StatusFields, StatusProbe, Target,
};

/// The names of workloads in Maelstrom, and here.
const WORKLOADS: [(&str, &str); 5] = [
    ("kafka", "log"),
    ("lin-kv", "register"),
    ("txn-list-append", "list-append"),
    ("txn-rw-register", "rw-register"),
    ("unique-ids", "unordered-ids"),
];

/// What transactions may promise: every level, the strongest first.
const LEVELS: [IsolationLevel; Isolation::ALL.len()] = {
    let mut levels =
        [IsolationLevel { name: "", promises: Isolation::StrictSerializable }; Isolation::ALL.len()];
    let mut at = 0;
    while at < levels.len() {
        let promises = Isolation::ALL[levels.len() - 1 - at];
        levels[at] = IsolationLevel { name: promises.name(), promises };
        at += 1;
    }
    levels
};

#[derive(Debug, Clone, Default)]
pub struct Maelstrom {
    program: Option<PathBuf>,
    offsets: Arc<Mutex<CommittedOffsets>>,
}

impl Maelstrom {
    /// The program at a path; `None` for files that are no programs, such as the description of a system.
    ///
    /// # Errors
    /// When the file cannot be executed.
    pub fn of_path(path: &Path) -> Option<Result<Self, String>> {
        if path.extension().is_some_and(|extension| extension == "toml") {
            return None;
        }
        let mut first = [0; 2];
        let is_read = File::open(path).and_then(|mut file| file.read_exact(&mut first)).is_ok();
        let (is_script, is_text) = (first == *b"#!", is_read && first.is_ascii() && first[0] != 0x7f);
        let shown = path.display();
        match is_executable(path) {
            true if is_text && !is_script => Some(Err(format!(
                "{shown} has no interpreter: its first line must be one such as `#!/usr/bin/env python3`"
            ))),
            true => Some(Ok(Self { program: Some(path.to_owned()), ..Self::default() })),
            false => is_script.then(|| Err(format!("{shown} is not executable; run `chmod +x {shown}`"))),
        }
    }
}

impl Target for Maelstrom {
    fn properties(&self) -> Properties<'_> {
        Properties {
            name: "maelstrom",
            description: "your program that speaks Maelstrom's protocol over standard input and output; write its path, such as ./echo.py",
            start_timeout: Duration::from_secs(10),
            // Programs have no common timeout. Faults last up to six times as long, and some programs repeat lost messages each second only.
            election_timeout: Duration::from_secs(1),
            request_timeout: Duration::from_secs(5),
            offers: &[
                Feature::Messages,
                Feature::Registers,
                Feature::CompareAndSet,
                Feature::Logs,
                Feature::Transactions,
                Feature::Lists,
            ],
            isolation_levels: &LEVELS,
            has_late_messages: true,
            serves_one_workload: true,
            ..Properties::USUAL
        }
    }

    fn provider(&self) -> Provider {
        Provider::message_programs(self.clone())
    }

    fn clients(&self, _routes: &Routes) -> Arc<dyn Clients> {
        Arc::new(self.clone())
    }

    fn control(&self) -> &dyn Control {
        self
    }

    fn inheritance(&self) -> Inheritance {
        Inheritance { is_whole: true, ..Inheritance::default() }
    }

    fn faults(&self) -> FaultPolicy {
        FaultPolicy {
            // Faults are a later step than a first valid run.
            defaults: DefaultFaults::Only(Vec::new()),
            // Programs may keep everything in memory, so they need not survive the end of a process.
            survived: Some(["partition", "latency", "pause"].map(str::to_owned).into()),
            extra: Vec::new(),
            is_users_choice: false,
            // As in Maelstrom, whose programs may have to respond to every request.
            spares_clients: true,
        }
    }

    /// The path of a program takes the place of the target's name.
    fn arguments<'a>(&self, binary: Option<&'a Path>) -> (String, Option<&'a Path>) {
        (binary.map_or_else(|| self.name().to_owned(), |program| program.display().to_string()), None)
    }

    /// Maelstrom's names come first: the identifiers of its `unique-ids` need no order.
    fn workload_name<'a>(&self, typed: &'a str) -> &'a str {
        workload_name(typed)
    }

    fn typed_workload<'a>(&self, name: &'a str) -> &'a str {
        WORKLOADS.iter().find(|(_, ours)| *ours == name).map_or(name, |(theirs, _)| theirs)
    }

    fn hint(&self, situation: Situation<'_>) -> Option<String> {
        let Situation::ValidWithoutFaults { nodes } = situation else { return None };
        let step = match nodes {
            1 => "add `--nodes 5`: several nodes have to agree",
            _ => "add `--faults partition`: messages between nodes are lost for seconds",
        };
        Some(step.to_owned())
    }

    fn version_command(&self, _executable: &Path) -> Option<Vec<String>> {
        Some(Vec::new())
    }
}

impl Server for Maelstrom {
    fn executable(&self) -> Executable {
        Executable::Given(self.program.clone())
    }

    fn process(&self) -> ProcessOptions {
        ProcessOptions { start: Start::ByPath, ..ProcessOptions::default() }
    }

    /// Interpreters and their packages are found by the environment of the user.
    fn command(&self, _launch: &Launch) -> NodeCommand {
        let text = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        };
        NodeCommand { env: std::env::vars_os().filter_map(text).collect(), ..NodeCommand::default() }
    }

    fn forbidden_log(&self) -> Vec<&str> {
        Vec::new()
    }
}

impl Clients for Maelstrom {
    fn client(&self, options: &ClientOptions) -> Box<dyn Client> {
        Box::new(MaelstromClient::new(
            options,
            options.timeouts * self.request_timeout(),
            self.offsets.clone(),
        ))
    }

    fn take_findings(&self) -> Vec<ClientFinding> {
        std::mem::take(&mut *self.offsets.lock()).into_findings()
    }

    /// Programs are only read before the load, and may have no data yet.
    fn classify(&self, error: &str, transcript: &Transcript) -> ProbeFailure {
        match (ReadError::of(transcript), Exchange::parse(error)) {
            (Some(ReadError::KeyDoesNotExist), _) => ProbeFailure::NoData,
            (_, Some(Exchange::Unreadable(reason))) => ProbeFailure::Malformed(reason),
            (Some(ReadError::Unspecific), _) => ProbeFailure::MayNeedWrite,
            (None, _) => ProbeFailure::NotServing,
        }
    }
}

impl Control for Maelstrom {
    fn status_probe(&self, _routes: &Routes) -> Box<dyn StatusProbe> {
        Box::new(self.clone())
    }

    fn reports(&self) -> StatusFields {
        StatusFields::NONE
    }

    fn obstacle(&self, catch_up: CatchUp) -> Option<String> {
        let why = "Maelstrom's protocol does not tell when a node has caught up; use kill";
        (catch_up == CatchUp::AfterWipe).then(|| why.to_owned())
    }
}

/// Our name for a workload of Maelstrom. Other names stay as they are.
pub fn workload_name(name: &str) -> &str {
    WORKLOADS.iter().find(|(theirs, _)| *theirs == name).map_or(name, |(_, ours)| ours)
}

/// The first request of a workload to each node.
pub fn greeting(workload: &str, topology: Topology, nodes: &[NodeId]) -> Option<Value> {
    (workload == "broadcast").then(|| json!({ "type": "topology", "topology": topology.neighbours(nodes) }))
}

/// The protocol has no messages about the state of a node.
#[async_trait]
impl StatusProbe for Maelstrom {
    async fn leadership(&self, _client: SocketAddr) -> Option<Leadership> {
        None
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn executable_that_is_no_description_is_a_program() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str, mode, text| {
            let path = dir.path().join(name);
            std::fs::write(&path, text).unwrap();
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode)).unwrap();
            path
        };
        let path = |name: &str, mode| file(name, mode, "#!/bin/sh\n");
        assert!(matches!(Maelstrom::of_path(&path("echo.py", 0o755)), Some(Ok(_))));
        assert!(matches!(Maelstrom::of_path(&file("echo", 0o755, "\u{7f}ELF")), Some(Ok(_))));
        let error = Maelstrom::of_path(&file("first.py", 0o755, "import json\n")).unwrap().unwrap_err();
        assert!(error.contains("has no interpreter"), "{error}");
        let error = Maelstrom::of_path(&path("new.py", 0o644)).unwrap().unwrap_err();
        assert!(error.contains("chmod +x"), "{error}");
        assert!(Maelstrom::of_path(&path("kv.toml", 0o755)).is_none());
        assert!(Maelstrom::of_path(&dir.path().join("missing")).is_none());
    }
}
