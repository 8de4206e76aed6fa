//! Follows the executions of a load, to tell the nemesis when a fault should begin and the run when it has seen enough.

use std::collections::BTreeMap;
use std::time::Duration;

use machine::{Answer, EventSink, FaultPeriod};
use nemesis::queue::Gate;
use tokio::sync::watch;
use tokio::time::Instant;
use workloads::commands::Commands;
use workloads::commands::end::{Cut, NoContact, Outcome};

use super::activity::{Activity, Ending, Profiles};
use crate::plan::Plan;

/// The multiples of this fraction of 2^32 are spread evenly, however many consecutive ones are taken.
const GOLDEN_RATIO: u32 = 0x9e37_79b9;
/// After so many steps, or so many successes in a row without any connection, more time would change nothing.
const ENOUGH_STEPS: u32 = 40;
const ENOUGH_SILENT: usize = 10;

#[derive(derive_more::Debug)]
pub(crate) struct Pacing {
    expects_faults: bool,
    /// Whether a failed execution leaves nothing that a longer load could change.
    is_decided_by_failure: bool,
    seed: u32,
    /// How many executions have to meet a fault.
    wanted: usize,
    #[debug(skip)]
    sink: EventSink,
    is_suspended: watch::Receiver<bool>,
    state: watch::Sender<State>,
}

#[derive(Debug)]
struct State {
    profiles: Profiles,
    /// By their workers.
    running: BTreeMap<usize, Running>,
    /// At which share of an execution the next step should begin, while it waits for that.
    wanted_share: Option<f64>,
    steps: u32,
    last_step: Instant,
    /// The last period in which an execution has judged the system.
    judged_in: FaultPeriod,
    /// Whether a failure after a heal has yet to be repeated. The next fault would excuse it, or cure its cause.
    is_in_doubt: bool,
    /// The executions that have met a fault and ended.
    met: usize,
    silent_in_a_row: usize,
    /// Whether an execution has ruled out a valid run.
    is_decided: bool,
}

#[derive(Debug)]
struct Running {
    command: String,
    began: Instant,
    period: FaultPeriod,
    steps_before: u32,
    activity: Activity,
}

impl Pacing {
    pub(super) fn new(
        commands: &Commands,
        plan: &Plan,
        sink: &EventSink,
        is_suspended: watch::Receiver<bool>,
    ) -> Self {
        let state = State {
            profiles: Profiles::new(commands.are_clients()),
            running: BTreeMap::new(),
            wanted_share: None,
            steps: 0,
            last_step: Instant::now(),
            judged_in: FaultPeriod::BeforeFaults,
            is_in_doubt: false,
            met: 0,
            silent_in_a_row: 0,
            is_decided: false,
        };
        Self {
            expects_faults: commands.expects_faults,
            wanted: plan.wanted_executions(),
            // The failure of one command of a template must not take the time from the others.
            is_decided_by_failure: plan.is_decided_by_violation() && !commands.is_template(),
            seed: plan.seed as u32,
            sink: sink.clone(),
            is_suspended,
            state: watch::Sender::new(state),
        }
    }

    /// A worker has started a driver. The two other calls for its other commands have no effect.
    pub(super) fn begin(&self, worker: usize, command: &str, period: FaultPeriod) {
        self.state.send_modify(|state| {
            let running = Running {
                command: command.to_owned(),
                began: Instant::now(),
                period,
                steps_before: state.steps,
                activity: Activity::default(),
            };
            state.running.insert(worker, running);
        });
    }

    /// `has_used` is whether a node was used since the last call.
    pub(super) fn observe(&self, worker: usize, has_used: bool) {
        self.state.send_if_modified(|state| {
            let Some(running) = state.running.get_mut(&worker) else { return false };
            let before = running.activity;
            running.activity.observe(running.began.elapsed(), has_used);

            let is_due = !*self.is_suspended.borrow() && state.is_due(worker, &before, self.expects_faults);
            if is_due {
                state.wanted_share = None;
                state.steps += 1;
                state.last_step = Instant::now();
            }
            is_due
        });
    }

