//! The data types and files of shakedown: operations of clients and events of a run, on one time axis.
//!
//! A [`History`] is the input of the checkers. It has every [`Operation`] with its invocation, completion and result. It is
//! recorded as [`Event`]s, one JSON object per line, in the order in which the recorder received them. Every prefix of such a
//! file is a well-formed history. Faults and other events of the cluster are [`RunEvent`]s (`nemesis.jsonl`), and [`RunInfo`]
//! (`run.json`) describes the run.
//!
//! [`import`] reads histories of other tools (Jepsen, Knossos, Porcupine, elle-cli, etcd's robustness tests), and writes
//! Jepsen's format.
//!
//! Only [`Clock`] reads clocks. The crate uses no random numbers and no async runtime. Start reading at [`event`], then
//! [`operation`].

#![warn(missing_docs)]

#[doc(hidden)]
pub mod assertions;
mod batch;
#[doc(hidden)]
pub mod canonical;
pub mod caveat;
pub mod columns;
mod declined;
pub mod event;
mod fault_scope;
pub mod file;
pub mod framing;
pub mod import;
mod input;
mod interned;
mod legacy;
mod lines;
mod lookup;
mod memory;
pub mod merge;
pub mod message;
pub mod names;
pub mod note;
pub mod operation;
pub mod pairing;
mod phase;
mod plain;
mod role;
pub mod run;
pub mod run_event;
mod stamp;
#[doc(hidden)]
pub mod steps;
mod stop;
pub mod threads;
pub mod time;
pub mod timeline;
mod unreadable;
pub mod values;

pub use caveat::{
    Caveat, Changes, LineSort, MissingFault, ResponseForm, ServerExit, StartControl, TracedPeriod,
};
pub use columns::Operations;
pub use declined::Declined;
pub use event::{Event, EventKind, Header, NodeId, Process};
pub use fault_scope::{FaultScope, NodeBuild, Occasion, RunEntry};
pub use file::{
    HistoryReader, HistoryWriter, ReadError, RunEventWriter, Truncation, open_input, read_history,
    read_run_entries, read_run_events,
};
pub use framing::Framing;
pub use import::{
    EdnWriter, EventReader, Format, ModelGuess, ReadOptions, guess_model, read_history_with, write_edn,
};
pub use memory::spare_memory_bytes;
pub use merge::{MergeError, Merger};
pub use message::Message;
pub use names::{NameId, Names};
pub use note::{Note, Topic};
pub use operation::{History, Operation, Outcome};
pub use phase::RunPhase;
pub use role::{Role, Roles};
pub use run::{RunInfo, RunPaths, ScheduledFault, UpgradeInfo};
pub use run_event::{FaultPhase, RunEvent};
pub use time::{Clock, Nanos};
pub use timeline::{Order, Timeline};
pub use unreadable::Unreadable;
pub use values::{ValueId, Values};
