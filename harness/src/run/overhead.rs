//! The overhead of the harness: the load of a run against a system that answers immediately, and the same requests without a
//! harness.
//!
//! Workers, templates, timestamps, recorder and files are those of a run ([`Load`], [`Recorder`]); there are no cluster and no
//! faults. The caller measures memory and processor time from outside, and reads latencies from the recorded history. The cost of
//! real clients is not included, unless the answers come from a client program.

use std::collections::BTreeMap;
use std::fs;
use std::future::ready;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, bail};
use history::event::FORMAT_VERSION;
use history::{Clock, Header, Nanos, NodeId, RunPaths};
use nemesis::OpenOperations;
use serde_json::Value;
use targets::program::{ClientPrograms, ProgramCommand, greeting};
use tokio::sync::watch;
use workloads::client::Pending;
use workloads::register::Register;
use workloads::template::Observed;
use workloads::{Client, Completion, Feature, Reads, Request, Workload};

use super::execute::workers;
use super::load::Load;
use super::progress::Stop;
use super::recorder::Recorder;

/// The seed of all templates.
const SEED: u64 = 1;

/// The time limit for the greeting of a client program.
const GREETING_LIMIT: Duration = Duration::from_secs(30);
/// The time in which a client program has to answer.
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(1);

/// What to measure.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Plan {
    pub(crate) clients: u32,
    /// Operations per second, all clients together; 0 = as fast as possible.
    pub(crate) rate: f64,
    pub(crate) time: Duration,
}

/// The number of operations, and their time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Done {
    pub(crate) operations: u64,
    pub(crate) time: Duration,
}

/// Runs clients as in a run, and records their operations in `dir`. Returns when everything is on disk. The clients answer
/// themselves, or ask a program if there is one.
pub(crate) fn recorded(plan: Plan, dir: &Path, program: &[String]) -> anyhow::Result<Done> {
    fs::create_dir_all(dir).with_context(|| dir.display().to_string())?;
    let programs = programs(program, dir)?;
    super::runtime(programs.as_ref().is_some_and(ClientPrograms::are_concurrent))?.block_on(async {
        if let Some(programs) = &programs {
            programs.prepare(&NodeId::numbered(1), plan.clients as usize).await?;
        }
        let clock = Clock::start();
        let (recorder, ending) = Recorder::start(&RunPaths::new(dir), &header(clock), clock)?;
        let mut load = load(plan, recorder);
        if let Some(programs) = programs.clone() {
            load.connect = Box::new(move |options| Ok(programs.client(&options.home)));
        }
        let load = Arc::new(load);
        workers(&load, &watch::Sender::new(Stop::No), std::future::pending()).await?;
        let counts = load.recorder.counts.clone();
        drop(load);
        ending.wait().await?;
        if let Some(problem) = programs.iter().flat_map(ClientPrograms::problems).next() {
            bail!(problem);
        }
        Ok(Done { operations: counts.ok.load(Ordering::Relaxed), time: clock.now().into() })
    })
}

fn programs(words: &[String], dir: &Path) -> anyhow::Result<Option<ClientPrograms>> {
    let Some((program, args)) = words.split_first() else { return Ok(None) };
    let command = ProgramCommand {
        program: program.into(),
        args: args.to_vec(),
        env: BTreeMap::new(),
        directory: ".".into(),
        log: dir.join("clients.log"),
        supervisor: Some(ProgramCommand::THIS.into()),
    };
    let offer = greeting(&command, GREETING_LIMIT)?;
    Ok(Some(ClientPrograms::new(PROGRAM_TIMEOUT, offer, move |_| command.clone())))
}

fn load(plan: Plan, recorder: Recorder) -> Load {
    let start = recorder.clock.now();
    Load {
        connect: Box::new(|_| Ok(Box::new(Ready))),
        workload: Arc::new(Register),
        offers: vec![Feature::Registers, Feature::CompareAndSet],
        recorder,
        operations: OpenOperations::default(),
        endpoints: [(NodeId::numbered(1), SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))].into(),
        client_nodes: vec![NodeId::numbered(1)],
        reads: Reads::Linearizable,
        isolation: None,
        election_timeout: Duration::ZERO,
        seed: SEED,
        workers: plan.clients,
        process_stride: plan.clients + 2,
        rate: plan.rate,
        keys: Vec::new(),
        start,
        end: start + Nanos::from(plan.time),
        foremost: 0.into(),
    }
}

