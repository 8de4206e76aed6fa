//! Options that do not go together are rejected before the run, with the reason and what to do instead.

use checker::Claim;
use nemesis::scenario::Scripts;
use nemesis::{Kind, Nemesis};
use targets::system::System;
use targets::{Executable, Target};
use workloads::availability::Availability;
use workloads::{Feature, Promised, Reads, Workload};

use super::{Net, Plan, Verbatim};
use crate::exit::usage;
use crate::plan::availability::{Limits, TOTAL};
use crate::plan::own_workload;
use crate::{server, spelling};

/// Why a client offers no set although it has the functions.
pub(crate) const SHARED_SET: &str =
    "`add` has no key, so all runs would use the same set; write {run} into its name";

/// Checks a plan whose schedule is not made yet.
pub(super) fn check(plan: &Plan) -> anyhow::Result<()> {
    external(plan)?;
    replicas(plan)?;
    clients(plan)?;
    isolation(plan)?;
    reads(plan)?;
    mutant(plan)?;
    network(plan)?;
    timing(plan)?;
    total(plan)?;
    disk(plan)?;
    upgrade(plan)?;
    framing(plan)?;
    messages(plan)?;
    described(plan)?;
    plan.nemesis.iter().try_for_each(|nemesis| operation(&*plan.target, nemesis))
}

/// Options that need processes of the run, for a cluster that runs already; and the other way round.
fn external(plan: &Plan) -> anyhow::Result<()> {
    let custom = |nemesis: &&Nemesis| nemesis.kind() == Kind::Custom;
    let Some(addresses) = plan.target.system().and_then(System::addresses) else {
        return plan.nemesis.iter().find(custom).map_or(Ok(()), |nemesis| {
            Err(usage(format!(
                "--nemesis {nemesis}: only for a cluster that runs already, which its file describes; here use command:FILE"
            )))
        });
    };
    let target = plan.target.name();
    if let Some(nemesis) = plan.nemesis.iter().find(|nemesis| !custom(nemesis)) {
        return Err(usage(format!(
            "--nemesis {nemesis}: `{target}` runs already, so shakedown does not control {}; write a command for the fault as \
             [fault.NAME]",
            needed_control(nemesis)
        )));
    }
    let known: Vec<&str> = plan.target.system().into_iter().flat_map(System::custom_faults).collect();
    let is_unknown = |nemesis: &&Nemesis| !nemesis.argument().is_some_and(|name| known.contains(&name));
    if let Some(nemesis) = plan.nemesis.iter().find(is_unknown) {
        let name = nemesis.argument().unwrap_or_default();
        let instead = match &known[..] {
            [] => "it describes no faults".to_owned(),
            known => spelling::instead(name, known, None),
        };
        return Err(usage(format!("--nemesis {nemesis}: `{target}` has no [fault.{name}]; {instead}")));
    }
    if plan.nodes != addresses.len() {
        return Err(usage(format!("--nodes {}: `{target}` has {}", plan.nodes, addresses.len())));
    }
    let given = [
        ("--binary", plan.binary.is_some()),
        ("--node-arg", !plan.options.node_args.is_empty()),
        ("--net switch", plan.net() == Net::Switch),
    ];
    match given.iter().find(|(_, is_given)| *is_given) {
        Some((option, _)) => {
            Err(usage(format!("{option}: it has no effect, because `{target}` runs already")))
        }
        None => Ok(()),
    }
}

/// What a fault changes of the nodes.
fn needed_control(nemesis: &Nemesis) -> &'static str {
    let kind = nemesis.kind();
    if kind.clock().is_some() {
        "its clocks"
    } else if nemesis.needs_disks() || kind.damages_data() {
        "its disks"
    } else if nemesis.needs_peer_addresses()
        || nemesis.needs_links()
        || kind.needs_switch()
        || kind == Kind::Idle
    {
        "its network"
    } else {
        "its processes"
    }
}

