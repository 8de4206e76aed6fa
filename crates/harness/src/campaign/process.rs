//! One run of a campaign as a process, from its start to its stored result.
//!
//! The runs end with this process, however it ends: the kernel kills them (`PR_SET_PDEATHSIG`), and their guardians kill the
//! nodes. The signal is sent when the *thread* that started a process ends, so each thread waits for its run.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::RwLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;
use campaign::{PlanHeader, PlannedRun, RunResult, Status};
use checker::Expect;
use judge::campaign_link::CampaignLink;
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};
use tokio::sync::watch;

use super::directory::Directory;
use super::jobs::{self, Admission};
use super::lines::{how, run_line, word};
use super::runner::target;
use super::schedule::{End, Ended, Terms};
use super::stand_ins::Originals;
use super::{baseline, collect, killed, timing};
use crate::cluster::lock::ClusterAddresses;
use crate::perform::private_values::PrivateValues;
use crate::perform::private_values::environment::{Environment, Passed};
use crate::progress::Progress;
use crate::recorder::machine::FreeSpace;
use crate::store::SweepOptions;
use crate::{exit, files};

/// How often a running process is looked at.
const POLL: Duration = Duration::from_millis(50);
/// How long an interrupted run may take to heal, check and report.
const GRACE: Duration = Duration::from_secs(90);

/// What the threads of all runs share.
pub(super) struct Work<'a> {
    pub(super) directory: &'a Directory,
    pub(super) admission: Admission,
    pub(super) deadline: Option<Instant>,
    pub(super) interrupted: watch::Receiver<bool>,
    pub(super) has_failed_fast: AtomicBool,
    /// Held for writing by a run that needs the machine for itself.
    pub(super) gate: RwLock<()>,
    /// By target.
    pub(super) clusters: BTreeMap<Vec<String>, ClusterAddresses>,
    /// What was left when the disk was found full.
    pub(super) full_disk: Mutex<Option<FreeSpace>>,
    /// Why the campaign cannot go on.
    pub(super) failed: Mutex<Option<anyhow::Error>>,
    pub(super) progress: Progress,
}

