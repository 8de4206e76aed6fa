//! Which cases a run gets, and when.
//!
//! All cases form one cycle, in which those of each situation are spread evenly. The seed gives the position of a run,
//! and the next seed goes on where it ends. So no case is repeated before all others have been planned.
//!
//! Spare cases replace those that end early, or that need a leader which the run does not find. Most runs do not need
//! them, so they have a walk of their own, which begins half a cycle away.

use std::ops::Range;
use std::time::Duration;

use history::{Roles, ScheduledFault};
use internal::lists::Order;
use internal::situations::PREFIX;
use machine::SeededRng;

use super::{ALL, may_lack_leader};
use crate::Nemesis;
use crate::setting::{CaseQuota, Setting};

/// The position of a run is its seed modulo this, so that a campaign can choose it and still draw its seeds.
pub const POSITIONS: u64 = 100_000;

/// The usual duration of a case: its elections, and its restarts, requests and probes.
const USUAL_UNITS: u32 = 5;
const USUAL_TIME: Duration = Duration::from_millis(350);
/// So many cases are tried at most for each one that has to be completed.
pub(crate) const ATTEMPTS: usize = 3;
/// One case in so many needs no leader, at least. The others are dropped if the run finds none.
const CASES_PER_LEADERLESS: usize = 5;

/// What a case is taken to need before the system was seen. A single node holds no elections.
pub fn usual_duration(election_timeout: Duration, roles: &Roles) -> Duration {
    let may_elect = roles.all().iter().any(|role| role.nodes.len() > 1);
    election_timeout * if may_elect { USUAL_UNITS } else { 1 } + USUAL_TIME
}

/// The cases that a run can have.
///
/// They come after the random faults, which leave old terms, snapshots and long logs behind. So a slow case cannot take
/// the time of those.
pub(crate) struct Walk<'a> {
    cycle: Vec<(&'static str, String)>,
    setting: &'a Setting,
    quota: CaseQuota,
}

impl<'a> Walk<'a> {
    /// `None` if no case is demanded, or none is possible.
    pub(crate) fn new(faults: &[Nemesis], setting: &'a Setting, quota: CaseQuota) -> Option<Self> {
        let is_demanded = quota.case_share > 0 || quota.min_cases > 0;
        let mut cycle = is_demanded.then(|| cycle(faults, setting))?;
        cycle.retain(|(name, _)| quota.only.is_none_or(|only| only == *name));
        (!cycle.is_empty()).then_some(Self { cycle, setting, quota })
    }

    /// The start of their share of the load, of which so many seconds are not shared. In seconds.
    pub(crate) fn start_after(&self, reserved: f64) -> f64 {
        let load = self.setting.time_limit.as_secs_f64();
        load - (load - reserved).max(0.0) * f64::from(self.quota.case_share) / 100.0
    }

    /// The cases from `start` to the end of the load; none if there is no time for one. Cases with the same times share
    /// them as their *window*.
    pub(crate) fn cases(&self, start: Duration) -> Vec<ScheduledFault> {
        let Setting { time_limit, election_timeout, seed, ref roles, .. } = *self.setting;
        let usual = usual_duration(election_timeout, roles);
        let windows = windows(start..time_limit, self.setting);

        let mut slots = Vec::new();
        for window in &windows {
            let fitting = (window.end - window.start).div_duration_f64(usual) as usize;
            slots.extend(std::iter::repeat_n(window, fitting));
        }

        // Those that have to be completed may outlast the last window.
        let least = self.quota.min_cases as usize;
        let regular = slots.len().max(least);
        let per_tried = if may_lack_leader(self.setting) { CASES_PER_LEADERLESS } else { 1 };
        let spare = regular.max(least * ATTEMPTS) * per_tried - regular;
        let slots = slots.into_iter().chain(windows.last().into_iter().cycle());

        let walk = |offset: usize, count: usize| {
            let first = (offset + (seed % POSITIONS) as usize * count) % self.cycle.len();
            self.cycle.iter().cycle().skip(first).take(count)
        };
        let cases = walk(0, regular).chain(walk(self.cycle.len() / 2, spare));

        let mut rng = SeededRng::new(!seed);
        let scheduled = cases.zip(slots).map(|((name, script), window)| ScheduledFault {
            at: window.start.into(),
            duration: (window.end - window.start).into(),
            kind: format!("{PREFIX}{name}"),
            selector: script.clone(),
            seed: rng.seed(),
        });
        scheduled.collect()
    }
}

/// The parts of a time that are not to be free of faults.
fn windows(time: Range<Duration>, setting: &Setting) -> Vec<Range<Duration>> {
    let Some(quiet) = setting.timing.quiet else { return vec![time] };
    let active = quiet.period - quiet.quiet;
    if active < usual_duration(setting.election_timeout, &setting.roles) {
        return Vec::new();
    }

    let starts = (0..).map(|period| quiet.period * period).take_while(|start| *start < time.end);
    let parts = starts.map(|start| start.max(time.start)..(start + active).min(time.end));
    parts.filter(|part| !part.is_empty()).collect()
}

/// All cases, with the names of their situations.
pub(super) fn cycle(faults: &[Nemesis], setting: &Setting) -> Vec<(&'static str, String)> {
    let mut placed = Vec::new();
    for (number, situation) in (0..).zip(ALL) {
        // Neighbours in the product differ in one choice only.
        let cases = SeededRng::new(number).shuffled(&situation.cases(faults, setting).unwrap_or_default());
        let offset = number as f64 / ALL.len() as f64;
        let count = cases.len() as f64;

        let place =
            |(index, case): (usize, String)| ((index as f64 + offset) / count, (situation.name, case));
        placed.extend(cases.into_iter().enumerate().map(place));
    }
    placed.order_by(|(one, _), (other, _)| one.total_cmp(other));
    placed.into_iter().map(|(_, case)| case).collect()
}
