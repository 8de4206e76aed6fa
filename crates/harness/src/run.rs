//! One run: cluster → load and faults → heal → final reads. It records what happens, and makes no verdict.
//!
//! Start reading at [`execute`]. The other modules are its phases, and what watches them.

mod backlog;
mod convergence;
mod examination;
pub(crate) mod execute;
mod extension_ends;
mod load_extension;
mod load_progress;
mod many_keys;
mod phase;
mod read_back;
mod scenario_client;
mod settle;
mod settle_time;
mod site_hits;
mod stacks;
mod watcher;
