//! The workload that the arguments of a run name, or the one that it gets by default.

use anyhow::ensure;
use targets::Target;
use workloads::commands::Commands;
use workloads::families::{self, FAMILIES, Family};
use workloads::register::Register;
use workloads::sessions::Sessions;
use workloads::{Feature, Workload};

use super::Arguments;
use crate::exit::usage;
use crate::plan::{Named, applicable, combination, commands, own_workload, sweep};

impl Arguments {
    /// The workload, and its commands if it has any.
    pub(super) fn workload(
        &self,
        target: &dyn Target,
        seed: u64,
    ) -> anyhow::Result<(Named<dyn Workload>, Option<Commands>)> {
        let circumstances = combination::circumstances(target, &self.options, self.sweep.crashes);
        let combinable = combination::combinable(target, &circumstances);

        let shell = self.options.commands.shell(None)?;
        let workload = match (&shell, self.workload.as_deref()) {
            (Some(shell), typed) => commands::shell_workload(shell, typed)?,
            (None, Some(name)) => {
                Named::of_target(target, name).map_err(|why| usage(format!("--workload: {why}")))?
            }
            (None, None) if self.sweep.crashes => {
                sweep::noticing_losses(target, default_workload(target, &combinable)?)
            }
            (None, None) => default_workload(target, &combinable)?,
        };

        let commands = self.options.commands.planned(shell, (target, workload.name()), seed)?;
        let why = "a crash state is judged by the operations that were acknowledged before it, and commands do not show \
                   theirs; use `shakedown run --faults kill,power`";
        ensure!(commands.is_none() || !self.sweep.crashes, usage(format!("`{workload}` is commands: {why}")));

        applicable::features(target, &*workload)?;
        ensure!(
            !workload.has_parts() || workload.lacks(&combinable).is_empty(),
            usage(format!("--workload {workload}: with these options too few of its parts can run together"))
        );
        Ok((workload.with_parts(&combinable, &target.properties().promises), commands))
    }
}

/// The first workload that the target supports and that can be checked for its claim, or another one of the same family that demands
/// what is promised. A program of the user answers the requests of one workload only.
fn default_workload(target: &dyn Target, combinable: &[Feature]) -> anyhow::Result<Named<dyn Workload>> {
    if target.properties().serves_one_workload {
        let supported = applicable::supported(target);
        return Err(usage(format!("--workload: say what your program does: {supported}")));
    }

    let offers = target.offers();
    let promises = target.properties().promises;
    let all = own_workload::all_of(target);
    let of_family = |family: &Family| family.workload(offers, &promises);
    let fits = |workload: &&dyn Workload| {
        is_possible(target, *workload) && (!workload.has_parts() || workload.lacks(combinable).is_empty())
    };
    let is_promised = |workload: &&dyn Workload| {
        let unclaimed = |one| families::unclaimed(one, offers, &promises);
        Family::of_workload(workload.name()).and_then(of_family).is_some() || unclaimed(*workload).is_empty()
    };

    // Without a fitting one, the error is about one that the client can at least answer.
    let answered = || all.iter().map(|workload| &**workload).filter(|one| target.lacks(*one).is_empty());
    let first = answered().filter(fits).find(is_promised).or_else(|| answered().find(fits));
    let first = first.or_else(|| answered().next()).unwrap_or(&*all[0]);

    let name = if target.configuration().workload_names().contains(&first.name()) {
        first.name()
    } else if let Some(eventual) = FAMILIES.iter().find_map(of_family).filter(|_| promises.is_eventual) {
        eventual.name()
    } else if first.name() == Register.name() && promises.weaker_level().is_some() {
        // Without real time, only unique values show which write a read has returned.
        Sessions.name()
    } else {
        Family::of_workload(first.name()).and_then(of_family).unwrap_or(first).name()
    };

    let workload = Named::of_target(target, name).expect("invariant: it is one of all");
    if let Some(guarantee) = families::unclaimed(&*workload, offers, &promises).first() {
        let advice =
            format!("add `claim = \"{guarantee}\"` if the system promises that, or use --workload {name}");
        return Err(usage(format!(
            "{}: nothing is promised of what the client offers; {advice}",
            target.origin()
        )));
    }
    Ok(workload)
}

fn is_possible(target: &dyn Target, workload: &dyn Workload) -> bool {
    target.lacks(workload).is_empty() && applicable::is_judged(target, workload)
}
