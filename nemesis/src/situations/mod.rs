//! The family of generated scenarios.
//!
//! Random faults often heal before a wrong step does harm. A bug needs a *situation*, and then its *exposure*: the
//! affected node leads or is needed for the majority, and is asked about the affected data. Each situation is a function
//! that prints scenarios, its *cases*: one for each combination of its choices.
//!
//! Guarantees: the family is a pure function of the faults and the setting of a run, without its seed. Cases use only
//! what these faults do, and obey the quorum option. Nothing here knows a system or a bug.

mod elections;
mod lives;
mod means;
#[cfg(test)]
mod tests;
mod walk;

pub(crate) use walk::Walk;
pub use walk::{POSITIONS, usual_duration};

use self::means::Means;
use crate::quorum::minority;
use crate::scenario::Script;
use crate::schedule::{Quorum, Setting};
use crate::{Kind, Nemesis};

pub struct Situation {
    pub name: &'static str,
    pub summary: &'static str,
    scripts: fn(&Means) -> Cases,
}

/// Scripts in one line each.
type Cases = Result<Vec<String>, Obstacle>;

/// Why a run has no case of a situation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Obstacle {
    /// The run does not have this kind of fault.
    Fault(Kind),
    /// It needs so many nodes.
    TooFewNodes(usize),
    /// Scripts can name at most so many.
    TooManyNodes(usize),
    /// The system does not report its leader.
    Leader,
    /// The nodes that serve clients do not form a majority among themselves.
    Role,
    /// Every case would break the quorum.
    Quorum,
}

/// In the order of reports. The names of those that change members begin with `member-`.
pub const ALL: &[Situation] = &[
    elections::RIVALS,
    elections::MOVED_MAJORITY,
    elections::DEPOSED_LEADER,
    elections::SLOW_TAKEOVER,
    elections::UNCOMMITTED_TAIL,
    elections::STALE_CANDIDATE,
    elections::UNKNOWN_OUTCOME,
    lives::BEHIND,
    lives::LATE_RESTART,
    lives::MAINTENANCE,
    lives::HANDOVER,
    lives::MEMBER_REPLACED,
    lives::MEMBER_CHANGE_CUT,
];

impl Situation {
    /// Its cases in a run with these faults: at least one.
    ///
    /// # Errors
    /// Why there is none.
    pub fn cases(&self, faults: &[Nemesis], setting: &Setting) -> Cases {
        let texts = (self.scripts)(&Means::of(faults, setting))?;
        let parse =
            |text: &String| Script::parse(self.name, text).expect("invariant: cases are valid scripts");
        let mut scripts: Vec<Script> = texts.iter().map(parse).collect();

        let breaks_quorum = |script: &Script| script.harms(setting.nodes) > minority(setting.nodes);
        match setting.timing.quorum {
            Quorum::Never => scripts.retain(|script| setting.allows_script(script)),
            Quorum::Break if scripts.iter().any(breaks_quorum) => scripts.retain(breaks_quorum),
            _ => {}
        }

        // Choices that differ in a large cluster can be the same in a small one.
        let cases = internal::lists::distinct(scripts.iter().map(Script::one_line));
        if cases.is_empty() { Err(Obstacle::Quorum) } else { Ok(cases) }
    }
}

/// Every script that consists of one choice from each list, in this order.
fn product(parts: &[&[String]]) -> Vec<String> {
    let mut scripts = vec![String::new()];
    for choices in parts {
        let continued =
            |script: &String| Vec::from_iter(choices.iter().map(|steps| format!("{script}; {steps}")));
        scripts = scripts.iter().flat_map(continued).collect();
    }
    scripts
}
