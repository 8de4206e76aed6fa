//! Every workload detects the anomalies that it covers, and reports no violation of the same server when it is correct.
//!
//! The server produces an anomaly once in a thousand requests. The number of operations is that of a run of 20 seconds at the
//! default rate. The server and all clients are tasks of one thread and run at full speed, so the result does not depend on the
//! machine. `SHAKEDOWN_LIE_SEEDS=5` tests five seeds.

use std::sync::{Arc, Mutex};

use checker::{Budget, RunOutcome, Verdict};
use history::operation::Pairing;
use history::{Clock, Event, History, Nanos, NodeId, Process, RunEvent, RunInfo};
use judge::decide;
use liar::{Anomaly, Injection};
use targets::{ClientOptions, Routes};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use workloads::template::Observed;
use workloads::{Completion, Reads, Template, Workload};

/// A workload, the anomaly of the server, and the kind of anomaly that the checker reports; `*` where that depends on the
/// affected operations.
type Detection = (&'static str, Anomaly, &'static str);

const DETECTIONS: [Detection; 41] = [
    ("register", Anomaly::StaleRead, "nonlinearizable"),
    ("register", Anomaly::LostWrite, "nonlinearizable"),
    ("register", Anomaly::Duplicate, "nonlinearizable"),
    ("register", Anomaly::Reordering, "nonlinearizable"),
    ("register", Anomaly::DirtyRead, "nonlinearizable"),
    ("set", Anomaly::StaleRead, "stale"),
    ("set", Anomaly::LostWrite, "lost"),
    ("set", Anomaly::DirtyRead, "unexpected"),
    ("list-append", Anomaly::LostWrite, "*"),
    ("list-append", Anomaly::Duplicate, "duplicate-elements"),
    ("list-append", Anomaly::DirtyRead, "*"),
    ("rw-register", Anomaly::DirtyRead, "G1a"),
    ("rw-register", Anomaly::LostUpdate, "lost-update"),
    ("rw-register", Anomaly::WriteSkew, "*"),
    ("bank", Anomaly::LostUpdate, "wrong-total"),
    ("counter", Anomaly::LostUpdate, "nonlinearizable"),
    ("counter", Anomaly::LostWrite, "nonlinearizable"),
    ("queue", Anomaly::LostUpdate, "nonlinearizable"),
    ("queue", Anomaly::Duplicate, "nonlinearizable"),
    ("message-queue", Anomaly::LostUpdate, "lost"),
    ("message-queue", Anomaly::LostWrite, "lost"),
    ("lock", Anomaly::LostUpdate, "nonlinearizable"),
    ("unique-ids", Anomaly::LostUpdate, "duplicate"),
    ("unique-ids", Anomaly::LostWrite, "duplicate"),
    ("long-fork", Anomaly::LostWrite, "causal-reverse"),
    ("long-fork", Anomaly::Reordering, "causal-reverse"),
    ("write-skew", Anomaly::WriteSkew, "write-skew"),
    ("watch", Anomaly::PhantomEvent, "phantom"),
    ("watch", Anomaly::LostWrite, "gap"),
    ("sessions", Anomaly::StaleRead, "monotonic-reads"),
    ("durability", Anomaly::LostWrite, "lost"),
    ("exactly-once", Anomaly::Duplicate, "duplicate-elements"),
    ("log", Anomaly::Duplicate, "duplicate"),
    ("log", Anomaly::LostWrite, "inconsistent-offsets"),
    ("log", Anomaly::Reordering, "inconsistent-offsets"),
    ("log", Anomaly::DirtyRead, "aborted-read"),
    ("agreement", Anomaly::StaleRead, "*"),
    ("agreement", Anomaly::LostWrite, "*"),
    ("agreement", Anomaly::LostUpdate, "lost-update"),
    ("availability", Anomaly::StaleRead, "nonlinearizable"),
    ("availability", Anomaly::LostWrite, "nonlinearizable"),
];

const WORKERS: u32 = 9;
/// The difference between successive process numbers of a worker. Process [`WORKERS`] runs the opening and final operations.
const STRIDE: u32 = WORKERS + 1;
/// How often an opening or final operation is tried.
const ATTEMPTS: u32 = 10;

/// The server produces the anomaly once in this many requests.
const ONE_IN: u32 = 1000;
/// The duration of the load at the workload's default rate.
const LOAD_SECONDS: f64 = 20.0;
/// The same for a correct server.
const CORRECT_SECONDS: f64 = 3.0;
/// Most anomalies show in this first part of the same load, and then the rest is not needed.
const FIRST_SECONDS: f64 = 5.0;

