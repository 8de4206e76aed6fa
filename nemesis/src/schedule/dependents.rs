//! Keeps faults from curing the roles that only use other roles.
//!
//! A restart repairs a worker that an earlier fault has left stuck, and makes a queue hand out its jobs again. So a schedule has all
//! restarts of such roles at its beginning. Every other fault is then judged on the processes that have met it.

use history::Roles;

use super::layout::DraftedStep;
use crate::setting::Visit;
use crate::{Aim, Nemesis};

/// Whether a scheduled fault gives nodes of a [dependent](Roles::is_dependent) role a new process.
pub fn restarts_dependent(kind: &str, selector: &str, roles: &Roles) -> bool {
    if roles.is_uniform() {
        return false;
    }
    let Some(nemesis) = kind.parse().ok().filter(|nemesis: &Nemesis| nemesis.kind().restarts_nodes()) else {
        return false;
    };

    let aim = match Visit::split(selector).1 {
        Some(Visit::Role(name)) => Some(Aim::Nodes(name)),
        _ => nemesis.aim().cloned(),
    };
    aim.and_then(|aim| aim.role(roles)).is_some_and(|role| roles.is_dependent(role))
}

impl DraftedStep {
    pub(super) fn restarts_dependent(&self, roles: &Roles) -> bool {
        self.faults.iter().any(|fault| restarts_dependent(&fault.kind, &fault.selector, roles))
    }
}
