//! The overhead of the harness: the load of a run against a system that answers immediately, and the same requests without a
//! harness.
//!
//! Workers, templates, timestamps, recorder and files are those of a run ([`Load`], [`Recorder`]); there are no cluster and no
//! faults. The caller measures memory and processor time from outside, and reads latencies from the recorded history. The cost of
//! real clients is not included, unless the answers come from a client program.

use std::collections::BTreeMap;
use std::fs;
use std::future::ready;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, bail};
use history::{Clock, Nanos, NodeId, RunInfo, RunPaths};
use machine::operations::OpenOperations;
use serde_json::{Value, json};
use targets::program::{ClientPrograms, ProgramCommand, greeting};
use workloads::client::Pending;
use workloads::generator::Pace;
use workloads::kept::{KeptKeys, KeptSetting};
use workloads::register::Register;
use workloads::shape::LoadShape;
use workloads::template::Observed;
use workloads::{Client, Completion, Feature, Request, Workload};

use super::answers::Answers;
use super::stop::Stop;
use super::unanswered::Unanswered;
use super::{Load, workers};
use crate::exit;
use crate::plan::CONCURRENCY_LIMIT;
use crate::recorder::{Ending, Recorder, header};
use crate::store::Record;

const SEED: u64 = 1;

const GREETING_LIMIT: Duration = Duration::from_secs(30);
/// The time in which a client program has to answer.
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The number of clients
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=i64::from(CONCURRENCY_LIMIT)))]
    clients: u32,
    /// Operations per second, all clients together; 0 = as fast as possible
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u32).range(..=10_000_000))]
    rate: u32,
    /// The load time, in seconds
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=3600))]
    seconds: u64,
    /// A directory for the history. Without it, one client sends its requests in a plain loop
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// A client program that answers in place of the system, with its arguments
    #[arg(last = true, requires = "out")]
    program: Vec<String>,
}

/// The hidden command `overhead`, for `cargo xtask bench recorder` and `clients`: prints the number of operations, and their time.
pub fn main(args: &Args) -> anyhow::Result<u8> {
    let time = Duration::from_secs(args.seconds);
    let (operations, time) = match &args.out {
        Some(dir) => recorded(args, time, dir)?,
        None => bare(args.clients, time)?,
    };
    println!("{}", json!({ "operations": operations, "seconds": time.as_secs_f64() }));
    Ok(exit::VALID)
}

/// Runs clients as in a run, and records their operations in `dir`. Returns when everything is on disk. The clients answer
/// themselves, or ask a program if there is one.
fn recorded(args: &Args, time: Duration, dir: &Path) -> anyhow::Result<(u64, Nanos)> {
    fs::create_dir_all(dir).with_context(|| dir.display().to_string())?;
    let programs = programs(&args.program, dir)?;
    let is_concurrent = programs.as_ref().is_some_and(ClientPrograms::are_concurrent);
    super::runtime(is_concurrent, args.rate.into())?.block_on(async {
        if let Some(programs) = &programs {
            let prepared = programs.prepare(&NodeId::numbered(1), args.clients as usize).await;
            prepared.map_err(anyhow::Error::msg)?;
        }
        let (mut load, ending) = load(dir, args.clients, args.rate.into(), time)?;
        if let Some(programs) = programs.clone() {
            load.connect = Box::new(move |home, _, _| programs.client(home));
        }
        let load = Arc::new(load);
        workers(load.clone(), Stop::default()).await?;
        let (counts, clock) = (load.recorder.counts.clone(), load.recorder.clock);
        drop(load);
        ending.wait().await?;
        if let Some(problem) = programs.iter().flat_map(ClientPrograms::problems).next() {
            bail!(problem);
        }
        Ok((counts.ok.load(Ordering::Relaxed), clock.now()))
    })
}

fn programs(words: &[String], dir: &Path) -> anyhow::Result<Option<ClientPrograms>> {
    let Some((program, args)) = words.split_first() else { return Ok(None) };
    let command = ProgramCommand {
        environment: [].into(),
        program: program.into(),
        args: args.to_vec(),
        directory: ".".into(),
        log: dir.join("clients.log"),
        supervisor: Some(ProgramCommand::THIS.into()),
    };
    let offer = greeting(&command, GREETING_LIMIT).map_err(anyhow::Error::msg)?;
    Ok(Some(ClientPrograms::new(
        PROGRAM_TIMEOUT,
        PROGRAM_TIMEOUT,
        offer,
        BTreeMap::from([(NodeId::numbered(1), command)]),
    )))
}