/// A description of the verdict, if it does not have the expected anomaly.
fn undetected((name, anomaly, expected): &Detection, seed: u64, seconds: f64) -> Option<String> {
    let workload = workloads::find(name).unwrap();
    let injection = Injection { anomaly: Some(*anomaly), one_in: ONE_IN, seed };
    let history = run(&*workload, injection, load(&*workload, seed, seconds));
    let verdict = check(&*workload, &history, seconds);
    let kinds: Vec<&str> = verdict.anomalies.iter().map(|found| found.kind.as_str()).collect();
    let is_expected = *expected == "*" || kinds.contains(expected);
    let is_detected = verdict.outcome == RunOutcome::Violation && is_expected;
    (!is_detected).then(|| format!("{name}, {anomaly:?}, seed {seed}: {kinds:?}, {}", verdict.reason))
}

#[test]
fn correct_server_is_valid_and_a_run_without_operations_or_without_writes_is_unknown() {
    let liar = targets::find("liar").unwrap();
    for workload in workloads::all().into_iter().filter(|workload| liar.lacks(&**workload).is_empty()) {
        let outcome = |load| {
            let history = run(&*workload, Injection { anomaly: None, one_in: 1, seed: 1 }, load);
            let verdict = check(&*workload, &history, CORRECT_SECONDS);
            (verdict.outcome, format!("{}: {}", workload.name(), verdict.reason))
        };
        let whole = load(&*workload, 1, CORRECT_SECONDS);
        let reads = whole.iter().map(|of_worker| only_reads(&*workload, of_worker)).collect();
        let (valid, reason) = outcome(whole);
        assert_eq!(valid, RunOutcome::Valid, "{reason}");
        // Some workloads only read.
        let has_writers = !workload.requirements(1.0).writers.is_empty();
        for load in [Some(Vec::new()), has_writers.then_some(reads)].into_iter().flatten() {
            let (unknown, reason) = outcome(load);
            assert_eq!(unknown, RunOutcome::Unknown, "{reason}");
        }
    }
}

#[test]
fn durability_allows_stale_reads_during_the_load_but_no_read_of_a_failed_write() {
    let workload = workloads::find("durability").unwrap();
    let kinds = |anomaly| {
        let injection = Injection { anomaly: Some(anomaly), one_in: 20, seed: 1 };
        let mut history = run(&*workload, injection, load(&*workload, 1, CORRECT_SECONDS));
        history.operations.retain(|operation| !operation.is_final);

        let verdict = check(&*workload, &history, CORRECT_SECONDS);
        Vec::from_iter(verdict.anomalies.into_iter().map(|anomaly| anomaly.kind)).join(" ")
    };

    assert_eq!(kinds(Anomaly::StaleRead), "");
    assert_eq!(kinds(Anomaly::DirtyRead), "aborted-read");
}

/// The operations of each worker.
fn load(workload: &dyn Workload, seed: u64, seconds: f64) -> Vec<Vec<Template>> {
    let templates_each = (workload.default_rate() * seconds) as u64 / u64::from(WORKERS);
    let of_worker =
        |worker| (0..templates_each).map(|i| workload.template(seed, worker, WORKERS, i)).collect();
    (0..WORKERS).map(of_worker).collect()
}

/// The operations that change nothing.
fn only_reads(workload: &dyn Workload, templates: &[Template]) -> Vec<Template> {
    let writers = workload.requirements(1.0).writers;
    let changes = |template: &&Template| {
        let invocation = Observed::default().resolve(template).unwrap();
        let argument = invocation.argument();
        let mut steps = argument.as_array().into_iter().flatten().filter_map(|step| step[0].as_str());
        writers.contains(&invocation.function()) || steps.any(|step| writers.contains(&step))
    };
    templates.iter().filter(|template| !changes(template)).cloned().collect()
}

fn check(workload: &dyn Workload, history: &History, load_seconds: f64) -> Verdict {
    let info = RunInfo { nodes: vec![NodeId::numbered(1)], concurrency: WORKERS, ..RunInfo::default() };
    let time = Nanos::default();
    let replica =
        |node| RunEvent::Replica { time, node: NodeId::numbered(node), applied: 0, digest: String::new() };
    let healthy = [
        RunEvent::Recovered { time, after: time },
        RunEvent::LogsSearched { time, lines: 0 },
        replica(1),
        replica(2),
    ];
    let findings = workload.check(history, &Budget::default()).unwrap();
    let assessment = judge::Assessment { counts: workload.requirements(load_seconds), ..Default::default() };
    let case = judge::Case::new(judge::Evidence::new(&info, history, &healthy));
    decide(&judge::Case { findings, assessment, ..case }).render()
}

