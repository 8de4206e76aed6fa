//! The `claim` in `run.json` and in the header of a history.
//!
//! It is the name of one consistency level. A workload that has transactions at a level of their own beside other operations records
//! two: `linearizable, read-committed`.

use checker::{Claim, Isolation};

const OF_OTHER_PARTS: &str = "linearizable, ";

pub(crate) fn of_parts(isolation: Isolation) -> String {
    format!("{OF_OTHER_PARTS}{}", isolation.name())
}

/// The level of the transactions, if there are two.
pub(crate) fn isolation(recorded: &str) -> Option<Isolation> {
    match recorded.strip_prefix(OF_OTHER_PARTS)?.parse() {
        Ok(Claim::Isolation(isolation)) => Some(isolation),
        _ => None,
    }
}

/// The only level, or that of the other operations.
pub(crate) fn level(recorded: &str) -> anyhow::Result<Claim> {
    Ok(if isolation(recorded).is_some() { Claim::Linearizable } else { recorded.parse()? })
}
