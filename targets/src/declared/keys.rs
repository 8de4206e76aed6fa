//! [`Key`], and the keys of the clients' tables that are read by hand, one module for each table.
//!
//! The comments of modules and keys are for users: `cargo xtask reference` makes the manual and the schema of them.

use std::marker::PhantomData;

use serde::Deserialize;
use serde::de::MapAccess;

use super::http::{CommonHeaders, LeaderHint};
use super::redis::Command;

/// A key that is not a field of a struct, with the type of its value.
pub(crate) struct Key<T> {
    pub(crate) name: &'static str,
    value: PhantomData<T>,
}

impl<T> Key<T> {
    pub(crate) const fn new(name: &'static str) -> Self {
        Self { name, value: PhantomData }
    }

    /// Reads the value, after the table has returned this key.
    pub(crate) fn read<'de, A: MapAccess<'de>>(self, table: &mut A) -> Result<T, A::Error>
    where
        T: Deserialize<'de>,
    {
        table.next_value()
    }
}

/// Stands for a table with the keys of [`http`] and [`any_protocol`], and functions.
pub(crate) enum HttpTable {}

/// Stands for a table with the keys of [`redis`] and [`any_protocol`], and functions.
pub(crate) enum RedisTable {}

/// A [client without code](../clients.md), for a system in which each operation is one request. Write one of these
/// tables.
pub(crate) mod client {
    use super::{HttpTable, Key, RedisTable};

    /// A client that sends one HTTP request for each operation.
    pub(crate) const HTTP: Key<HttpTable> = Key::new("http");
    /// A client that sends one Redis command for each operation.
    pub(crate) const REDIS: Key<RedisTable> = Key::new("redis");
}

/// The keys of both tables.
pub(super) mod any_protocol {
    use super::Key;

    /// Whether `read`, `write`, `cas` and `create` use strings of up to 4 KiB instead of integers, so that logs and
    /// snapshots grow as with real data.
    pub(in crate::declared) const TEXTS: Key<bool> = Key::new("texts");
}

/// One HTTP request for each function. `read` and `write` are enough for the default workload.
pub(super) mod http {
    use super::{CommonHeaders, Key, LeaderHint};

    /// Headers of every request, such as `{ Authorization = "Bearer {env.TOKEN}" }`. They can use `{env.NAME}`,
    /// `{value.NAME}` and `{run}`.
    pub(in crate::declared) const HEADERS: Key<CommonHeaders> = Key::new("headers");
    /// Where a refusal names the node that serves. The client's next operation goes to that node. Default: a refused
    /// client tries the other nodes in turn.
    pub(in crate::declared) const LEADER_HINT: Key<LeaderHint> = Key::new("leader_hint");
    /// The `{version}` of an absent key, if the response to `read` contains none. Default: `"0"`.
    pub(in crate::declared) const ABSENT_VERSION: Key<String> = Key::new("absent_version");
    /// Whether a key never has one version with two values, even if it is deleted in between. A table with `delete`,
    /// and with a `cas` that sends `{version}` but not `{expected}`, must state this.
    pub(in crate::declared) const UNIQUE_VERSIONS: Key<bool> = Key::new("unique_versions");
}

/// One command for each function, such as `write = "SET {key} {value}"`, for servers that speak version 2 of the
/// Redis protocol. Arguments are separated and quoted as in a shell. A placeholder never expands to several
/// arguments.
pub(super) mod redis {
    use super::{Command, Key};

    /// Commands that are sent first on every connection, such as `["AUTH {env.PASSWORD}", "SELECT 2"]`.
    pub(in crate::declared) const SETUP: Key<Vec<Command>> = Key::new("setup");
    /// The beginnings of errors that mean that the command had no effect, such as `["ERR not the leader"]`. Errors
    /// that Redis returns before it executes a command, such as `MOVED`, `LOADING` and `READONLY`, always count as
    /// such.
    pub(in crate::declared) const FAIL: Key<Vec<String>> = Key::new("fail");
}

/// The version of a key in a header of the response.
pub(super) mod version {
    use super::Key;

    /// The name of the header, such as `ETag`.
    pub(in crate::declared) const HEADER: Key<String> = Key::new("header");
}