fn header(clock: Clock) -> Header {
    Header {
        shakedown_history: FORMAT_VERSION,
        claim: "linearizable".to_owned(),
        workload: Register.name().to_owned(),
        clock: "CLOCK_MONOTONIC".to_owned(),
        run_id: String::new(),
        wall_origin_ms: clock.wall_origin_ms(),
        target_digest: String::new(),
        suite_digest: String::new(),
    }
}

/// Performs the requests of the first client in a loop, with two timestamps for each.
pub(crate) fn bare(plan: Plan) -> anyhow::Result<Done> {
    super::runtime(false)?.block_on(async {
        let (clock, mut client, observed) = (Clock::start(), Ready, Observed::default());
        let (end, mut in_requests) = (Nanos::from(plan.time), Nanos(0));
        for i in 0.. {
            let template = Register.template(SEED, 0, plan.clients, i);
            let invocation = observed.resolve(&template).expect("invariant: it needs no earlier operation");
            let before = clock.now();
            std::hint::black_box(invocation.perform(&mut client).await);
            let after = clock.now();
            in_requests = in_requests + (after - before);
            if after >= end {
                return Ok(Done { operations: i + 1, time: in_requests.into() });
            }
        }
        unreachable!("invariant: time passes")
    })
}

/// A client whose requests complete immediately.
struct Ready;

impl Client for Ready {
    fn invoke<'a>(&'a mut self, request: &'a Request) -> Pending<'a> {
        let observed = match request {
            Request::Read { .. } => Value::from(1),
            Request::Cas { .. } => Value::from(true),
            _ => Value::Null,
        };
        Box::pin(ready(Completion::Ok(observed)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With --keys a worker skips most templates, because each key is used only for a while.
    #[tokio::test]
    async fn worker_pauses_for_skipped_operations() {
        let (dir, clock) = (tempfile::tempdir().unwrap(), Clock::start());
        let (recorder, ending) = Recorder::start(&RunPaths::new(dir.path()), &header(clock), clock).unwrap();
        let plan = Plan { clients: 1, rate: 0.0, time: Duration::from_millis(100) };
        let load = Arc::new(Load { keys: vec!["none".to_owned()], ..load(plan, recorder) });
        let used = workers(&load, &watch::Sender::new(Stop::No), std::future::pending()).await.unwrap();
        assert!(used <= 100, "{used} templates in 100 ms");
        drop(load);
        ending.wait().await.unwrap();
    }

    struct Refusing;

    impl Client for Refusing {
        fn invoke<'a>(&'a mut self, _: &'a Request) -> Pending<'a> {
            Box::pin(ready(Completion::Fail("not yet".into())))
        }
    }

    #[tokio::test]
    async fn final_reads_wait_for_a_node_that_needs_some_election_timeouts() {
        let (dir, clock) = (tempfile::tempdir().unwrap(), Clock::start());
        let (recorder, ending) = Recorder::start(&RunPaths::new(dir.path()), &header(clock), clock).unwrap();
        let mut load = load(Plan { clients: 1, rate: 0.0, time: Duration::ZERO }, recorder);
        load.election_timeout = Duration::from_secs(1);
        let is_back = move || clock.now() > Nanos::from_millis(5000);
        load.connect = Box::new(move |_| Ok(if is_back() { Box::new(Ready) } else { Box::new(Refusing) }));
        let (load, templates) = (Arc::new(load), Arc::new(Register.final_templates(1)));
        load.clone()
            .final_reads(templates.clone(), 0, NodeId::numbered(1), watch::channel(false).1)
            .await
            .unwrap();
        let counts = load.recorder.counts.clone();
        drop(load);
        ending.wait().await.unwrap();
        assert_eq!(counts.ok.load(Ordering::Relaxed), templates.len() as u64);
    }
}
