//! The machine on which nodes run: their processes, containers, disks, network and clocks, and the means to disturb them.
//!
//! | where | what |
//! |---|---|
//! | [`guardian`] | the parent of all nodes, in a process of its own; it enters containers and namespaces |
//! | [`process`] | starts and signals nodes through the guardian, keeps their logs, and tells expected exits from crashes |
//! | [`links`] | proxies, a packet switch and a message router between nodes and clients, which obey the same rules |
//! | [`disk`] | simulated disks that lose power and fail, and the states that a crash could have left |
//! | [`clock`] | simulated clocks for unmodified programs |
//! | `tracer` | follows processes by `ptrace`, for those clocks and for breakpoints at sites |
//! | [`tap`], [`operations`] | show what links, disks and clients are doing, so that an observer can hold an event |
//! | [`procfs`], [`wait`] | read the state of processes from the kernel, and poll for a condition |
//! | [`resources`] | reads how much of the CPUs and memory is free, within the limits of control groups |
//! | [`shortage`] | notices when shakedown itself runs out of descriptors, threads or memory |
//! | [`starvation`] | measures how long other processes hold the CPUs, and lengthens time limits by that |
//! | [`doctor`] | tells which of these mechanisms work on this machine |
//! | [`EventSink`] | receives the events of a run, such as starts and exits |
//!
//! Guarantees: no process of a node outlives the harness, however it ends. Changes of links and disks add up, and each
//! can be undone without the others.
//!
//! The crate knows no kind of fault, no schedule and no system. A fault is only a number here, a [`links::FaultId`], that
//! owns its changes. The crate `nemesis` decides what to disturb and when, and verifies the effect. Start reading at
//! [`process::Processes`], then [`links::Links`].

mod activity;
pub mod clock;
pub mod disk;
pub mod doctor;
pub mod guardian;
pub mod links;
pub mod operations;
pub mod process;
pub mod procfs;
pub mod resources;
mod rng;
mod seccomp;
pub mod shortage;
mod sink;
pub mod starvation;
pub mod tap;
mod tracer;
pub mod wait;

use std::pin::Pin;

pub use activity::{FaultActivity, FaultPeriod};
pub use rng::SeededRng;
pub use sink::EventSink;

/// A boxed future, which is compiled in the crate that makes it and not in every program that awaits it.
pub type Answer<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;
