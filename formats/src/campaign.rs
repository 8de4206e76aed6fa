//! The files of a campaign: `plan.jsonl`, `results.jsonl` and `summary.json`. The code calls a combination a *cell*.
//!
//! Start reading at `plan`, then `summary`. `past` follows failures from night to night.

mod build;
mod exploration;
mod goals;
mod past;
mod plan;
mod summary;

pub use build::{Build, Change};
pub use exploration::{Approach, Aspect, Dimension, Exploration, RunCoverage, Step, Tried};
pub use goals::Goal;
pub use past::{CampaignLink, Failure, Gone, Past, REMEMBERED_DAYS, Started, UNEXPECTED_PASS};
pub use plan::{
    Cell, Earlier, Figures, FirstAnomaly, Known, Night, PlanHeader, PlannedRun, PlannedSweep, RunResult,
    SCHEMA, SweepFigures,
};
pub use summary::{Row, Status, Summary, by_cell, group_by};
