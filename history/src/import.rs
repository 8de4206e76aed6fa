//! Reads histories of other tools as [`Event`]s, and writes events for other tools.
//!
//! [`EventReader`] reads a file of any [`Format`] event by event, and [`read_history_with`] reads it completely. [`EdnWriter`]
//! exports to Jepsen's EDN, which Knossos and Elle read. [`guess_model`] finds the model that has the functions of a history.
//!
//! Files are read as streams. Memory is bounded by the size of a line, form or object ([`FORM_LIMIT_BYTES`],
//! [`FORM_LIMIT_VALUES`], [`NESTING_LIMIT`]), except for formats with complete operations or transactions, which are sorted in
//! memory. For any input the result is a sequence of events, a [`Truncation`](crate::Truncation), or an error with file and line.
//! The events are never stricter than the recorded ones: the order of operations and their results are preserved or weakened, but
//! never invented.
//!
//! # Conversion
//! * **Order.** The *lines* determine the order of events, and each event gets a later time than the previous line.
//!   [`crate::timeline`] describes when timestamps determine the order instead. Without a timestamp, or with a timestamp of 0,
//!   the number of the event is its time. An index that does not increase is replaced by the next number. The first operation
//!   determines whether the file has timestamps and indices.
//! * **Values** become JSON. Keywords and symbols become their names without the colon, characters become strings, lists and sets
//!   become arrays, map keys become strings, and tags are ignored. Ratios, decimals (`1.5M`), integers of more than 64 bits,
//!   infinities and `NaN` become strings. Equal values have the same representation: sets are sorted, and `1.50M` becomes `1.5M`.
//!   The module `canonical` has the rules.
//! * **Clients** are in the field `process`, `client` or `worker`. Events without such a field belong to a single client with
//!   sequential operations. Types may be in upper case.
//! * **Arguments** are those of the invocation, unless only the completion has them; see the module `arguments`.
//! * **Results.** A completion that repeats the argument of its invocation, as Jepsen does for `write`, `add`, …, has no result,
//!   so its value becomes `null`. A compare-and-set that is `ok` becomes `true`. One that is `fail` remains `fail`, although it
//!   is a mismatch in Jepsen, so that observation is lost. A `read` that is `ok` with `nil` means that the value was absent. In
//!   Knossos its result is unknown; [`EventReader::has_ambiguous_nil`] tells whether a file may have that meaning.
//! * **Transactions** that only read or only write may be called `read` or `write`. They become `txn`.
//! * **The initial state** is not in the file. [`assume_initial_state`] derives it from the first reads.
//! * **Independent keys.** Jepsen's `[key value]` tuples are split if [`ReadOptions::independent`] is `true`. If it is not set,
//!   the first unambiguous invocation decides: a read of `[key nil]`, or a compare-and-set of `[key [old new]]`. A later
//!   contradiction is an error.
//! * **Keys in arguments**, such as `{:key "a"}`, stay there until [`read_keys`] is called. The field `key` may also be called `k`,
//!   `register` or `object`.
//! * **Other records** (the nemesis, other log lines) are skipped and counted. [`EventReader::faults`] has the faults of the
//!   nemesis.
//! * **Omissions.** [`Doubts::omissions`] lists the records that are read as less than they say.
//! * **Jepsen's workloads** have other names for some operations; see the module `jepsen::workloads`.
//! * **Sessions without timestamps** (`plume`, `dbcop`): only the order within each session is known, and the claim in the header
//!   is serializability.
//! * `porcupine-kv`: an absent key is `""`. A `get` of `""` becomes `null`, a `put` of `""` becomes `delete`, and an `append` of
//!   `""` is rejected.
//! * `csv`: see the module `table`.
//! * `etcd-operations`: see the module `etcd`. Each record is a complete operation, so the file is sorted by time in memory. A
//!   truncated file is rejected, because other clients may have observed the missing operations. A directory with
//!   `client-*/operations.json` is read as one history.
//!
//! The EDN parser is part of this crate because the maintained crates (`clojure-reader` 0.7, `edn-format` 3.3) need the complete
//! text in memory and do not limit its nesting.

mod arguments;
mod detect;
mod direction;
mod edn;
mod etcd;
mod export;
mod initial;
mod inserts;
mod jepsen;
mod json;
mod keys;
mod lines;
mod model;
mod nemesis;
mod number_texts;
mod omissions;
mod order;
mod reader;
mod record;
mod sessions;
mod source;
mod table;

use std::path::Path;
use std::str::FromStr;

use serde_json::Value;
use strum::VariantArray;

use crate::Event;
use crate::file::{LINE_LIMIT_BYTES, ReadError};
use crate::stop::Stop;

pub use arguments::adopt_completions;
pub use export::{EdnWriter, REORDER_WINDOW_EVENTS, write_edn};
pub use initial::{
    InitialState, assume_initial_state, has_unexplained_state, initial_values_behind_failures,
    write_initial_state, write_initial_values,
};
pub use inserts::rename_inserts;
pub use keys::{is_read, read_keys, unexplained_read};
pub use lines::{Located, locate};
pub use model::{ModelGuess, guess_model};
pub use number_texts::unify_numbers;
pub use omissions::{Omission, Omitted};
pub use reader::{CasResult, Choices, Doubts, EventReader, ReadOptions, Unsuccessful, read_history_with};

