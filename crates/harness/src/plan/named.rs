//! Targets, workloads and values of options that keep the names by which they were chosen.
//!
//! This is the one place that builds a target, and so the only one that knows its kind.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use serde::Serialize;
use targets::maelstrom::{self, Maelstrom};
use targets::program::ProgramCommand;
use targets::shipped::Shipped;
use targets::system::{System, is_path};
use targets::{ImageChoice, Target};
use workloads::commands::Commands;
use workloads::register::Register;
use workloads::{Feature, Promises, Workload};

use super::access::AccessArguments;
use super::options::Assignment;
use super::own_workload;
use crate::{print, spelling};

/// The length of the random part of a run's name.
const RUN_DIGITS: usize = 12;
/// How long images may take to load without a message.
const SILENT_LOAD: Duration = Duration::from_secs(2);

/// Whether a file can be named as a target: a description or a program.
pub fn is_target_file(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "toml") || Maelstrom::of_path(path).is_some()
}

/// The target that a file describes or that is a program, if the text names such a file.
pub fn target_of_file(text: &str) -> Option<Result<Box<dyn Target>, String>> {
    let described = |path: &Path| Ok(Box::new(System::read(path, Some(ProgramCommand::THIS.into()))?) as _);
    if let Some(shipped) = Shipped::find(text) {
        let path = shipped.unpacked().map_err(|error| format!("cannot write the files of {text}: {error}"));
        return Some(path.and_then(|path| described(&path)));
    }
    let beside = [format!("./{text}.toml"), format!("{text}/{text}.toml")];
    let meant = match Maelstrom::of_path(Path::new(text)) {
        Some(program) if is_path(text) => return Some(program.map(|program| Box::new(program) as _)),
        None if is_path(text) => return Some(described(Path::new(text))),
        _ if targets::find(text).is_some() => return None,
        Some(_) => format!("./{text}"),
        None => beside.into_iter().find(|file| Path::new(file).is_file())?,
    };
    Some(Err(format!("unknown target `{text}`; did you mean the file {meant}?")))
}

impl FromStr for Named<dyn Target> {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let Some(target) = target_of_file(name).transpose()?.or_else(|| targets::find(name)) else {
            let (own, shipped) = (targets::all(), Shipped::all().iter().map(|shipped| shipped.name));
            let names: Vec<&str> = own.iter().map(|target| target.name()).chain(shipped).collect();
            return Err(spelling::unknown("target", name, &names, Some("targets")));
        };
        Ok(Self { name: target.name().to_owned(), value: target.into() })
    }
}

impl Named<dyn Target> {
    /// The target of a stored run, by the file that the run names or has kept.
    pub(crate) fn of_stored(file: &Path) -> Result<Self, String> {
        if Maelstrom::of_path(file).is_some() {
            return file.to_string_lossy().parse();
        }

        let system = System::read_stored(file, Some(ProgramCommand::THIS.into()))?;
        Ok(Self { name: Target::name(&system).to_owned(), value: Arc::new(system) })
    }

    /// The target with another setting or server.
    pub fn with_choice(&self, setting: Option<&str>, server: Option<&Path>) -> Result<Self, String> {
        Ok(self.replaced(self.choose(setting, server)?))
    }

    /// The target with the values of `--value`.
    pub fn valued(&self, values: &[Named<Assignment>]) -> Result<Self, String> {
        let values =
            BTreeMap::from_iter(values.iter().map(|one| (one.value.name.clone(), one.value.value.clone())));
        Ok(self.replaced((!values.is_empty()).then(|| self.with_values(values)).transpose()?))
    }

    /// The target at the addresses and with the TLS settings of the command line.
    pub fn reached_by(&self, access: &AccessArguments) -> Result<Self, String> {
        let is_given = *access != AccessArguments::default();
        let access = access.anchored().map_err(|error| print::with_causes(&error))?;
        Ok(self.replaced(is_given.then(|| self.with_access(&access.options())).transpose()?))
    }

