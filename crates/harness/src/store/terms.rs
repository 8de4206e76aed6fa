//! The entry `terms` of `run.json`: what `[status]` showed of the terms of each role.

use history::{Nanos, NodeId};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct ObservedTerms {
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) role: String,
    /// Whether the description has `raft_terms = true`.
    pub(crate) is_raft: bool,
    /// The number of responses.
    pub(crate) polls: u64,
    /// How many of them had a term.
    pub(crate) readable: u64,
    pub(crate) conflicts: Vec<TermConflict>,
}

/// Two states that contradict each other in Raft.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct TermConflict {
    pub(crate) kind: ConflictKind,
    /// The earlier one, in which the node led.
    pub(crate) led: ConfirmedTerm,
    pub(crate) later: ConfirmedTerm,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum ConflictKind {
    TwoLeaders,
    TermWentBack,
}

/// What a node reported in two consecutive polls.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ConfirmedTerm {
    pub(crate) time: Nanos,
    pub(crate) node: NodeId,
    pub(crate) term: u64,
    pub(crate) leads: bool,
}
