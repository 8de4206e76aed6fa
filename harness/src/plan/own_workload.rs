//! Workloads that the description of a system defines, together with the programs that judge them.

use std::path::PathBuf;

use targets::Target;
use workloads::Workload;
use workloads::own::{Definition, OwnWorkload};

use crate::user_program::workload::in_folder;

/// A workload that the configuration of a target defines.
pub(crate) fn of_target(target: &dyn Target, definition: &Definition) -> OwnWorkload {
    in_folder(definition, target.configuration().folder().map(PathBuf::from).unwrap_or_default())
}

/// The workloads that can be named for a target: those of its description, and the built-in ones with other names.
pub(crate) fn all_of(target: &dyn Target) -> Vec<Box<dyn Workload>> {
    let own = target.configuration().own_workloads();
    let with_program = |definition| Box::new(of_target(target, definition)) as _;
    let others = workloads::all().into_iter().filter(|other| own.iter().all(|own| own.name != other.name()));
    own.iter().map(with_program).chain(others).collect()
}
