//! Models and checkers: the only crate that makes verdicts. Pure and synchronous.
//!
//! Other projects need this crate, `history` (events and operations) and, for events as JSON, `serde_json`:
//!
//! ```toml
//! [dependencies]
//! checker = { path = "shakedown/checker" }
//! history = { path = "shakedown/history" }
//! serde_json = "1"
//! ```
//!
//! ```
//! use checker::{Budget, CheckOutcome, Spec, linearizable};
//! use history::{Event, operation::Pairing};
//!
//! let mut pairing = Pairing::default();
//! for line in [
//!     r#"{"index":0,"time":10,"type":"invoke","process":1,"f":"write","value":5}"#,
//!     r#"{"index":1,"time":20,"type":"ok","process":1,"f":"write"}"#,
//!     r#"{"index":2,"time":30,"type":"invoke","process":2,"f":"read"}"#,
//!     r#"{"index":3,"time":40,"type":"ok","process":2,"f":"read","value":null}"#,
//! ] {
//!     pairing.push(serde_json::from_str::<Event>(line)?)?;
//! }
//! let finding = linearizable(Spec::Register, &pairing.finish(None), &Budget::default())?;
//! assert_eq!(finding.result.outcome, CheckOutcome::Violation);
//! assert!(finding.anomalies[0].explanation.contains("returned nothing, but held 5"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! [`Spec::functions`] lists the functions of every model with their inputs and outputs. Files are read by
//! [`history::read_history`], those of other tools by [`history::import`].
//!
//! Start reading at [`verdict`] (the result of a check), then at [`mod@linearizable`] and [`mod@set_full`].
//! Weaker models are checked by [`mod@sequential`] and [`sessions`], transactions by [`transactions`];
//! [`claim`] lists them all. The sequential specifications of objects are in [`model`].
//!
//! Other properties have a check of their own, whose documentation begins with the functions that it supports:
//! [`mod@log`], [`mod@bank`], [`mod@watch`], [`mod@lock`], [`mod@owned_lock`], [`mod@unique_ids`],
//! [`mod@pn_counter`], [`mod@total_queue`], [`mod@delivery_order`], [`mod@long_fork`], [`mod@write_skew`], [`mod@causal_reverse`],
//! [`mod@insert_order`], [`mod@stale_reads`],
//! [`mod@broadcast`], [`mod@echo`], [`mod@etcd`], [`mod@membership`] and [`mod@availability`]. [`mod@check`] lists those that
//! support histories of other tools. [`simulation`] generates histories, to test and measure checkers.

pub mod availability;
pub mod bank;
pub mod broadcast;
pub mod causal_reverse;
pub mod check;
pub mod claim;
pub mod coverage;
pub mod custom;
pub mod decide;
pub mod delivery_order;
mod delta_debugging;
pub mod echo;
pub mod error;
pub mod etcd;
pub mod expect;
pub mod insert_order;
pub mod linearizable;
pub mod lock;
pub mod log;
pub mod long_fork;
pub mod membership;
pub mod model;
pub mod owned_lock;
pub mod pn_counter;
pub mod progress;
pub mod raft_trace;
pub mod run_health;
pub mod sequential;
pub mod sessions;
pub mod set_full;
pub mod simulation;
pub mod spec;
pub mod stale_reads;
pub mod total_queue;
pub mod transactions;
pub mod unique_ids;
pub mod verdict;
pub mod watch;
pub mod write_skew;

/// The former name of [`run_health`].
#[deprecated(note = "renamed to `run_health`")]
pub mod always {
    pub use crate::run_health::*;
}

mod anomaly;
mod clarity;
mod cycles;
mod final_reads;
mod inspection;
mod meter;
mod monotonicity;
#[cfg(test)]
mod oracle;
mod parallel;
mod plain;
#[cfg(test)]
mod rows;
mod sorting;
mod text;
mod version_order;
mod visibility;
mod writer_index;

pub use availability::{AvailabilityLimits, availability, successful_share};
pub use bank::bank;
pub use broadcast::broadcast;
pub use causal_reverse::causal_reverse;
pub use check::{Check, Model};
pub use claim::Claim;
pub use coverage::{Measured, Need, Requirements, measure};
pub use custom::{CustomModel, Invocation, linearizable_as};
pub use decide::{decide, decide_counted, decide_history};
pub use delivery_order::delivery_order;
pub use echo::echo;
pub use error::CheckError;
pub use etcd::etcd;
pub use expect::Expect;
pub use insert_order::insert_order;
pub use linearizable::stream::{Broken, Standing, Stream, StreamError};
pub use linearizable::{linearizable, linearizable_register};
pub use lock::{lock, protected_set};
pub use log::log;
pub use long_fork::long_fork;
pub use membership::{membership, membership_under};
pub use owned_lock::OwnedLock;
pub use pn_counter::pn_counter;
pub use progress::{Progress, Snapshot};
pub use sequential::sequential;
pub use sessions::{session_guarantee, session_guarantees};
pub use set_full::set_full;
pub use spec::Spec;
pub use stale_reads::stale_reads;
pub use total_queue::{Delivery, message_queue, total_queue};
pub use transactions::Isolation;
pub use unique_ids::{growing_ids, unique_ids};
pub use verdict::{
    Affected, Anomaly, Budget, CheckOutcome, CheckResult, CounterRange, Counts, Coverage, FaultTally,
    Finding, Observation, RangeStep, RunOutcome, Verdict,
};
pub use watch::watch;
pub use write_skew::write_skew;
