//! The models that histories can be checked against.

use std::str::FromStr;

use strum::VariantArray;

/// A model by name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, derive_more::Display, VariantArray)]
#[display("{}", self.name())]
pub enum Spec {
    /// Read, write, compare-and-set.
    Register,
    /// The same, with observable versions.
    VersionedRegister,
    /// Strings: get, put, append, compare-and-set, delete.
    Kv,
    /// Add, remove, contains, read.
    Set,
    /// Add a number, read the sum.
    Counter,
    /// First in, first out.
    Queue,
    /// A queue without an order.
    UnorderedQueue,
    /// Last in, first out.
    Stack,
    /// A lock with fencing tokens.
    Mutex,
    /// An append-only list.
    AppendList,
    /// Transactions over append-only lists.
    ListAppend,
    /// Transactions over registers.
    RwRegister,
}

impl Spec {
    /// All of them, in the order of their definition.
    pub const ALL: [Self; Self::VARIANTS.len()] = *Self::VARIANTS.as_array().expect("invariant: same length");

    /// The name on the command line, in files and in messages.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Register => "register",
            Self::VersionedRegister => "versioned-register",
            Self::Kv => "kv",
            Self::Set => "set",
            Self::Counter => "counter",
            Self::Queue => "queue",
            Self::UnorderedQueue => "unordered-queue",
            Self::Stack => "stack",
            Self::Mutex => "mutex",
            Self::AppendList => "append-list",
            Self::ListAppend => "list-append",
            Self::RwRegister => "rw-register",
        }
    }

    /// Models whose operations each concern one object, unlike transactions.
    pub const OBJECTS: [Self; 10] = *Self::ALL.first_chunk().expect("invariant: transactions come last");

    /// Whether operations are transactions.
    pub const fn is_transactional(self) -> bool {
        matches!(self, Self::ListAppend | Self::RwRegister)
    }

    /// What the object is, in one line.
    pub fn summary(self) -> &'static str {
        match self {
            Self::Register => "one value, which each write replaces; also called `cas-register`",
            Self::VersionedRegister => "a register whose versions clients can see and compare",
            Self::Kv => "a string that clients replace or append to",
            Self::Set => "a set whose elements clients add and remove",
            Self::Counter => "a sum of additions",
            Self::Queue => "a queue: first in, first out",
            Self::UnorderedQueue => "a queue that may return any of its elements",
            Self::Stack => "a stack: last in, first out",
            Self::Mutex => "a lock that never expires, with or without fencing tokens",
            Self::AppendList => "one append-only list",
            Self::ListAppend => "transactions over append-only lists; append each element only once per key",
            Self::RwRegister => "transactions over registers; write each value only once per key",
        }
    }

    /// The functions with their inputs and outputs.
    pub fn functions(self) -> &'static str {
        match self {
            Self::Register => {
                "read → value or null; write value; cas [expected, new] → true or false; delete"
            }
            Self::VersionedRegister => {
                "read → [value, version]; write value → version; cas [expected version, new] → version or false"
            }
            Self::Kv => {
                "get → string or null; put string; append string; cas [expected, new] → true or false; delete"
            }
            Self::Set => "add element; remove element; contains element → true or false; read → list",
            Self::Counter => "add integer; read → integer",
            Self::Queue | Self::UnorderedQueue => "enqueue value; dequeue → value, or null when empty",
            Self::Stack => "push value; pop → value, or null when empty",
            Self::Mutex => "acquire → fencing token, null, or false when refused; release",
            Self::AppendList => "append element; read → list",
            Self::ListAppend => {
                "txn [[\"append\", key, element], [\"r\", key, null], …] → the same with lists that were read"
            }
            Self::RwRegister => {
                "txn [[\"w\", key, value], [\"r\", key, null], …] → the same with values that were read"
            }
        }
    }
}

/// The name of an unknown model.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "unknown model `{0}`; known are register (also cas-register), versioned-register, kv, set, counter, queue, unordered-queue, stack, mutex, append-list, list-append, rw-register"
)]
pub struct UnknownSpec(String);

impl FromStr for Spec {
    type Err = UnknownSpec;

    fn from_str(name: &str) -> Result<Self, UnknownSpec> {
        match name {
            "cas-register" => Ok(Self::Register),
            _ => Self::ALL
                .into_iter()
                .find(|spec| spec.name() == name)
                .ok_or_else(|| UnknownSpec(name.to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_for_an_unknown_name_lists_all_names() {
        for spec in Spec::ALL {
            assert_eq!(spec.name().parse(), Ok(spec));
        }
        let error = "tree".parse::<Spec>().unwrap_err().to_string();
        assert!(Spec::ALL.iter().all(|spec| error.contains(spec.name())), "{error}");
    }
}
