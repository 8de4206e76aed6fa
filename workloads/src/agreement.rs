//! Concurrent writes of all kinds, after which all replicas must hold the same data.
//!
//! Clients run the operations of the workloads `register`, `set` and `rw-register` in turns: plain writes, compare-and-set, new
//! keys, transactions. Each kind is checked as in its own workload. Every run compares the replicas at its end; a run of this
//! workload is only valid if *all* of them could be compared at the same log index. Lists are left out, so that systems without
//! lists can be tested too.

use crate::evidence::{CAS_MATCHED, TRANSACTION_READ, VALUE_READ};
use crate::parts::Parts;
use crate::register::Register;
use crate::rw_register::RwRegister;
use crate::set::SET;
use crate::{Feature, Properties};

pub(crate) fn agreement() -> Parts {
    let properties = Properties {
        name: "agreement",
        description: "write registers, a set and transactions; at the end all replicas hold the same data at the same log index",
        details: "Each kind of operation is checked as in its own workload. The run is valid only if \
                      the data of all nodes could be compared, so it needs at least 2 nodes.",
        needs: &[Feature::Registers, Feature::CompareAndSet, Feature::Set, Feature::Transactions],
        default_rate: 500.0,
        functions: &[("write", 50), ("cas", 50), ("add", 50), ("w", 50)],
        evidence: &[CAS_MATCHED, VALUE_READ, TRANSACTION_READ],
        readers: &["read", "r"],
        writers: &["write", "cas", "add", "w"],
        overlaps: 50,
        replicas: true,
        can_be_redrawn: true,
        ..Properties::default()
    };
    Parts::new(
        properties,
        &[(Feature::Registers, &Register), (Feature::Set, &SET), (Feature::Transactions, &RwRegister)],
    )
}
