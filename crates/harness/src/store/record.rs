//! `run.json`: what was asked of a run, what was tested, and what the verdict needs besides the events.
//!
//! An empty entry is not written. [`judge::run::stored`] reads the file, so these types have only its present form.

use std::collections::BTreeMap;
use std::ops::Not;
use std::path::PathBuf;

use history::{Caveat, MissingFault, Note, RunInfo, RunPaths};
use judge::origin::Origin;
use judge::requirement::StepEnd;
use judge::run::stored::read_record;
use serde::{Deserialize, Serialize};
use workloads::bytes::Limits;
use workloads::commands::{AssertionMode, Commands};
use workloads::own::Definition;

use super::fault_name::is_accepted;
use super::system_files::SystemFiles;
use super::terms::ObservedTerms;
use super::write_json;

/// The contents of `run.json`.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    /// What all crates read.
    #[serde(flatten)]
    pub info: RunInfo,

    /// What reports show besides.
    #[serde(flatten)]
    pub origin: Origin,

    #[serde(flatten)]
    pub options: RecordedOptions,

    /// Set if the run is a sweep over crash states.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub crashes: Option<SweepOptions>,

    /// The digests of [`Self::files`].
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) target_files: BTreeMap<PathBuf, String>,

    /// Whether the executable of a system is not the one that its description names.
    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) has_binary: bool,

    /// The id of each image, by the name that the user has for it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub images: BTreeMap<String, String>,

    /// The values of the placeholders `{value.NAME}`, with those of the setting.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) values: BTreeMap<String, String>,

    /// What all keys of the run begin with. Only runs on an existing cluster have it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) key_prefix: Option<String>,

    /// The limits that the load kept to, with its budget, if values or names of keys were varied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) limits: Option<Limits>,

    /// The samples that have lowered them without a refusal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) failed_samples: Option<campaign::FailedSamples>,

    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) site_hits: judge::scenarios::SiteHits,

    /// Whether the run has looked for sites, and no server can get breakpoints.
    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) lacks_sites: bool,

    /// The workload, if the description defines it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) own_workload: Option<Definition>,

    /// The workload, if it is commands.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) commands: Option<Commands>,

    /// Set if nodes and commands could report assertions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) assertions: Option<AssertionMode>,

    /// Functions of the workload that the target does not offer.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) unused_functions: Vec<String>,

    /// Whether the target has `read` and `write`, so that the verdict can suggest the workload `durability`.
    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) offers_registers: bool,

    #[serde(skip_serializing_if = "Evidence::is_empty")]
    pub(crate) evidence: Evidence,

    /// The faults that the plan left out, because the machine cannot apply them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) left_out: Vec<MissingFault>,

    /// The faults that shakedown chose.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) chosen_faults: Vec<String>,

    /// The faults for which the load was too short.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) rotated_out: Vec<String>,

    /// Whether the seed gives the steps of the schedule. Those of `--resolved` and `--shrink` it does not.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_from_seed: bool,

    /// The typed options that the verdict names if they fall short.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) typed: Vec<TypedOption>,

    /// Sentences on the parts of the workload that the run leaves out.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) omissions: Vec<String>,

    /// The same with their topics.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) notes: Vec<Note>,

    /// What the client offers, and the run may not send. The history tells.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) offers: Vec<Offer>,

    /// The generated scenarios that began, by their position in the schedule.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) begun_cases: Vec<usize>,

    /// The steps that have ended. They are stored when the run is over, so a killed one has none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) steps: Vec<StepEnd>,

    /// Missing faults, failures of the machine, and remarks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) caveats: Vec<Caveat>,

    /// Whether one of them is a lack of disk space on the test machine. A campaign repeats such a run.
    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) lacked_space: bool,

    /// The share of its time that the run lost to other processes which held the CPUs, if the kernel tells that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) starved_share: Option<f64>,

    /// For each role whose `[status]` has `term`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) terms: Vec<ObservedTerms>,

    /// How long the search for forbidden log lines took.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) log_search_ms: Option<u64>,
}

/// The options of `shakedown run` that [`RunInfo`] lacks, as they were typed.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RecordedOptions {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) setting: Option<String>,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,

    /// The value of `--binary`, if it names roles.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) binaries: Option<std::path::PathBuf>,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) baseline: Option<std::path::PathBuf>,

    #[serde(flatten)]
    pub(crate) access: RecordedAccess,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) test: Option<String>,

    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) expects_faults: bool,

    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) inconclusive: Vec<String>,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) test_timeout: Option<String>,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) test_junit: Option<String>,

    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) requires_assertions: bool,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) first_start: Option<bool>,

    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) clients: Vec<String>,

    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) as_defaults: bool,

    /// Also if it was the default. `None` if the run has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) kept_keys: Option<u32>,

    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) accept_missing: Vec<String>,

    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) chosen_values: Vec<String>,

    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) node_env: Vec<String>,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) settle: Option<String>,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) situations: Option<u32>,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) min_cases: Option<u32>,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) only_situation: Option<String>,

    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) vary: Vec<String>,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) latency: Option<String>,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) latency_dist: Option<String>,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) topology: Option<String>,
}