/// A workload that the target cannot answer is not applicable to it.
pub(super) fn features(target: &dyn Target, workload: &dyn Workload) -> anyhow::Result<()> {
    let missing: Vec<&str> = target.lacks(workload).into_iter().map(Feature::name).collect();
    if missing.is_empty() {
        return Ok(());
    }
    if missing == [Feature::Set.name()] && target.system().is_some_and(System::shares_set) {
        return Err(usage(format!("--workload {}: {SHARED_SET}", workload.name())));
    }
    let native = workload.native().map(|native| format!(", nor {native} instead")).unwrap_or_default();
    let all = own_workload::all_of(target);
    let possible: Vec<&str> =
        all.iter().filter(|other| target.lacks(&***other).is_empty()).map(|other| other.name()).collect();
    Err(usage(format!(
        "--workload {}: the target `{}` offers no {}{native}; possible are {}",
        workload.name(),
        target.name(),
        missing.join(" and no "),
        possible.join(", ")
    )))
}

/// A workload that compares what several nodes hold.
fn replicas(plan: &Plan) -> anyhow::Result<()> {
    if !plan.workload.requirements(0.0).replicas {
        return Ok(());
    }
    let name = plan.workload.name();
    if plan.nodes < 2 {
        return Err(usage(format!("--workload {name}: it compares replicas, so it needs at least 2 nodes")));
    }
    if !plan.target.properties().compares_replicas {
        let target = plan.target.name();
        return Err(usage(format!("--workload {name}: the replicas of `{target}` cannot be compared")));
    }
    Ok(())
}

/// A single client never reads while it writes; and clients need nodes.
fn clients(plan: &Plan) -> anyhow::Result<()> {
    let nodes = plan.node_ids();
    if let Some(name) = plan.options.clients.iter().find(|name| !nodes.iter().any(|node| node.0 == **name)) {
        return Err(usage(format!(
            "--clients {name}: the nodes are {} to {}",
            nodes[0],
            nodes[nodes.len() - 1]
        )));
    }
    if plan.concurrency > 1 || plan.nemesis.is_empty() || plan.workload.requirements(0.0).overlaps == 0 {
        return Ok(());
    }
    Err(usage(format!(
        "--concurrency 1: under faults `{}` needs concurrent reads and writes, and so at least 2 clients",
        plan.workload.name()
    )))
}

/// Isolation levels that the target does not have.
fn isolation(plan: &Plan) -> anyhow::Result<()> {
    let Some(name) = plan.options.isolation.as_deref() else { return Ok(()) };
    let target = plan.target.name();
    let levels: Vec<&str> =
        plan.target.properties().isolation_levels.iter().map(|level| level.name).collect();
    if levels.contains(&name) {
        return Ok(());
    }
    Err(usage(if levels.is_empty() {
        format!("--isolation {name}: the target `{target}` has no isolation levels")
    } else {
        let instead = spelling::instead(name, &levels, None);
        format!("--isolation {name}: the target `{target}` has no such level; {instead}")
    }))
}

/// Kinds of reads that the target does not offer.
fn reads(plan: &Plan) -> anyhow::Result<()> {
    let reads = &plan.options.read_consistency;
    if **reads == Reads::Linearizable || plan.target.properties().has_local_reads {
        return Ok(());
    }
    Err(usage(format!("--read-consistency {reads}: the target `{}` has no such reads", plan.target.name())))
}

fn mutant(plan: &Plan) -> anyhow::Result<()> {
    let Some(id) = plan.options.mutant.as_deref() else { return Ok(()) };
    if plan.target.executable() != Executable::This {
        return Err(usage("--mutant: only the target `raft` has mutants"));
    }
    let known: Vec<&str> = server::mutants().iter().map(|(id, _)| *id).collect();
    match known.contains(&id) {
        true => Ok(()),
        false if known.is_empty() => Err(usage(format!(
            "--mutant {id}: this build has no mutants; use `cargo run --release --features mutants -- run --mutant {id}`"
        ))),
        false => Err(usage(format!("--mutant: {}", spelling::unknown("mutant", id, &known, None)))),
    }
}

