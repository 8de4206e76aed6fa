//! `tests.json`: what the commands of a run have executed. No verdict depends on it.
//!
//! The history names only failed tests. A campaign needs the others too, to tell a repaired bug from a skipped test.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use checker::commands::cases::TestCount;
use history::RunPaths;
use serde::{Deserialize, Serialize};

const SCHEMA: u32 = 1;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Executed {
    schema: u32,
    /// By the name of the command.
    pub commands: BTreeMap<String, CommandTests>,
}

/// What all executions of one command have shown. Tests have the names of their symptoms.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CommandTests {
    /// Whether an execution has succeeded, or has named all its failed tests.
    pub has_ended: bool,
    /// Whether a test runner has reported anything.
    pub has_runner: bool,
    /// That of the execution with the most tests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<TestCount>,
    /// Whether an execution has named all its passed tests.
    pub names_all: bool,
    pub passed: BTreeSet<String>,
    pub failed: BTreeSet<String>,
}

impl Default for Executed {
    fn default() -> Self {
        Self { schema: SCHEMA, commands: BTreeMap::new() }
    }
}

impl Executed {
    pub fn read(run: &RunPaths) -> Result<Self, crate::ReadError> {
        crate::run::stored::read_other(&Self::path(run), SCHEMA)
    }

    pub fn path(run: &RunPaths) -> PathBuf {
        run.dir.join("tests.json")
    }
}
