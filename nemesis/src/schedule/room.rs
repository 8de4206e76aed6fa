//! Fits the first round of a schedule into the time that generated scenarios leave.
//!
//! A fault that ends before an election tests little. So steps are left out before the others get much shorter.

use super::{Draft, Drafted, Step};
use crate::{Event, Kind, Nemesis};

/// How short faults may get before a step is left out, as a part of their length in a load without scenarios.
const LEAST_LENGTH: f64 = 0.8;
/// A round with more steps is *crowded*, as with `--nemesis all`: even one fault of each kind may not fit.
const MOST_STEPS: usize = 30;
/// The most that the steps which cannot be shortened get of a crowded round.
const TIMED_SHARE: f64 = 1.0 / 3.0;

impl Draft {
    /// Leaves out steps, the last or longest first, but keeps every kind of fault. `usual` is the factor for times with which
    /// the round fits into the whole load. Returns the one for `room`, in seconds.
    pub(super) fn fit_into(&mut self, room: f64, usual: f64) -> f64 {
        let is_uniform = self.setting.roles.is_uniform();
        let is_crowded = is_uniform && self.steps > MOST_STEPS;
        let usual = if is_crowded { 1.0 } else { usual };

        // A whole load has two rounds. No scenario takes the place of the second fault at an acknowledgement.
        let at_acknowledgement =
            self.faults.iter().map(|fault| &fault.nemesis).find(|kind| is_at_acked(kind));
        if let Some(nemesis) = at_acknowledgement.filter(|_| is_uniform && usual >= 1.0) {
            self.lay_out(Step::Single(nemesis.clone()));
        }

        let mut steps = Vec::from_iter((0..self.steps).rev());
        if is_crowded {
            steps.sort_by(|one, other| self.length_of(*other).total_cmp(&self.length_of(*one)));
        }
        for step in steps {
            if self.last_end * usual * LEAST_LENGTH > room && self.is_dispensable(step) {
                self.resize(step, 0.0);
            }
        }

        if is_crowded {
            self.spare_timed_steps(room);
        }
        usual.min(room / self.last_end)
    }

    /// Lengthens the steps that need their time by as much as the whole round will be shortened: the search for an early
    /// acknowledgement, and the elections without clients.
    fn spare_timed_steps(&mut self, room: f64) {
        let is_timed = |fault: &&Drafted| is_at_acked(&fault.nemesis) || fault.nemesis.kind() == Kind::Idle;
        let steps = internal::lists::distinct(self.faults.iter().filter(is_timed).map(|fault| fault.step));
        let length: f64 = steps.iter().map(|step| self.length_of(*step)).sum();

        let granted = length.min(room * TIMED_SHARE);
        let of_others = (room - granted) / (self.time - length);
        for step in steps {
            self.resize(step, (granted / length / of_others).max(1.0));
        }
    }

    fn is_dispensable(&self, step: usize) -> bool {
        let occurs_elsewhere = |fault: &Drafted| {
            self.faults.iter().any(|other| other.step != step && other.nemesis == fault.nemesis)
        };
        let mut faults = self.faults.iter().filter(|fault| fault.step == step);
        faults.all(|fault| occurs_elsewhere(fault) && !is_at_acked(&fault.nemesis))
    }

    fn start_of(&self, step: usize) -> f64 {
        let from_there = self.faults.iter().filter(|fault| fault.step >= step);
        from_there.map(|fault| fault.at).fold(self.time, f64::min)
    }

    /// With the gap after it.
    fn length_of(&self, step: usize) -> f64 {
        self.start_of(step + 1) - self.start_of(step)
    }

    /// Multiplies the times of a step, and moves the later ones. The factor 0 removes it.
    fn resize(&mut self, step: usize, factor: f64) {
        let start = self.start_of(step);
        let growth = self.length_of(step) * (factor - 1.0);

        self.faults.retain(|fault| fault.step != step || factor > 0.0);
        for fault in &mut self.faults {
            if fault.step == step {
                fault.at = start + (fault.at - start) * factor;
                fault.duration *= factor;
            } else if fault.step > step {
                fault.at += growth;
            }
        }
        self.time += growth;

        let ends = self.faults.iter().map(|fault| fault.at + fault.duration);
        self.last_end = ends.fold(f64::MIN_POSITIVE, f64::max);
    }
}

fn is_at_acked(nemesis: &Nemesis) -> bool {
    nemesis.trigger().is_some_and(|trigger| trigger.event == Event::Acked)
}