/// Some faults need the one network, some the other.
fn network(plan: &Plan) -> anyhow::Result<()> {
    let net = plan.net();
    if let Some(given) = plan.options.net.as_deref().filter(|given| net == Net::Router && **given != net) {
        let name = if *given == Net::Switch { "switch" } else { "links" };
        return Err(usage(format!("--net {name}: these nodes exchange messages and have no connections")));
    }
    let unfit = |nemesis: &&Nemesis| match net {
        Net::Router => {
            nemesis.kind().needs_switch() || nemesis.needs_links() && !nemesis.kind().needs_framing()
        }
        Net::Links => nemesis.kind().needs_switch(),
        Net::Switch => nemesis.needs_links(),
    };
    match (plan.nemesis.iter().find(unfit), net) {
        (None, _) => Ok(()),
        (Some(nemesis), Net::Router) => Err(usage(format!(
            "--nemesis {nemesis}: these nodes exchange messages and have no connections; try partition, latency or message"
        ))),
        (Some(nemesis), Net::Links) => {
            Err(usage(format!("--nemesis {nemesis}: links have no packets; add --net switch")))
        }
        (Some(nemesis), Net::Switch) => Err(usage(format!(
            "--nemesis {nemesis}: it changes connections, and a switch sees only packets; leave it out, or use --net links"
        ))),
    }
}

/// Options about the times of faults, without faults.
fn timing(plan: &Plan) -> anyhow::Result<()> {
    let options = &plan.options;
    let given = [
        ("--nemesis-interval", options.nemesis_interval.is_some()),
        ("--quiet", options.quiet.is_some()),
        ("--quorum", options.quorum.is_some()),
    ];
    match given.iter().find(|(_, is_given)| *is_given) {
        Some((option, _)) if plan.nemesis.is_empty() => {
            Err(usage(format!("{option}: it has no effect, because --nemesis is none")))
        }
        _ => Ok(()),
    }
}

/// Faults under which some operations fail whatever the system does, if none may.
fn total(plan: &Plan) -> anyhow::Result<()> {
    let stops_nodes = |nemesis: &&Nemesis| nemesis.kind().stops_nodes();
    match plan.nemesis.iter().find(stops_nodes) {
        Some(nemesis) if plan.options.availability.as_deref() == Some(&TOTAL) => Err(usage(format!(
            "--availability total: a node cannot answer while `{nemesis}` stops it; leave that out, or demand a share such as 0.9"
        ))),
        _ => Ok(()),
    }
}

/// Guarantees of disks, without faults of disks.
fn disk(plan: &Plan) -> anyhow::Result<()> {
    let fails_power = || Scripts::load(&plan.nemesis).is_ok_and(|scripts| scripts.need_disks());
    if plan.options.disk.is_none() || plan.needs_disks() || fails_power() {
        return Ok(());
    }
    Err(usage("--disk: only faults of disks use it; add one to --nemesis, such as `power`"))
}

/// The fault and the executable come together, where nodes execute it without a launcher.
fn upgrade(plan: &Plan) -> anyhow::Result<()> {
    match (plan.has_faults(|kind| kind == Kind::Upgrade), &plan.upgrade_to) {
        (true, _) if plan.target.properties().launcher.is_some() => {
            let target = plan.target.name();
            Err(usage(format!("--nemesis upgrade: a build of `{target}` cannot replace another")))
        }
        (true, None) => Err(usage("--nemesis upgrade: name the other build with --upgrade-to PATH")),
        (false, Some(_)) => {
            Err(usage("--upgrade-to: only the fault `upgrade` uses it; add `upgrade` to --nemesis"))
        }
        _ => Ok(()),
    }
}

/// Whether something needs proxies between nodes that the file of a system does not provide for.
pub(super) fn lacks_peer_links(target: &dyn Target, net: Option<&Net>, needs_them: bool) -> bool {
    let has_links = target.system().is_none_or(|system| !system.ports().peers.is_empty());
    !has_links && net != Some(&Net::Switch) && needs_them
}

