//! The functions of a client: which request of a workload calls which one, and what its placeholders stand for.

use serde_json::Value;
use workloads::own::interned;
use workloads::{Feature, Request};

use crate::sized;

/// A function of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Function {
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

/// The functions that a table needs for a feature.
pub(super) const FEATURES: [(Feature, &[Function]); 7] = [
    (Feature::Registers, &[Function::Read, Function::Write]),
    (Feature::CompareAndSet, &[Function::Cas]),
    (Feature::Deletes, &[Function::Delete]),
    (Feature::Creates, &[Function::Create]),
    (Feature::Set, &[Function::Add, Function::Elements]),
    (Feature::Queues, &[Function::Enqueue, Function::Dequeue]),
    (Feature::Leases, &[Function::Grant, Function::Renew]),
];

impl Function {
    /// The names of those that are no user's.
    pub(crate) fn names() -> impl Iterator<Item = &'static str> {
        FUNCTIONS.iter().map(|(_, name, _)| *name)
    }

    /// The function with this key in the table.
    pub(crate) fn named(name: &str) -> Self {
        let known = FUNCTIONS.iter().find(|(_, known, _)| *known == name);
        known.map_or_else(|| Self::Own(interned(name)), |(function, ..)| *function)
    }

    /// The function that answers a request, and the values of its placeholders; `None` for requests that no function answers.
    /// `texts` makes the values of registers texts of different lengths.
    pub(super) fn of(request: &Request, texts: bool) -> Option<(Self, Vec<(&'static str, String)>)> {
        let register = |value: &i64| if texts { sized::text(*value) } else { value.to_string() };
        let (function, mut arguments) = match request {
            Request::Read { .. } => (Self::Read, vec![]),
            Request::Write { value, .. } => (Self::Write, vec![("value", register(value))]),
            Request::Cas { expected, new, .. } => {
                (Self::Cas, vec![("expected", register(expected)), ("new", register(new))])
            }
            Request::Delete { .. } => (Self::Delete, vec![]),
            Request::Create { value, .. } => (Self::Create, vec![("value", register(value))]),
            Request::Add { element } => (Self::Add, vec![("value", element.to_string())]),
            Request::ReadAll => (Self::Elements, vec![]),
            Request::Enqueue { value, .. } => (Self::Enqueue, vec![("value", value.to_string())]),
            Request::Dequeue { .. } => (Self::Dequeue, vec![]),
            Request::Grant { seconds, .. } => (Self::Grant, vec![("seconds", seconds.to_string())]),
            Request::Renew { seconds, .. } => (Self::Renew, vec![("seconds", seconds.to_string())]),
            Request::Own { function, value, .. } => {
                let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                let mut arguments = vec![("value", text(value))];
                // A pair is also the argument of a compare-and-set.
                if let Some([expected, new]) = value.as_array().map(Vec::as_slice) {
                    arguments.extend([("expected", text(expected)), ("new", text(new))]);
                }
                (Self::named(function), arguments)
            }
            _ => return None,
        };
        arguments.extend(request.key().map(|key| ("key", key.to_owned())));
        Some((function, arguments))
    }

    /// The key in the table.
    pub(crate) fn name(self) -> &'static str {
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

    /// Checks that a request uses all placeholders of the function, and no others. Those of a user's function depend on its
    /// workload.
    pub(super) fn check(self, used: &[&str]) -> Result<(), String> {
        let (name, needed) = self.described();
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
