//! What a description claims of its system.

use checker::Claim;
use strum::VariantArray;

/// What a system may promise of one family of functions.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::Display, strum::EnumString, VariantArray,
)]
#[strum(serialize_all = "kebab-case")]
pub enum Guarantee {
    /// A consumer receives the messages of a publisher in order.
    MessageOrder,
    /// A client keeps a lock until it releases it, whatever faults there are.
    ExclusiveLocks,
    /// Each holder of a lock gets a larger token than the one before.
    FencingTokens,
    /// An identifier is larger than all that were returned before its request.
    GrowingIds,
}

/// What a system promises beside the isolation of its transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Promises {
    /// The consistency of single operations. `None` is linearizability, unless it is eventual.
    pub level: Option<Claim>,
    /// Whether reads may be stale for a while, so that it promises only to keep acknowledged writes.
    pub is_eventual: bool,
    guarantees: [bool; Guarantee::VARIANTS.len()],
}

impl Promises {
    /// Those of a description without a `claim`.
    pub const USUAL: Self =
        Self { level: None, is_eventual: false, guarantees: [false; Guarantee::VARIANTS.len()] };
    pub const EVENTUAL: &str = "eventual";

    /// From the names in a description.
    ///
    /// # Errors
    /// When one is unknown, or two name the consistency of single operations.
    pub fn of_names(names: &[String]) -> Result<Self, String> {
        let mut promises = Self::USUAL;
        for name in names {
            if let Ok(guarantee) = name.parse() {
                promises = promises.with(&[guarantee]);
                continue;
            }

            let is_eventual = name == Self::EVENTUAL;
            let level = (!is_eventual).then(|| name.parse()).transpose().map_err(|error| {
                let others = Vec::from_iter(Guarantee::VARIANTS.iter().map(Guarantee::to_string));
                format!("{error}, {}, {}", Self::EVENTUAL, others.join(", "))
            })?;
            if promises.level.is_some() || promises.is_eventual {
                return Err(format!("`{name}` follows another consistency level; name only the strongest"));
            }
            promises = Self { level, is_eventual, ..promises };
        }
        Ok(promises)
    }

    pub fn has(&self, guarantee: Guarantee) -> bool {
        self.guarantees[guarantee as usize]
    }

    pub(crate) fn with(mut self, guarantees: &[Guarantee]) -> Self {
        for guarantee in guarantees {
            self.guarantees[*guarantee as usize] = true;
        }
        self
    }

    /// The level, if it lets a read return an old state.
    pub fn weaker_level(&self) -> Option<Claim> {
        self.level.filter(|level| matches!(level, Claim::Sequential | Claim::Sessions | Claim::Session(_)))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn promises(names: &str) -> Result<Promises, String> {
        Promises::of_names(&Vec::from_iter(names.split_whitespace().map(str::to_owned)))
    }

    #[test]
    fn claim_has_one_level() {
        assert!(promises("sequential message-order").unwrap().has(Guarantee::MessageOrder));
        assert!(promises("eventual linearizable").unwrap_err().contains("only the strongest"));
        assert!(
            promises("linearizable exclusive")
                .unwrap_err()
                .contains("eventual, message-order, exclusive-locks")
        );
    }
}
