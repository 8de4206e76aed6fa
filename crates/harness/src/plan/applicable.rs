//! Options that do not go together are rejected before the run, with the reason and what to do instead.

use std::collections::BTreeSet;

use std::os::unix::fs::MetadataExt;

use anyhow::{bail, ensure};
use checker::Claim;
use nemesis::queue::Quorum;
use nemesis::{Kind, Nemesis};
use targets::{CatchUp, Control, Node, Target};
use workloads::own::JudgedBy;
use workloads::{Feature, Promises, Reads, Workload};

use super::{Net, Plan, own_workload};
use crate::availability::TOTAL;
use crate::exit::usage;
use crate::{server, spelling};

/// Why a client offers no set although it has the functions.
pub(crate) const SHARED_SET: &str =
    "`add` has no key, so all runs would use the same set; write {run} into its name";

/// Checks a plan whose schedule is not made yet.
pub(super) fn check(plan: &Plan) -> anyhow::Result<()> {
    let rules = [
        super::commands::check,
        external,
        custom_faults,
        clients,
        keys,
        super::variations::check,
        target_options,
        network,
        fault_options,
        messages,
        catch_up,
        claim,
    ];
    rules.iter().try_for_each(|rule| rule(plan)).map_err(usage)?;
    plan.nemesis.iter().try_for_each(|nemesis| operation(plan, nemesis))
}

fn keys(plan: &Plan) -> anyhow::Result<()> {
    let has_keys = || (0..100).any(|i| !plan.workload.template(plan.seed, 0, 1, i).keys().is_empty());
    let name = plan.workload.name();
    ensure!(plan.options.keys.is_empty() || has_keys(), "--keys: the operations of `{name}` have none");
    Ok(())
}

/// Options that need processes of the run, if it starts none.
fn external(plan: &Plan) -> anyhow::Result<()> {
    let target = plan.target.name();
    if plan.starts_nodes() {
        return Ok(());
    }

    let is_possible = |nemesis: &Nemesis| {
        nemesis.kind() == Kind::Custom || nemesis.concerns_only_clients() && !nemesis.needs_disks()
    };
    if let Some(nemesis) = plan.nemesis.iter().find(|nemesis| !is_possible(nemesis)) {
        bail!(
            "--faults {nemesis}: `{target}` is an existing cluster, so shakedown does not control {}; write a command for the fault as \
             [fault.NAME]",
            needed_control(nemesis)
        );
    }

    let why = format!("it has no effect, because `{target}` is an existing cluster");
    ensure!(plan.binary.is_none(), "--binary: {why}");
    ensure!(plan.options.node_args.is_empty(), "--node-arg: {why}");
    ensure!(plan.options.node_env.is_empty(), "--node-env: {why}");
    ensure!(plan.net() != Net::Switch, "--net switch: {why}");
    Ok(())
}

/// Faults of the user that no role has.
fn custom_faults(plan: &Plan) -> anyhow::Result<()> {
    let known = internal::lists::distinct(controls(plan).into_iter().flat_map(Control::custom_faults));
    for nemesis in plan.nemesis.iter().filter(|nemesis| nemesis.kind() == Kind::Custom) {
        let name = nemesis.argument().unwrap_or_default();
        let instead =
            if known.is_empty() { "it describes no faults" } else { &spelling::instead(name, &known, None) };

        let target = plan.target.name();
        ensure!(known.contains(&name), "--faults {nemesis}: `{target}` has no [fault.{name}]; {instead}");
    }
    Ok(())
}

/// What a fault changes of the nodes.
fn needed_control(nemesis: &Nemesis) -> &'static str {
    match nemesis.kind() {
        kind if kind.clock().is_some() => "its clocks",
        kind if nemesis.needs_disks() || kind.damages_data() => "its disks",
        Kind::Operation | Kind::Transfer | Kind::Membership => "its maintenance, leader or members",
        kind if kind.affects_client_links() => "its network, except for links such as `clients <-> n1`",
        kind if kind.needs_switch() || kind == Kind::Idle => "its network",
        _ if nemesis.needs_peer_addresses() || nemesis.needs_links() => "its network",
        _ => "its processes",
    }
}

