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
//! The crate `campaign` has the records and makes all decisions, which `reports::campaign` renders.
//! Start reading at [`plan`], then [`schedule`].

mod artifact;
mod baseline;
mod blocks;
mod capacity;
mod cells;
mod changes;
pub(crate) mod collect;
mod detection;
pub(crate) mod directory;
mod explore;
mod jobs;
mod killed;
mod lines;
mod merge;
mod order;
mod pairs;
mod plan;
mod previous;
mod process;
#[cfg(test)]
mod released;
mod repeats;
mod runner;
mod schedule;
mod shard;
mod shares;
mod sharing;
mod stand_ins;
mod submit;
mod timing;

pub use self::blocks::{Block, Campaign};
pub use self::cells::{Cells, PlannedCell};
pub use self::collect::{broken as broken_result, clear as clear_runs, runs as stored_runs};
pub use self::detection::missed as missed_symptoms;
pub use self::directory::{Directory, SHARD, results};
pub use self::explore::{Length, plan as plan_exploration};
pub use self::jobs::Jobs;
pub use self::merge::{
    print as print_summary, read_summary, summary as merged_summary, with_shards, write as write_summary,
};
pub use self::plan::{CampaignPlan, Inputs, add_previous, today};
pub use self::previous::previous;
pub use self::runner::{Settings, run};
pub use self::shard::Shard;
pub use self::sharing::{check_shards, has_ended, shard_summary};
pub use self::stand_ins::{Originals, require_values, restored_run, runnable};
pub use self::submit::Job;
pub use self::timing::{estimate, estimate_without_extensions};
