//! Workloads that the description of a system defines, together with the programs that judge them.

use std::path::PathBuf;

use checker::{Budget, CheckError, Finding};
use history::History;
use targets::Target;
use workloads::Workload;
use workloads::own::{Definition, JudgedBy, OwnWorkload};

use crate::judge::user_program::Program;
use crate::judge::{check_program, model_program};

/// A workload whose program is in a folder: that of the description, or its copy in a run directory.
pub(crate) fn in_folder(definition: &Definition, folder: PathBuf) -> OwnWorkload {
    let (name, judged_by) = (definition.name.clone(), definition.judged_by.clone());
    let judge = move |history: &History, budget: &Budget| -> Result<Finding, CheckError> {
        let program = |words: &[String]| Program { words: words.to_vec(), folder: folder.clone() };
        match &judged_by {
            JudgedBy::Model(words) => model_program::judge(&program(words), history, budget),
            JudgedBy::Check(words) => check_program::judge(&program(words), &name, history, budget),
        }
    };
    OwnWorkload::new(definition, Box::new(judge))
}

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
