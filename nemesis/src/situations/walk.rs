//! Which cases a run gets, and when.
//!
//! All cases form one cycle, in which those of each situation are spread evenly. The seed gives the position of a run,
//! and the next seed goes on where it ends. So no case is repeated before all others have been planned.

use std::ops::Range;
use std::time::Duration;

use history::ScheduledFault;
use internal::situations::PREFIX;

use super::ALL;
use crate::Nemesis;
use crate::rng::SeededRng;
use crate::schedule::{self, Setting};

/// The position of a run is its seed modulo this, so that a campaign can choose it and still draw its seeds.
pub const POSITIONS: u64 = 100_000;

/// The usual duration of a case: its elections, and its restarts, requests and probes.
const USUAL_UNITS: u32 = 5;
const USUAL_TIME: Duration = Duration::from_millis(350);

/// `nodes` are those of the main role. A single one holds no elections.
pub(crate) fn usual_duration(election_timeout: Duration, nodes: usize) -> Duration {
    let units = if nodes == 1 { 1 } else { USUAL_UNITS };
    election_timeout * units + USUAL_TIME
}

/// A schedule with cases in the last `percent` of the load; `None` if there is no case, or no time for one.
///
/// The random faults come first. They leave old terms, snapshots and long logs behind, and a slow case cannot take
/// their time.
pub fn plan(faults: &[Nemesis], setting: &Setting, percent: u32) -> Option<Vec<ScheduledFault>> {
    let start = setting.time_limit - setting.time_limit * percent / 100;
    let usual = usual_duration(setting.election_timeout, setting.nodes);

    let mut slots = Vec::new();
    for window in windows(start..setting.time_limit, setting) {
        let fitting = (window.end - window.start).div_duration_f64(usual) as usize;
        slots.extend(std::iter::repeat_n(window, fitting));
    }
    let random_end = slots.first()?.start;

    let cycle = cycle(faults, setting);
    let first = ((setting.seed % POSITIONS) as usize * slots.len()).checked_rem(cycle.len())?;
    let cases = cycle.iter().cycle().skip(first);

    let mut rng = SeededRng::new(!setting.seed);
    let mut planned = schedule::plan_before(faults, setting, random_end);
    planned.extend(slots.into_iter().zip(cases).map(|(window, (name, script))| ScheduledFault {
        at: window.start.into(),
        duration: (window.end - window.start).into(),
        kind: format!("{PREFIX}{name}"),
        selector: script.clone(),
        seed: rng.seed(),
    }));
    Some(planned)
}

/// The parts of a time that are not to be free of faults.
fn windows(time: Range<Duration>, setting: &Setting) -> Vec<Range<Duration>> {
    let Some(quiet) = setting.timing.quiet else { return vec![time] };
    let active = quiet.period - quiet.quiet;
    if active < usual_duration(setting.election_timeout, setting.nodes) {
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
    placed.sort_by(|(one, _), (other, _)| one.total_cmp(other));
    placed.into_iter().map(|(_, case)| case).collect()
}
