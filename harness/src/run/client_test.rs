//! Tests the client of a system: performs each function once, and then writes while the link to the node fails.
//!
//! A client has to say what an operation did. The test compares its answers with what other clients read from the same cluster.
//! What cannot be concluded, for example because nodes show different values, is reported as such and is no bug.
//!
//! Start reading at [`fault`].

mod bug;
mod fault;
mod functions;
mod object;
mod observers;
mod output;
mod own_functions;
mod separation;
mod tested;

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, bail};
use history::text::count;
use history::{Clock, NodeId};
use nemesis::EventSink;
use targets::system::System;
use tokio::sync::{mpsc, watch};

use self::bug::Bug;
use self::fault::{Fault, Testbed, WriteResult};
use self::object::Object;
use self::observers::Observers;
use self::output::Output;
use self::tested::TestedClient;
use super::cluster::RunCluster;
use crate::plan::binary::Binaries;
use crate::plan::{Plan, SHARED_SET, quoted, typed};
use crate::store::{OpenRun, redact};
use crate::{exit, interrupts, print};

/// The keys and values of [`functions`] are smaller.
const FIRST_NUMBER: i64 = 100;
/// The pause between two attempts to write after the start.
const PAUSE: Duration = Duration::from_millis(50);
/// The attempts under each fault. A bug must appear in two of them.
const ATTEMPTS: usize = 4;
/// The queue length for run events, which are not kept.
const SINK_EVENTS: usize = 1024;

/// Starts the cluster of a plan, tests the client, and prints the results; returns the exit code.
pub(crate) fn run(plan: Plan) -> anyhow::Result<u8> {
    let plan = &Plan { target: plan.target.for_new_run(), ..plan };
    let system = plan.target.system().context("only systems of a file have a client to test")?;
    let interrupted = interrupts::listen(|| {})?;
    let binaries = Binaries::find(plan)?;
    let directory = tempfile::Builder::new().prefix("shakedown-try-").tempdir();
    let directory = directory.context("cannot create a directory for the nodes")?;
    let runtime = super::runtime(system.offer().is_concurrent)?;
    let result = runtime.block_on(with_cluster(plan, system, &binaries, directory.path(), interrupted));
    drop(runtime);
    if !matches!(result, Ok(exit::VALID | exit::INTERRUPTED)) {
        let kept = directory.keep();
        redact::directory(&kept, &system.secrets()).context("cannot remove secrets from the logs")?;
        let logs = format!("the logs of nodes and clients are kept in {}", kept.display());
        print::notice("Logs", &logs);
    }
    result
}

async fn with_cluster(
    plan: &Plan,
    system: &System,
    binaries: &Binaries,
    directory: &Path,
    mut interrupted: watch::Receiver<bool>,
) -> anyhow::Result<u8> {
    let text = format!("{} ({})", plan.target.name(), count(plan.nodes, "node"));
    eprintln!("{}", print::status("Starting", &text, None));
    if let Some(addresses) = system.addresses() {
        let text = format!("{} with a few hundred operations", addresses.join(", "));
        eprintln!("{}", print::status("Loading", &text, None));
    }
    let open = OpenRun::create(directory, "try")?;
    for node in plan.node_ids() {
        open.create_node(&node)?;
    }
    let (events, mut unused) = mpsc::channel(SINK_EVENTS);
    tokio::spawn(async move { while unused.recv().await.is_some() {} });
    let sink = EventSink::new(Clock::start(), events);
    let cluster = RunCluster::start(plan, binaries, &open.paths, &sink).await?;
    let output = Output { secrets: system.secrets() };
    let result = tokio::select! {
        result = Box::pin(test(plan, &cluster, &output)) => result,
        _ = interrupted.wait_for(|is_interrupted| *is_interrupted) => Ok(exit::INTERRUPTED),
    };
    let stopped = cluster.processes.shutdown().await.context("cannot stop every node");
    result.and_then(|code| stopped.map(|_| code))
}

