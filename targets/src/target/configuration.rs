//! What the user can set about a target, and the files and secrets that this involves.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use history::NodeId;
use workloads::commands::{AssertionMode, Commands, Step};
use workloads::own::Definition;

use crate::access::AccessOptions;

/// The lists of options in a description, with their placeholders filled in. Each overrides those before it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OptionLists {
    pub usual: Vec<String>,
    /// Set if the target is prepared for a crash test.
    pub of_crash_test: Option<Vec<String>>,
    pub of_setting: Vec<String>,
}

/// The configurations with which a target keeps its promises.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Explored {
    pub values: BTreeMap<String, Vec<String>>,
    /// Numbers of nodes.
    pub nodes: Vec<usize>,
}

/// A part of shakedown that a description does not switch on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unused {
    /// The key that would add it, after its table.
    pub key: &'static str,
    pub gain: &'static str,
}

/// The default of each method is the result for a target with nothing to set.
pub trait Configuration: Send + Sync {
    /// The folder in which relative paths begin, and for which `{here}` stands.
    fn folder(&self) -> Option<&Path> {
        None
    }

    /// The same for the nodes, which the description of another build may start.
    fn folder_of_nodes(&self) -> Option<&Path> {
        None
    }

    /// Whether the description of its nodes comes with shakedown.
    fn is_shipped(&self) -> bool {
        false
    }

    /// The files that a run keeps, relative to that folder: the description first.
    fn kept_files(&self) -> Vec<PathBuf> {
        Vec::new()
    }

    /// The likely mistakes in the user's files, a line each.
    fn warnings(&self) -> &[String] {
        &[]
    }

    /// How a run differs from what the user's files say, a line each.
    fn notes(&self) -> &[String] {
        &[]
    }

    /// The programs that it runs outside the network of the nodes, as a message names them.
    fn programs_on_machine(&self) -> Vec<&'static str> {
        Vec::new()
    }

    /// The arguments of a node, as far as they may name files of the tested build. Placeholders whose values
    /// differ between nodes keep their names.
    fn command_words(&self) -> Vec<String> {
        Vec::new()
    }

    /// The file or folder that is tested, if it is named apart from the command and exists.
    fn server_path(&self) -> Option<PathBuf> {
        None
    }

    /// The names of the settings, and what they are about; `None` if there cannot be any.
    fn settings(&self) -> Option<Vec<(&str, &str)>> {
        None
    }

    fn chosen_setting(&self) -> Option<&str> {
        None
    }

    /// The values of the placeholders `{value.NAME}`, with those of the chosen setting.
    fn values(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    /// What an exploration may vary.
    fn explored(&self) -> Explored {
        Explored::default()
    }

    /// The most valuable first.
    fn unused(&self) -> Vec<Unused> {
        Vec::new()
    }

    /// The options that it has for every test.
    fn option_lists(&self) -> OptionLists {
        OptionLists::default()
    }

    /// The name of a fault as the schedule has it.
    fn full_fault_name(&self, typed: &str) -> String {
        typed.to_owned()
    }

    /// The workloads with operations that the user has defined, in their order.
    fn own_workloads(&self) -> Vec<Definition> {
        Vec::new()
    }

    fn own_workload(&self, name: &str) -> Option<Definition> {
        self.own_workloads().into_iter().find(|workload| workload.name == name)
    }

    /// Those that are commands.
    fn command_workloads(&self) -> Vec<Commands> {
        Vec::new()
    }

    /// The names of both kinds, in their order.
    fn workload_names(&self) -> Vec<&str> {
        Vec::new()
    }

    /// The arguments of a command of a workload, for an execution that reaches the nodes at these addresses.
    fn step_words(
        &self,
        _of: (&str, Step),
        _placeholders: &[(&str, String)],
        _reached: &BTreeMap<NodeId, SocketAddr>,
    ) -> Vec<String> {
        Vec::new()
    }

    /// Whether processes report assertions under a workload.
    fn assertions(&self, _workload: &str) -> Option<AssertionMode> {
        None
    }

    /// Whether only commands can use the system.
    fn lacks_client(&self) -> bool {
        false
    }

    /// The time for background work before the final reads of a workload.
    fn settle(&self, _workload: &str) -> Option<Duration> {
        None
    }

    /// The secrets that must not appear in the files of a run.
    fn secrets(&self) -> Vec<&str> {
        Vec::new()
    }

    /// What was given to [`Target::with_access`](crate::Target::with_access).
    fn chosen_access(&self) -> Option<&AccessOptions> {
        None
    }

    /// Whether clients accept any certificate.
    fn skips_verification(&self) -> bool {
        false
    }

    /// An argument with the values of the secrets that it names.
    fn with_secrets(&self, word: &str) -> String {
        word.to_owned()
    }
}

pub(super) struct Empty;

impl Configuration for Empty {}
