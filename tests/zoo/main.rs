//! Verdicts on servers unlike our own, with the rights that users have. All servers are `store.py`.

#[path = "../common/mod.rs"]
mod common;

mod endings;
mod joins;
mod latency;
mod machine;
mod missing_faults;
mod quorums;
mod roles;
mod servers;
mod sweep_campaign;
mod untested;
