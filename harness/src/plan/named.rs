//! Targets, workloads and values of options that keep the names by which they were chosen.

use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use targets::maelstrom::Maelstrom;
use targets::program::ProgramCommand;
use targets::shipped::Shipped;
use targets::system::{Choice, System};
use targets::{Peering, Target};
use workloads::Workload;
use workloads::register::Register;

use super::own_workload;
use crate::spelling;

/// The length of the random part of a run's name.
const RUN_DIGITS: usize = 12;

/// The target that a file describes or that is a program, if the text names such a file.
pub(crate) fn target_of_file(text: &str) -> Option<Result<Box<dyn Target>, String>> {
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

/// Whether a target is named by the path of its file.
pub(crate) fn is_path(target: &str) -> bool {
    target.contains('/') || target.ends_with(".toml")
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
    /// The target with another setting or server, if a file describes it.
    pub(crate) fn with_choice(&self, setting: Option<&str>, server: Option<&Path>) -> Result<Self, String> {
        let Some(system) = self.system() else {
            return match setting {
                None => Ok(self.clone()),
                Some(name) => Err(format!("--setting {name}: the target `{}` has no settings", self.name())),
            };
        };
        let server = server.filter(|_| system.server().is_some());
        let server = server
            .map(|path| path.canonicalize().map_err(|error| format!("--binary {}: {error}", path.display())));
        let server = server.transpose()?;
        let choice = Choice { setting: setting.map(str::to_owned), server };
        if choice == Choice::default() {
            return Ok(self.clone());
        }
        system.with_choice(choice).map(|system| Self { value: Arc::new(system), ..self.clone() })
    }

    /// The target for one run, whose clients can use a name that no other run has, also with the same seed.
    pub(crate) fn for_new_run(&self) -> Self {
        let name =
            format!("shakedown-{:0RUN_DIGITS$x}", RandomState::new().hash_one(0) >> (64 - 4 * RUN_DIGITS));
        let Some(system) = self.system() else { return self.clone() };
        Self { value: Arc::new(system.for_run(&name)), ..self.clone() }
    }
}

impl Named<dyn Workload> {
    /// The workload of a target with that name: of its description, or a built-in one. For Maelstrom's programs, Maelstrom's names come
    /// first: the identifiers of its `unique-ids` need no order.
    pub(crate) fn of_target(target: &dyn Target, name: &str) -> Result<Self, String> {
        let mut all = own_workload::all_of(target);
        let in_maelstrom = MAELSTROM.iter().find(|(alias, _)| *alias == name).map(|(_, own)| *own);
        let meant = match target.properties().peering {
            Peering::Messages => [in_maelstrom, Some(name)],
            _ => [Some(name), in_maelstrom],
        };
        let position = |name: &str| all.iter().position(|workload| workload.name() == name);
        let Some(at) = meant.into_iter().flatten().find_map(position) else {
            let names: Vec<&str> = all.iter().map(|workload| workload.name()).collect();
            return Err(spelling::unknown("workload", name, &names, Some("workloads")));
        };
        Ok(Self { name: all[at].name().to_owned(), value: all.swap_remove(at).into() })
    }

    /// The name by which users of Maelstrom know it.
    pub(crate) fn maelstrom_name(&self) -> &str {
        MAELSTROM.iter().find(|(_, own)| *own == self.name).map_or(&self.name, |(alias, _)| alias)
    }

    /// A workload that every target has.
    pub(crate) fn register() -> Self {
        Self { name: Register.name().to_owned(), value: Arc::new(Register) }
    }
}

/// The names of workloads in Maelstrom, and here.
const MAELSTROM: [(&str, &str); 5] = [
    ("kafka", "log"),
    ("lin-kv", "register"),
    ("txn-list-append", "list-append"),
    ("txn-rw-register", "rw-register"),
    ("unique-ids", "unordered-ids"),
];

/// A value and the text that it was parsed from, by which it is compared, recorded and repeated in commands.
#[derive(Serialize, derive_more::Debug, derive_more::Deref, derive_more::Display)]
#[serde(transparent)]
#[debug("{name}")]
#[display("{name}")]
pub(crate) struct Named<T: ?Sized> {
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

impl<'de, T: ?Sized> Deserialize<'de> for Named<T>
where
    Self: FromStr<Err: fmt::Display>,
{
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}