    /// `is_undisturbed` is whether a failure of this execution would have counted.
    pub(super) fn end(&self, worker: usize, outcome: Outcome, is_undisturbed: bool) {
        let period = self.sink.activity().period();
        self.state.send_modify(|state| {
            let Some(running) = state.running.remove(&worker) else { return };
            let has_met_fault = running.period != period || matches!(period, FaultPeriod::Active { .. });
            let is_silent = matches!(outcome, Outcome::NoContact(NoContact::Untried) | Outcome::NoTestPassed);

            let ending = match outcome {
                Outcome::Cut(_) => Ending::Killed,
                _ if has_met_fault => Ending::UnderFaults,
                _ => Ending::Undisturbed,
            };
            state.profiles.learn(&running.command, ending, running.activity);
            state.met += usize::from(has_met_fault && !is_silent);

            if !has_met_fault {
                state.silent_in_a_row = if is_silent { state.silent_in_a_row + 1 } else { 0 };
                if outcome == Outcome::Success || is_undisturbed {
                    state.judged_in = period;
                    state.is_in_doubt = false;
                }
            }

            state.is_in_doubt |= outcome == Outcome::Doubtful;

            state.is_decided |= matches!(outcome, Outcome::Cut(Cut::Late(_)))
                || outcome == Outcome::Failure && self.is_decided_by_failure;
        });
    }

    pub(super) fn duration(&self, command: &str) -> Option<Duration> {
        self.state.borrow().profiles.duration(command)
    }

    /// Why the load should go on, as a clause.
    pub(crate) fn shortfall(&self) -> Option<String> {
        let State { met, profiles, is_in_doubt, .. } = &*self.state.borrow();
        if *is_in_doubt {
            return Some("the test has failed after a heal, and has not passed since".to_owned());
        }
        if *met < self.wanted {
            return Some(format!("only {met} of {} executions have met a fault and ended", self.wanted));
        }
        profiles.are_incomplete().then(|| "faults have ended every execution of a command so far".to_owned())
    }

    /// Whether the test has stopped using the nodes before it met any fault.
    pub(crate) fn has_only_been_silent(&self) -> bool {
        let state = self.state.borrow();
        state.met == 0 && state.silent_in_a_row > 0
    }

    /// Whether it has stopped for so long that it will hardly begin again.
    pub(super) fn is_silent(&self) -> bool {
        self.state.borrow().silent_in_a_row >= ENOUGH_SILENT
    }

    /// Whether a longer load would not change the verdict.
    pub(crate) fn is_settled(&self) -> bool {
        let is_decided = self.state.borrow().is_decided;
        is_decided || self.is_silent()
    }

    /// Whether there were many faults, or has been no moment for one in this time.
    pub(crate) fn is_exhausted(&self, patience: Duration) -> bool {
        let state = self.state.borrow();
        state.steps >= ENOUGH_STEPS || state.last_step.elapsed() > patience
    }

    async fn until(&self, is_so: impl FnMut(&State) -> bool) {
        self.state.subscribe().wait_for(is_so).await.expect("invariant: this is a sender");
    }
}

impl Gate for Pacing {
    fn next_moment<'a>(&'a self, _: &'a [history::ScheduledFault]) -> Answer<'a, ()> {
        Box::pin(async move {
            // The heal of a change of members can be postponed until the end of the load.
            let may_go_on = |state: &State| {
                let period = self.sink.activity().period();
                self.expects_faults
                    || state.judged_in == period
                    || matches!(period, FaultPeriod::Active { .. })
            };
            self.until(may_go_on).await;

            self.state.send_modify(|state| {
                let place = self.seed.wrapping_add(state.steps).wrapping_mul(GOLDEN_RATIO);
                state.wanted_share = Some(f64::from(place) / (f64::from(u32::MAX) + 1.0));
            });
            self.until(|state| state.wanted_share.is_none()).await;
        })
    }
}

impl State {
    fn is_due(&self, worker: usize, before: &Activity, expects_faults: bool) -> bool {
        let Some(share) = self.wanted_share.filter(|_| !self.is_in_doubt) else { return false };
        let own = &self.running[&worker];

        // The longest command chooses. Shorter ones are at any place of their work then.
        let length = |one: &Running| self.profiles.duration(&one.command).unwrap_or(Duration::MAX);
        if self.running.values().any(|other| length(other) > length(own)) {
            return false;
        }

        let has_survived = expects_faults && own.steps_before < self.steps;
        has_survived && self.profiles.is_working(&own.activity)
            || self.profiles.is_due(&own.command, share, before, &own.activity)
    }
}
