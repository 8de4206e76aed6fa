//! What a history is checked for: the guarantees of a workload, or a model with a claim; and how that is detected.
//!
//! A [`Model`] is anything that `--model` can name: objects with a sequential specification, transactions, and checks of their own.

use std::path::Path;

use anyhow::{Context, bail};
use checker::{Budget, Check, CheckError, Claim, Finding, OwnedLock, Spec, Verdict};
use history::import::ModelGuess;
use history::{Header, History};
use workloads::{Run, Workload};

use super::Reading;
use super::input::Input;
use crate::user_program::{self, Program};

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
                    "workload `{}` is checked for a guarantee of its own ({}), which is not a consistency level: it \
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
pub fn models_of(claim: Claim) -> Vec<&'static str> {
    Spec::ALL.into_iter().filter(|spec| claim.supports(*spec)).map(Spec::name).collect()
}

/// The workload of that name, or an error that lists all.
pub(super) fn workload(name: &str) -> anyhow::Result<Box<dyn Workload>> {
    crate::spelling::workload(name).map_err(anyhow::Error::msg)
}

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

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Model {
    /// An object with a sequential specification, or transactions.
    Object(Spec),
    /// A check with a guarantee of its own.
    Own(Own),
}

/// A check that defines what it guarantees, so that no consistency level applies.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Own {
    /// One that the crate `checker` lists.
    Listed(Check),
    /// See [`checker::causal_reverse`](mod@checker::causal_reverse).
    CausalReverse,
    /// See [`checker::insert_order`](mod@checker::insert_order).
    InsertOrder,
    /// See [`checker::echo`](fn@checker::echo).
    Echo,
    /// A lock or semaphore that belongs to its clients.
    Lock(OwnedLock),
    /// A program of the user.
    Program(&'static str),
}

impl Own {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        let listed = Check::ALL.into_iter().map(Self::Listed);
        let others = [Self::CausalReverse, Self::InsertOrder, Self::Echo].into_iter();
        listed.chain(others).chain(OwnedLock::ALL.into_iter().map(Self::Lock))
    }

    /// The name in verdicts and on the command line.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Listed(check) => check.name(),
            Self::CausalReverse => "causal-reverse",
            Self::InsertOrder => "insert-order",
            Self::Echo => "echo",
            Self::Lock(lock) => lock.name(),
            Self::Program(path) => path,
        }
    }

    /// The functions with their inputs and outputs.
    pub(crate) fn functions(self) -> &'static str {
        match self {
            Self::Listed(check) => check.functions(),
            Self::CausalReverse => "insert element; read → list, with all that was inserted before",
            Self::InsertOrder => "insert-parts name; read-parts name → [name, parts], the newest first",
            Self::Echo => "echo value → the same value",
            Self::Lock(lock) => lock.functions(),
            Self::Program(_) => "those of the program",
        }
    }

    pub(crate) fn judge(self, history: &History, budget: &Budget) -> Result<Finding, CheckError> {
        match self {
            Self::Listed(check) => check.judge(history, budget),
            Self::CausalReverse => checker::causal_reverse(history, budget),
            Self::InsertOrder => checker::insert_order(history, budget),
            Self::Echo => checker::echo(history, budget),
            Self::Lock(lock) => lock.judge(history, budget),
            Self::Program(path) => {
                let program = Program { words: vec![path.to_owned()], folder: ".".into() };
                user_program::model::judge(&program, history, budget)
            }
        }
    }
}

impl Model {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Object(spec) => spec.name(),
            Self::Own(own) => own.name(),
        }
    }

    /// All models with their functions.
    pub fn all() -> impl Iterator<Item = (&'static str, &'static str)> {
        let objects = Spec::ALL.into_iter().map(|spec| (spec.name(), spec.functions()));
        objects.chain(Own::all().map(|own| (own.name(), own.functions())))
    }

    /// As [`Self::find`], with a suggestion for an unknown name.
    pub(super) fn parse(name: &str) -> Result<Self, String> {
        let known: Vec<&str> = Self::all().map(|(name, _)| name).collect();
        Self::find(name).ok_or_else(|| crate::spelling::unknown("model", name, &known, Some("models")))
    }

    /// The model with this name, or another name of it.
    pub(crate) fn find(name: &str) -> Option<Self> {
        let lock = OwnedLock::find(name).map(Own::Lock);
        let own = lock.or_else(|| Own::all().find(|own| own.name() == name)).map(Self::Own);
        own.or_else(|| name.parse().ok().map(Self::Object))
    }
}
