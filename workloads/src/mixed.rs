//! Every family of functions that a client offers, in one run, because each of them shows other errors.
//!
//! Clients perform the operations of other workloads in turns, as far as the target offers what they need, and each kind is
//! checked as in its own workload.

use crate::evidence::{CAS_MATCHED, TRANSACTION_READ, VALUE_READ};
use crate::parts::Parts;
use crate::{Feature, Properties};

pub(crate) fn mixed() -> Parts {
    Parts::of_families(Properties {
        name: "mixed",
        description: "all that the client offers in one run, from registers and transactions to queues and locks; each checked as promised",
        details: "This is the default if the target offers two or more families of functions. Clients take \
                  turns at registers, transactions, the set, numbered writes, queues, message queues, leases, \
                  watches, logs, counters, identifiers and locks, as far as the target has them itself. Each \
                  family has its own keys and the checks of its own workload. Transactions are checked at the \
                  isolation level of the run. The verdict names the families that a run has left out.",
        needs: &[Feature::Registers],
        optional: &[
            ("read", Feature::Registers),
            ("write", Feature::Registers),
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
