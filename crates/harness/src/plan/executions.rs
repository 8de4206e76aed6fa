//! How long a load of commands lasts. Its faults wait for executions, so that depends on the duration of the test.

use std::time::Duration;

use nemesis::{ForCommands, Kind, Nemesis};

use super::Plan;

/// The load is extended until so many executions have met a fault.
const WANTED_EXECUTIONS: usize = 3;
/// The faults that shakedown chose extend it only to this length.
pub(crate) const TIME_FOR_CHOSEN_FAULTS: Duration = Duration::from_secs(120);
/// A fault of replies meets few of the requests of a test, so it should take effect so often in that time.
pub(crate) const WANTED_REPLY_FAULTS: usize = 4;
/// The default extension of a load without a typed limit, as a multiple of the time limit of a command.
const EXTENSION_TIMEOUTS: u32 = 2 * WANTED_EXECUTIONS as u32;
const EXTENSION_LIMIT: Duration = Duration::from_hours(24);
/// The usual length of a fault, in election timeouts.
const FAULT_UNITS: u32 = 3;

impl Plan {
    /// Whether executions choose the moments of the faults. An interval is then only the least time, but
    /// fault-free periods need the clock.
    pub(crate) fn is_paced_by_commands(&self) -> bool {
        let has_commands = self.commands.as_ref().is_some_and(|commands| !commands.only_waits);
        has_commands && !self.nemesis.is_empty() && self.fault_timing().quiet.is_none()
    }

    /// How many executions have to meet a fault. An upgrade without other faults comes only once.
    pub(crate) fn wanted_executions(&self) -> usize {
        if self.upgrades_once() && self.drawn_faults().is_empty() { 1 } else { WANTED_EXECUTIONS }
    }

    pub(super) fn extension_for_commands(&self) -> Duration {
        let commands = self.commands.as_ref().filter(|_| self.is_paced_by_commands());
        commands.map_or(Duration::ZERO, |commands| {
            commands.timeout().saturating_mul(EXTENSION_TIMEOUTS).min(EXTENSION_LIMIT)
        })
    }

    /// The faults of replies that shakedown chose and repeats. The usual extension of a typed limit is not spent on that.
    pub(crate) fn repeated_faults(&self) -> Vec<String> {
        let has_time = self.is_paced_by_commands() && self.extension() > self.time_limit();
        let expects_faults = self.commands.as_ref().is_some_and(|commands| commands.expects_faults);

        let is_useful = |kind: Kind| match kind.for_commands() {
            ForCommands::Repeated => true,
            ForCommands::RepeatedIfExpected => expects_faults,
            ForCommands::Nothing | ForCommands::Default => false,
        };
        let useful = self.nemesis.iter().filter(|fault| has_time && is_useful(fault.kind()));
        useful.map(Nemesis::to_string).filter(|name| self.chosen_faults.contains(name)).collect()
    }

    /// The time from one fault to the next. An ordinary test has an execution without faults between them.
    fn time_for_each_fault(&self, test: Duration) -> Duration {
        let is_ordinary = self.commands.as_ref().is_some_and(|commands| !commands.expects_faults);
        self.target.election_timeout() * FAULT_UNITS + if is_ordinary { 2 * test } else { test }
    }

    /// The time for each kind, the repeats and the outages.
    fn time_for_every_fault(&self, test: Duration) -> Duration {
        let faults = self.nemesis.len() + self.repeated_faults().len() * WANTED_REPLY_FAULTS;
        let outages: Duration = self.nemesis.iter().filter_map(Nemesis::length).sum();
        self.time_for_each_fault(test) * faults as u32 + outages
    }

    /// An estimate for a test of this duration.
    pub(crate) fn expected_load(&self, test: Duration) -> Duration {
        let time_for = |faults: usize| self.time_for_each_fault(test) * faults as u32;
        let named = self.nemesis.len().saturating_sub(self.chosen_faults.len());

        let for_all = self.time_for_every_fault(test).min(TIME_FOR_CHOSEN_FAULTS);
        let needed = time_for(named.max(self.wanted_executions())).max(for_all);
        Duration::from_secs(needed.as_secs()).clamp(self.load_time(), self.load_time() + self.extension())
    }

    /// Keeps maintenance operations from using up the few executions of a slow test, unless the user has named them.
    pub(crate) fn fit_to_test(&mut self, test: Duration) {
        if self.time_for_every_fault(test) <= TIME_FOR_CHOSEN_FAULTS.max(self.time_limit()) {
            return;
        }

        let is_kept =
            |name: &String| Kind::find(name) != Some(Kind::Operation) || !self.chosen_faults.contains(name);
        self.schedule.retain(|fault| is_kept(&fault.kind));
        self.nemesis.retain(|fault| is_kept(&fault.to_string()));
    }

    /// What the user reads about the length of the load. `test` is the duration of the first execution, if there was one.
    pub fn pacing_note(&self, test: Option<Duration>) -> Option<String> {
        let least = self.load_time().as_secs_f64();
        let most = (self.load_time() + self.extension()).as_secs_f64();
        let goal = match self.wanted_executions() {
            1 => "the upgrade is over".to_owned(),
            wanted => format!("{wanted} executions have met a fault"),
        };
        let rule = format!("until {goal}; at least {least} s, at most {most} s (--extend)");

        self.is_paced_by_commands().then(|| match test {
            Some(test) => format!(
                "the test takes {:.1} s, so the load lasts about {} s: {rule}",
                test.as_secs_f64(),
                self.expected_load(test).as_secs_f64()
            ),
            None => format!("the load lasts {rule}"),
        })
    }
}
