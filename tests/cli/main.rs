//! Commands as users type them, on small files and short runs: what they print, and how they end.

#[path = "../common/mod.rs"]
mod common;

mod bad_input;
mod check_files;
mod check_limits;
mod completions;
mod ctl;

mod follow;
mod generate;
mod install;
mod interrupt;
mod layout;
mod logs;
mod new_machine;
mod own_files;
mod pages;
mod released_nights;
mod released_runs;
mod rerun;
mod secrets;
mod transcripts;
