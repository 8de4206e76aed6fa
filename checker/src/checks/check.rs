//! The names of the checks for histories that are not of a single object. [`Spec`] has the names of the models.

use std::str::FromStr;

use history::History;
use strum::VariantArray;

use crate::{Budget, CheckError, Delivery, Finding, Spec};

/// A check by name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, derive_more::Display, VariantArray)]
#[display("{}", self.name())]
pub enum Check {
    /// See [`mod@crate::bank`].
    Bank,
    /// See [`mod@crate::broadcast`].
    Broadcast,
    /// See [`mod@crate::etcd`].
    Etcd,
    /// See [`mod@crate::log`].
    Log,
    /// See [`mod@crate::pn_counter`].
    PnCounter,
    /// See [`mod@crate::total_queue`].
    TotalQueue,
    /// See [`mod@crate::unique_ids`].
    UniqueIds,
    /// See [`mod@crate::write_skew`].
    WriteSkew,
}

impl Check {
    /// All of them, in the order of their definition.
    pub const ALL: [Self; Self::VARIANTS.len()] = *Self::VARIANTS.as_array().expect("invariant: same length");

    /// The name on the command line, in files and in messages.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Bank => "bank",
            Self::Broadcast => "broadcast",
            Self::Etcd => "etcd",
            Self::Log => "log",
            Self::PnCounter => "pn-counter",
            Self::TotalQueue => "total-queue",
            Self::UniqueIds => "unique-ids",
            Self::WriteSkew => "write-skew",
        }
    }

    /// The functions with their inputs and outputs.
    pub const fn functions(self) -> &'static str {
        match self {
            Self::Bank => "transfer [from, to, amount]; read → [[account, balance], …], or a map of them",
            Self::Broadcast => "broadcast message (or add element); read → list; eventually consistent",
            Self::Etcd => "txn and range, as in etcd's `operations.json`",
            Self::Log => {
                "send [partition, value] → offset; poll → [[partition, offset, value], …]; assign partitions"
            }
            Self::PnCounter => "add integer; read → integer; eventually consistent",
            Self::TotalQueue => "enqueue value; dequeue → value, or null when empty; drain → list",
            Self::UniqueIds => "generate → identifier",
            Self::WriteSkew => "insert row, if the key has no other row",
        }
    }

    /// Checks a history.
    ///
    /// # Errors
    /// When the check does not support an operation.
    pub fn judge(self, history: &History, budget: &Budget) -> Result<Finding, CheckError> {
        match self {
            Self::Bank => crate::bank(history, budget),
            Self::Broadcast => crate::broadcast(history, budget),
            Self::Etcd => crate::etcd(history, budget),
            Self::Log => crate::log(history, budget),
            Self::PnCounter => crate::pn_counter(history, budget),
            Self::TotalQueue => crate::total_queue(Delivery::Unstated, history, budget),
            Self::UniqueIds => crate::unique_ids(history, budget),
            Self::WriteSkew => crate::write_skew(history, budget),
        }
    }
}

/// An unknown name of a check.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown check `{0}`; known are {known}", known = Check::ALL.map(Check::name).join(", "))]
pub struct UnknownCheck(String);

impl FromStr for Check {
    type Err = UnknownCheck;

    fn from_str(name: &str) -> Result<Self, UnknownCheck> {
        Self::ALL.into_iter().find(|check| check.name() == name).ok_or_else(|| UnknownCheck(name.to_owned()))
    }
}

/// A model or a check, by its name on the command line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Model {
    /// An object with a sequential specification, or transactions.
    Object(Spec),
    /// Another check.
    Check(Check),
}

/// An unknown name of a model or a check.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}, {checks}", checks = Check::ALL.map(Check::name).join(", "))]
pub struct UnknownModel(crate::spec::UnknownSpec);

impl FromStr for Model {
    type Err = UnknownModel;

    fn from_str(name: &str) -> Result<Self, UnknownModel> {
        let check = name.parse().map(Self::Check);
        check.or_else(|_| name.parse().map(Self::Object).map_err(UnknownModel))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rows::Rows;

    #[test]
    fn error_for_an_unknown_name_lists_all_names() {
        let error = "tree".parse::<Model>().unwrap_err().to_string();
        let names = Spec::ALL.map(Spec::name).into_iter().chain(Check::ALL.map(Check::name));
        for name in names {
            assert!(error.contains(name) && name.parse::<Model>().is_ok(), "{name}: {error}");
        }
    }

    #[test]
    fn finding_has_the_name_of_its_check() {
        for check in Check::ALL {
            assert_eq!(check.to_string().parse(), Ok(check));
            let finding = check.judge(&Rows::default().history(), &Budget::default()).unwrap();
            assert_eq!(finding.result.name, check.name());
        }
    }
}