/// A workload that the target cannot answer is not applicable to it.
pub(super) fn features(target: &dyn Target, workload: &dyn Workload) -> anyhow::Result<()> {
    let missing: Vec<&str> = target.lacks(workload).into_iter().map(Feature::name).collect();
    if missing.is_empty() {
        return Ok(());
    }
    has_client(target)?;
    if missing == [Feature::Set.name()] && target.properties().clients.shares_set {
        return Err(usage(format!("--workload {}: {SHARED_SET}", workload.name())));
    }
    if target.lacks(workload).iter().all(|feature| target.unconfined_features().contains(feature)) {
        let why = "it cannot keep to the keys of its run, so it is refused on an existing cluster";
        return Err(usage(format!("--workload {}: {why}", workload.name())));
    }
    let native = workload.native().map(|native| format!(", nor {native} instead")).unwrap_or_default();
    let (missing, possible) = (missing.join(" and no "), supported(target));
    let why = format!("the target `{}` offers no {missing}{native}", target.name());
    let possible = if possible.is_empty() { possible } else { format!("; expected one of {possible}") };

    let is_own = target.configuration().own_workload(workload.name()).is_some();
    let needs_run = is_own && target.key_prefix().is_some();
    let shared = if needs_run { " (a request without {key} needs {run})" } else { "" };
    Err(usage(format!("--workload {}: {why}{shared}{possible}", workload.name())))
}

pub fn has_client(target: &dyn Target) -> anyhow::Result<()> {
    let instead = "add it, or test the system with your own commands: --test, or `run` in a workload";
    let message = format!("{}: the key `client` is missing; {instead}", target.origin());
    ensure!(!target.configuration().lacks_client(), usage(message));
    Ok(())
}

/// The names of the workloads that a target can answer.
pub(super) fn supported(target: &dyn Target) -> String {
    let possible = own_workload::all_of(target).into_iter().filter(|one| target.lacks(&**one).is_empty());
    possible.map(|workload| workload.name()).collect::<Vec<_>>().join(", ")
}

/// The nodes and clients that a workload needs: a single client never reads while it writes.
fn clients(plan: &Plan) -> anyhow::Result<()> {
    let (name, required, nodes) = (plan.workload.name(), plan.workload.requirements(0.0), plan.node_ids());
    if required.replicas {
        let target = plan.target.name();
        let can_compare = plan.target.control().reports().digest;
        ensure!(
            plan.nodes.len() >= 2,
            "--workload {name}: it compares replicas, so it needs at least 2 nodes"
        );
        ensure!(can_compare, "--workload {name}: the replicas of `{target}` cannot be compared");
    }
    if let Some(name) = plan.options.clients.iter().find(|name| !nodes.iter().any(|node| node.0 == **name)) {
        bail!("--clients {name}: the nodes are {} to {}", nodes[0], nodes[nodes.len() - 1]);
    }
    ensure!(
        plan.concurrency > 1 || plan.nemesis.is_empty() || required.overlaps == 0,
        "--concurrency 1: under faults `{name}` needs concurrent reads and writes, and so at least 2 clients"
    );
    Ok(())
}

/// Isolation levels, kinds of reads and mutants that the target does not have.
fn target_options(plan: &Plan) -> anyhow::Result<()> {
    let (target, properties) = (plan.target.name(), plan.target.properties());
    let levels: Vec<&str> = properties.isolation_levels.iter().map(|level| level.name).collect();
    if let Some(name) = plan.options.isolation.as_deref().filter(|name| !levels.contains(name)) {
        ensure!(!levels.is_empty(), "--isolation {name}: the target `{target}` has no isolation levels");
        let instead = spelling::instead(name, &levels, None);
        bail!("--isolation {name}: the target `{target}` has no such level; {instead}");
    }
    let reads = plan.options.reads();
    let has_reads = reads == Reads::Linearizable || properties.has_local_reads;
    ensure!(has_reads, "--read-consistency {reads}: the target `{target}` has no such reads");
    if let Some(mistake) = plan.workload.properties().mistakes_stale_read_for {
        ensure!(
            reads == Reads::Linearizable || plan.nodes.len() == 1,
            "--read-consistency {reads}: `{}` would report a stale read as {mistake}; leave the option \
             out, or use --workload sessions",
            plan.workload.name()
        );
    }
    let Some(id) = plan.options.mutant.as_deref() else { return Ok(()) };
    ensure!(
        plan.target.provider().executable().is_shakedown(),
        "--mutant: only the target `raft` has mutants"
    );
    let known: Vec<&str> = server::contained().mutants.iter().map(|(id, _)| *id).collect();
    let command = format!("cargo run --release --features mutants -- run --mutant {id}");
    ensure!(!known.is_empty(), "--mutant {id}: this build has no mutants; use `{command}`");
    ensure!(known.contains(&id), "--mutant: {}", spelling::unknown("mutant", id, &known, None));
    Ok(())
}

