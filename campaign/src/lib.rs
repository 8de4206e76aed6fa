//! The files of a campaign: `plan.jsonl`, `results.jsonl` and `summary.json`. The code calls a combination a *cell*.
//!
//! Start reading at `plan`, then `summary`. `night` decides the outcome, and `past` follows bugs from night to night.
//! Only `stored` reads the files.

mod age;
mod baseline;
mod budget;
mod bug;
mod crash_time;
mod differences;
mod exploration;
mod goals;
mod list;
mod night;
mod old_build;
mod outline;
mod parts;
mod past;
mod plan;
mod rate;
mod requirements;
mod retests;
mod seeds;
mod sought;
mod speed;
pub mod stored;
mod summary;
mod symptom;
mod tested_build;

pub use age::{LEVEL_PERCENT, Repeats, Standing, SymptomAge, Tolerance};
pub use baseline::{Comparison, Purpose};
pub use budget::{budget_for_speed, deciding_runs};
pub use bug::{Bug, Gone, Pass};
pub use crash_time::CrashTime;
pub use differences::{Differences, RoleChange};
pub use exploration::{
    Approach, Aspect, Dimension, Exploration, FailedSamples, RunCoverage, Step, Tried, steps_of,
};
pub use goals::Goal;
pub use list::{ListRecord, Tries};
pub use night::{Gap, summarize};
pub use old_build::Baseline;
pub use past::{Past, REMEMBERED_DAYS};
pub use plan::{
    Cell, Earlier, Figures, FunctionFigures, Known, Night, PlanHeader, PlannedRun, PlannedSweep, RunResult,
    SCHEMA,
};
pub use rate::Rate;
pub use requirements::Fulfilment;
pub use retests::MOST_IN_VAIN;
pub use seeds::{OtherSeeds, seed_version};
pub use sought::Sought;
pub use speed::{ENOUGH_PAIRS, LEAST_PAIRS, MOST_PAIRS, Measure, Ratios, Speed, Trend};
pub use summary::{Row, Status, Summary, by_cell, group_by};
pub use symptom::{IncidentSummary, ProofFact, Proofs, RunSymptom, Symptom, UNEXPECTED_PASS};