/// What the file of a system has to say for some faults and workloads.
fn described(plan: &Plan) -> anyhow::Result<()> {
    let Some(system) = plan.target.system() else { return Ok(()) };
    let file = system.path().display();
    let kinds = || plan.nemesis.iter().map(Nemesis::kind);
    let lacks_links = |nemesis: &&Nemesis| {
        lacks_peer_links(&*plan.target, Some(&plan.net()), nemesis.needs_peer_addresses())
    };
    if let Some(nemesis) = plan.nemesis.iter().find(lacks_links) {
        let kind = nemesis.kind();
        return Err(usage(format!(
            "--nemesis {nemesis}: without a switch it needs `peer_ports` in {file}, and `peers` with {{peer.ip}}; see also `shakedown \
             doctor {kind}`"
        )));
    }
    let needs_progress = |kind: &Kind| matches!(kind, Kind::Wipe | Kind::Membership);
    if let Some(kind) = kinds().find(needs_progress).filter(|_| !system.reports_progress()) {
        return Err(usage(format!(
            "--nemesis {kind}: the run has to know when a node has caught up; add `applied` to [status] in {file}"
        )));
    }
    match plan.target.properties().claim {
        Some(claim) if !is_judged(&*plan.target, &*plan.workload) => Err(usage(format!(
            "--workload {}: it cannot be checked for `{claim}`, the claim of {file}",
            plan.workload.name()
        ))),
        _ => Ok(()),
    }
}

/// Whether a workload can be checked for what the target claims.
pub(super) fn is_judged(target: &dyn Target, workload: &dyn Workload) -> bool {
    target.properties().claim.is_none_or(|claim| {
        workload.claim() != Some(Claim::Linearizable)
            || claim == Claim::Linearizable
            || workload.model().is_some_and(|model| claim.supports(model))
    })
}

/// Faults of single messages, where the target does not say where a message begins.
fn framing(plan: &Plan) -> anyhow::Result<()> {
    match plan.nemesis.iter().find(|nemesis| nemesis.kind().needs_framing()) {
        Some(nemesis) if plan.target.properties().framing.is_none() && plan.net() != Net::Router => {
            Err(usage(format!(
                "--nemesis {nemesis}: the message framing of the target `{}` is unknown; use latency, reset or black-hole instead",
                plan.target.name()
            )))
        }
        _ => Ok(()),
    }
}

/// Options about messages, for a target whose nodes have connections.
fn messages(plan: &Plan) -> anyhow::Result<()> {
    let given =
        [("--latency", plan.options.latency.is_some()), ("--topology", plan.options.topology.is_some())];
    match given.iter().find(|(_, is_given)| *is_given) {
        Some((option, _)) if plan.net() != Net::Router => {
            Err(usage(format!("{option}: only programs that speak Maelstrom's protocol have it")))
        }
        _ => Ok(()),
    }
}

/// Operations that the target does not offer.
fn operation(target: &dyn Target, nemesis: &Nemesis) -> anyhow::Result<()> {
    let (name, offered) = (target.name(), target.properties().operations);
    let has_none = target.operator().is_none();
    let reason = match (nemesis.kind(), nemesis.argument()) {
        (Kind::Membership, _) if target.membership().is_none() => "offers no membership changes".to_owned(),
        (Kind::Transfer, _) if has_none => "offers no operations".to_owned(),
        (Kind::Operation, _) if has_none || offered.is_empty() => "offers no operations".to_owned(),
        (Kind::Operation, Some(operation)) if !offered.contains(&operation) => {
            format!("offers no such operation; {}", spelling::instead(operation, offered, None))
        }
        _ => return Ok(()),
    };
    Err(usage(format!("--nemesis {nemesis}: the target `{name}` {reason}")))
}

/// How available the system has to be: as the user says, or for the workload `availability` as the target promises.
pub(super) fn availability(
    target: &dyn Target,
    workload: &dyn Workload,
    given: Option<Verbatim<Limits>>,
) -> Option<Verbatim<Limits>> {
    given.or_else(|| {
        (workload.name() == Availability.name())
            .then(|| Limits(Promised::Limits(target.availability())).into())
    })
}
