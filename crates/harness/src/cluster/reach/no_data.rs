//! Which files of a node hold no data. Runs, crash tests and images have no other rule for that.
//!
//! Names alone tell little: the write-ahead logs of many servers end in `.log`. So nothing in `{data}` is guessed.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use history::{NodeId, RunInfo};
use targets::{CrashPolicy, Server};

use super::storage::{canonical, open_files};
use crate::cluster::RunCluster;
use crate::files;

/// The descriptors of standard output and standard error.
const OUTPUTS: [i32; 2] = [1, 2];
/// The names and extensions of files that only say that a server runs.
const LOCK_NAMES: [&str; 4] = ["pid", "pidfile", "lock", "lockfile"];
/// So much of a file shows whether it is text.
const SAMPLE_BYTES: u64 = 4096;
/// How the folders begin that belong to one runtime, which keeps compiled code or counters there. A general name such as
/// `/var/cache` or `/var/log` says nothing: servers are configured to keep their write-ahead logs there.
const CACHE_FOLDERS: [&str; 5] =
    ["go-build", "hsperfdata_", ".npm", "node-compile-cache", "v8-compile-cache"];
/// Where the command `go` counts its own uses, as it does under `go run` for as long as the server runs.
const GO_COUNTERS: &str = "go/telemetry";
/// Java unpacks native libraries at each start.
const CACHE_EXTENSIONS: [&str; 2] = ["pyc", "so"];

/// Why a file holds no data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Exemption {
    /// It is in `logs`, or receives the output of a process.
    Log,
    Lock,
    Scratch,
    Cache,
    /// It looks like a log that the description does not name.
    LikelyLog,
}

pub(super) struct NoData {
    /// Their paths on this machine, as given and without links.
    logs: BTreeSet<PathBuf>,
    /// With the patterns of `scratch`.
    policy: CrashPolicy,
}

impl NoData {
    pub(super) fn of(cluster: &RunCluster, node: &NodeId) -> Self {
        let mut logs = cluster.log_files(node);
        logs.push(cluster.launches[node].trace.clone());

        // An output in `{data}` is open below the mount point of its disk.
        let data = canonical(cluster.paths.node(node)).join("data");
        for (_, output) in
            open_files(cluster, node).into_iter().filter(|(number, _)| OUTPUTS.contains(number))
        {
            logs.extend(output.strip_prefix(&data).map(|rest| cluster.stored_data(node).join(rest)));
            logs.push(output);
        }

        let mut policy = cluster.target.crash_policy(RunInfo::UNKNOWN_VERSION);
        policy.scratch.extend(cluster.server(node).map(Server::scratch).unwrap_or_default());
        Self { logs: logs.into_iter().flat_map(|log| [log.clone(), canonical(log)]).collect(), policy }
    }

    /// `name` is the path from the directory of the node or in its container, and `stored` the one on this machine.
    pub(super) fn why(&self, name: &Path, stored: &Path) -> Option<Exemption> {
        if self.logs.contains(stored) {
            Some(Exemption::Log)
        } else if is_lock(name) {
            Some(Exemption::Lock)
        } else if self.policy.is_scratch(name) {
            Some(Exemption::Scratch)
        } else if name.starts_with("data") {
            None
        } else if is_cache(name) {
            Some(Exemption::Cache)
        } else {
            is_log(name, stored).then_some(Exemption::LikelyLog)
        }
    }
}

pub(super) fn is_lock(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    name.rsplit('.').next().is_some_and(|last| LOCK_NAMES.contains(&last))
}

fn is_cache(name: &Path) -> bool {
    let is_cache_folder =
        |part: &OsStr| CACHE_FOLDERS.iter().any(|cache| part.to_string_lossy().starts_with(cache));

    name.iter().any(is_cache_folder)
        || name.ancestors().any(|folder| folder.ends_with(GO_COUNTERS))
        || name.extension().is_some_and(|extension| CACHE_EXTENSIONS.iter().any(|cache| extension == *cache))
}

/// Write-ahead logs are binary, or lie beside other data.
fn is_log(name: &Path, stored: &Path) -> bool {
    let is_in_log_folder =
        name.ancestors().skip(1).any(|folder| folder.ends_with("logs") || folder.ends_with("log"));
    let name = files::name(name);
    let has_log_name =
        name.contains(".log") || [".out", ".err", "_log", "syslog"].iter().any(|end| name.ends_with(end));
    if !is_in_log_folder || !has_log_name {
        return false;
    }

    let mut sample = Vec::new();
    let is_read =
        File::open(stored).and_then(|file| file.take(SAMPLE_BYTES).read_to_end(&mut sample)).is_ok();
    is_read && !sample.contains(&0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_ahead_log_is_not_a_log() {
        let no_data = NoData { logs: BTreeSet::new(), policy: CrashPolicy::default() };
        let file = tempfile::NamedTempFile::new().unwrap();

        for (name, contents, expected) in [
            ("/opt/kafka/logs/server.log", "started\n", true),
            ("/opt/kafka/logs/000000.log", "\0\0\0\x01", false),
            ("/tmp/kraft-combined-logs/000000.log", "text", false),
            ("/var/log/nginx/access.log", "GET /\n", true),
            ("/var/log/db/appendonly.aof", "set a 1\n", false),
            ("/srv/wal.log", "set a 1\n", false),
            ("/run/.config/go/telemetry/local/go.v1.count", "\0", true),
            ("/srv/telemetry/wal", "\0", false),
            ("logs/server.log", "started\n", true),
            ("data/log/wal.log", "set a 1\n", false),
        ] {
            std::fs::write(&file, contents).unwrap();
            assert_eq!(no_data.why(name.as_ref(), file.path()).is_some(), expected, "{name}");
        }
    }
}
