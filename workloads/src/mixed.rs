//! Registers, a set, transactions and repeated writes in one run, because each of them shows other errors.
//!
//! Clients perform the operations of other workloads in turns, as far as the target offers what they need, and each kind is
//! checked as in its own workload.

use crate::evidence::{CAS_MATCHED, TRANSACTION_READ, VALUE_READ};
use crate::parts::Parts;
use crate::{Feature, Properties};

pub(crate) fn mixed() -> Parts {
    Parts::of_families(Properties {
        name: "mixed",
        description: "registers, a set, transactions and repeated writes in one run; each checked as in its own workload",
        details: "This is the default if the target offers registers, and a set or transactions. Clients run the \
                  operations of `register`, `list-append` or `rw-register`, `set` and `exactly-once` in turn, \
                  as far as the target offers them. Transactions are checked at the isolation level of the run.",
        needs: &[Feature::Registers],
        optional: &[
            ("cas", Feature::CompareAndSet),
            ("cas", Feature::Creates),
            ("delete", Feature::Deletes),
            ("add", Feature::Set),
            ("r", Feature::Transactions),
            ("append", Feature::Lists),
            ("append", Feature::NumberedWrites),
        ],
        default_rate: 800.0,
        functions: &[("read", 25), ("write", 25), ("cas", 25), ("add", 25), ("r", 25)],
        evidence: &[CAS_MATCHED, VALUE_READ, TRANSACTION_READ],
        readers: &["read", "r"],
        writers: &["write", "cas", "delete", "add", "append"],
        overlaps: 100,
        checks_any_register: true,
        has_collections: true,
        can_be_redrawn: true,
        ..Properties::default()
    })
}
