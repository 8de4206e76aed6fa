//! The records of a campaign and all its decisions: `plan.jsonl`, `results.jsonl` and `summary.json`. The code calls a combination a
//! *cell*.
//!
//! Start reading at `plan`, then `summary`. `requirements` joins the ledgers of the runs, `age` compares two builds, and `decision` gives
//! the outcome with its cause. `past` follows bugs from night to night.
//!
//! **Invariants.** Only `stored` reads a file, and nothing reads a clock. The names of fields and variants are released.

mod age;
mod baseline;
mod budget;
mod bug;
mod by_cell;
mod crash_time;
mod decision;
mod detection;
mod differences;
mod exploration;
mod figure;
mod final_output;
mod gaps;
mod goals;
mod incidents;
mod labels;
mod list;
mod night;
mod old_build;
mod outline;
mod parts;
mod past;
mod plan;
mod rate;
mod repeats;
mod requirements;
mod retests;
mod sample;
mod seeds;
mod share;
mod sought;
mod speed;
pub mod stored;
mod summary;
mod symptom;
mod tested_build;
mod unrepeated;

pub use age::{SymptomAge, Tolerance};
pub use baseline::{Comparison, Purpose};
pub use budget::{budget_for_speed, deciding_runs};
pub use bug::{Bug, Gone, Pass};
pub use crash_time::CrashTime;
pub use decision::{Cause, Decision};
pub use detection::{Absence, Detector, Exercised, Missed, Source};
pub use differences::{Differences, RoleChange};
pub use exploration::{
    Approach, Aspect, Dimension, Exploration, FailedSamples, RunCoverage, Step, Tried, steps_of,
};
pub use gaps::Gap;
pub use goals::Goal;
pub use incidents::RunIncidents;
pub use labels::{Labels, compare_builds};
pub use list::{ListRecord, Tries};
pub use night::summarize;
pub use old_build::Baseline;
pub use past::{Past, REMEMBERED_DAYS};
pub use plan::{
    Cell, Earlier, Figures, FunctionFigures, Known, Night, PlanHeader, PlannedRun, PlannedSweep, RunResult,
    SCHEMA,
};
pub use rate::Rate;
pub use repeats::{FIRST_ROUND, LEVEL_PERCENT, Repeats, Standing};
pub use requirements::{Unshown, name_of};
pub use retests::MOST_IN_VAIN;
pub use seeds::{OtherSeeds, seed_version};
pub use share::Share;
pub use sought::Sought;
pub use speed::{ENOUGH_PAIRS, LEAST_PAIRS, MOST_PAIRS, Measure, Ratios, Speed, Trend};
pub use summary::{Row, Status, Summary, by_cell, group_by};
pub use symptom::{IncidentSummary, ProofFact, Proofs, RunSymptom, Symptom, UNEXPECTED_PASS};
pub use unrepeated::Worsening;
