//! Verdicts on servers unlike our own, with the rights that users have. The servers are `store.py`,
//! `replica.py` for weaker claims, `revisions.py` for shards and watches, `blobs.py` for varied data, and `journal.py` for crash sweeps.
//!
//! The tests that always run have each mechanism and each kind of rights. Those in the modules `long` add the other
//! combinations and the runs that wait for a time limit; `cargo xtask ci` runs them.

#[path = "../common/mod.rs"]
mod common;

mod bytes;
mod compose;
mod container_harm;
mod containers;
mod crashes;
mod endings;
mod engine;
mod evidence;
mod exploring;
mod harm;
mod images;
mod joins;
mod kept;
mod latency;
mod machine;
mod matrix;
mod missing_faults;
mod quorums;
mod responses;
mod roles;
mod servers;
mod shapes;
mod shards;
mod situations;
mod sweep_campaign;
mod torn_logs;
mod untested;
mod vendors;
mod versions;
mod weak_claims;
