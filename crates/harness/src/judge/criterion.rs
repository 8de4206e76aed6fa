//! What a history is checked for: the guarantees of a workload, or a model with a claim.
//!
//! A [`Model`] is anything that `--model` can name: objects with a sequential specification, transactions, and checks of their own.

use anyhow::bail;
use checker::{Budget, Check, CheckError, CheckOutcome, Claim, Finding, OwnedLock, Spec, Verdict};
use history::History;
use workloads::{Run, Workload};

use crate::user_program::{self, Program};

pub(crate) enum Criterion {
    Workload(Box<dyn Workload>),
    Model(Spec, Claim),
    Own(Own),
}

impl Criterion {
    /// The checkers of the workload, or its model and the claim.
    pub(crate) fn of_workload(workload: Box<dyn Workload>, claim: Option<Claim>) -> anyhow::Result<Self> {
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

    /// The same with transactions at the level that a run has recorded for them, if there is one.
    pub(crate) fn for_recorded(self, claim: &str) -> Self {
        let Self::Workload(workload) = self else { return self };
        let weaker = crate::recorded_claim::isolation(claim).and_then(|level| workload.at_isolation(level));
        Self::Workload(weaker.unwrap_or(workload))
    }

    /// Linearizability, unless there is another claim.
    pub(crate) fn of_model(spec: Spec, claim: Option<Claim>) -> anyhow::Result<Self> {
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
    pub(crate) fn named(model: Model, claim: Option<Claim>) -> anyhow::Result<Self> {
        match (model, claim) {
            (Model::Object(spec), claim) => Self::of_model(spec, claim),
            (Model::Own(own), None) => Ok(Self::Own(own)),
            (Model::Own(own), Some(_)) => bail!("the check `{}` has no --consistency", own.name()),
        }
    }

    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Workload(workload) => workload.name(),
            Self::Own(own) => own.name(),
            Self::Model(spec, _) => spec.name(),
        }
    }

    /// The claim that was checked. A finding is named after it: of transactions, `linearizable` means strict serializability.
    pub(crate) fn claim(&self, verdict: &Verdict) -> String {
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
    pub(crate) fn way_out(&self, error: &CheckError) -> String {
        let is_unknown = matches!(error, CheckError::UnknownFunction { .. });
        match self {
            Self::Model(Spec::Kv, claim @ (Claim::Regular | Claim::Sessions | Claim::Session(_)))
                if is_unknown =>
            {
                format!("; of `kv`, `{claim}` judges no more than these, --consistency sequential judges all")
            }
            _ => String::new(),
        }
    }

    pub(crate) fn check(&self, run: &Run<'_>, budget: &Budget) -> Result<Vec<Finding>, CheckError> {
        match self {
            Self::Workload(workload) => workload.check_run(run, budget),
            Self::Own(own) => Ok(vec![own.judge(run.history, budget)?]),
            Self::Model(spec, claim) => {
                let of_model = claim.judge(*spec, run.history, budget)?;
                let of_workload = findings_of_workload(*spec, *claim, run.history, budget);
                Ok([run.availability(&[], budget)?, of_workload, of_model].concat())
            }
        }
    }
}

/// What the workload of a model finds with checkers of its own, which explain more: a set names its lost elements. These checkers
/// know fewer functions than the model, and need final reads, so only the model can leave the result open.
fn findings_of_workload(spec: Spec, claim: Claim, history: &History, budget: &Budget) -> Vec<Finding> {
    let workload = workloads::find(spec.name());
    let workload = workload
        .filter(|workload| !workload.properties().checks.is_empty() && workload.claim() == Some(claim));

    let mut findings = workload.and_then(|workload| workload.check(history, budget).ok()).unwrap_or_default();
    findings.retain(|finding| finding.result.outcome != CheckOutcome::Unknown);
    findings
}

/// The names of the models that a claim is defined for.
pub fn models_of(claim: Claim) -> Vec<&'static str> {
    Spec::ALL.into_iter().filter(|spec| claim.supports(*spec)).map(Spec::name).collect()
}

/// The workload of that name, or an error that lists all.
pub(crate) fn workload(name: &str) -> anyhow::Result<Box<dyn Workload>> {
    crate::spelling::workload(name).map_err(anyhow::Error::msg)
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
    pub(crate) fn parse(name: &str) -> Result<Self, String> {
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