async fn test(plan: &Plan, cluster: &RunCluster, output: &Output<'_>) -> anyhow::Result<u8> {
    let offered = plan.target.offers();
    let Some(object) = Object::of(offered) else { return without_faults(plan, cluster, output).await };
    let deadline = Instant::now() + plan.target.start_timeout();
    let hide_secrets = |error: anyhow::Error| anyhow!(output.without_secrets(&error.to_string()));
    cluster.initialize(deadline).await.map_err(hide_secrets)?;
    let mut observers = Observers::start(cluster, &plan.node_ids(), object).await?;
    let home = writable(cluster, &mut observers, object, deadline).await.map_err(hide_secrets)?;
    let mut tested = TestedClient::new(cluster.linked(&home).await?)?;
    let mut wrong = functions::call_all(offered, &mut tested, output).await?;
    if let Some(system) = plan.target.system() {
        wrong += own_functions::call_all(system, &mut tested, output).await?;
    }
    if plan.target.system().is_some_and(|system| system.addresses().is_some()) {
        let another = plan.target.for_new_run().shared();
        let mut other = TestedClient::new(cluster.of_another_run(&home, &another).await?)?;
        wrong += separation::test(offered, &mut tested, &mut other, output).await?;
    }
    further(plan, cluster, output).await;
    not_offered(plan, output);
    let result = match wrong {
        0 => {
            observers.retain_readable(&home, &object.key(FIRST_NUMBER), FIRST_NUMBER).await;
            let testbed = Testbed::new(cluster, home, object, tested, observers, FIRST_NUMBER);
            faults(testbed, output).await?
        }
        bugs => Findings { bugs, untested: Fault::ALL.len() },
    };
    result.print(plan, output);
    Ok(if result.bugs == 0 { exit::VALID } else { exit::VIOLATION })
}

/// Tests a client that has only functions of workloads in the description.
async fn without_faults(plan: &Plan, cluster: &RunCluster, output: &Output<'_>) -> anyhow::Result<u8> {
    let system = plan.target.system().filter(|_| !plan.target.offers().is_empty());
    let system = system.context(
        "the client offers too little for any workload; it needs at least `read` and `write`, or the functions of a workload in the \
         description",
    )?;
    cluster.ready().await.map_err(|error| anyhow!(output.without_secrets(&error.to_string())))?;
    // Followers may refuse operations.
    let nodes = plan.node_ids();
    let mut home = &nodes[0];
    for node in &nodes {
        if cluster.write_through(node).await {
            home = node;
            break;
        }
    }
    let mut tested = TestedClient::new(cluster.linked(home).await?)?;
    let bugs = own_functions::call_all(system, &mut tested, output).await?;
    further(plan, cluster, output).await;
    output.line("Not tested", "faults: they need `read` and `write`, which show what an operation did");
    Findings { bugs, untested: 0 }.print(plan, output);
    Ok(if bugs == 0 { exit::VALID } else { exit::VIOLATION })
}

/// Prints who leads, and why a set is not offered.
async fn further(plan: &Plan, cluster: &RunCluster, output: &Output<'_>) {
    if plan.target.properties().reports_leader {
        let leader = cluster.find_leader().await.map(|node| node.0);
        output.line("leader", &leader.unwrap_or_else(|why| format!("no node says that it leads\n{why}")));
    }
    if plan.target.system().is_some_and(System::shares_set) {
        output.line("Not offered", SHARED_SET);
    }
}

/// Prints the functions that further workloads need.
fn not_offered(plan: &Plan, output: &Output<'_>) {
    let missing = functions::missing(&*plan.target);
    for (i, (functions, workloads)) in missing.into_iter().enumerate() {
        let word = if i == 0 { "Not offered" } else { "" };
        output.line(word, &format!("{functions} (needed by {})", workloads.join(", ")));
    }
}

/// The number of bugs, and of faults that showed nothing.
struct Findings {
    bugs: usize,
    untested: usize,
}

