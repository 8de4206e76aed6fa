//! The protocol core under a model checker (stateright), which explores all states of small clusters.
//!
//! Servers (`host`, `step`) and clients form a stateright model (`cluster`): the network loses, duplicates,
//! delays and reorders messages, timers fire at any time, and servers crash and lose unsynced data or their
//! whole disk. A `scope` bounds the model. Every state is checked for the properties of Raft (figure 3),
//! linearizability of the clients' operations, and the assertions of the core. `mutants` shows that faulty
//! cores violate these properties.
//!
//! Not covered: snapshots, leadership transfers, steps with several inputs, and liveness. The simulation
//! (`simulation`) covers them, with random runs instead of all states. Both are in this program, because they need optimization.
//!
//! `cargo xtask ci` runs this program, and `cargo xtask nightly` adds larger scopes. This runs both:
//!
//! ```text
//! cargo test --release -p node --test model -- --include-ignored --nocapture
//! ```

mod cluster;
#[path = "../core/describe.rs"]
mod describe;
#[path = "../core/host.rs"]
mod host;
#[cfg(feature = "mutants")]
mod mutants;
#[path = "../core/safety.rs"]
mod safety;
mod scope;
mod scopes;
mod simulation;
mod step;
