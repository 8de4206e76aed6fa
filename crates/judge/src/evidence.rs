//! What a run has recorded. The judge only reads it.

use std::sync::LazyLock;

use history::{Caveat, History, Nanos, Roles, RunEntry, RunEvent, RunInfo, RunPhase};

use crate::Span;

#[derive(Debug, Clone, Copy)]
pub struct Evidence<'a> {
    /// Its nodes are those that serve clients.
    pub info: &'a RunInfo,
    pub roles: &'a Roles,
    pub history: &'a History,
    pub events: &'a [RunEvent],
    /// The circumstances of exits and errors among the events.
    pub entries: &'a [RunEntry],
    pub caveats: &'a [Caveat],
}

impl<'a> Evidence<'a> {
    /// That of a run without roles and caveats.
    pub fn new(info: &'a RunInfo, history: &'a History, events: &'a [RunEvent]) -> Self {
        static NO_ROLES: LazyLock<Roles> = LazyLock::new(Roles::default);
        Self { info, roles: &NO_ROLES, history, events, entries: &[], caveats: &[] }
    }

    /// When a phase began. One that never did lies beyond everything that has happened.
    pub(crate) fn began(&self, phase: RunPhase) -> Nanos {
        phase.began(self.events).unwrap_or(Span::END)
    }

    /// A load that has not ended lasts until the last event.
    pub(crate) fn load(&self) -> Span {
        let from = RunPhase::Load.began(self.events).unwrap_or_default();
        let last = || self.events.iter().map(RunEvent::time).max();
        Span { from, to: RunPhase::Heal.began(self.events).or_else(last).unwrap_or_default().max(from) }
    }

    /// From the final reads on.
    pub(crate) fn closing(&self) -> Span {
        Span::since(self.began(RunPhase::FinalReads))
    }

    pub(crate) fn was_interrupted(&self) -> bool {
        self.events.iter().any(|event| matches!(event, RunEvent::Interrupted { .. }))
    }

    /// Whether it was interrupted or killed, or is still going on.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.was_interrupted() || RunPhase::End.began(self.events).is_none()
    }
}
