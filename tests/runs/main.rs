//! Whole runs with real servers, short. The full-length ones are `cargo xtask acceptance`.
//!
//! Each mechanism has a test that always runs. The further and the expensive ones are ignored, and say which task runs them:
//! `cargo xtask ci`, or `cargo xtask nightly` if they depend on chance. A load has no higher rate and no more nodes than its test needs.

#[path = "../common/mod.rs"]
mod common;

mod aims;
mod artifact;
mod assertions;
mod campaign;
mod checkout;
mod ci_job;
mod ci_job_baseline;
mod ci_job_secrets;
mod client_test;
mod clock;
mod commands;
mod ends;
mod events;
mod examples;
mod failures;
mod families;
mod hints;
mod inspection;
mod jobs;
mod killed_campaigns;
mod known;
mod liar;
mod logs;
mod machine;
mod maelstrom;
mod main_job;
mod nights;
mod orphans;
mod own_workload;
mod postgres;
mod promises;
mod queue;
mod reach;
mod recovery;
mod requirements;
mod run_files;
mod running;
mod settle;
mod shipped;
mod shortage;
mod sites;
mod situations;
mod tls;
mod tutorial;
mod upgrade;
