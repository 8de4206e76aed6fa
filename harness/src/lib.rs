//! The command line turns into a plan, the plan into a cluster and a load, and the recorded files into a verdict and a report.
//! Checkers are in `checker`, faults in `nemesis`, reports in `reports`. Start reading at `run/execute.rs`.
//!
//! `plan` and `judge` know neither each other nor `run`: they share only the files of `store`.
//!
//! The program itself is in `src/main.rs` of the workspace. It adds the Raft server, which nothing here depends on: to the
//! harness every server is a black box with sockets. Programs with different servers share this crate.

#[macro_use]
mod print;

mod any_of;
mod availability;
mod campaign;
mod cli;
mod digest;
mod durations;
mod exit;
mod files;
mod interrupts;
mod judge;
mod logs;
mod plan;
mod progress;
mod run;
mod server;
mod shell;
mod shrink;
mod spelling;
mod store;
mod user_program;

pub use cli::main;
pub use server::{Node, Server};
