//! What a history is checked for: the guarantees of a workload, or a model with a claim; and how that is detected.

use std::path::Path;

use anyhow::{Context, bail};
use checker::{Budget, CheckError, Claim, Finding, Spec, Verdict};
use history::import::ModelGuess;
use history::{Header, History};
use workloads::{Run, Workload};

use super::Reading;
use super::models::{Model, Own};

/// What a history is checked for.
pub(super) enum Criterion {
    Workload(Box<dyn Workload>),
    Model(Spec, Claim),
    Own(Own),
}

impl Criterion {
    /// The checkers of the workload, or its model and the claim.
    pub(super) fn of_workload(workload: Box<dyn Workload>, claim: Option<Claim>) -> anyhow::Result<Self> {
        let Some(claim) = claim else { return Ok(Self::Workload(workload)) };
        let is_own = workload.claim() == Some(claim);
        match workload.model().or_else(|| workload.name().parse().ok()) {
            Some(spec) => Self::of_model(spec, Some(claim)),
            None if is_own => Ok(Self::Workload(workload)),
            None => match (workload.for_claim(claim), workload.spec()) {
                (Some(workload), _) => Ok(Self::Workload(workload)),
                (None, Some(spec)) => Self::of_model(spec, Some(claim)),
                (None, None) => bail!(
                    "workload `{}` is checked for a guarantee of its own ({}), which is not a consistency model: it \
                     cannot be checked for `{claim}`; leave --consistency out",
                    workload.name(),
                    workload.description()
                ),
            },
        }
    }

    /// Linearizability, unless there is another claim.
    pub(super) fn of_model(spec: Spec, claim: Option<Claim>) -> anyhow::Result<Self> {
        let claim = claim.unwrap_or(Claim::Linearizable);
        if claim.supports(spec) {
            return Ok(Self::Model(spec, claim));
        }
        let claims: Vec<_> =
            Claim::ALL.into_iter().filter(|claim| claim.supports(spec)).map(Claim::name).collect();
        bail!(
            "`{claim}` is defined for {}, but the model here is `{spec}`, which can be checked by --consistency {}",
            models_of(claim).join(", "),
            claims.join(", ")
        )
    }

    /// A model with a claim, or a check, which has only one.
    pub(super) fn named(model: Model, claim: Option<Claim>) -> anyhow::Result<Self> {
        match (model, claim) {
            (Model::Object(spec), claim) => Self::of_model(spec, claim),
            (Model::Own(own), None) => Ok(Self::Own(own)),
            (Model::Own(own), Some(_)) => bail!("the check `{}` has no --consistency", own.name()),
        }
    }

    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Workload(workload) => workload.name(),
            Self::Own(own) => own.name(),
            Self::Model(spec, _) => spec.name(),
        }
    }

    /// The claim that was checked. A finding is named after it: of transactions, `linearizable` means strict serializability.
    pub(super) fn claim(&self, verdict: &Verdict) -> String {
        match (self, &verdict.checks[..]) {
            (Self::Workload(workload), _) => {
                workload.claim().map_or_else(|| workload.name().to_owned(), |claim| claim.to_string())
            }
            (Self::Own(own), _) => own.name().to_owned(),
            (Self::Model(..), [only]) => only.name.clone(),
            (Self::Model(_, claim), _) => claim.to_string(),
        }
    }

    /// A suggestion after an error.
    pub(super) fn way_out(&self, error: &CheckError) -> String {
        let is_unknown = matches!(error, CheckError::UnknownFunction { .. });
        match self {
            Self::Model(Spec::Kv, claim @ (Claim::Sessions | Claim::Session(_))) if is_unknown => {
                format!("; of `kv`, `{claim}` judges no more than these, --consistency sequential judges all")
            }
            _ => String::new(),
        }
    }

    pub(super) fn check(&self, run: &Run<'_>, budget: &Budget) -> Result<Vec<Finding>, CheckError> {
        match self {
            Self::Workload(workload) => workload.check_run(run, budget),
            Self::Own(own) => Ok(vec![own.judge(run.history, budget)?]),
            Self::Model(spec, claim) => {
                Ok([run.availability(budget)?, claim.judge(*spec, run.history, budget)?].concat())
            }
        }
    }
}

/// The names of the models that a claim is defined for.
pub(crate) fn models_of(claim: Claim) -> Vec<&'static str> {
    Spec::ALL.into_iter().filter(|spec| claim.supports(*spec)).map(Spec::name).collect()
}

/// The workload of that name, or an error that lists all.
pub(super) fn workload(name: &str) -> anyhow::Result<Box<dyn Workload>> {
    crate::spelling::workload(name).map_err(anyhow::Error::msg)
}

/// The workload or model of the header, or the model that fits the functions of the operations.
pub(super) fn detect(path: &Path, history: &History, claim: Option<Claim>) -> anyhow::Result<Criterion> {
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
        Some(model) => Criterion::named(crate::spelling::model(model).map_err(anyhow::Error::msg)?, claim),
        None if guess.candidates().is_empty() => bail!(
            "{path}: no model fits this history: {}; `shakedown list models` lists what can be checked",
            guess.advice()
        ),
        None => {
            bail!("{path}: this may be {}; say which with --model", names(&guess.candidates()).join(" or "))
        }
    }
}

/// The model for the incremental check of a history with this header; `None` if only the whole file can be checked.
pub(crate) fn model_to_follow(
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
