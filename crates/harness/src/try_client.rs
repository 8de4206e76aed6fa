//! Tests the client of a system: performs each function once, and then again while the link to the node fails.
//!
//! A client has to say what an operation did. The test compares its answers with what other clients read from the same cluster.
//! What cannot be concluded, for example because nodes show different values, is reported as such and is no bug.
//!
//! Start reading at [`fault`].

mod attempt;
mod cases;
mod commands;
mod fault;
mod functions;
mod link;
mod nodes;
mod observers;
mod outcomes;
mod output;
mod own_functions;
mod samples;
mod serving;
mod watches;

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};
use history::Clock;
use internal::text::count;
use machine::{EventSink, shortage};
use targets::{ClientFinding, Target};
use tokio::sync::{mpsc, watch};

use self::cases::{Case, Evidence};
use self::fault::Testbed;
use self::output::Output;
use self::serving::Clients;
use crate::cluster::object::Object;
use crate::cluster::{RunCluster, lock};
use crate::plan::binary::Binaries;
use crate::plan::{Plan, SHARED_SET, addresses, typed_with_setting};
use crate::progress::Progress;
use crate::recorder::MemoryRecorder;
use crate::store::{OpenRun, redact};
use crate::{exit, print};

/// The keys and values of [`functions`] are smaller.
const FIRST_NUMBER: i64 = 100;
/// The queue length for run events, which are not kept.
const SINK_EVENTS: usize = 1024;

/// Starts the cluster of a plan, tests the client or the commands, and prints the results; returns the exit code.
pub fn run(plan: Plan, interrupted: watch::Receiver<bool>) -> anyhow::Result<u8> {
    let plan = &Plan { target: plan.target.for_new_run(), ..plan };
    let target = &*plan.target;
    let binaries = Binaries::find(plan)?;
    let _cluster_lock = lock::acquire(&*plan.target, &Progress::new(), &interrupted)?;
    let directory = tempfile::Builder::new().prefix("shakedown-try-").tempdir();
    let directory = directory.context("cannot create a directory for the nodes")?;
    let runtime = crate::load::runtime(target.properties().clients.is_concurrent, 0.0)?;
    let result = runtime.block_on(with_cluster(plan, target, &binaries, directory.path(), interrupted));
    drop(runtime);
    if !matches!(result, Ok(exit::VALID | exit::INTERRUPTED)) {
        let kept = directory.keep();
        redact::directory(&kept, &plan.secrets()).context("cannot remove secrets from the logs")?;
        let folder =
            crate::files::folders(&kept).find(|folder| folder.join("nodes").is_dir()).unwrap_or(kept);
        let logs = format!("the logs of nodes and clients are kept in {}", folder.display());
        print::notice("Logs", &logs);
    }
    result
}

async fn with_cluster(
    plan: &Plan,
    target: &dyn Target,
    binaries: &Binaries,
    directory: &Path,
    mut interrupted: watch::Receiver<bool>,
) -> anyhow::Result<u8> {
    eprintln!("{:>12} {} ({})", "Starting", plan.target.name(), count(plan.nodes.len(), "node"));
    for warning in plan.never_run_warning().iter().chain(target.configuration().warnings()) {
        eprintln!("{:>12} {warning}", "Warning");
    }
    for note in target.configuration().notes() {
        crate::print::notice("note:", note);
    }
    if let Some(addresses) = addresses::joined(plan) {
        let load = if plan.commands.is_some() { "each command once" } else { "a few hundred operations" };
        eprintln!("{:>12} {addresses} with {load}", "Loading");
    }
    if target.configuration().skips_verification() {
        print::notice("Warning", crate::plan::access::UNVERIFIED);
    }
    let open = OpenRun::create(directory, "try")?;
    let (events, mut unused) = mpsc::channel(SINK_EVENTS);
    tokio::spawn(async move { while unused.recv().await.is_some() {} });
    let clock = Clock::start();
    let sink = EventSink::new(clock, events);
    let cluster = RunCluster::start(plan, binaries, &open.paths, &sink).await?;
    let output = Output { secrets: plan.secrets(), bugs: 0.into() };
    let tested = async {
        if plan.commands.is_some() {
            return commands::test(plan, &cluster, (&sink, &MemoryRecorder::start(clock)), &output).await;
        }
        let tested = test(plan, &*cluster.target, &cluster, &output).await?;
        if output.bugs.get() == 0 {
            samples::send(plan, &cluster, &output).await;
            nodes::try_stop_signal(&cluster, &output).await;
        }
        Ok(conclude(target, &tested, &output))
    };
    let result = tokio::select! {
        // Ctrl-C can also end client programs, which is not their bug.
        biased;
        _ = interrupted.wait_for(|is_interrupted| *is_interrupted) => Ok(exit::INTERRUPTED),
        watched = shortage::watch(Box::pin(tested)) => match watched {
            Ok(result) => result.map_err(|error| anyhow!(output.without_secrets(&print::with_causes(&error)))),
            Err(resource) => Err(resource.into()),
        },
    };
    let stopped = cluster.processes.shutdown().await.context("cannot stop every node");
    result.and_then(|code| stopped.map(|_| code))
}

