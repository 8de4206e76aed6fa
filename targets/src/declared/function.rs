//! The functions of a client: which request of a workload calls which one, and what its placeholders stand for.

use serde_json::Value;
use workloads::own::interned;
use workloads::{Feature, Request};

use super::values;
use crate::sized;
use crate::template::Template;

/// A function of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Function {
    Read,
    Write,
    Cas,
    /// Deletes a key, if it exists.
    Delete,
    /// Writes an absent key.
    Create,
    Add,
    /// Reads the whole set.
    Elements,
    Enqueue,
    Dequeue,
    Grant,
    Renew,
    /// One that a user has defined.
    Own(&'static str),
}

/// The placeholders of functions that users define.
const OF_OWN: &[&str] = &["key", "value"];

/// The functions with their keys in the table, and the placeholders that their requests must have. Without `{key}`, for example, all
/// keys would be one register.
const FUNCTIONS: [(Function, &str, &[&str]); 11] = [
    (Function::Read, "read", &["key"]),
    (Function::Write, "write", &["key", "value"]),
    (Function::Cas, "cas", &["key", "expected", "new"]),
    (Function::Delete, "delete", &["key"]),
    (Function::Create, "create", &["key", "value"]),
    (Function::Add, "add", &["value"]),
    (Function::Elements, "elements", &[]),
    (Function::Enqueue, "enqueue", &["key", "value"]),
    (Function::Dequeue, "dequeue", &["key"]),
    (Function::Grant, "grant-lease", &["key", "seconds"]),
    (Function::Renew, "renew-lease", &["key", "seconds"]),
];

impl Function {
    /// The names of those that are no user's.
    pub(super) fn names() -> impl Iterator<Item = &'static str> {
        FUNCTIONS.iter().map(|(_, name, _)| *name)
    }

    /// The function with this key in the table.
    pub(super) fn named(name: &str) -> Self {
        let known = FUNCTIONS.iter().find(|(_, known, _)| *known == name);
        known.map_or_else(|| Self::Own(interned(name)), |(function, ..)| *function)
    }

    /// The function that answers a request, and the values of its placeholders; `None` for requests that no function answers.
    /// `texts` makes the values of registers texts of different lengths.
    pub(super) fn of(request: &Request, texts: bool) -> Option<(Self, Vec<(&'static str, String)>)> {
        let register = |value: &i64| if texts { sized::text(*value) } else { value.to_string() };
        Some(match request {
            Request::Read { key } => (Self::Read, vec![("key", key.clone())]),
            Request::Write { key, value } => {
                (Self::Write, vec![("key", key.clone()), ("value", register(value))])
            }
            Request::Cas { key, expected, new } => {
                let values = [("expected", register(expected)), ("new", register(new))];
                (Self::Cas, [("key", key.clone())].into_iter().chain(values).collect())
            }
            Request::Delete { key } => (Self::Delete, vec![("key", key.clone())]),
            Request::Create { key, value } => {
                (Self::Create, vec![("key", key.clone()), ("value", register(value))])
            }
            Request::Add { element } => (Self::Add, vec![("value", element.to_string())]),
            Request::ReadAll => (Self::Elements, Vec::new()),
            Request::Enqueue { key, value } => {
                (Self::Enqueue, vec![("key", key.clone()), ("value", value.to_string())])
            }
            Request::Dequeue { key } => (Self::Dequeue, vec![("key", key.clone())]),
            Request::Grant { key, seconds } | Request::Renew { key, seconds } => (
                Self::named(request.function()),
                vec![("key", key.clone()), ("seconds", seconds.to_string())],
            ),
            Request::Own { function, key, value } => {
                (Self::named(function), own_arguments(key.as_ref(), value))
            }
            _ => return None,
        })
    }

    /// The key in the table.
    pub(super) fn name(self) -> &'static str {
        self.described().0
    }

    fn described(self) -> (&'static str, &'static [&'static str]) {
        if let Self::Own(name) = self {
            return (name, OF_OWN);
        }
        let row = FUNCTIONS.iter().find(|(function, ..)| *function == self);
        row.map(|(_, name, placeholders)| (*name, *placeholders)).expect("invariant: it has all functions")
    }

    /// Whether it has no effect.
    pub(super) fn is_read(self) -> bool {
        matches!(self, Self::Read | Self::Elements)
    }

    /// Whether its answer can have a value, or the elements.
    pub(super) fn has_value(self) -> bool {
        self.is_read() || matches!(self, Self::Dequeue | Self::Own(_))
    }

    /// Whether its answer says if the condition held.
    pub(super) fn is_conditional(self) -> bool {
        matches!(self, Self::Cas | Self::Create | Self::Renew)
    }

    /// Checks that the parts of a request have all placeholders of the function, and no others. Those of a user's function depend on its
    /// workload.
    pub(super) fn check<'a>(self, request: impl IntoIterator<Item = &'a Template>) -> Result<(), String> {
        let (name, needed) = self.described();
        let used: Vec<&str> = request.into_iter().flat_map(values::arguments).collect();
        if let Some(unknown) = used.iter().find(|used| !needed.contains(used)) {
            let known: String = needed.iter().map(|name| format!("{{{name}}}, ")).collect();
            return Err(format!(
                "unknown placeholder {{{unknown}}}; `{name}` has {known}{{env.NAME}}, {{value.NAME}}, {{run}}, and {{{{{unknown}}}}} is the literal text"
            ));
        }
        // Many systems remember the time to live.
        let is_optional = |placeholder: &str| self == Self::Renew && placeholder == "seconds";
        match needed.iter().find(|needed| !used.contains(needed) && !is_optional(needed)) {
            Some(missing) if !matches!(self, Self::Own(_)) => {
                Err(format!("`{name}` must contain the placeholder {{{missing}}}"))
            }
            _ => Ok(()),
        }
    }
}

/// The values of placeholders for a function that a workload of the user calls. A pair is also that of a compare-and-set.
fn own_arguments(key: Option<&String>, value: &Value) -> Vec<(&'static str, String)> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let pair = match value.as_array().map(Vec::as_slice) {
        Some([expected, new]) => vec![("expected", text(expected)), ("new", text(new))],
        _ => Vec::new(),
    };
    let key = key.map(|key| ("key", key.clone()));
    key.into_iter().chain([("value", text(value))]).chain(pair).collect()
}

/// The features of a client that has some of the functions.
pub(super) fn features(has: impl Fn(Function) -> bool) -> Vec<Feature> {
    let all = [
        (Feature::Registers, [Function::Read, Function::Write].as_slice()),
        (Feature::CompareAndSet, &[Function::Cas]),
        (Feature::Deletes, &[Function::Delete]),
        (Feature::Creates, &[Function::Create]),
        (Feature::Set, &[Function::Add, Function::Elements]),
        (Feature::Queues, &[Function::Enqueue, Function::Dequeue]),
        (Feature::Leases, &[Function::Grant, Function::Renew]),
    ];
    all.into_iter()
        .filter(|(_, needed)| needed.iter().all(|needed| has(*needed)))
        .map(|(feature, _)| feature)
        .collect()
}
