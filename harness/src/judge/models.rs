//! Everything that `--model` can name: objects with a sequential specification, transactions, and checks of their own.

use checker::{Budget, Check, CheckError, Finding, OwnedLock, Spec};
use history::History;

use super::model_program;
use super::user_program::Program;

/// A model by name.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Model {
    /// An object with a sequential specification, or transactions.
    Object(Spec),
    /// A check with a guarantee of its own.
    Own(Own),
}

/// A check that defines what it guarantees, so that no consistency level applies.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Own {
    /// One that the crate `checker` lists.
    Listed(Check),
    /// See [`checker::causal_reverse`](mod@checker::causal_reverse).
    CausalReverse,
    /// See [`checker::insert_order`](mod@checker::insert_order).
    InsertOrder,
    /// A lock or semaphore that belongs to its clients.
    Lock(OwnedLock),
    /// A program of the user.
    Program(&'static str),
}

impl Own {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        let listed = Check::ALL.into_iter().map(Self::Listed);
        let others = [Self::CausalReverse, Self::InsertOrder].into_iter();
        listed.chain(others).chain(OwnedLock::ALL.into_iter().map(Self::Lock))
    }

    /// The name in verdicts and on the command line.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Listed(check) => check.name(),
            Self::CausalReverse => "causal-reverse",
            Self::InsertOrder => "insert-order",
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
            Self::Lock(lock) => lock.functions(),
            Self::Program(_) => "those of the program",
        }
    }

    pub(crate) fn judge(self, history: &History, budget: &Budget) -> Result<Finding, CheckError> {
        match self {
            Self::Listed(check) => check.judge(history, budget),
            Self::CausalReverse => checker::causal_reverse(history, budget),
            Self::InsertOrder => checker::insert_order(history, budget),
            Self::Lock(lock) => lock.judge(history, budget),
            Self::Program(path) => {
                let program = Program { words: vec![path.to_owned()], folder: ".".into() };
                model_program::judge(&program, history, budget)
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
    pub(crate) fn all() -> impl Iterator<Item = (&'static str, &'static str)> {
        let objects = Spec::ALL.into_iter().map(|spec| (spec.name(), spec.functions()));
        objects.chain(Own::all().map(|own| (own.name(), own.functions())))
    }

    /// The model with this name, or another name of it.
    pub(crate) fn find(name: &str) -> Option<Self> {
        let lock = OwnedLock::find(name).map(Own::Lock);
        let own = lock.or_else(|| Own::all().find(|own| own.name() == name)).map(Self::Own);
        own.or_else(|| name.parse().ok().map(Self::Object))
    }
}