impl Work<'_> {
    pub(super) fn carry_out(&self, run: PlannedRun, terms: &Terms) -> Ended {
        let is_alone = timing::runs_alone(&run);
        let _alone = is_alone.then(|| self.gate.write());
        let _beside_others = (!is_alone).then(|| self.gate.read());

        let began = Instant::now();
        let end = self.perform(&run, terms).unwrap_or_else(|error| {
            self.failed.lock().get_or_insert(error);
            End::Abandoned
        });
        Ended { run, taken: began.elapsed(), end }
    }

    pub(super) fn cluster(&self, run: &PlannedRun) -> &ClusterAddresses {
        &self.clusters[&target(run)]
    }

    /// How much time is left after the end of a run that starts at present.
    fn spare(&self, run: &PlannedRun, overhead: Duration) -> Option<Duration> {
        let needed = timing::reserved(run) + overhead;
        self.time_left().map_or(Some(Duration::MAX), |left| left.checked_sub(needed))
    }

    fn time_left(&self) -> Option<Duration> {
        self.deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()))
    }

    fn perform(&self, run: &PlannedRun, terms: &Terms) -> anyhow::Result<End> {
        let campaign = &self.directory.path;
        let is_decided = |result: &RunResult| is_decided(&self.directory.plan.header, run, result);

        // A kill may have come between the end of the run and its line, or after the run had seen a failure.
        killed::complete(&self.directory.store(run))?;
        if let Some(result) =
            collect::result(campaign, &self.directory.plan.header, run, None).filter(is_decided)
        {
            return self.store(run, result, false);
        }

        // The run takes the lock itself. Waiting for it here shows the wait, and keeps it out of the run's time.
        let spare = || self.spare(run, terms.overhead).filter(|_| !*self.interrupted.borrow());
        drop(self.cluster(run).lock(&self.progress, &|| spare().is_none())?);

        collect::clear(&self.directory.store(run));
        let Some(spare) = spare().filter(|_| self.has_space()) else { return Ok(End::Postponed) };

        let began = Instant::now();
        let child = self.start(run, spare, terms)?;
        self.admission.watch(run, child.id(), self.directory.store(run));
        let (status, was_stopped) = self.wait(run, child)?;
        let elapsed = began.elapsed();
        let was_killed = status.signal().is_some();
        // A shortage may end a run before it has judged what it recorded.
        if was_stopped || was_killed || status.code() == Some(exit::INFRASTRUCTURE.into()) {
            killed::complete(&self.directory.store(run))?;
        }

        // Unless it had seen a failure, a run that was killed from outside is a failure of the test.
        let result = collect::result(campaign, &self.directory.plan.header, run, Some(elapsed));
        let result = result.filter(|result| was_stopped || !was_killed || is_decided(result));
        let result = result.or_else(|| self.unstored_violation(run, status, elapsed));
        if !result.as_ref().is_some_and(is_decided) && self.lacked_space(run, result.is_some()) {
            return Ok(End::Abandoned);
        }

        let is_whole = !was_stopped && result.is_some();
        let can_be_cut_off =
            (run.step.is_some() || run.purpose.is_some()) && self.directory.plan.header.is_open_ended();
        let result = match result {
            Some(result) if was_stopped && is_decided(&result) => result,
            // It may have seen anything, so its files are kept.
            None if status.signal() == Some(Signal::KILL.as_raw()) => {
                collect::broken(campaign, run, elapsed, &how(status))
            }
            _ if was_stopped && self.is_over() && can_be_cut_off => {
                collect::cut_off(result.unwrap_or_else(|| collect::broken(campaign, run, elapsed, "")))
            }
            _ if was_stopped => {
                collect::clear(&self.directory.store(run));
                return Ok(End::Postponed);
            }
            Some(mut result) => {
                // The answer can then tell whether a longer budget would help.
                let is_low =
                    Status::of(&self.directory.plan.header, run, Some(&result)) == Status::LowCoverage;
                if let Some(coverage) = result.coverage.as_mut().filter(|_| is_low) {
                    coverage.is_cut_off = timing::has_used_up(run, spare, elapsed);
                }
                result
            }
            None => collect::broken(campaign, run, elapsed, &how(status)),
        };
        self.store(run, result, is_whole)
    }

    fn is_over(&self) -> bool {
        self.deadline.is_some_and(|deadline| Instant::now() >= deadline)
    }

    /// A run that has found a violation and could not store its report must not be forgotten or repeated.
    fn unstored_violation(
        &self,
        run: &PlannedRun,
        status: ExitStatus,
        elapsed: Duration,
    ) -> Option<RunResult> {
        let expects_valid = matches!(run.expect.parse(), Ok(Expect::Valid));
        let is_violation = expects_valid && status.code() == Some(exit::VIOLATION.into());
        is_violation.then(|| collect::unstored_violation(&self.directory.path, run, elapsed))
    }

    /// Whether another run can start. If not, the campaign stops.
    fn has_space(&self) -> bool {
        let free = FreeSpace::of(&self.directory.path);
        if free.is_full() {
            *self.full_disk.lock() = Some(free);
        }
        !free.is_full()
    }

    /// Whether a run has failed for lack of disk space. It gets no result, so that the same command repeats it.
    fn lacked_space(&self, run: &PlannedRun, has_result: bool) -> bool {
        let store = self.directory.store(run);
        let free = FreeSpace::of(&self.directory.path);
        let lacked_space = collect::lacked_space(&store) || free.is_full() && !has_result;
        if !lacked_space {
            return false;
        }

        // If the run itself has filled the disk, the others can go on without its files.
        if free.is_full() {
            collect::clear(&store);
        }
        let reason = "the disk had too little space; free some, and the same command repeats the run";
        self.progress.line(word(Status::NotRun), &run_line(&self.directory.plan.header, run, reason));
        true
    }

    fn start(&self, run: &PlannedRun, spare: Duration, terms: &Terms) -> anyhow::Result<Child> {
        let store = self.directory.store(run);
        files::create_folder(&store)?;
        let output = File::create(store.join("output.log")).context("cannot create the log of a run")?;
        let mut command = Command::new(files::this_executable()?);
        command.args(["planned-run", "--parent", &std::process::id().to_string()]);
        let header = &self.directory.plan.header;
        let about = header.about.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        let about = about.chain(run.on_baseline.then_some(crate::plan::about::ON_BASELINE));
        let about = about.map(|(key, value)| format!("--about={key}={value}"));
        let (whole_kinds, narrowed): (Vec<_>, Vec<_>) =
            header.known_in(&run.cell).partition(|known| known.title.is_none() && known.name.is_none());

        // Outside explorations, a crash test has got the time that it needs.
        let time_left = self.time_left().filter(|_| run.step.is_some() || run.sweep.is_none());
        let link = CampaignLink {
            name: header.campaign.clone(),
            // From `runs/0017-…/RUN/report.html`.
            page: "../../../index.html".to_owned(),
            started: header.past.started.get(&run.cell.target).cloned(),
            known: whole_kinds.iter().map(|known| known.anomaly_kind().to_owned()).collect(),
            partly_known: internal::lists::distinct(
                narrowed.iter().map(|known| known.anomaly_kind().to_owned()),
            ),
            explores: run.step.is_some(),
            has_chosen_data: run.step.as_ref().is_some_and(|step| step.has_chosen_data()),
            measures_speed: baseline::measures_speed(run),
            time_left_ms: time_left.map(|left| left.as_millis() as u64),
            share_left_ms: terms.share.map(|left| left.as_millis() as u64),
            site_hits: terms.site_hits.clone(),
            site_aims: terms.site_aims.clone(),
        };
        let link = serde_json::to_string(&link).context("cannot name the campaign")?;
        command.args(timing::arguments_within(run, spare)).args(about).arg(format!("--campaign={link}"));
        command.arg("--out").arg(&store);

        // A campaign that leaves cores free does so during a sweep too.
        let jobs = self.admission.limit();
        if jobs < jobs::cpus() && timing::uses_all_cores(run) {
            command.arg(format!("--jobs={}", jobs.min(SweepOptions::MOST_JOBS as usize)));
        }

        // An interrupt of the terminal reaches this process alone, which passes it on.
        command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);
        machine::guardian::spawn_in_own_session(&mut command).context("cannot start a run")
    }

    /// Waits for the end of a run, and interrupts it if the time is over or the user wants it. The second value says whether it
    /// was interrupted.
    fn wait(&self, run: &PlannedRun, mut child: Child) -> anyhow::Result<(ExitStatus, bool)> {
        let mut stopped: Option<Instant> = None;
        loop {
            if let Some(status) = child.try_wait().context("cannot wait for a run")? {
                return Ok((status, stopped.is_some()));
            }
            let is_over = self.is_over() || self.has_failed_fast.load(Ordering::Relaxed);
            match stopped {
                None if is_over || *self.interrupted.borrow() => {
                    let _ended = kill_process(Pid::from_child(&child), Signal::INT);
                    stopped = Some(Instant::now());
                }
                // A kill would leave the faults of an existing cluster active. Their commands have time limits.
                Some(since) if since.elapsed() > GRACE && self.cluster(run).is_empty() => {
                    child.kill().context("cannot end a run")?
                }
                _ => {}
            }
            thread::sleep(POLL);
        }
    }

    fn store(&self, run: &PlannedRun, mut result: RunResult, is_whole: bool) -> anyhow::Result<End> {
        let header = &self.directory.plan.header;

        // The merge may lack the environment and the hidden options, and a run that passed or left no directory can quote them too.
        let private = PrivateValues::of_records(header, [run], []);

        // Without a directory, nothing shows which variables its programs have got.
        let passed = if result.directory.is_some() { Passed::NONE } else { Passed::Any };
        let of_variables = PrivateValues::of_variables(Environment::of_process().private_values(&passed));

        let texts = reports::published::texts(&result);
        let quoted =
            texts.iter().flat_map(|text| [private.parts_of(text), of_variables.parts_of(text)].concat());
        result.private_values = internal::lists::distinct(quoted.chain(result.private_values.clone()));

        // A known entry can have the digest of such a value.
        let header = &Originals::of_results([&result]).restored(header);
        result.abridge(&|symptom| header.tolerates(&run.cell, symptom));

        self.directory.add(&result)?;
        Ok(End::Result { result: Box::new(result), is_whole })
    }
}

/// Whether the result counts even if the run was interrupted. An expected violation may still have come.
pub(super) fn is_decided(header: &PlanHeader, run: &PlannedRun, result: &RunResult) -> bool {
    // A known failure does not make up for the part of the run that was cut off.
    let mut symptoms =
        result.symptoms().into_iter().chain(result.doubts.iter().map(|doubt| doubt.symptom.clone()));
    if symptoms.all(|symptom| header.tolerates(&run.cell, &symptom)) && collect::is_only_unfinished(result) {
        return false;
    }
    result.has_failure() || result.code == exit::VALID
}