/// Some faults need the one network, some the other.
fn network(plan: &Plan) -> anyhow::Result<()> {
    let routed = "these nodes exchange messages and have no connections";
    if let (Net::Router, Some(given)) = (plan.net(), &plan.options.net) {
        bail!("--net {given}: {routed}");
    }
    for nemesis in &plan.nemesis {
        let kind = nemesis.kind();
        let why = match plan.net() {
            Net::Router
                if kind.needs_switch()
                    || nemesis.watches_peers()
                    || nemesis.needs_links() && !kind.needs_framing() =>
            {
                &format!("{routed}; try partition, latency or message")
            }
            Net::Links if kind.needs_switch() => "links have no packets; add --net switch",
            Net::Switch if nemesis.needs_links() => {
                "it changes connections, and a switch sees only packets; leave it out, or use --net links"
            }
            _ => continue,
        };
        bail!("--faults {nemesis}: {why}");
    }
    Ok(())
}

/// Options without the faults that they are for, or with faults that contradict them.
fn fault_options(plan: &Plan) -> anyhow::Result<()> {
    let options = &plan.options;
    if let Some(name) = options.accept_missing.iter().find(|name| Kind::find(name).is_none()) {
        let known = Kind::ALL.map(Kind::name);
        bail!("--accept-missing: {}", spelling::unknown_fault(name, &known));
    }
    if plan.nemesis.is_empty() {
        let why = "it has no effect, because --faults is none";
        ensure!(options.nemesis_interval.is_none(), "--nemesis-interval: {why}");
        ensure!(options.quiet.is_none(), "--quiet: {why}");
        ensure!(options.quorum.is_none(), "--quorum: {why}");
    }
    let wipes_in_place =
        plan.target.control().membership().is_none() && plan.has_faults(|kind| kind == Kind::Wipe);
    ensure!(
        !wipes_in_place || plan.nodes.len() >= 5 || options.quorum.as_deref() != Some(&Quorum::Never),
        "--quorum never: without membership changes `wipe` also restarts the leader, so it needs 5 nodes"
    );
    // Under these some operations fail whatever the system does.
    if let Some(nemesis) = plan.nemesis.iter().find(|nemesis| nemesis.kind().stops_nodes()) {
        ensure!(
            options.availability.as_deref() != Some(&TOTAL),
            "--availability total: a node cannot answer while `{nemesis}` stops it; leave that out, or demand a share such as 0.9"
        );
    }
    if options.disk.is_some() && !plan.needs_disks() {
        bail!("--disk: only disk faults use it; add one to --faults, such as `power`");
    }
    // The fault and the other build come together.
    match (plan.has_faults(|kind| kind == Kind::Upgrade), &plan.upgrade_to) {
        (true, None) if plan.options.baseline.is_none() => {
            bail!("--faults upgrade: name the other build with --upgrade-to PATH")
        }
        (false, Some(_)) => {
            bail!("--upgrade-to: only the fault `upgrade` uses it; add `upgrade` to --faults")
        }
        _ => Ok(()),
    }
}

/// Whether nothing is between the nodes, because their ports for peers are unknown.
pub(super) fn lacks_peer_links(plan: &Plan) -> bool {
    let mut ports = plan.nodes.iter().filter_map(Node::fixed_ports);
    plan.net() != Net::Switch && ports.any(|ports| ports.lack_proxies)
}

/// Faults after which the run waits for a node to catch up.
fn catch_up(plan: &Plan) -> anyhow::Result<()> {
    for kind in plan.nemesis.iter().map(Nemesis::kind) {
        let catch_up = match kind {
            Kind::Wipe => CatchUp::AfterWipe,
            Kind::Membership => CatchUp::AsNewMember,
            _ => continue,
        };
        // One role without an obstacle is enough.
        let obstacles = controls(plan).into_iter().map(|control| control.obstacle(catch_up));
        if let Some(why) = obstacles.min().flatten() {
            bail!("--faults {kind}: {why}");
        }
    }
    Ok(())
}