impl Findings {
    fn print(&self, plan: &Plan, output: &Output<'_>) {
        let system = plan.target.system().map(arguments).unwrap_or_default();
        let has_model = plan.target.system().is_some_and(|system| !system.own_workloads().is_empty());
        let place = if has_model { "the client, or the model or check" } else { "the client" };
        let (word, text) = match (self.bugs, self.untested) {
            (0, 0) => ("Passed", "no bug in the client was found".to_owned()),
            (0, 1) => ("Passed", "no bug in the client was found, but one fault showed nothing".to_owned()),
            (0, n) => ("Passed", format!("no bug in the client was found, but {n} faults showed nothing")),
            (1, _) => ("Found", format!("a bug in {place}, which can lead to wrong results of `run`")),
            (n, _) => ("Found", format!("{n} bugs in {place}, which can lead to wrong results of `run`")),
        };
        output.line(word, &text);
        output.line("Next", &format!("shakedown {} {system}", if self.bugs == 0 { "run" } else { "try" }));
    }
}

/// A system with its setting, as `run` and `try` take them.
pub(crate) fn arguments(system: &System) -> String {
    let setting = system.chosen_setting().map(|name| format!(" --setting {}", quoted(name)));
    typed(system) + &setting.unwrap_or_default()
}

/// Waits until a node accepts a write; returns that node.
async fn writable(
    cluster: &RunCluster,
    observers: &mut Observers,
    object: Object,
    deadline: Instant,
) -> anyhow::Result<NodeId> {
    loop {
        let last = match observers.writable(&object.key(FIRST_NUMBER), FIRST_NUMBER).await {
            Ok(node) => return Ok(node),
            Err(last) => last,
        };
        cluster.all_alive()?;
        if Instant::now() > deadline {
            bail!("all nodes run, but no write succeeded (start_timeout). The last attempt, through {last}");
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Writes under each fault.
async fn faults(mut testbed: Testbed<'_>, output: &Output<'_>) -> anyhow::Result<Findings> {
    if !testbed.observers.can_read() {
        output.line("Not tested", "faults: no other client can read what this one writes");
        return Ok(Findings { bugs: 0, untested: Fault::ALL.len() });
    }
    testbed.counts_effects = testbed.can_count_effects().await?;
    if !testbed.counts_effects {
        let reason =
            "a value that was overwritten came back without any fault, or the nodes did not agree on it";
        output.line("Not tested", &format!("whether the client sends a write twice: {reason}"));
    }
    let (mut bugs, mut untested) = (Vec::new(), usize::from(!testbed.counts_effects));
    for fault in Fault::ALL {
        untested += usize::from(!under(fault, &mut testbed, &mut bugs, output).await?);
    }
    Ok(Findings { bugs: bugs.len(), untested })
}

/// Writes under a fault until nothing is wrong, or the same bug was seen twice. Returns whether the fault showed anything.
async fn under(
    fault: Fault,
    testbed: &mut Testbed<'_>,
    bugs: &mut Vec<Bug>,
    output: &Output<'_>,
) -> anyhow::Result<bool> {
    let (mut once, mut reason) = (Vec::new(), String::new());
    for _ in 0..ATTEMPTS {
        match testbed.write_under(fault).await? {
            WriteResult::Correct(exchange) if once.is_empty() => {
                output.answer(fault.name(), &exchange);
                return Ok(true);
            }
            WriteResult::Correct(_) => {}
            WriteResult::Bug { bug, .. } if bugs.contains(&bug) => {
                output.line(fault.name(), &format!("the same BUG: the client {}", bug.summary()));
                return Ok(true);
            }
            WriteResult::Bug { bug, exchange, seen } if once.contains(&bug) => {
                output.bug(fault.name(), bug, &exchange, &seen);
                bugs.push(bug);
                return Ok(true);
            }
            WriteResult::Bug { bug, .. } => {
                reason = format!("the client {}, but not again", bug.summary());
                once.push(bug);
            }
            WriteResult::Nothing(why) => reason = why,
        }
    }
    output.line(fault.name(), &format!("not tested: {reason}"));
    Ok(false)
}