/// Which faults the client was tested with.
enum Tested {
    /// All but so many, which showed nothing for one of the functions.
    AllBut(usize),
    /// Only those that need no other client.
    WithoutObservers,
    None,
}

async fn test(
    plan: &Plan,
    target: &dyn Target,
    cluster: &RunCluster,
    output: &Output<'_>,
) -> anyhow::Result<Tested> {
    let offered = target.offers();
    let Some(object) = Object::all_of(offered).next() else {
        return only_own_functions(target, cluster, output).await;
    };
    let time_left = cluster.initialize().await?.left();
    let deadline = Instant::now() + time_left;

    let mut clients = Clients::start(cluster, object, deadline, output).await?;
    let _refused = cluster.write_through(&clients.home()).await;
    nodes::ensure_no_old_data(&mut clients, object).await?;
    verify_joins(cluster, output).await?;
    functions::call_all(offered, &mut clients, output).await?;
    watches::call_all(offered, &mut clients.tested, output).await;
    functions::call_own(target, &mut clients.tested, output).await;
    if target.key_prefix().is_some() {
        let mut other = cluster.unlinked(&plan.target.for_new_run().shared(), &clients.home()).await?;
        functions::test_separation(offered, &mut clients.tested, &mut other, output).await;
    }
    nodes::call_each(cluster, object, &mut clients.observers, output).await;
    own_functions::call_each(cluster, output).await?;

    further(target, cluster, output).await;
    if let others @ 1.. = functions::unsupported_workloads(target) {
        let workloads = count(others, "other workload");
        output.line("Not offered", &format!("the functions of {workloads}; see `shakedown list workloads`"));
    }
    if output.bugs.get() > 0 {
        return Ok(Tested::None);
    }
    if !clients.uses_links() {
        let what = "the client does not use {ip}:{port}: its requests succeeded without a \
                    connection to that address";
        let advice = "pass {ip} and {port} in `client` and connect to them, so that faults reach the \
                      client and each operation goes to the node that the history names";
        output.report("Address", what, advice);
        return Ok(Tested::None);
    }
    own_functions::cut_off_each(cluster, &mut clients.tested, Vec::new(), output).await?;
    own_functions::lose_replies(cluster, &mut clients.tested, output).await;

    let home = clients.home();
    clients.observers.retain_readable(&home).await;
    while !clients.observers.can_read() && clients.follow_leader().await? {}
    if !clients.observers.can_read() {
        output.line("Not tested", "faults: no other client can read what this one writes");
        return Ok(Tested::None);
    }
    outcomes::test_all(Testbed::new(clients, object), output).await
}

/// Tests a client that has only functions of workloads in the description.
async fn only_own_functions(
    target: &dyn Target,
    cluster: &RunCluster,
    output: &Output<'_>,
) -> anyhow::Result<Tested> {
    ensure!(
        !target.offers().is_empty(),
        "the client offers too little for any workload; it needs at least `read` and `write`, or the functions of a workload in the \
         description"
    );
    cluster.ready().await?;
    verify_joins(cluster, output).await?;
    // Followers may refuse operations.
    let mut home = &cluster.serving[0];
    for node in &cluster.serving {
        if cluster.write_through(node).await.is_ok() {
            home = node;
            break;
        }
    }
    let mut tested = cluster.linked(home).await?;
    functions::call_own(target, &mut tested, output).await;
    own_functions::call_each(cluster, output).await?;
    further(target, cluster, output).await;
    if output.bugs.get() > 0 {
        return Ok(Tested::None);
    }

    let mut built_in = Case::all(target.offers(), FIRST_NUMBER);
    built_in.retain(|case| case.own_setup.is_none() && !matches!(case.evidence, Evidence::Needless));
    let requests = built_in.into_iter().map(|case| case.request).collect();
    if own_functions::cut_off_each(cluster, &mut tested, requests, output).await? == 0 {
        return Ok(Tested::None);
    }

    own_functions::lose_replies(cluster, &mut tested, output).await;
    output.line(
        "Not tested",
        "what a request did that had no reply: other clients need `read` and `write` to see that",
    );
    Ok(Tested::WithoutObservers)
}