fn claim(plan: &Plan) -> anyhow::Result<()> {
    let Plan { target, workload, .. } = plan;
    let claim = target.properties().promises.level.map_or(Promises::EVENTUAL, Claim::name);
    ensure!(
        is_judged(&**target, &**workload),
        "--workload {}: it cannot be checked for `{claim}`, the claim of {}",
        workload.name(),
        target.origin()
    );
    Ok(())
}

/// Whether a workload can be checked for what the target claims.
pub(super) fn is_judged(target: &dyn Target, workload: &dyn Workload) -> bool {
    // A stale read of its key looks like the end of a lease.
    let needs_current_reads =
        workload.claim() == Some(Claim::Linearizable) || workload.needs().contains(&Feature::Leases);

    match target.properties().promises {
        Promises { is_eventual: true, .. } => {
            !needs_current_reads || target.configuration().own_workload(workload.name()).is_some()
        }
        Promises { level: None | Some(Claim::Linearizable), .. } => true,
        promises @ Promises { level: Some(Claim::Regular), .. } => {
            match target.configuration().own_workload(workload.name()) {
                // A model is checked for linearizability.
                Some(own) => matches!(own.judged_by, JudgedBy::Check(_)),
                None if needs_current_reads || workload.needs().contains(&Feature::Watches) => {
                    !workloads::families::needs_atomicity(workload, target.offers(), &promises)
                }
                None => true,
            }
        }
        Promises { level: Some(level), .. } => {
            !needs_current_reads || workload.model().is_some_and(|model| level.supports(model))
        }
    }
}

/// Faults and options of single messages, for a target whose nodes have connections. It may say where a message begins.
fn messages(plan: &Plan) -> anyhow::Result<()> {
    if plan.net() == Net::Router {
        return Ok(());
    }
    if let Some(nemesis) = plan.nemesis.iter().find(|nemesis| nemesis.kind().needs_framing()) {
        ensure!(
            plan.target.properties().framing.is_some(),
            "--faults {nemesis}: the message framing of the target `{}` is unknown; use latency, reset or black-hole instead",
            plan.target.name()
        );
    }
    let why = "only programs that speak Maelstrom's protocol have it";
    ensure!(plan.options.latency.is_none(), "--latency: {why}");
    ensure!(plan.options.topology.is_none(), "--topology: {why}");
    Ok(())
}

/// What can be asked or ordered of each role.
pub(super) fn controls(plan: &Plan) -> Vec<&dyn Control> {
    plan.roles().all().iter().map(|role| plan.target.control_of(&role.name)).collect()
}

/// The operations of all roles.
pub(super) fn operations(plan: &Plan) -> Vec<&str> {
    let mut all: Vec<&str> = controls(plan).into_iter().flat_map(Control::operations).collect();
    let mut seen = BTreeSet::new();
    all.retain(|name| seen.insert(*name));
    all
}

/// Operations that no role offers.
fn operation(plan: &Plan, nemesis: &Nemesis) -> anyhow::Result<()> {
    if let Some(program) = nemesis.program() {
        let is_program =
            std::fs::metadata(program).is_ok_and(|file| file.is_file() && file.mode() & 0o111 != 0);
        ensure!(is_program, usage(format!("--faults {nemesis}: {program} is not an executable file")));
        return Ok(());
    }

    let name = plan.target.name();
    let controls = controls(plan);
    let offered = operations(plan);
    let has_none = controls.iter().all(|control| control.operator().is_none());
    let reason = match (nemesis.kind(), nemesis.argument()) {
        (Kind::Membership, _) if controls.iter().all(|control| control.membership().is_none()) => {
            "offers no membership changes".to_owned()
        }
        (Kind::Transfer, _) if has_none => "offers no operations".to_owned(),
        (Kind::Transfer, _) if !controls.iter().any(|control| control.offers_transfer()) => {
            "offers no leader transfer; it needs [status], and `transfer` in [operations]".to_owned()
        }
        (Kind::Operation, _) if has_none || offered.is_empty() => "offers no operations".to_owned(),
        (Kind::Operation, Some(operation)) if !offered.contains(&operation) => {
            format!("offers no such operation; {}", spelling::instead(operation, &offered, None))
        }
        _ => return Ok(()),
    };
    Err(usage(format!("--faults {nemesis}: the target `{name}` {reason}")))
}
