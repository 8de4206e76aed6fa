//! Connects a user's workload to the program that judges it.

use std::path::{Path, PathBuf};

use checker::Budget;
use history::History;
use workloads::own::{Definition, JudgedBy, OwnWorkload};

use super::{Program, check, model};

/// A workload whose program is in a folder: that of the description, or its copy in a run directory. `state` is the
/// `{state}` of the run that it judges, unless the definition has that already.
pub(crate) fn in_folder(definition: &Definition, folder: PathBuf, state: Option<&Path>) -> OwnWorkload {
    let Definition { name, mut judged_by, .. } = definition.clone();

    if let Some(state) = state {
        let state = std::path::absolute(state).unwrap_or_else(|_| state.to_owned());
        let (JudgedBy::Model(words) | JudgedBy::Check(words)) = &mut judged_by;
        for word in words {
            *word = word.replace(Definition::STATE, &state.to_string_lossy());
        }
    }

    let judge = move |history: &History, budget: &Budget| {
        let program = |words: &[String]| Program { words: words.to_vec(), folder: folder.clone() };
        match &judged_by {
            JudgedBy::Model(words) => model::judge(&program(words), history, budget),
            JudgedBy::Check(words) => check::judge(&program(words), &name, history, budget),
        }
    };
    OwnWorkload::new(definition, Box::new(judge))
}
