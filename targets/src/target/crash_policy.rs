//! What `shakedown crashes` has to know about a target beside its nodes and clients.

use std::path::Path;
use std::time::Duration;

use serde::Deserialize;

/// Shared memory that the first process to open a database resets: the WAL index of SQLite
/// (<https://sqlite.org/walformat.html#recovery>), and the table of readers of LMDB (`mdb_env_setup_locks`).
const REBUILT_ENDINGS: [&str; 2] = ["-shm", "/lock.mdb"];

#[derive(Debug, Clone, Default)]
pub struct CrashPolicy {
    /// The files whose contents no start depends on, by their path from the node's directory or from the root.
    pub scratch: Vec<FilePattern>,
    pub allows_torn_write_refusal: bool,
    /// Whether it needs an operator after a crash during its first start. That makes `--first-start=false` the default.
    pub has_fragile_first_start: bool,
    /// The time limit of a start with one node of each role, if that needs less time than a cluster.
    pub start_timeout: Option<Duration>,
    /// After how many missed writes a node needs a snapshot, if that is known.
    pub snapshot_lag: Option<u32>,
}

impl CrashPolicy {
    pub fn is_scratch(&self, file: &Path) -> bool {
        let path = file.to_string_lossy();
        REBUILT_ENDINGS.iter().any(|ending| path.ends_with(ending))
            || self.scratch.iter().any(|pattern| pattern.matches(file))
    }
}

/// A shell pattern in which `*` matches `/` too.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub struct FilePattern(glob::Pattern);

impl FilePattern {
    /// The same pattern for a node whose `{data}` is this folder of its directory.
    pub(crate) fn with_data(&self, folder: &Path) -> Self {
        let Some(rest) = self.0.as_str().strip_prefix("data/") else { return self.clone() };
        let folder = glob::Pattern::escape(&folder.to_string_lossy());
        Self(glob::Pattern::new(&format!("{folder}/{rest}")).expect("invariant: both parts are patterns"))
    }

    pub fn matches(&self, file: &Path) -> bool {
        self.0.matches_path(file)
    }
}

impl TryFrom<String> for FilePattern {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let relative = text.trim_start_matches("{dir}/").replacen("{data}/", "data/", 1);
        let pattern = glob::Pattern::new(&relative);
        pattern.map(Self).map_err(|error| format!("`{text}` is not a file pattern: {}", error.msg))
    }
}
