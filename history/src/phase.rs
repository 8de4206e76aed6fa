//! The phases of a run.

use crate::{Nanos, RunEvent};

/// A phase of a run. It writes and reads the `name` of [`RunEvent::Phase`].
///
/// A run enters its phases in this order. One that ends early leaves some of them out. Only pauses of the load repeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum RunPhase {
    /// The nodes are started.
    Start,
    /// The cluster serves requests.
    Ready,
    /// Clients send requests, and faults are injected.
    Load,
    /// The load is over. All faults are healed, and the cluster recovers.
    Heal,
    /// The final state is read.
    FinalReads,
    /// Everything is recorded.
    End,
    /// Within the load: clients send nothing, because the nodes are examined.
    Pause,
    /// The load goes on after a pause.
    Resume,
}

impl RunPhase {
    /// The event which records that this phase began.
    pub fn event(self, time: Nanos) -> RunEvent {
        RunEvent::Phase { time, name: self.stored_name().to_owned() }
    }

    /// Whether this phase begins with an event.
    pub fn begins_with(self, event: &RunEvent) -> bool {
        matches!(event, RunEvent::Phase { name, .. } if name == self.stored_name())
    }

    /// When this phase began; `None` if the run did not enter it.
    pub fn began(self, events: &[RunEvent]) -> Option<Nanos> {
        events.iter().find(|event| self.begins_with(event)).map(RunEvent::time)
    }

    fn stored_name(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Ready => "ready",
            Self::Load => "load",
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::Heal => "heal",
            Self::FinalReads => "final-reads",
            Self::End => "end",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::RunPhase::{End, FinalReads, Heal, Load, Ready, Start};
    use super::*;

    #[test]
    fn phases_have_the_names_of_stored_runs() {
        let names = ["start", "ready", "load", "heal", "final-reads", "end"];
        let event = |(time, name): (u64, &str)| RunEvent::Phase { time: Nanos(time), name: name.into() };
        let stored: Vec<RunEvent> = (0..).zip(names).map(event).collect();

        for (at, phase) in [Start, Ready, Load, Heal, FinalReads, End].into_iter().enumerate() {
            let time = Nanos(at as u64);
            assert_eq!(phase.event(time), stored[at]);
            assert_eq!(phase.began(&stored), Some(time));
            assert_eq!(phase.began(&stored[..at]), None);
        }
    }
}
