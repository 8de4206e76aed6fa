//! The command line turns into a plan, the plan into a cluster and a load, and the recorded files into a verdict and a report.
//! Checkers are in `checker`, mechanisms in `machine`, faults in `nemesis`, reports in `reports`.
//! Start reading at `run/execute.rs`.
//!
//! `run`, `crash_test` and `try_client` do not know each other. They share `load`, `cluster` and `recorder`, and `perform` leads the
//! first two from a plan to a report. `check` reads histories without a run. `plan` and `judge` know none of these, nor each other:
//! they share only the files of `store`.
//!
//! The commands are in the crate `cli`, and what is public here is public only for it. Public modules have no public submodules, so
//! that the compiler finds dead code. Nothing here depends on the Raft server: to the harness every server is a black box with sockets.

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
mod command_facts;
mod crash_test;
mod digest;
mod durations;
pub mod exit;
pub mod files;
mod interrupts;
pub mod judge;
mod load;
mod logs;
pub mod own_files;
pub mod perform;
pub mod plan;
mod progress;
mod recorded_claim;
mod recorder;
mod run;
pub mod server;
pub mod shrink;
mod spelling;
pub mod store;
mod try_client;
mod user_program;

pub use self::durations::{duration, typed_time};
pub use self::interrupts::listen as listen_for_interrupts;
pub use self::load::overhead::{Args as OverheadArgs, main as measure_overhead};
pub use self::progress::Progress;
pub use self::recorder::machine::FreeSpace;
pub use self::spelling::{unknown as unknown_name, workload as named_workload};
pub use self::try_client::run as try_client;
