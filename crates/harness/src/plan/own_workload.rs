//! Workloads that the description of a system defines, together with the programs that judge them.

use std::path::PathBuf;

use internal::lists::Order;
use targets::Target;
use workloads::Workload;
use workloads::commands::Commands;
use workloads::own::{Definition, OwnWorkload};

use crate::user_program::workload::in_folder;

/// A workload that the configuration of a target defines.
pub(crate) fn of_target(target: &dyn Target, definition: &Definition) -> OwnWorkload {
    in_folder(definition, target.configuration().folder().map(PathBuf::from).unwrap_or_default(), None)
}

/// The workloads that can be named for a target: those of its description, and the built-in ones with other names.
pub fn all_of(target: &dyn Target) -> Vec<Box<dyn Workload>> {
    let configuration = target.configuration();
    let names = configuration.workload_names();

    let with_program = |definition| Box::new(of_target(target, definition)) as Box<dyn Workload>;
    let mut all = Vec::from_iter(configuration.own_workloads().iter().map(with_program));
    all.extend(configuration.command_workloads().iter().map(Commands::workload));
    all.order_by_key(|workload| names.iter().position(|name| *name == workload.name()));

    all.extend(workloads::all().into_iter().filter(|other| !names.contains(&other.name())));
    all
}
