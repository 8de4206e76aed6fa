//! Faults that this machine cannot apply. None of them is dropped silently: it is refused, or the plan lists it as left
//! out, with the cause and the fix.

use history::MissingFault;
use nemesis::scripts::Scripts;
use nemesis::{Kind, Nemesis};
use targets::Situation;

use super::arguments::described;
use super::faults::in_full;
use super::machine::Mechanism;
use super::{Net, Plan, applicable, prefers_switch};
use crate::exit;
use crate::store::fault_name::is_accepted;

/// Who chose the faults of a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// The user, on the command line or in a campaign.
    Typed,
    /// `--faults` in the `options` of a description, or with `--as-defaults`.
    Options,
    /// The defaults or `all`, which include the `faults` of a description.
    Defaults,
}

/// The context of the error about a typed fault that cannot be applied.
#[derive(Debug, thiserror::Error)]
#[error("--faults {0}")]
pub(crate) struct Refused(String);

/// Moves the faults that cannot be applied to [`Plan::left_out`]. Typed ones stay, unless they are accepted.
pub(super) fn leave_out(plan: &mut Plan, origin: Origin) -> anyhow::Result<()> {
    let mut kept = Vec::new();
    let mut left_out = Vec::new();
    for nemesis in &plan.nemesis {
        let is_accepted = is_accepted(&plan.options.accept_missing, &nemesis.to_string());
        let may_be_left_out = origin != Origin::Typed || is_accepted;
        match obstacle(plan, nemesis)? {
            Some(missing) if may_be_left_out => left_out.push((nemesis, missing, is_accepted)),
            // The network is a part of the plan, so no other machine could run it either.
            Some(missing) if lacks_switch(plan, nemesis) => return Err(refusal(exit::USAGE, &missing)),
            _ => kept.push(nemesis.clone()),
        }
    }
    if left_out.is_empty() {
        return Ok(());
    }

    // Replication is hardly tested while all nodes can always reach each other.
    let lost_network = plan.nodes.len() > 1 && !kept.iter().any(is_network_fault);
    for (nemesis, missing, is_accepted) in &mut left_out {
        let is_essential = kept.is_empty() || lost_network && is_network_fault(nemesis);
        missing.required = !*is_accepted && (is_essential || is_named_by_user(plan, nemesis));
    }

    plan.left_out = left_out.into_iter().map(|(_, missing, _)| missing).collect();
    let needed_disks = plan.needs_disks();
    plan.nemesis = kept;

    // An option that no fault had a use for stays, so that it is refused as on any other machine.
    let Plan { upgrade_to, options, .. } = plan.clone();
    plan.forget_unused_options();
    plan.upgrade_to = upgrade_to;
    plan.options.baseline = options.baseline;
    plan.options.disk = plan.options.disk.take().or(options.disk.filter(|_| !needed_disks));
    Ok(())
}

/// Checks that this machine can apply all faults of a plan, which may have been made on another one.
pub fn check(plan: &Plan) -> anyhow::Result<()> {
    super::containers::check(plan)?;
    if plan.sweep.is_some() {
        return super::sweep::check_machine();
    }
    for nemesis in &plan.nemesis {
        if let Some(missing) = obstacle(plan, nemesis)? {
            return Err(refusal(exit::INFRASTRUCTURE, &missing));
        }
    }
    Ok(())
}

fn refusal(code: u8, MissingFault { fault, cause, fix, .. }: &MissingFault) -> anyhow::Error {
    let kind = Kind::find(fault).map_or(fault.as_str(), |kind| kind.name());
    let message = format!("{cause}; {fix}. To run without it, add `--accept-missing {kind}`");
    exit::with(code, message).context(Refused(fault.clone()))
}

/// The names of the faults that neither the command line nor a description of the user names.
pub(super) fn chosen(plan: &Plan, origin: Origin) -> Vec<String> {
    // An exploration requires an effect of the user's faults in some run of the night, and not in each.
    let is_explored = plan.labels.campaign.as_ref().is_some_and(|campaign| campaign.explores);
    let is_chosen =
        |nemesis: &&Nemesis| is_explored || origin != Origin::Typed && !is_named_by_user(plan, nemesis);
    plan.drawn_faults().iter().filter(is_chosen).map(Nemesis::to_string).collect()
}

fn is_network_fault(nemesis: &Nemesis) -> bool {
    (nemesis.kind().needs_peer_addresses() || nemesis.kind().needs_switch())
        && !nemesis.concerns_only_clients()
}

/// Whether a description of the user has the fault, in a list or in its options.
pub(super) fn is_named_by_user(plan: &Plan, nemesis: &Nemesis) -> bool {
    let policy = plan.target.faults();
    let in_options = described(&*plan.target).unwrap_or_default().nemesis;

    let has = |names: &[String]| in_full(names, &*plan.target).is_ok_and(|faults| faults.contains(nemesis));
    let is_listed = |name: &String| Nemesis::parse_each(name).is_ok_and(|each| each.contains(nemesis));
    policy.is_users_choice && (has(&in_options) || policy.listed().iter().any(is_listed))
}

/// Whether a fault is impossible because nodes that should have a switch are on loopback.
pub(super) fn lacks_switch(plan: &Plan, nemesis: &Nemesis) -> bool {
    let lacks_proxies = nemesis.needs_peer_addresses() && applicable::lacks_peer_links(plan);
    prefers_switch(&plan.nodes)
        && plan.net() == Net::Links
        && (lacks_proxies || nemesis.kind().needs_switch())
}

/// Why a fault cannot be applied here, if that is so.
fn obstacle(plan: &Plan, nemesis: &Nemesis) -> anyhow::Result<Option<MissingFault>> {
    // Only commands of the user change an existing cluster, and `applicable` rejects everything else.
    if !plan.starts_nodes() {
        return Ok(None);
    }
    if lacks_switch(plan, nemesis) {
        return without_switch(plan, nemesis).map(Some);
    }

    let script = Scripts::load(std::slice::from_ref(nemesis));
    let mechanism = if nemesis.needs_disks() || script.is_ok_and(|script| script.need_disks()) {
        Mechanism::Disks
    } else if nemesis.kind().clock().is_some() {
        Mechanism::Clocks
    } else {
        return Ok(None);
    };
    Ok((!mechanism.works()?).then(|| missing(nemesis, mechanism.cause(), mechanism.fix())))
}

fn without_switch(plan: &Plan, nemesis: &Nemesis) -> anyhow::Result<MissingFault> {
    if nemesis.needs_links() {
        let fix = "add `peer_ports` to the description";
        return Ok(missing(nemesis, "there are no proxies between the nodes", fix));
    }

    let mut missing = match Mechanism::Switch.works()? {
        true => missing(nemesis, "with `--net links` the nodes have no switch", "use `--net switch`"),
        false => missing(nemesis, Mechanism::Switch.cause(), Mechanism::Switch.fix()),
    };
    if let Some(hint) = plan.target.hint(Situation::NoPeerLinks)
        && !nemesis.kind().needs_switch()
    {
        missing.fix = format!("{hint}, or {}", missing.fix);
    }
    Ok(missing)
}

fn missing(nemesis: &Nemesis, cause: &str, fix: &str) -> MissingFault {
    MissingFault { fault: nemesis.to_string(), cause: cause.to_owned(), fix: fix.to_owned(), required: true }
}
