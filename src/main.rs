//! shakedown: tests distributed systems for consistency violations under faults, on one machine, without root.
//!
//! This file joins the crate `cli`, which is everything that users see, and `node`, its Raft server. With the feature
//! `mutants` only the server, `cli` and this file are compiled again.

use std::process::ExitCode;
use std::time::Duration;

#[global_allocator]
static ALLOCATOR: cli::Allocator = cli::Allocator;

fn main() -> ExitCode {
    ExitCode::from(cli::main(cli::Server {
        run: serve,
        mutants: node::mutant_ids(),
        controls: node::control_ids(),
    }))
}

fn serve(arguments: cli::Node) -> anyhow::Result<()> {
    node::run(node::Options {
        id: arguments.id,
        data: arguments.data,
        client: arguments.client,
        peer: arguments.peer,
        cluster: arguments.cluster.into_iter().collect(),
        cluster_token: arguments.cluster_token,
        join: arguments.join,
        snapshot_entries: arguments.snapshot_entries,
        heartbeat: Duration::from_millis(arguments.heartbeat_ms),
        election: Duration::from_millis(arguments.election_ms),
        trace: arguments.trace,
        lease_reads: arguments.lease_reads,
        mutant: arguments.mutant,
    })?;
    Ok(())
}
