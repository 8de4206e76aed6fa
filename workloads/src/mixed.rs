//! Registers, a set, transactions and repeated writes in one run, because each of them shows other errors.
//!
//! Clients perform the operations of other workloads in turns, as far as the target offers what they need, and each kind is
//! checked as in its own workload.

use crate::evidence::{CAS_MATCHED, TRANSACTION_READ, VALUE_READ};
use crate::exactly_once::EXACTLY_ONCE;
use crate::list_append::LIST_APPEND;
use crate::parts::Parts;
use crate::register::Register;
use crate::rw_register::RwRegister;
use crate::set::SET;
use crate::{Feature, Properties};

pub(crate) fn mixed() -> Parts {
    Parts {
        properties: Properties {
            name: "mixed",
            description: "registers, a set, transactions and repeated writes in one run; each checked as in its own workload",
            details: "This is the default. Clients run the operations of `register`, `set`, `list-append` \
                      or `rw-register`, and `exactly-once` in turn, as far as the target offers them. \
                      Transactions with an isolation level, as in PostgreSQL, are left out.",
            needs: &[Feature::Registers, Feature::Set],
            optional: &[
                ("cas", Feature::CompareAndSet),
                ("cas", Feature::Creates),
                ("delete", Feature::Deletes),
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
        },
        choices: &[
            &[&Register, &LIST_APPEND, &SET, &EXACTLY_ONCE],
            &[&Register, &LIST_APPEND, &SET],
            &[&Register, &RwRegister, &SET],
            &[&Register, &SET],
        ],
        claim: None,
    }
}