    /// The target with its images, and with another one for its main role. `earlier` has the ids that a recorded run had.
    pub fn loaded(
        &self,
        replacement: Option<&str>,
        earlier: BTreeMap<String, String>,
    ) -> Result<Self, String> {
        let choice = ImageChoice { replacement: replacement.map(str::to_owned), earlier };

        let (is_loading, loading) = mpsc::channel::<()>();
        let loaded = std::thread::scope(|scope| {
            scope.spawn(move || {
                if loading.recv_timeout(SILENT_LOAD) == Err(RecvTimeoutError::Timeout) {
                    print::notice("Loading", "images; the first run with an image unpacks it");
                }
            });

            let _is_loading = is_loading;
            self.with_images(&choice)
        });
        Ok(self.replaced(loaded?))
    }

    /// The target as `--test` uses it, or unchanged.
    pub fn tested_by(&self, commands: &super::commands::CommandOptions) -> Result<Self, String> {
        Ok(self.replaced(if commands.test.is_some() { self.for_test()? } else { None }))
    }

    /// The target as a sweep uses it, or unchanged.
    pub(crate) fn swept(&self, is_sweep: bool) -> Result<Self, String> {
        Ok(self.replaced(if is_sweep { self.for_sweep()? } else { None }))
    }

    /// The target for one run, whose clients can use a name that no other run has, also with the same seed.
    pub(crate) fn for_new_run(&self) -> Self {
        let [named] = Self::for_one_run([self]);
        named
    }

    /// The same for several that have to agree on the name.
    pub(crate) fn for_one_run<const N: usize>(targets: [&Self; N]) -> [Self; N] {
        let name =
            format!("shakedown-{:0RUN_DIGITS$x}", RandomState::new().hash_one(0) >> (64 - 4 * RUN_DIGITS));
        targets.map(|target| target.replaced(target.for_run(&name)))
    }

    fn replaced(&self, by: Option<Arc<dyn Target>>) -> Self {
        Self { name: self.name.clone(), value: by.unwrap_or_else(|| self.shared()) }
    }
}

impl Named<dyn Workload> {
    /// The workload of a target with that name: of its description, or a built-in one. Every target also
    /// accepts Maelstrom's names.
    pub(crate) fn of_target(target: &dyn Target, name: &str) -> Result<Self, String> {
        let mut all = own_workload::all_of(target);
        let meant = [target.workload_name(name), maelstrom::workload_name(name)];

        let position = |name: &str| all.iter().position(|workload| workload.name() == name);
        let Some(at) = meant.into_iter().find_map(position) else {
            let names: Vec<&str> = all.iter().map(|workload| workload.name()).collect();
            return Err(spelling::unknown("workload", name, &names, Some("workloads")));
        };
        Ok(Self { name: all[at].name().to_owned(), value: all.swap_remove(at).into() })
    }

    /// The same with the parts for a target that has these features.
    pub(super) fn with_parts(self, offers: &[Feature], promises: &Promises) -> Self {
        Self {
            value: self.fitted(offers, promises).map_or_else(|| self.shared(), Arc::from),
            name: self.name,
        }
    }

    pub fn of_commands(commands: &Commands) -> Self {
        Self { name: commands.name.clone(), value: commands.workload().into() }
    }

    /// A workload that every target has.
    pub fn register() -> Self {
        Self { name: Register.name().to_owned(), value: Arc::new(Register) }
    }
}

/// A value and the text that it was parsed from, by which it is compared, recorded and repeated in commands.
#[derive(Serialize, derive_more::Debug, derive_more::Deref, derive_more::Display)]
#[serde(transparent)]
#[debug("{name}")]
#[display("{name}")]
pub struct Named<T: ?Sized> {
    name: String,
    #[serde(skip)]
    #[deref(forward)]
    value: Arc<T>,
}

impl<T: ?Sized> Named<T> {
    /// For tasks of their own.
    pub(crate) fn shared(&self) -> Arc<T> {
        self.value.clone()
    }
}

impl<T: ?Sized> Clone for Named<T> {
    fn clone(&self) -> Self {
        Self { name: self.name.clone(), value: self.shared() }
    }
}

impl<T: ?Sized> PartialEq for Named<T> {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl<T: fmt::Display> From<T> for Named<T> {
    fn from(value: T) -> Self {
        Self { name: value.to_string(), value: Arc::new(value) }
    }
}

impl<T: FromStr> FromStr for Named<T> {
    type Err = T::Err;

    fn from_str(name: &str) -> Result<Self, T::Err> {
        Ok(Self { name: name.to_owned(), value: Arc::new(name.parse()?) })
    }
}
