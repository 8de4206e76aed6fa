//! Fits the first round of a schedule into the time that generated scenarios leave.
//!
//! A fault that ends before an election tests little. So steps are left out before the others get much shorter.

use super::{Draft, Drafted, Step};
use crate::{Event, Nemesis};

/// How short faults may get before a step is left out, as a part of their length in a load without scenarios.
const LEAST_LENGTH: f64 = 0.8;

impl Draft {
    /// Leaves out steps, the last ones first, but keeps every kind of fault. `usual` is the factor for times with which
    /// the round fits into the whole load. Returns the one for `room`, in seconds.
    pub(super) fn fit_into(&mut self, room: f64, usual: f64) -> f64 {
        // A whole load has two rounds. No scenario takes the place of the second fault at an acknowledgement.
        let at_acknowledgement =
            self.faults.iter().map(|fault| &fault.nemesis).find(|kind| is_at_acked(kind));
        if let Some(nemesis) = at_acknowledgement.filter(|_| self.setting.roles.is_uniform() && usual >= 1.0)
        {
            self.lay_out(Step::Single(nemesis.clone()));
        }

        for step in (0..self.steps).rev() {
            if self.last_end * usual * LEAST_LENGTH > room && self.is_dispensable(step) {
                self.remove(step);
            }
        }
        usual.min(room / self.last_end)
    }

    fn is_dispensable(&self, step: usize) -> bool {
        let occurs_elsewhere = |fault: &Drafted| {
            self.faults.iter().any(|other| other.step != step && other.nemesis == fault.nemesis)
        };
        let mut faults = self.faults.iter().filter(|fault| fault.step == step);
        faults.all(|fault| occurs_elsewhere(fault) && !is_at_acked(&fault.nemesis))
    }

    fn remove(&mut self, step: usize) {
        let start_of = |first: usize| {
            let from_there = self.faults.iter().filter(|fault| fault.step >= first);
            from_there.map(|fault| fault.at).fold(self.time, f64::min)
        };
        let length = start_of(step + 1) - start_of(step);

        self.faults.retain(|fault| fault.step != step);
        for later in self.faults.iter_mut().filter(|fault| fault.step > step) {
            later.at -= length;
        }
        self.time -= length;

        let ends = self.faults.iter().map(|fault| fault.at + fault.duration);
        self.last_end = ends.fold(f64::MIN_POSITIVE, f64::max);
    }
}

fn is_at_acked(nemesis: &Nemesis) -> bool {
    nemesis.trigger().is_some_and(|trigger| trigger.event == Event::Acked)
}
