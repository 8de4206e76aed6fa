//! Judges a run while it goes on: for `--fail-fast`, for the attempts of `rerun --shrink`, and during an extension.
//!
//! It only reads the files, and judges them as those of a killed run. So recording does not depend on it, and it
//! cannot take missing final reads for a loss. The verdict is made after the run as usual.

use std::num::NonZeroUsize;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use ::judge::campaign_link::CampaignLink;
use ::judge::run_health;
use anyhow::Context;
use checker::{Budget, CheckOutcome, Claim, Expect, RunOutcome, Spec, Verdict};
use history::assertions::{self, Entry, State};
use history::{RunPaths, read_run_events};
use workloads::bytes::Data;

use crate::cluster::RunCluster;
use crate::judge;
use crate::judge::RunVerdict;
use crate::judge::follow::Follow;
use crate::load::stop::{Reason, Stop};
use crate::plan::Plan;
use crate::progress::Progress;

/// The shortest pause between two checks of the whole run.
const PERIOD: Duration = Duration::from_millis(250);
/// The pause as a multiple of the time of the last check, so that the nodes keep most of the CPU.
const PAUSE_FACTOR: u32 = 3;
/// The time limit of a check that is repeated.
const REPEATED_CHECK_LIMIT: Duration = Duration::from_secs(2);

/// Keeps the thread going.
pub(super) type Watching = Arc<()>;

/// Tells whether the files of a run show a violation.
#[derive(Clone)]
pub(super) struct SoFar {
    paths: RunPaths,
    /// The only kind of anomaly that counts.
    sought_kind: Option<String>,
    /// Set if it has known entries. Their kinds do not count, unless one is sought.
    campaign: Option<CampaignLink>,
    ignores_traces: bool,
    budget: Budget,
}

struct Watcher {
    so_far: SoFar,
    /// Whether the operations are commands. They are too few to wait for the history to grow.
    runs_commands: bool,
    /// The incremental check does not see the reads with wrong bytes.
    data: Option<Arc<Data>>,
    stop: Stop,
}

/// Starts the thread, if the plan needs one. The files of the run must exist.
pub(super) fn start(
    plan: &Plan,
    paths: &RunPaths,
    cluster: &RunCluster,
    stop: &Stop,
    progress: &Progress,
) -> anyhow::Result<Watching> {
    let watching = Watching::default();
    if !plan.fails_fast() && plan.sought_kind.is_none() {
        return Ok(watching);
    }

    let time = if plan.sought_kind.is_some() { REPEATED_CHECK_LIMIT } else { Budget::default().time };
    let watcher = Watcher {
        so_far: SoFar::new(plan, paths, time),
        runs_commands: plan.claim() == checker::commands::NAME,
        data: cluster.data.get().map(|varied| varied.data.clone()),
        stop: stop.clone(),
    };

    // The incremental check knows only linearizability, and a system may claim less.
    let model = plan.workload.model().filter(|_| plan.claim() == Claim::Linearizable.name());

    // It does not name the kind of its violation, which may be known.
    let model = model.filter(|_| watcher.so_far.campaign.is_none());
    let is_wanted = Arc::downgrade(&watching);
    let progress = progress.clone();
    let watch = move || {
        // The other processors are needed for the run.
        history::threads::choose(NonZeroUsize::MIN);
        if watcher.so_far.sought_kind.is_some() {
            watcher.repeat(&is_wanted);
        } else if let Err(error) = watcher.follow(model) {
            let why = crate::print::with_causes(&error);
            progress.line("note:", &format!("the history is checked only after the run: {why}"));
        }
    };

    std::thread::Builder::new()
        .name("watcher".into())
        .spawn(watch)
        .context("cannot start the thread that checks the run")?;
    Ok(watching)
}

impl SoFar {
    fn new(plan: &Plan, paths: &RunPaths, time: Duration) -> Self {
        Self {
            paths: paths.clone(),
            sought_kind: plan.sought_kind.clone(),
            campaign: plan.labels.campaign.clone().filter(CampaignLink::has_entries),
            ignores_traces: plan.options.ignore_traces && plan.sought_kind.is_none(),
            budget: Budget { time, ..Budget::default() },
        }
    }

    /// For a load that is extended. `None` if no violation ends the extension.
    pub(super) fn for_extension(plan: &Plan, paths: &RunPaths) -> Option<Self> {
        plan.is_decided_by_violation().then(|| Self::between_steps(plan, paths))
    }

