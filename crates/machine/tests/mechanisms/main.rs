//! The mechanisms with real processes, sockets and mounts.
//!
//! This program is also the guardian and most nodes of its tests: a test `MODULE::NAME_process` is the process with the
//! role `MODULE::NAME`, and does nothing unless it is started in that role.

mod clock;
#[path = "../common/mod.rs"]
mod common;
mod disk;
mod doctor;
mod guardian;
mod links;
mod router;
mod switch;
#[cfg(target_arch = "x86_64")]
mod tracer;
