//! Finds what a history is checked for: by `--workload`, by its header, or by the functions of its operations.

use std::path::Path;

use anyhow::{Context, bail};
use checker::{Claim, Spec};
use history::import::ModelGuess;
use history::{Header, History};

use super::Reading;
use super::input::Input;
use crate::judge::criterion::{Criterion, Model, workload};

/// What `--workload` means for a history.
pub(super) fn of_named_workload(
    name: &str,
    history: &History,
    claim: Option<Claim>,
) -> anyhow::Result<Criterion> {
    let operations = &history.operations;
    let txn = operations.names().find("txn");
    let has_transactions = (0..operations.len()).any(|at| Some(operations.function(at)) == txn);

    // Jepsen's workload of this name records transactions on registers, and ours inserts into a set.
    if name == "long-fork" && has_transactions {
        return Criterion::of_model(Spec::RwRegister, claim);
    }
    Criterion::of_workload(workload(name)?, claim)
}

/// The workload or model of the header, or the model that fits the functions of the operations.
pub(super) fn detect(path: &Path, input: &Input, claim: Option<Claim>) -> anyhow::Result<Criterion> {
    let history = &input.history;
    if let Some(name) = named_workload(history.header.as_ref()) {
        let is_workload = workloads::find(name).is_some();
        return match Model::find(name) {
            Some(Model::Object(spec)) if !is_workload || !has_final_reads(history) => {
                Criterion::of_model(spec, claim)
            }
            Some(own) if !is_workload => Criterion::named(own, claim),
            _ => Criterion::of_workload(workload(name)?, claim),
        };
    }
    if history.operations.is_empty() {
        let is_empty = path.metadata().is_ok_and(|file| file.is_file() && file.len() == 0);
        let what =
            if is_empty { "the file is empty" } else { "there is no operation of a client in this file" };
        bail!("{}: {what}, so there is nothing to check", path.display());
    }
    let mut guess = ModelGuess::default();
    // Some histories contain reads only at the end.
    let operations = &history.operations;
    let end = operations.len().saturating_sub(SAMPLE_OPERATIONS).max(SAMPLE_OPERATIONS);
    let examined = (0..operations.len().min(SAMPLE_OPERATIONS)).chain(end..operations.len());
    examined.for_each(|at| guess.observe_operation(operations, at));
    let path = path.display();
    match guess.model() {
        Some(model) => Criterion::named(Model::parse(model).map_err(anyhow::Error::msg)?, claim),
        None if guess.candidates().is_empty() => bail!(
            "{path}: no model fits this history: {}; `shakedown list models` lists what can be checked",
            guess.advice_for_file(input.readers[0].names_of_add())
        ),
        None => {
            bail!("{path}: this may be {}; say which with --model", names(&guess.candidates()).join(" or "))
        }
    }
}

/// The model for the incremental check of a history with this header; `None` if only the whole file can be checked.
pub fn model_to_follow(
    path: &Path,
    reading: &Reading,
    header: Option<&Header>,
) -> anyhow::Result<Option<Spec>> {
    let claimed =
        header.is_none_or(|header| ["", Claim::Linearizable.name()].contains(&header.claim.as_str()));
    let is_linearizable = reading.consistency.map_or(claimed, |claim| claim == Claim::Linearizable);
    match reading.model {
        Some(Model::Object(model)) => return Ok(is_linearizable.then_some(model)),
        Some(Model::Own(_)) => return Ok(None),
        None => {}
    }
    let name = reading.workload.as_deref().or(named_workload(header)).with_context(|| {
        format!("{} does not name its workload; specify --model or --workload", path.display())
    })?;
    let model = workloads::find(name).map_or_else(|| name.parse().ok(), |workload| workload.model());
    Ok(model.filter(|_| is_linearizable))
}

/// The operations from which the model is detected, at the beginning and at the end.
const SAMPLE_OPERATIONS: usize = 10_000;

/// The names of models as `shakedown list models` has them.
fn names(models: &[&'static str]) -> Vec<&'static str> {
    let mut names: Vec<&str> = models.iter().filter_map(|name| Model::find(name)).map(Model::name).collect();
    names.dedup();
    names
}

/// Whether a run recorded the history: simulated and foreign ones have no final phase.
pub(super) fn has_final_reads(history: &History) -> bool {
    (0..history.operations.len()).any(|at| history.operations.is_final(at))
}

pub(super) fn named_workload(header: Option<&Header>) -> Option<&str> {
    Some(header?.workload.as_str()).filter(|name| !name.is_empty())
}
