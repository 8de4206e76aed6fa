//! The workload that the arguments of a run name, or the one that it gets by default.

use anyhow::ensure;
use targets::Target;
use workloads::commands::Commands;
use workloads::register::Register;
use workloads::sessions::Sessions;
use workloads::{Feature, Workload};

use super::Arguments;
use crate::exit::usage;
use crate::plan::{Named, Plan, applicable, commands, own_workload, sweep};

const MESSAGE_QUEUE: &str = "message-queue";
const ORDERED_MESSAGE_QUEUE: &str = "ordered-message-queue";

impl Arguments {
    /// The workload, and its commands if it has any.
    pub(super) fn workload(
        &self,
        target: &dyn Target,
        seed: u64,
    ) -> anyhow::Result<(Named<dyn Workload>, Option<Commands>)> {
        let shell = self.options.commands.shell(None)?;
        let workload = match (&shell, self.workload.as_deref()) {
            (Some(shell), typed) => commands::shell_workload(shell, typed)?,
            (None, Some(name)) => {
                Named::of_target(target, name).map_err(|why| usage(format!("--workload: {why}")))?
            }
            (None, None) if self.sweep.crashes => sweep::noticing_losses(target, default_workload(target)?),
            (None, None) => default_workload(target)?,
        };

        let commands = self.options.commands.planned(shell, (target, workload.name()), seed)?;
        let why = "a crash state is judged by the operations that were acknowledged before it, and commands do not show \
                   theirs; use `shakedown run --faults kill,power`";
        ensure!(commands.is_none() || !self.sweep.crashes, usage(format!("`{workload}` is commands: {why}")));

        applicable::features(target, &*workload)?;
        Ok((workload, commands))
    }
}

/// The first workload that the target supports and that can be checked for its claim. A program of the user answers the requests
/// of one workload only.
fn default_workload(target: &dyn Target) -> anyhow::Result<Named<dyn Workload>> {
    if target.properties().serves_one_workload {
        let supported = applicable::supported(target);
        return Err(usage(format!("--workload: say what your program does: {supported}")));
    }
    let all = own_workload::all_of(target);
    let promises = target.properties().promises;
    let is_own = |workload: &dyn Workload| target.configuration().workload_names().contains(&workload.name());
    let fits = |workload: &dyn Workload| {
        target.lacks(workload).is_empty() && applicable::is_judged(target, workload)
    };

    let first = all.iter().map(|workload| &**workload).find(|workload| fits(*workload));
    let name = match first.unwrap_or(&*all[0]) {
        own if is_own(own) => own.name(),
        _ if promises.is_eventual && target.offers().contains(&Feature::Registers) => {
            checker::durability::NAME
        }
        // Without real time, only unique values show which write a read has returned.
        first if first.name() == Register.name() && promises.weaker_level().is_some() => Sessions.name(),
        first if first.name() == MESSAGE_QUEUE && promises.orders_messages => ORDERED_MESSAGE_QUEUE,
        first => first.name(),
    };
    Ok(Named::of_target(target, name).expect("invariant: it is one of all"))
}

impl Plan {
    /// The default of earlier versions, if that was another workload. Campaigns of that time know its runs by this name.
    pub(crate) fn former_default_workload(&self) -> Option<&'static str> {
        match self.workload.name() {
            _ if self.own_workload().is_some() || self.commands.is_some() => None,
            ORDERED_MESSAGE_QUEUE => Some(MESSAGE_QUEUE),
            _ if self.workload.has_parts() && !self.target.offers().contains(&Feature::Set) => {
                Some(Register.name())
            }
            _ => None,
        }
    }
}
