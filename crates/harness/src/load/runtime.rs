//! The runtime of clients, links and nemesis.

use std::thread::available_parallelism;

use anyhow::Context;
use tokio::runtime::{Builder, Runtime};

/// In operations per second.
const ONE_THREAD_RATE: f64 = 1000.0;
/// With fewer CPUs, a second thread would take its time from the nodes.
const CPUS_FOR_TWO_THREADS: usize = 4;

/// For a load of `rate` operations per second; 0 is unlimited.
///
/// Two threads keep waking each other, so only a heavy load gets a second one. If one program serves all clients, its answers wake
/// many tasks at once, and sharing them out between threads takes longer than they do.
pub(crate) fn runtime(has_concurrent_program: bool, rate: f64) -> anyhow::Result<Runtime> {
    let is_heavy = rate == 0.0 || rate > ONE_THREAD_RATE;
    let has_cpus = available_parallelism().is_ok_and(|cpus| cpus.get() >= CPUS_FOR_TWO_THREADS);

    let threads = if is_heavy && has_cpus && !has_concurrent_program { 2 } else { 1 };
    Builder::new_multi_thread()
        .worker_threads(threads)
        .enable_all()
        .build()
        .context("cannot start the runtime")
}