/// A load that is recorded in `dir`.
fn load(dir: &Path, clients: u32, rate: f64, time: Duration) -> anyhow::Result<(Load, Ending)> {
    let (clock, name) = (Clock::start(), Register.name().to_owned());
    let info = RunInfo { claim: "linearizable".to_owned(), workload: name, ..RunInfo::default() };
    let header = header(&Record { info, ..Record::default() }, clock);
    let (recorder, ending) = Recorder::start(&RunPaths::new(dir), &header, clock)?;
    let start = clock.now();
    let load = Load {
        connect: Box::new(|_, _, _| Box::new(Ready)),
        late_answers: None,
        open_watches: super::OpenWatches::default(),
        left_keys: super::LeftKeys::new(false),
        failed_keys: super::FailedKeys::default(),
        meetings: None,
        workload: Arc::new(Register),
        offers: vec![Feature::Registers, Feature::CompareAndSet],
        recorder,
        operations: OpenOperations::default(),
        node_names: Arc::default(),
        client_nodes: vec![NodeId::numbered(1)],
        election_timeout: Duration::ZERO,
        seed: SEED,
        workers: clients,
        process_stride: history::Process::stride(clients, 1),
        rate,
        shape: LoadShape::even(Pace { seed: SEED, workers: clients, rate }),
        first_process: 0,
        keys: Vec::new(),
        start,
        end: start + Nanos::from(time),
        foremost: 0.into(),
        writes: super::warm_up::WriteStreak::default(),
        keepers: 0,
        progress: Default::default(),
        answers: Answers::default(),
        served: None,
        probed_numbers: 0.into(),
        key_room: usize::MAX,
        unanswered: Unanswered::default(),
        request_timeout: Duration::MAX,
        last_process: 0.into(),
        paused_ns: 0.into(),
        kept: KeptKeys::new(KeptSetting { nodes: 1, ..KeptSetting::default() }, start).into(),
        latencies: Default::default(),
        open_keys: Default::default(),
        keepers_needed: Default::default(),
        keepers_began: Default::default(),
    };
    Ok((load, ending))
}

/// Performs the requests of the first client in a loop, with two timestamps for each.
fn bare(clients: u32, time: Duration) -> anyhow::Result<(u64, Nanos)> {
    super::runtime(false, 0.0)?.block_on(async {
        let (clock, mut client, observed) = (Clock::start(), Ready, Observed::default());
        let (end, mut in_requests) = (Nanos::from(time), Nanos(0));
        for i in 0.. {
            let template = Register.template(SEED, 0, clients, i);
            let invocation = observed.resolve(&template).expect("invariant: it needs no earlier operation");
            let before = clock.now();
            std::hint::black_box(invocation.perform(&mut client).await);
            let after = clock.now();
            in_requests = in_requests + (after - before);
            if after >= end {
                return Ok((i + 1, in_requests));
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
    use crate::load::Session;

    /// With --keys a worker skips most templates, because each key is used only for a while.
    #[tokio::test]
    async fn worker_pauses_for_skipped_operations() {
        let dir = tempfile::tempdir().unwrap();
        let (load, ending) = load(dir.path(), 1, 0.0, Duration::from_millis(100)).unwrap();
        let load = Arc::new(Load { keys: vec!["none".to_owned()], ..load });
        let used = workers(load.clone(), Stop::default()).await.unwrap();
        assert!(used <= 100, "{used} templates in 100 ms");
        drop(load);
        ending.wait().await.unwrap();
    }

    #[tokio::test]
    async fn final_reads_wait_for_a_node_that_needs_some_election_timeouts() {
        let (dir, clock) = (tempfile::tempdir().unwrap(), Clock::start());
        let (mut load, ending) = load(dir.path(), 1, 0.0, Duration::ZERO).unwrap();
        load.election_timeout = Duration::from_secs(1);
        let is_back = move || clock.now() > Nanos::from_millis(5000);
        let refusing = || Box::new(Answering(Completion::Fail("not yet".into())));
        load.connect = Box::new(move |_, _, _| if is_back() { Box::new(Ready) } else { refusing() });
        let (counts, templates) = (load.recorder.counts.clone(), Register.final_templates(1));
        let mut session = Session::open(Arc::new(load), 1, NodeId::numbered(1), true);
        assert!(session.one_by_one(&templates, &Stop::default(), true, |_| false).await);
        drop(session);
        ending.wait().await.unwrap();
        assert_eq!(counts.ok.load(Ordering::Relaxed), templates.len() as u64);
    }

    struct Answering(Completion);

    impl Client for Answering {
        fn invoke<'a>(&'a mut self, _: &'a Request) -> Pending<'a> {
            Box::pin(ready(self.0.clone()))
        }
    }

    #[tokio::test]
    async fn client_is_replaced_after_any_error_and_its_process_after_an_unknown_outcome() {
        let dir = tempfile::tempdir().unwrap();
        let (mut load, ending) = load(dir.path(), 1, 0.0, Duration::ZERO).unwrap();
        let all = [Completion::Fail("no".into()), Completion::Info("late".into()), Completion::Ok(1.into())];
        let answers = parking_lot::Mutex::new(all.into_iter());
        load.connect = Box::new(move |_, _, _| Box::new(Answering(answers.lock().next().unwrap())));
        let mut session = Session::open(Arc::new(load), 1, NodeId::numbered(1), true);
        assert!(
            session.one_by_one(&Register.final_templates(1)[..1], &Stop::default(), true, |_| false).await
        );
        drop(session);
        ending.wait().await.unwrap();
        let (history, _) = history::read_history(&RunPaths::new(dir.path()).history()).unwrap();
        let recorded = Vec::from_iter(history.operations.iter().map(|row| (row.process.0, row.is_final)));
        assert_eq!(recorded, [(1, true), (1, true), (4, true)]);
    }
}