    /// For a quick check during the load. A run that expects one kind of violation needs its time until it has that.
    pub(super) fn between_steps(plan: &Plan, paths: &RunPaths) -> Self {
        let expected = match &*plan.expect {
            Expect::Violation(kind) => kind.clone(),
            Expect::Valid => None,
        };
        Self {
            sought_kind: plan.sought_kind.clone().or(expected),
            ..Self::new(plan, paths, REPEATED_CHECK_LIMIT)
        }
    }

    /// Checks in a thread of its own, which leaves the other processors to the run.
    pub(super) async fn has_violation(&self) -> bool {
        let (sender, result) = tokio::sync::oneshot::channel();
        let so_far = self.clone();
        let check = move || {
            history::threads::choose(NonZeroUsize::MIN);
            sender.send(so_far.is_violated())
        };
        std::thread::Builder::new().name("watcher".into()).spawn(check).is_ok() && result.await == Ok(true)
    }

    /// The verdict so far, which is a violation only if that is to end the run.
    fn judge(&self) -> anyhow::Result<RunVerdict> {
        let unrecorded = judge::Unrecorded { ignores_traces: self.ignores_traces, ..Default::default() };
        let (mut checked, _) = judge::run_as(&self.paths, None, &self.budget, &unrecorded)?;
        if !self.counts(&checked.verdict) {
            checked.verdict.outcome = RunOutcome::Unknown;
        }
        Ok(checked)
    }

    fn counts(&self, verdict: &Verdict) -> bool {
        let is_violated = verdict.checks.iter().any(|check| check.outcome == CheckOutcome::Violation);
        let is_sought = |kind: &String| Expect::Violation(Some(kind.clone())).is_met_by(verdict);
        let lacks_entry =
            |campaign: &CampaignLink| verdict.anomalies.iter().any(|one| !campaign.has_entry_for(&one.kind));
        let is_unknown = || self.campaign.as_ref().is_none_or(lacks_entry);

        is_violated && self.sought_kind.as_ref().map_or_else(is_unknown, is_sought)
    }

    /// A check that fails proves nothing. The verdict of the whole run reports its error.
    fn is_violated(&self) -> bool {
        self.judge().is_ok_and(|checked| checked.verdict.outcome == RunOutcome::Violation)
    }
}

impl Watcher {
    /// Judges a short run again and again.
    fn repeat(&self, is_wanted: &Weak<()>) {
        let mut pause = PERIOD;
        loop {
            std::thread::sleep(pause);
            let began = Instant::now();
            if is_wanted.strong_count() == 0 {
                return;
            }
            if self.so_far.is_violated() {
                return self.stop.request(Reason::Reproduced);
            }
            pause = PERIOD.max(began.elapsed() * PAUSE_FACTOR);
        }
    }

    /// Judges a load of any length: when its history has grown enough, and when a node has crashed, an assertion
    /// has failed or a value has wrong bytes.
    fn follow(&self, model: Option<Spec>) -> anyhow::Result<()> {
        let mut due = Instant::now();
        let mut search_failures = |_, _| {
            let began = Instant::now();
            if began >= due {
                let has_wrong_bytes = self.data.as_ref().is_some_and(|data| data.has_wrong_bytes());
                let is_suspect =
                    self.runs_commands || has_wrong_bytes || self.has_crash() || self.has_failed_assertion();
                if is_suspect && self.so_far.is_violated() {
                    self.stop.request(Reason::Violated);
                }
                due = Instant::now() + PERIOD.max(began.elapsed()) * PAUSE_FACTOR;
            }
        };

        let path = self.so_far.paths.history_plain();
        let follow = Follow {
            path: &path,
            model: &|_| Ok(model),
            budget: &self.so_far.budget,
            full_check: &|| self.so_far.judge(),
        };
        let stop = self.stop.clone();
        if follow.run(move || stop.is_load_over(), &mut search_failures)?.is_violation() {
            self.stop.request(Reason::Violated);
        }
        Ok(())
    }

    fn has_failed_assertion(&self) -> bool {
        let is_failure =
            |entry: &Entry| matches!(entry, Entry::Assertion(report) if report.state == State::Failed);
        assertions::read(&self.so_far.paths).is_ok_and(|entries| entries.iter().any(is_failure))
    }

    /// If the events cannot be read, the verdict says so.
    fn has_crash(&self) -> bool {
        read_run_events(&self.so_far.paths.nemesis()).is_ok_and(|(events, _)| run_health::has_crash(&events))
    }
}
