//! Campaigns: many runs with one plan and one report.
//!
//! ```text
//! flags or campaign.toml -> cells (what can run) -> plan.jsonl -> one process per run -> results.jsonl -> merge -> index.html …
//! ```
//!
//! The plan is written once, and is a pure function of its inputs. Every run is a process of its own, which ends with the
//! campaign. A result is appended to `results.jsonl` and flushed to disk before the next run starts. After a kill the campaign
//! goes on with the runs that have none; a run that had ended by then is read from its directory instead of being repeated.
//!
//! `formats::campaign` has the formats of the files, and `reports::campaign` makes the summary.
//! Start reading at [`plan`], then [`runner`].

mod artifact;
pub mod blocks;
pub mod cells;
pub mod collect;
pub mod directory;
pub mod explore;
pub mod merge;
pub mod plan;
#[cfg(test)]
mod released;
pub mod runner;
pub mod shard;
pub mod submit;
pub mod timing;
