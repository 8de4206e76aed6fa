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
use workloads::{Client, Feature};

use self::client::MaelstromClient;
pub use self::client::ReadError;
use self::offsets::CommittedOffsets;
use self::topology::Topology;
use crate::search::is_executable;
use crate::target::{Leadership, Properties, StatusProbe};
use crate::{ClientFinding, ClientOptions, Executable, IsolationLevel, Launch, NodeCommand, Peering, Target};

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
            peering: Peering::Messages,
            start_timeout: Duration::from_secs(10),
            // Programs have no common timeout. Faults last up to six times as long, and some programs repeat lost messages each second only.
            election_timeout: Duration::from_secs(1),
            request_timeout: Duration::from_secs(5),
            compares_replicas: false,
            reports_leader: false,
            offers: &[
                Feature::Messages,
                Feature::Registers,
                Feature::CompareAndSet,
                Feature::Logs,
                Feature::Transactions,
                Feature::Lists,
            ],
            isolation_levels: &LEVELS,
            ..Properties::USUAL
        }
    }

    fn executable(&self) -> Executable {
        Executable::Given(self.program.clone())
    }

    fn version_command(&self, _executable: &Path) -> Option<Vec<String>> {
        Some(Vec::new())
    }

    /// Interpreters and their packages are found by the environment of the user.
    fn command(&self, _launch: &Launch) -> NodeCommand {
        let text = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        };
        NodeCommand { env: crate::map_of(std::env::vars_os().filter_map(text)), ..NodeCommand::default() }
    }

    fn client(&self, options: &ClientOptions) -> Box<dyn Client> {
        Box::new(MaelstromClient::new(options, self.request_timeout(), self.offsets.clone()))
    }

    fn take_client_findings(&self) -> Vec<ClientFinding> {
        std::mem::take(&mut *self.offsets.lock()).into_findings()
    }

    fn status_probe(&self) -> Box<dyn StatusProbe> {
        Box::new(self.clone())
    }

    fn forbidden_log(&self) -> Vec<&str> {
        Vec::new()
    }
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