/// Call it after a write of the harness, which separate clusters do not share.
async fn verify_joins(cluster: &RunCluster, output: &Output<'_>) -> anyhow::Result<()> {
    let doubts = cluster.verify_joins().await?;
    doubts.iter().for_each(|doubt| output.line("Warning", doubt));
    if doubts.is_empty() {
        cluster.find_shards().await;
    }

    for role in cluster.roles.all() {
        cluster.incomparable_digests(role).await.iter().for_each(|doubt| output.line("Warning", doubt));
    }
    Ok(())
}

/// Prints ambiguous responses, who leads, and why a set is not offered.
async fn further(target: &dyn Target, cluster: &RunCluster, output: &Output<'_>) {
    for finding in cluster.clients.take_findings() {
        let ClientFinding::AmbiguousResponse(sentence) = finding else { continue };
        let advice = "That is correct for a refusal. If it is a result, use strings that tell the two apart";
        output.line("Warning", &format!("{sentence} {advice}"));
    }
    for warning in cluster.roles.all().iter().filter_map(|role| cluster.loose_leader(role)) {
        output.line("Warning", &warning);
    }

    let role = cluster.followed_role();
    if let Some(leaders) = cluster.shards_of(&role.name).filter(|leaders| !leaders.is_empty()) {
        let is_guessed = cluster.stated_shards(role).is_none() && cluster.loose_leader(role).is_none();
        let guess = if is_guessed { "; so the system has shards" } else { "" };
        output.line("leaders", &format!("{}{guess}", checker::text::joined(leaders, ", ")));
    } else if target.control().reports().leader {
        let leader = cluster.find_leader().await.map(|node| node.0);
        output.line("leader", &leader.unwrap_or_else(|why| format!("no node says that it leads\n{why}")));
    }
    for node in &cluster.nodes {
        if let Some(status) = cluster.understood_status(node).await {
            output.line(&format!("{node} status"), &status);
        }
    }
    if target.properties().clients.shares_set {
        output.line("Not offered", SHARED_SET);
    }
}

/// Prints the result; returns the exit code.
fn conclude(target: &dyn Target, tested: &Tested, output: &Output<'_>) -> u8 {
    let has_model = !target.configuration().own_workloads().is_empty();
    let place = if has_model { "the client, or the model or check" } else { "the client" };
    let (word, text) = match (output.bugs.get(), tested) {
        (0, Tested::AllBut(0)) => ("Passed", "no bug in the client was found".to_owned()),
        (0, Tested::AllBut(n)) => {
            ("Passed", format!("the other tests; {} showed nothing", count(*n, "fault")))
        }
        (0, Tested::WithoutObservers) => (
            "Passed",
            "the functions, and their answers without a connection; other faults were not tested".to_owned(),
        ),
        (0, Tested::None) => {
            ("Incomplete", "the functions work, but the client was tested with no fault".to_owned())
        }
        (1, _) => ("Found", format!("a bug in {place}, which can lead to wrong results of `run`")),
        (n, _) => ("Found", format!("{n} bugs in {place}, which can lead to wrong results of `run`")),
    };
    output.line(word, &text);
    let (command, code) =
        if output.bugs.get() == 0 { ("run", exit::VALID) } else { ("try", exit::VIOLATION) };
    output.line("Next", &format!("shakedown {command} {}", typed_with_setting(target)));
    code
}

/// Waits for a condition; returns whether it held in time.
async fn holds_by(deadline: Instant, pause: Duration, mut condition: impl AsyncFnMut() -> bool) -> bool {
    while !condition().await {
        if Instant::now() > deadline {
            return false;
        }
        tokio::time::sleep(pause).await;
    }
    true
}
