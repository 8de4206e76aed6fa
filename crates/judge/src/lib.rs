//! From what a run has recorded to its verdict. Pure and synchronous. Start reading at [`decide()`].
//!
//! 1. The [`Evidence`] is read, and never edited. The [`Timeline`] lists the facts that can change what a failure means.
//! 2. Each failure becomes a [`Seen`].
//! 3. The one table in [`excuses`] gives it a standing. Without a row it is a violation or a doubt.
//! 4. The [`Ledger`] has an entry for each requirement and check. Only evidence closes one, and a failure blocks one only if they
//!    overlap in nodes and time.
//! 5. The outcome is that of the worst entry, and the reason names it.
//!
//! The crate also defines what a run stores beside its history: its [`run`] files, the record of each [`failure`], and the file of a
//! [`crash_test`]. The names of their fields and variants are released. Only [`run::stored`] reads these files.

mod anomalies;
mod assessment;
pub mod build;
pub mod campaign_link;
mod caveats;
pub mod coverage;
pub mod crash_test;
mod decide;
mod decision;
mod entries;
mod evidence;
pub mod excuses;
pub mod executed;
pub mod failure;
mod harm;
pub mod hits;
pub mod incident;
pub mod known;
pub mod ledger;
#[cfg(test)]
mod made_run;
pub mod order;
pub mod origin;
mod reason;
mod remarks;
pub mod requirement;
pub mod requirements;
#[cfg(test)]
mod rows;
pub mod run;
pub mod run_health;
pub mod scenarios;
pub mod seen;
#[cfg(test)]
mod sentences;
mod span;
pub mod text;
pub mod timeline;

pub use assessment::{Assessed, Assessment};
pub use coverage::{Measured, Need};
pub use decide::{CRASH_STATES, Case, decide};
pub use decision::{Decision, Remainder};
pub use entries::harness_error;
pub use evidence::Evidence;
pub use ledger::Ledger;
pub use reason::{Reason, ReasonParts};
pub use seen::{Seen, Sign};
pub use span::{Nodes, Span};
pub use timeline::{Fact, Timeline};

/// A stored file cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct ReadError(pub String);
