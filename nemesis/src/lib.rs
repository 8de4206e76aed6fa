//! Faults with heal and evidence, links between nodes, and the guardian that starts the nodes.
//!
//! | where | what |
//! |---|---|
//! | [`Cluster`] | what this crate needs to know of a running system: the harness implements it |
//! | `process`, `network`, `disk`, `clock`, `members` | mechanisms, each with its faults beside it |
//! | `fault`, `faults` | what all faults have in common, and their registry |
//! | `selection`, `quorum`, `recovery` | chooses nodes, counts majorities, and heals everything at the end |
//! | `aim`, `hits` | the nodes, roles and links that a fault names, and those that faults have hit |
//! | `trigger` | lets a fault wait for an event, which is held until the fault is active |
//! | [`schedule`] | plans faults from a seed |
//! | [`runner`] | carries out a schedule, and records every step |
//! | [`scenario`] | scripts of several faults |
//! | [`situations`] | the family of generated scenarios, and the walk of seeds through it |
//! | [`guardian`] | the parent of all nodes, in a process of its own |
//! | [`doctor`] | tells what of it works on this machine |
//!
//! Guarantees: an active fault is verified from outside the mechanism that applied it; a run ends with everything healed, or
//! says what is not; no process of a node outlives the harness, however it ends.
//!
//! The crate knows no system by name and makes no verdicts: it records [`history::RunEvent`]s. Start reading at
//! [`Cluster`], then [`runner`], then a fault such as `process/pause.rs`.

mod activity;
mod aim;
mod clock;
mod cluster;
pub mod disk;
pub mod doctor;
mod fault;
mod faults;
pub mod guardian;
mod hits;
mod members;
mod nemesis;
mod network;
mod process;
mod quorum;
mod recovery;
mod rng;
pub mod runner;
pub mod schedule;
mod selection;
pub mod situations;
mod trigger;

pub use activity::{FaultActivity, FaultPeriod};
pub use aim::{Aim, names_in};
pub use async_trait::async_trait;
pub use clock::{Area, ClockFile, Movement, NodeClock, Reader, Skew, true_ns};
pub use cluster::{
    Answer, Cluster, EventSink, KeyStep, LeaderSource, NodeStatus, Operation, Refill, Upgrade,
};
pub use disk::{Disk, Promises};
pub use fault::FaultError;
pub use faults::{Kind, scenario};
pub use hits::{HitCounts, Hits};
pub use internal::cluster::{CustomFault, RequestError};
pub use links::Links;
pub use links::audit::Bypass;
pub use links::endpoint::{Endpoint, Link};
pub use nemesis::{Nemesis, UnknownNemesis};
pub use network::links;
pub use process::commands::RunningCommand;
pub use process::logs::{FindLogs, KeptLog};
pub use process::on_failure::restart_failed_nodes;
pub use process::registry::Registry;
pub use process::server::ServerLocation;
pub use process::{ProcessError, Processes, procfs};
pub use recovery::heal_everything;
pub use trigger::{Event, OpenOperation, OpenOperations, Trigger};
