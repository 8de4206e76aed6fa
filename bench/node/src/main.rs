//! Load on a replicated key-value server, for `cargo xtask bench node`: one job as a JSON argument, one JSON line as the answer.
//!
//! Every client is a closed loop: it sends its next request when it has the answer to the last one. All answers are
//! validated, and one that is not what was asked for ends the job with an error: a refusal must never count as a fast
//! success. Both protocols use the same HTTP library on the same single-threaded runtime.
//!
//! Start reading at [`Job`], then [`load`] and [`probe`].

mod connection;
mod grpc;
mod http;
mod load;
mod probe;

use std::net::SocketAddr;

use anyhow::{Context, ensure};
use serde::Deserialize;

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let mut arguments = std::env::args().skip(1);
    let job = arguments.next().context("usage: load-generator JOB, see main.rs")?;
    ensure!(arguments.next().is_none(), "one job at a time");
    let job: Job = serde_json::from_str(&job).context("the job is not understood")?;
    let answer = match &job.task {
        Task::Fill => load::fill(&job).await?,
        Task::Load(load) => load::run(&job, load).await?,
        Task::FirstWrite => probe::first_write(&job).await?,
        Task::Outage => probe::outage(&job).await?,
    };
    println!("{answer}");
    Ok(())
}

/// A task, and the cluster that it is done on.
#[derive(Debug, Deserialize)]
struct Job {
    task: Task,
    protocol: Protocol,
    /// Where the servers serve clients.
    addresses: Vec<SocketAddr>,
    /// The processes of the servers, if they are started.
    processes: Vec<u32>,
    /// The position of the leader in both lists.
    leader: usize,
    space: Space,
}

/// The answer to each task is a list with name, value and unit of what it measured.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Task {
    /// Write every key once.
    Fill,
    /// Operate for a while, and measure.
    Load(Load),
    /// Write until a write is acknowledged. Prints `ready` when it begins, and its answer at the first acknowledgement.
    FirstWrite,
    /// Kill the leader, and measure for how long nothing is acknowledged.
    Outage,
}

/// How to talk to the servers.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Protocol {
    /// shakedown's own API over HTTP/1.1, a connection per client.
    Http,
    /// etcd's `KV` service, clients share up to [`crate::connection::MAX_GRPC_CONNECTIONS`] connections.
    Grpc,
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Operation {
    /// A durable write of one key.
    Put,
    /// A linearizable read of one key.
    Get,
}

#[derive(Debug, Clone, Copy, Deserialize)]
struct Space {
    keys: u64,
    value_bytes: usize,
}

#[derive(Debug, Deserialize)]
struct Load {
    operation: Operation,
    clients: usize,
    warm_up_ms: u64,
    measure_ms: u64,
}
