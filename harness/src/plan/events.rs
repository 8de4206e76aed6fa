//! The events that faults can wait for in a run, and why others cannot be seen.

use std::process::Command;

use anyhow::Context;
use nemesis::{Event, Nemesis};

use super::{Net, Plan, applicable};
use crate::{exit, files};

/// The guardian, to test a mechanism of this machine with it.
pub(crate) fn guardian() -> anyhow::Result<Command> {
    let own = files::this_executable()?;
    let mut guardian = Command::new(own);
    guardian.arg("guardian");
    Ok(guardian)
}

/// Why this machine has no simulated disks, if that is so.
fn no_disks() -> anyhow::Result<Option<String>> {
    if cfg!(test) {
        // The program of unit tests has no guardian; they plan for a machine that has everything.
        return Ok(None);
    }
    let runtime = tokio::runtime::Runtime::new().context("cannot start the runtime")?;
    Ok(runtime.block_on(nemesis::doctor::disks(guardian()?)).err())
}

/// Every event, with the reason why it cannot be seen in runs of this plan.
pub(crate) fn events(plan: &Plan) -> anyhow::Result<Vec<(Event, Option<String>)>> {
    let no_disks = no_disks()?.map(|reason| format!("needs simulated disks: {reason}"));
    let obstacle = |event: Event| match event {
        _ if event.needs_disks() => no_disks.clone(),
        _ if event.needs_links() => no_links(plan),
        Event::Asked if plan.target.operator().is_none() && plan.target.membership().is_none() => {
            Some(format!("`{}` offers no operations", plan.target.name()))
        }
        _ => None,
    };
    Ok(Event::ALL.into_iter().map(|event| (event, obstacle(event))).collect())
}

/// Why there are no proxies between the nodes, if that is so.
fn no_links(plan: &Plan) -> Option<String> {
    match plan.net() {
        _ if plan.nodes < 2 => Some("there is only one node".to_owned()),
        Net::Switch => Some("needs --net links".to_owned()),
        Net::Router => Some("these nodes have no connections".to_owned()),
        Net::Links if applicable::lacks_peer_links(plan) => Some("its file has no `peer_ports`".to_owned()),
        Net::Links => None,
    }
}

/// Leaves out the faults that wait for an event and need simulated disks, if this machine has none, and says so.
pub(super) fn leave_out_impossible(plan: &mut Plan) -> anyhow::Result<()> {
    let is_possible = |nemesis: &Nemesis| nemesis.trigger().is_none() || !nemesis.needs_disks();
    if plan.nemesis.iter().all(is_possible) {
        return Ok(());
    }
    let Some(reason) = no_disks()? else { return Ok(()) };
    let (kept, left_out): (Vec<Nemesis>, Vec<Nemesis>) = plan.nemesis.iter().cloned().partition(is_possible);
    let message = format!("{}: it needs simulated disks: {reason}", super::names::joined(&left_out));
    if kept.is_empty() {
        return Err(exit::with(exit::INFRASTRUCTURE, format!("--nemesis {message}")));
    }
    eprintln!("{:>12} {message}", "Left out");
    plan.nemesis = kept;
    Ok(())
}
