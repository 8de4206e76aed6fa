//! Load on a replicated key-value server, for `cargo xtask bench node`: one job as a JSON argument, one JSON line as the answer.
//!
//! Every client is a closed loop: it sends its next request when it has the answer to the last one. All answers are
//! validated, and one that is not what was asked for ends the job with an error: a refusal must never count as a fast
//! success. Both protocols use the same HTTP library on the same single-threaded runtime.
//!
//! Start reading at [`job`], then [`load`] and [`probe`].

mod connection;
mod grpc;
mod http;
mod job;

mod load;
mod probe;

use anyhow::{Context, ensure};

use job::{Job, Task};

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let mut arguments = std::env::args().skip(1);
    let job = arguments.next().context("usage: load-generator JOB, see job.rs")?;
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