/// The maximum length of an EDN form or JSON object, in bytes.
pub const FORM_LIMIT_BYTES: u64 = LINE_LIMIT_BYTES;

/// The maximum number of values (numbers, strings, collections) in a form or object. Values need more memory than their text, so
/// a limit for the text is not sufficient.
pub const FORM_LIMIT_VALUES: u64 = 8 << 20;

/// The maximum nesting depth of a form or object.
pub const NESTING_LIMIT: usize = 128;

/// The maximum number of operations in a format that is sorted in memory.
pub const WHOLE_OPERATIONS_LIMIT: usize = 10_000_000;

/// A file format of histories.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, derive_more::Display, VariantArray)]
#[display("{}", self.name())]
pub enum Format {
    /// Shakedown's own format: a header, and one event per line.
    Jsonl,
    /// `history.edn` of Jepsen and Knossos: one map per line, or one vector or list of maps.
    Edn,
    /// Jepsen's log: `INFO  jepsen.util - 0 :invoke :write 3`.
    JepsenLog,
    /// The key-value logs in Porcupine's test data: `{:process 0, :type :invoke, :f :get, :key "0", :value nil}`.
    PorcupineKv,
    /// The JSON of elle-cli: an array of operations, or one operation per line.
    ElleJson,
    /// `operations.json` of etcd's robustness tests.
    EtcdOperations,
    /// A table with column names in the first line: `process,type,f,value`.
    Csv,
    /// The lines of PolySI and Plume: `r(key,value,session,transaction)`.
    Plume,
    /// The text format of dbcop, `[x:=1 y==2]`, and its JSON.
    Dbcop,
}

impl Format {
    /// All of them, in the order of their definition.
    pub const ALL: [Self; Self::VARIANTS.len()] = *Self::VARIANTS.as_array().expect("invariant: same length");

    /// The name on the command line, in files and in messages.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Jsonl => "jsonl",
            Self::Edn => "edn",
            Self::JepsenLog => "jepsen-log",
            Self::PorcupineKv => "porcupine-kv",
            Self::ElleJson => "elle-json",
            Self::EtcdOperations => "etcd-operations",
            Self::Csv => "csv",
            Self::Plume => "plume",
            Self::Dbcop => "dbcop",
        }
    }

    /// Detects the format of a file, plain or gzip, from its first bytes. An empty file is [`Self::Jsonl`].
    ///
    /// # Errors
    /// When the file cannot be read, or its format is unknown. The message lists all formats.
    pub fn detect(path: &Path) -> Result<Self, ReadError> {
        detect::Start::open(path)?.format().map_err(|stop| stop.in_file(path))
    }

    fn names() -> String {
        Self::ALL.map(Self::name).join(", ")
    }
}

/// The name of an unknown format.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown history format `{0}`; choose one of {names}", names = Format::names())]
pub struct UnknownFormat(pub String);

impl FromStr for Format {
    type Err = UnknownFormat;

    fn from_str(name: &str) -> Result<Self, UnknownFormat> {
        Self::ALL.into_iter().find(|format| format.name() == name).ok_or_else(|| UnknownFormat(name.into()))
    }
}

/// The position of an operation: the index of the file, and the line.
type Origin = (usize, u64);

/// The events of formats whose records are complete operations or transactions. Their files are read as a whole, because the lines
/// do not have the order of the events.
struct CompleteOperations {
    /// The events in order, without indices.
    events: Box<dyn Iterator<Item = (Origin, Event)>>,
    /// The number of records that are not operations of the model.
    skipped: u64,
}

/// Rejects a file that has too many operations up to a line.
fn check_number(operations: usize, line: u64) -> Result<(), Stop> {
    let error = || Stop::Invalid(line, format!("more than {WHOLE_OPERATIONS_LIMIT} operations"));
    (operations <= WHOLE_OPERATIONS_LIMIT).then_some(()).ok_or_else(error)
}

/// Rejects a truncated file of operations.
fn incomplete(stop: Stop) -> Stop {
    stop.needing_all("other clients may have observed the missing operations")
}

/// Converts a map key to the key of a JSON object. Keys other than strings become JSON text.
fn key_text(key: Value) -> String {
    match key {
        Value::String(name) => name,
        other => other.to_string(),
    }
}

fn shortened(text: &str) -> String {
    const SHOWN_CHARACTERS: usize = 60;
    internal::text::shortened(text, SHOWN_CHARACTERS)
}

/// Whether a text consists of one or more digits.
fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn line_breaks(text: &[u8]) -> u64 {
    text.iter().filter(|byte| **byte == b'\n').count() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_is_parsed_from_its_name() {
        for format in Format::ALL {
            assert_eq!(format.to_string().parse(), Ok(format));
        }
        assert_eq!(
            "json".parse::<Format>().unwrap_err().to_string(),
            "unknown history format `json`; choose one of jsonl, edn, jepsen-log, porcupine-kv, elle-json, etcd-operations, csv, plume, dbcop"
        );
    }
}
