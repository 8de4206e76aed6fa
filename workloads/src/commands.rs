//! Workloads that are commands of the user, which make their own load and judge themselves: `docs/commands.md`.
//!
//! This crate starts no program. It has what a run stores about such a workload, and connects it to its check. Each execution
//! of a command is one operation of the history, and [`end`] has what is recorded about its end.

pub mod end;
pub mod results;

use std::path::PathBuf;
use std::time::Duration;

use checker::{Budget, CheckError, Finding, Requirements};
use history::History;
use serde::{Deserialize, Serialize};

use crate::own::interned;
use crate::{Properties, Run, Template, Workload};

/// The name of the workload of `--test`.
pub const TEST: &str = "test";
/// How long a command may run while no fault is active, unless the user says otherwise.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(120);
/// The starts per second of all workers together. It keeps the history of a command that ends at once small.
const RATE: f64 = 20.0;

/// A workload of commands, as `run.json` has it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commands {
    pub name: String,
    /// One line for `list workloads`.
    pub about: String,
    /// The working directory of the commands.
    pub folder: PathBuf,
    pub source: Source,
    /// The role in whose nodes they run; empty for a system without roles.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inside: Option<String>,
    /// Whether the folder of its template is in the images of nodes. Each command then runs in a node that has it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_in_images: bool,
    /// Whether a failure during a fault is a violation.
    pub expects_faults: bool,
    /// The exit statuses that mean "could not tell".
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub inconclusive: Vec<u8>,
    /// How long a command may run while no fault is active.
    pub timeout_ms: u64,
    /// The file or folder with the JUnit results of an execution.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub junit: Option<String>,
    /// Whether the first command waits for the setup message of a process.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub waits_for_setup: bool,
    /// Whether commands begin without that message when its time is over.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_setup_optional: bool,
    /// Whether its command only lets time pass, because the nodes make their own load.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_waits: bool,
}

/// Where the commands come from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Source {
    /// The line of `--test`, for a shell.
    Shell(String),
    /// Those of these keys that the description has.
    Keys(Vec<Step>),
    /// A folder, and the names of its commands once a plan has read them.
    Template { folder: PathBuf, names: Vec<String> },
}

/// A key with a command. It is also the function of that command in the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum Step {
    Setup,
    Run,
    Final,
}

/// What a run does with the assertions that its processes report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AssertionMode {
    /// They are checked if there are any.
    Collected,
    /// The user has asked for them, so a run without one is not valid.
    Required,
}

/// When a command of a template runs. Its name begins with this.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr, strum::VariantArray)]
pub enum Prefix {
    #[strum(serialize = "first_")]
    First,
    #[strum(serialize = "parallel_driver_")]
    ParallelDriver,
    #[strum(serialize = "serial_driver_")]
    SerialDriver,
    #[strum(serialize = "singleton_driver_")]
    SingletonDriver,
    #[strum(serialize = "anytime_")]
    Anytime,
    #[strum(serialize = "eventually_")]
    Eventually,
    #[strum(serialize = "finally_")]
    Finally,
}

impl Prefix {
    pub fn of(name: &str) -> Option<Self> {
        <Self as strum::VariantArray>::VARIANTS.iter().copied().find(|prefix| name.starts_with(prefix.text()))
    }

    pub fn text(self) -> &'static str {
        self.into()
    }

    pub fn is_driver(self) -> bool {
        matches!(self, Self::ParallelDriver | Self::SerialDriver | Self::SingletonDriver)
    }

    /// Whether it runs during the load.
    pub fn is_load(self) -> bool {
        self.is_driver() || self == Self::Anytime
    }
}

impl Commands {
    /// The workload of `--test`.
    pub fn of_shell(line: &str, folder: PathBuf) -> Self {
        Self {
            name: TEST.to_owned(),
            about: "the command of --test".to_owned(),
            folder,
            source: Source::Shell(line.to_owned()),
            inside: None,
            is_in_images: false,
            expects_faults: false,
            inconclusive: Vec::new(),
            timeout_ms: DEFAULT_TIMEOUT.as_millis() as u64,
            junit: None,
            waits_for_setup: false,
            is_setup_optional: false,
            only_waits: false,
        }
    }

    pub fn timeout(&self) -> Duration {
        Duration::from_millis(self.timeout_ms)
    }

    /// Whether they run beside the nodes, and use the links of clients.
    pub fn are_clients(&self) -> bool {
        self.inside.is_none() && !self.is_in_images && !self.only_waits
    }

    /// Whether a success of this command shows nothing unless it has reached a node. The others only prepare or check.
    pub fn needs_contact(&self, name: &str) -> bool {
        self.are_clients()
            && (name == Step::Run.to_string() || Prefix::of(name).is_some_and(Prefix::is_driver))
    }

    /// Whether a step is a test that fails at any broken connection.
    pub fn is_ordinary(&self, step: Step) -> bool {
        step == Step::Run && !self.expects_faults
    }

    pub fn is_template(&self) -> bool {
        matches!(self.source, Source::Template { .. })
    }

    /// The names of all commands in the history, in the order of a run.
    pub fn functions(&self) -> Vec<String> {
        match &self.source {
            Source::Shell(_) => vec![Step::Run.to_string()],
            Source::Keys(steps) => steps.iter().map(Step::to_string).collect(),
            Source::Template { names, .. } => names.clone(),
        }
    }

    /// What plans and checks see of it.
    pub fn workload(&self) -> Box<dyn Workload> {
        Box::new(CommandWorkload { name: interned(&self.name), about: interned(&self.about) })
    }
}

struct CommandWorkload {
    name: &'static str,
    about: &'static str,
}

impl Workload for CommandWorkload {
    fn properties(&self) -> Properties {
        Properties { name: self.name, description: self.about, default_rate: RATE, ..Properties::default() }
    }

    fn template(&self, _seed: u64, _worker: u32, _workers: u32, _i: u64) -> Template {
        unreachable!("invariant: a run of commands has no workers that send requests")
    }

    fn final_templates(&self, _used: u64) -> Vec<Template> {
        Vec::new()
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Vec<Finding>, CheckError> {
        self.check_run(&Run { history, events: &[], promised: None }, budget)
    }

    fn check_run(&self, run: &Run<'_>, _budget: &Budget) -> Result<Vec<Finding>, CheckError> {
        Ok(vec![checker::commands::check(run.history, run.events)])
    }

    /// Its check demands the evidence: one execution can last for the whole load.
    fn requirements(&self, _load_seconds: f64) -> Requirements {
        Requirements::default()
    }
}
