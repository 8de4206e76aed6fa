//! Targets and workloads that were chosen by name.

use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::ops::Deref;
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use targets::maelstrom::Maelstrom;
use targets::program::ProgramCommand;
use targets::shipped::Shipped;
use targets::system::{Choice, System};
use targets::{Peering, Target};
use workloads::Workload;

use crate::plan::own_workload;
use crate::spelling;

/// The length of the random part of a run's name.
const RUN_DIGITS: usize = 12;

/// Things that `shakedown list` lists and that are chosen by name.
pub(crate) trait Listed {
    /// What one of them is called in messages; `shakedown list` takes the plural.
    const NOUN: &'static str;

    /// All of them.
    fn all() -> Vec<Box<Self>>;

    /// The name of one.
    fn name_of(one: &Self) -> &str;

    /// One that is not in the list by this name: a path describes it.
    fn of_file(_text: &str) -> Option<Result<Box<Self>, String>> {
        None
    }

    /// Names of such, for suggestions.
    fn more_names() -> Vec<&'static str> {
        Vec::new()
    }
}

impl Listed for dyn Target {
    const NOUN: &'static str = "target";

    fn all() -> Vec<Box<Self>> {
        targets::all()
    }

    fn name_of(one: &Self) -> &str {
        one.name()
    }

    fn of_file(text: &str) -> Option<Result<Box<Self>, String>> {
        if let Some(shipped) = Shipped::find(text) {
            let path =
                shipped.unpacked().map_err(|error| format!("cannot write the files of {text}: {error}"));
            return Some(path.and_then(|path| described(&path)));
        }
        let beside = [format!("./{text}.toml"), format!("{text}/{text}.toml")];
        let is_path = text.contains('/') || text.ends_with(".toml");
        match Maelstrom::of_path(Path::new(text)) {
            Some(program) if is_path => return Some(program.map(|program| Box::new(program) as Box<Self>)),
            Some(_) if targets::find(text).is_none() => {
                return Some(Err(format!("unknown target `{text}`; did you mean the file ./{text}?")));
            }
            _ => {}
        }
        if !is_path && targets::find(text).is_none() {
            let file = beside.iter().find(|file| Path::new(file).is_file())?;
            return Some(Err(format!("unknown target `{text}`; did you mean the file {file}?")));
        }
        is_path.then(|| described(Path::new(text)))
    }

    fn more_names() -> Vec<&'static str> {
        Shipped::all().iter().map(|shipped| shipped.name).collect()
    }
}

fn described(path: &Path) -> Result<Box<dyn Target>, String> {
    System::read(path, Some(ProgramCommand::THIS.into())).map(|system| Box::new(system) as Box<dyn Target>)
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
        system.with_choice(choice).map(|system| Self(Arc::new(system)))
    }

    /// The target for one run, whose clients can use a name that no other run has, also with the same seed.
    pub(crate) fn for_new_run(&self) -> Self {
        let name =
            format!("shakedown-{:0RUN_DIGITS$x}", RandomState::new().hash_one(0) >> (64 - 4 * RUN_DIGITS));
        self.system().map_or_else(|| self.clone(), |system| Self(Arc::new(system.for_run(&name))))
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
            return Err(spelling::unknown(<dyn Workload>::NOUN, name, &names, Some("workloads")));
        };
        Ok(Self(Arc::from(all.swap_remove(at))))
    }
}

impl Listed for dyn Workload {
    const NOUN: &'static str = "workload";

    fn all() -> Vec<Box<Self>> {
        workloads::all()
    }

    fn name_of(one: &Self) -> &str {
        one.name()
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

/// One of them.
pub(crate) struct Named<T: ?Sized>(Arc<T>);

impl<T: ?Sized> Named<T> {
    /// For tasks of their own.
    pub(crate) fn shared(&self) -> Arc<T> {
        self.0.clone()
    }
}

impl<T: ?Sized> Clone for Named<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T: ?Sized> Deref for Named<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T: ?Sized + Listed> fmt::Debug for Named<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(T::name_of(&self.0))
    }
}

impl<T: ?Sized + Listed> PartialEq for Named<T> {
    fn eq(&self, other: &Self) -> bool {
        T::name_of(&self.0) == T::name_of(&other.0)
    }
}

impl<T: ?Sized + Listed> FromStr for Named<T> {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        if let Some(described) = T::of_file(name) {
            return described.map(|one| Self(Arc::from(one)));
        }
        let mut all = T::all();
        if let Some(at) = all.iter().position(|one| T::name_of(one) == name) {
            return Ok(Self(Arc::from(all.swap_remove(at))));
        }
        let names: Vec<&str> = all.iter().map(|one| T::name_of(one)).chain(T::more_names()).collect();
        Err(spelling::unknown(T::NOUN, name, &names, Some(&format!("{}s", T::NOUN))))
    }
}

impl<T: ?Sized + Listed> Serialize for Named<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(T::name_of(&self.0))
    }
}

impl<'de, T: ?Sized + Listed> Deserialize<'de> for Named<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}
