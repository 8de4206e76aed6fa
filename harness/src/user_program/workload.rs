//! Connects a user's workload to the program that judges it.

use std::path::PathBuf;

use checker::Budget;
use history::History;
use workloads::own::{Definition, JudgedBy, OwnWorkload};

use super::{Program, check, model};

/// A workload whose program is in a folder: that of the description, or its copy in a run directory.
pub(crate) fn in_folder(definition: &Definition, folder: PathBuf) -> OwnWorkload {
    let Definition { name, judged_by, .. } = definition.clone();

    let judge = move |history: &History, budget: &Budget| {
        let program = |words: &[String]| Program { words: words.to_vec(), folder: folder.clone() };
        match &judged_by {
            JudgedBy::Model(words) => model::judge(&program(words), history, budget),
            JudgedBy::Check(words) => check::judge(&program(words), &name, history, budget),
        }
    };
    OwnWorkload::new(definition, Box::new(judge))
}
