//! The standing of a failure in a crash state. A trial records what it saw and under which circumstances, and decides nothing.

use judge::incident::{Doubt, Excuse, Standing};

/// How a failure has shown itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Proof {
    /// A line of a log, a failed assertion, or the exit of a node that had served.
    Node,
    /// A node has exited at its start. With a panic or a signal that is a bug in any case. Without, the cause may be the machine.
    Exit {
        is_bug: bool,
    },
    /// The same, and only because a write was torn that no client needs.
    Refusal {
        is_bug: bool,
    },
    /// A wrong response, or different replicas.
    Response,
    /// Data is still missing that a system may deliver late.
    Missing,
    Silence,
}

impl Proof {
    /// Whether the system has served, and with lost or wrong data.
    pub(crate) fn is_about_data(self) -> bool {
        matches!(self, Self::Response | Self::Missing)
    }

    /// Whether more time could end it.
    pub(crate) fn may_be_slow(self) -> bool {
        matches!(self, Self::Silence | Self::Missing)
    }
}

/// What matters about a trial and its description. The default has no excuse.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Circumstances {
    /// Whether no write had been acknowledged, neither before the crash nor in the trial.
    pub(crate) is_first_start: bool,
    /// `--first-start`.
    pub(crate) counts_first_start: bool,
    /// Whether only a strict disk leaves the state, and the user has not asked for one.
    pub(crate) needs_strict_disk: bool,
    /// `allow_torn_write_refusal`.
    pub(crate) allows_refusal: bool,
    /// Whether a pid in a pid file of the state was in use.
    pub(crate) was_pid_taken: bool,
    /// Whether the other nodes had not been started yet.
    pub(crate) is_bare_majority: bool,
    /// Whether the trial asks if the server has state outside its data, which would explain any failure.
    pub(crate) may_have_other_state: bool,
    /// Whether the nodes did not start or serve, after a repeated set-up had changed a file that no state sets back.
    pub(crate) may_lack_set_up: bool,
    /// Whether a wait has ended while other processes held the CPUs.
    pub(crate) was_starved: bool,
    /// Whether it is the recording, whose exits count like those of a run.
    pub(crate) is_recording: bool,
}

impl Circumstances {
    pub(crate) const LACKS_SET_UP: Standing = Standing::Doubt(Doubt::Untested);

    /// A second try can prove a failure, but never excuses one.
    pub(crate) fn standing(self, proof: Proof, was_repeated: bool) -> Standing {
        match proof {
            Proof::Exit { is_bug: false } if self.was_pid_taken => Standing::Excused(Excuse::PidTaken),
            Proof::Refusal { is_bug: false } if self.allows_refusal => Standing::Excused(Excuse::TornWrite),
            Proof::Silence | Proof::Missing if self.is_bare_majority => {
                Standing::Excused(Excuse::BareMajority)
            }
            _ if self.is_first_start && !self.counts_first_start => Standing::Excused(Excuse::FirstStart),
            _ if self.needs_strict_disk => Standing::Excused(Excuse::StrictDisk),
            _ if self.was_starved && proof.may_be_slow() => Standing::Doubt(Doubt::Starved),
            _ if self.may_have_other_state => Standing::Doubt(Doubt::Unconfirmed),
            _ if self.may_lack_set_up && !proof.is_about_data() => Self::LACKS_SET_UP,
            Proof::Exit { is_bug: false } | Proof::Refusal { is_bug: false }
                if !was_repeated && !self.is_recording =>
            {
                Standing::Doubt(Doubt::NotRepeated)
            }
            _ => Standing::Violation,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_that_does_not_recur_is_never_excused_for_that() {
        let once = |proof| Circumstances::default().standing(proof, false);

        for proof in
            [Proof::Node, Proof::Exit { is_bug: true }, Proof::Response, Proof::Missing, Proof::Silence]
        {
            assert_eq!(once(proof), Standing::Violation, "{proof:?}");
        }
        assert_eq!(once(Proof::Exit { is_bug: false }), Standing::Doubt(Doubt::NotRepeated));
    }

    #[test]
    fn file_that_a_repeated_set_up_has_changed_explains_no_lost_data() {
        let after_change = Circumstances { may_lack_set_up: true, ..Default::default() };

        for proof in
            [Proof::Node, Proof::Exit { is_bug: true }, Proof::Refusal { is_bug: false }, Proof::Silence]
        {
            assert!(after_change.standing(proof, true).is_doubt(), "{proof:?}");
        }
        for proof in [Proof::Response, Proof::Missing] {
            assert_eq!(after_change.standing(proof, false), Standing::Violation, "{proof:?}");
        }
    }

    #[test]
    fn starved_wait_is_a_doubt_even_if_it_is_repeated() {
        let starved = Circumstances { was_starved: true, ..Default::default() };

        for proof in [Proof::Silence, Proof::Missing] {
            assert_eq!(starved.standing(proof, true), Standing::Doubt(Doubt::Starved), "{proof:?}");
        }
    }

    #[test]
    fn excuse_for_one_proof_covers_no_other() {
        let lenient = Circumstances {
            allows_refusal: true,
            was_pid_taken: true,
            is_bare_majority: true,
            was_starved: true,
            ..Default::default()
        };

        for proof in
            [Proof::Node, Proof::Exit { is_bug: true }, Proof::Refusal { is_bug: true }, Proof::Response]
        {
            assert_eq!(lenient.standing(proof, false), Standing::Violation, "{proof:?}");
        }
    }
}