/// An option that the user gave, with its value.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct TypedOption {
    pub(crate) option: String,
    pub(crate) demand: Demand,
}

/// What a run has to do for an option to have its effect.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Demand {
    /// The plan already shows that it cannot, for this reason.
    Unmet(String),
    /// So many completed generated scenarios.
    Cases(u32),
    /// Operations per second.
    Rate(f64),
    KeptKeys,
    /// An operation on each of these keys, or through each of these nodes.
    Keys(Vec<String>),
    Clients(Vec<String>),
    BrokenQuorum,
    States(u64),
    Jobs(u32),
}

/// The options that only `shakedown crashes` has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SweepOptions {
    pub(crate) budget_ms: u64,
    pub(crate) jobs: Option<u32>,
    pub(crate) states: Option<u64>,
    pub(crate) first_start: bool,

    /// Whether neither the user nor the description has said with how many nodes the system can run.
    #[serde(skip)]
    pub(crate) has_guessed_nodes: bool,
}

impl SweepOptions {
    pub(crate) const MOST_JOBS: u32 = 64;
}

/// `--at` and `--tls-…`. Passwords and the values of variables are never among them.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RecordedAccess {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) at: Vec<String>,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tls_ca: Option<String>,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tls_cert: Option<String>,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tls_key: Option<String>,

    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tls_server_name: Option<String>,

    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) tls_insecure: bool,
}

/// What is known before a run about the gaps in its evidence.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Evidence {
    /// Functions of the workload that the client of the description lacks.
    pub(crate) unsent: Vec<String>,
}

impl Evidence {
    fn is_empty(&self) -> bool {
        self.unsent.is_empty()
    }
}

/// A function of the client, or a family of functions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Offer {
    /// As a verdict shows it.
    pub(crate) name: String,
    /// It was sent if the history has one of these. Without any, the workload cannot send it.
    pub(crate) functions: Vec<String>,
    /// Another workload that sends it.
    pub(crate) workload: Option<String>,
}

impl Record {
    /// Its [`Self::info`] with only the faults that the coverage can demand.
    pub(crate) fn scheduled_info(&self) -> RunInfo {
        let mut info = self.info.clone();
        info.nemesis.retain(|fault| !self.rotated_out.contains(fault));
        info
    }

    pub(crate) fn measures_speed(&self) -> bool {
        self.origin.campaign.as_ref().is_some_and(|campaign| campaign.measures_speed)
    }

    pub fn read(paths: &RunPaths) -> anyhow::Result<Self> {
        Ok(read_record(paths)?)
    }

    pub(crate) fn write(&self, paths: &RunPaths) -> anyhow::Result<()> {
        write_json(&paths.run(), self)
    }

    /// Changes the stored record of a run.
    pub(crate) fn update(paths: &RunPaths, change: impl FnOnce(&mut Self)) -> anyhow::Result<()> {
        let mut record = Self::read(paths)?;
        change(&mut record);
        record.write(paths)
    }

    /// Adds those that it does not have yet.
    pub(crate) fn add_caveats(&mut self, caveats: impl IntoIterator<Item = Caveat>) {
        for caveat in caveats {
            if !self.caveats.contains(&caveat) {
                self.caveats.push(caveat);
            }
        }
    }

    /// The caveats of the plan and of the run. Missing faults that the user has accepted are not required.
    pub(crate) fn all_caveats(&self) -> Vec<Caveat> {
        let mut all: Vec<Caveat> = self.left_out.iter().cloned().map(Caveat::MissingFault).collect();
        all.extend_from_slice(&self.caveats);

        for caveat in &mut all {
            if let Caveat::MissingFault(missing) = caveat {
                missing.required &= !is_accepted(&self.options.accept_missing, &missing.fault);
            }
        }
        all
    }

    pub(crate) fn missing_faults(&self) -> Vec<MissingFault> {
        self.all_caveats().iter().filter_map(Caveat::missing_fault).cloned().collect()
    }

    /// The files of a system that is described by one.
    pub fn files(&self) -> Option<SystemFiles> {
        let target_file = PathBuf::from(self.origin.target_file.as_ref()?);
        Some(SystemFiles { target_file, target_files: self.target_files.clone() })
    }

    pub(crate) fn set_files(&mut self, files: SystemFiles) {
        self.origin.target_file = Some(files.target_file.display().to_string());
        self.target_files = files.target_files;
    }
}