/// Runs the load against a new server.
fn run(workload: &dyn Workload, injection: Injection, load: Vec<Vec<Template>>) -> History {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let clients = runtime.block_on(async {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (home, address) = (NodeId::numbered(1), listener.local_addr().unwrap());
        tokio::spawn(liar::serve(vec![listener], injection));
        // As in a run, the load starts only when the node reports that it is ready.
        let status = targets::find("liar").unwrap().control().status_probe(&Routes::default());
        assert!(status.is_intact(address).await);
        let (endpoints, reads) = ([(home.clone(), address)].into(), Reads::Linearizable);
        let options = ClientOptions {
            home,
            endpoints,
            names: Default::default(),
            reads,
            isolation: None,
            follow_hints: true,
            timeouts: 1,
            connections: Default::default(),
        };
        let clients = Clients { options, clock: Clock::start(), events: Arc::default() };
        clients.clone().work(WORKERS, workload.opening_templates(), false).await;
        let mut workers = JoinSet::new();
        let used = load.iter().map(Vec::len).max().unwrap_or_default() as u64;
        for (worker, templates) in (0..).zip(load) {
            workers.spawn(clients.clone().work(worker, templates, false));
        }
        workers.join_all().await;

        let mut last = workload.final_templates(used);
        if workload.properties().reads_back {
            let written = workloads::durability::written(&clients.history().operations);
            last = written.into_iter().map(|key| key.read).collect();
        }
        clients.clone().work(WORKERS, last, true).await;
        clients
    });
    clients.history()
}

/// The state that all clients share.
#[derive(Clone)]
struct Clients {
    options: ClientOptions,
    clock: Clock,
    events: Arc<Mutex<Vec<Event>>>,
}

impl Clients {
    fn history(&self) -> History {
        let mut pairing = Pairing::default();
        for (index, event) in (0..).zip(self.events.lock().unwrap().clone()) {
            pairing.push(Event { index, ..event }).expect("a legal history");
        }
        pairing.finish(None)
    }

    /// Performs the operations of a worker. An opening or final one is repeated until it succeeds and has nothing more to return.
    async fn work(self, worker: u32, templates: Vec<Template>, is_final: bool) {
        let liar = targets::find("liar").unwrap();
        let mut process = worker;
        let mut client = liar.clients(&Routes::default()).client(&self.options);
        let mut observed = Observed::default();
        let record = |process, event| {
            let (time, node) = (self.clock.now(), Some(self.options.home.clone()));
            let event = Event { time, process: Process(process), node, is_final, ..event };
            self.events.lock().unwrap().push(event);
        };
        for template in templates {
            let mut failures = 0;
            while failures < ATTEMPTS {
                let invocation = observed.resolve(&template).unwrap().for_target(liar.offers());
                record(process, invocation.invoked());
                let completion = invocation.perform(&mut *client).await;
                record(process, invocation.completed(&completion));
                observed.learn(&invocation, &completion);
                if matches!(completion, Completion::Info(_)) {
                    process += STRIDE;
                    client = liar.clients(&Routes::default()).client(&self.options);
                }
                let is_load = worker < WORKERS;
                if is_load || completion.is_ok() && !observed.may_have_more() {
                    break;
                }
                failures += u32::from(!completion.is_ok());
            }
        }
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn anomalies_are_detected_by_the_workloads_that_cover_them() {
        let seeds =
            std::env::var("SHAKEDOWN_LIE_SEEDS").ok().and_then(|seeds| seeds.parse().ok()).unwrap_or(1);
        let cases = Mutex::new(DETECTIONS.iter().flat_map(|row| (1..=seeds).map(move |seed| (row, seed))));
        let missed = Mutex::new(Vec::new());
        std::thread::scope(|scope| {
            for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
                scope.spawn(|| {
                    let next = || cases.lock().unwrap().next();
                    while let Some((row, seed)) = next() {
                        let miss = undetected(row, seed, FIRST_SECONDS)
                            .and_then(|_| undetected(row, seed, LOAD_SECONDS));
                        missed.lock().unwrap().extend(miss);
                    }
                });
            }
        });
        let missed = missed.into_inner().unwrap();
        assert!(missed.is_empty(), "{}", missed.join("\n"));
    }
}
