//! The command line turns into a plan, the plan into a cluster and a load, and the recorded files into a verdict and a report.
//! Checkers are in `checker`, mechanisms in `machine`, faults in `nemesis`, reports in `reports`.
//! Start reading at `run/execute.rs`.
//!
//! `run`, `crash_test` and `try_client` do not know each other. They share `load`, `cluster` and `recorder`, and `perform` leads the
//! first two from a plan to a report. `check` reads histories without a run. `plan` and `judge` know none of these, nor each other:
//! they share only the files of `store`.
//!
//! The commands are in the crate `cli`, and what is public here is public only for it. Nothing here depends on the Raft
//! server: to the harness every server is a black box with sockets.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "the documentation of this internal crate includes private items"
)]

#[macro_use]
pub mod print;

mod any_of;
mod availability;
pub mod campaign;
pub mod check;
mod cluster;
mod crash_test;
mod digest;
pub mod durations;
pub mod exit;
pub mod files;
pub mod interrupts;
pub mod judge;
pub mod load;
mod logs;
pub mod perform;
pub mod plan;
pub mod progress;
pub mod recorder;
mod run;
pub mod server;
pub mod shell;
pub mod shrink;
pub mod spelling;
pub mod store;
pub mod try_client;
mod user_program;
