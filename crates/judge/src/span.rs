//! Where and when something has happened. Excuses, failures and requirements are compared by these.

use history::{Nanos, NodeId};

/// A time on the clock of a run, with both ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Span {
    pub from: Nanos,
    pub to: Nanos,
}

impl Span {
    /// The end of something that has lasted for the rest of the run.
    pub const END: Nanos = Nanos(u64::MAX);
    pub const ALWAYS: Self = Self::since(Nanos(0));

    pub const fn at(time: Nanos) -> Self {
        Self { from: time, to: time }
    }

    pub const fn since(time: Nanos) -> Self {
        Self { from: time, to: Self::END }
    }

    pub fn contains(self, time: Nanos) -> bool {
        (self.from..=self.to).contains(&time)
    }

    pub fn overlaps(self, other: Self) -> bool {
        self.from <= other.to && other.from <= self.to
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Nodes {
    All,
    Only(NodeId),
    AllBut(Vec<NodeId>),
}

impl Nodes {
    /// `None` stands for the whole system, which only [`Self::All`] contains.
    pub fn contains(&self, node: Option<&NodeId>) -> bool {
        match self {
            Self::All => true,
            Self::Only(own) => Some(own) == node,
            Self::AllBut(others) => node.is_some_and(|node| !others.contains(node)),
        }
    }
}
