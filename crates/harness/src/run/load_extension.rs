//! The end of a load. After its planned time it is extended, at most by `--extend`, until it has covered enough and the queue
//! has no step left that it needs. The same holds for the executions of a slow test.
//!
//! The requirements of the plan are assessed by the code that makes the verdict, from the files that the run writes. Each event
//! of the history is read once. [`Ends`] has the reasons to stop before that.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use history::operation::Pairing;
use history::{FaultPhase, RunEvent, RunInfo, RunPaths, read_run_events};
use judge::requirement::Requirement;
use judge::{Assessed, Assessment, Measured, Need};
use nemesis::Kind;
use nemesis::queue::{Lack, Status};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::extension_ends::Ends;
use crate::cluster::reach::Reach;
use crate::judge::requirements::{counted, of_faults};
use crate::load::commands::Pacing;
use crate::plan::{Plan, TIME_FOR_CHOSEN_FAULTS, WANTED_REPLY_FAULTS, lack_of};
use crate::progress::Progress;
use crate::store::Record;

/// The time of the first measurement before the end of the load.
const AHEAD: Duration = Duration::from_millis(200);
/// The minimum pause between two measurements.
const PERIOD: Duration = Duration::from_millis(500);
/// The minimum pause as a multiple of the time of the last measurement, which takes processor time from the cluster.
const PERIOD_SHARE: u32 = 9;
/// The number of events that are read before the first measurement.
const FIRST_EVENTS: usize = 200_000;
/// So many faults of a kind without an effect show that more of them would have none.
const UNNOTICED_FAULTS: u64 = 3;
/// The most executions from one fault to the next: under it, too early, without faults, too short, and under the next.
const EXECUTIONS_PER_FAULT: u32 = 5;

pub(super) struct Extension {
    /// `None` while it measures, and once the load has covered enough.
    meter: Option<CoverageMeter>,
    progress: Progress,
    end: Instant,
    limit: Duration,
    queue: watch::Receiver<Status>,
    /// What the latest measurement has found missing, for the queue.
    lack: watch::Sender<Option<Lack>>,
    /// What the load waits for, for the progress line.
    awaited: watch::Sender<Option<String>>,
    is_extended: bool,
    executions: Option<Executions>,
}

/// What a load of commands adds to the rules. Its extension can be many times its planned time, and so has to end when it is in vain.
struct Executions {
    pacing: Arc<Pacing>,
    /// The end of the extension that any other load would get.
    usual_end: Instant,
    end_for_chosen_faults: Instant,
    /// The longest time between two faults that the test explains.
    patience: Duration,
}

impl Executions {
    fn is_in_vain(&self) -> bool {
        self.pacing.is_settled()
            || Instant::now() >= self.usual_end && self.pacing.is_exhausted(self.patience)
    }
}

impl Extension {
    /// For a load that has started at `begin`.
    pub(super) fn new(
        plan: &Plan,
        begin: Instant,
        record: &Record,
        paths: &RunPaths,
        progress: &Progress,
        (queue, awaited): (watch::Receiver<Status>, watch::Sender<Option<String>>),
        reach: Arc<Reach>,
    ) -> Self {
        // More time helps neither the phases after the load, nor a fault for which the planner has no place.
        let unplaced = plan.unplaced();
        let mut requirements = record.origin.requirements.clone();
        requirements.retain(|one| !matches!(one, Requirement::FinalReads | Requirement::Replicas));
        requirements.retain(|one| unplaced.iter().all(|(other, _)| other != one));

        let meter = CoverageMeter::new(record.scheduled_info(), paths.clone(), requirements, &*plan.workload);
        Self {
            meter: Some(CoverageMeter {
                reach: Some(reach),
                chosen_faults: plan.chosen_faults.clone(),
                repeated_faults: plan.repeated_faults(),
                only_upgrade: plan.upgrades_once().then(|| Kind::Upgrade.to_string()),
                // With `--keys`, a part may never get an operation.
                workload: plan.options.keys.is_empty().then(|| plan.fitted_workload()),
                ..meter
            }),
            progress: progress.clone(),
            end: begin + plan.load_time(),
            limit: plan.extension(),
            queue,
            lack: watch::Sender::new(None),
            awaited,
            is_extended: false,
            executions: None,
        }
    }

    /// Also extends the load until enough executions have met a fault. `test` is the duration of the first.
    pub(super) fn wait_for_executions(&mut self, pacing: Arc<Pacing>, plan: &Plan, test: Option<Duration>) {
        let timeout = plan.commands.as_ref().map(|commands| commands.timeout()).unwrap_or_default();
        self.executions = Some(Executions {
            pacing,
            usual_end: self.end + plan.time_limit(),
            end_for_chosen_faults: self.end + TIME_FOR_CHOSEN_FAULTS.saturating_sub(plan.load_time()),
            patience: timeout.max(EXECUTIONS_PER_FAULT * test.unwrap_or_default()) + plan.recovery_limit(),
        });
    }

    pub(super) fn lack(&self) -> watch::Receiver<Option<Lack>> {
        self.lack.subscribe()
    }

    pub(super) fn is_extended(&self) -> bool {
        self.is_extended
    }

    /// Waits for the end of the load.
    pub(super) async fn over(&mut self, mut ends: Ends<'_>) {
        if self.limit < PERIOD {
            return sleep_until(self.end).await;
        }
        sleep_until(self.end.checked_sub(AHEAD).unwrap_or(self.end)).await;

        let latest = self.end + self.limit;
        while Instant::now() < latest {
            let start = Instant::now().max(self.end);
            let shortfall = self.measure().await;
            let pause = PERIOD.max(PERIOD_SHARE * start.elapsed());
            sleep_until(self.end).await;

            let status = self.queue.borrow().clone();
            let is_in_vain = self.executions.as_ref().is_some_and(Executions::is_in_vain);
            let need = status.need.filter(|_| !is_in_vain);
            let Some(why) = need.or(shortfall.as_ref().map(|shortfall| shortfall.first.clone())) else {
                break;
            };

            if let Some(reason) = ends.reason(status.unexplained_before).await {
                self.progress
                    .line("Ending", &format!("the load without all that it should show, because {reason}"));
                break;
            }
            self.extend(why);
            self.lack.send_replace(shortfall.map(|shortfall| lack_of(&shortfall.for_faults)));

            let next = latest.min(Instant::now() + pause);
            let is_covered = self.meter.is_none();
            _ = timeout_at(next, self.queue.wait_for(|status| is_covered && status.need.is_none())).await;
        }
        self.lack.send_replace(None);
    }

    /// What the load has not shown yet. Coverage never decreases, so nothing is measured after the first `None`.
    async fn measure(&mut self) -> Option<Shortfall> {
        let mut meter = self.meter.take()?;
        let now = Instant::now();
        meter.ignores_chosen =
            self.executions.as_ref().is_some_and(|own| now + AHEAD >= own.end_for_chosen_faults);

        // A file that cannot be read ends the extension; the check after the run reports it.
        let (shortfall, meter) =
            tokio::task::spawn_blocking(move || (meter.shortfall(), meter)).await.ok()?;
        sleep_until(self.end).await;

        let shortfall = self.with_executions(shortfall.ok()?)?;
        self.meter = Some(meter);
        Some(shortfall)
    }

    fn with_executions(&self, measured: Option<Shortfall>) -> Option<Shortfall> {
        let Some(executions) = &self.executions else { return measured };
        let Some(first) = executions.pacing.shortfall() else {
            return measured.filter(|_| !executions.is_in_vain());
        };

        let for_faults = measured.map(|measured| measured.for_faults).unwrap_or_default();
        (!executions.is_in_vain()).then_some(Shortfall { first, for_faults })
    }

    fn extend(&mut self, why: String) {
        let limit = self.limit.as_secs_f64();
        if !self.is_extended && Instant::now() < self.end + self.limit {
            self.progress.line("Extending", &format!("the load by at most {limit} s (--extend): {why}"));
        }
        self.is_extended = true;
        self.awaited.send_replace(Some(why));
    }
}

/// A requirement that the load still waits for, as a clause.
fn awaited(low: &Measured) -> String {
    match &low.need {
        Need::Verified(fault) | Need::Effect(fault) => format!("no `{fault}` fault has had an effect yet"),
        _ => low.words.clone(),
    }
}

/// What a load has not shown yet.
struct Shortfall {
    /// The first requirement, as a clause.
    first: String,
    /// Those that depend on the choice of faults. The others only need time.
    for_faults: Vec<Requirement>,
}

struct CoverageMeter {
    info: RunInfo,
    paths: RunPaths,
    requirements: Vec<Requirement>,
    counted: Assessment,
    history: Option<BufReader<File>>,
    /// The line that is being read. Its end may not be written yet.
    line: Vec<u8>,
    pairing: Pairing,
    reach: Option<Arc<Reach>>,
    chosen_faults: Vec<String>,
    /// Whether those have had their time.
    ignores_chosen: bool,
    repeated_faults: Vec<String>,
    /// The name of the upgrade, if it comes only once.
    only_upgrade: Option<String>,
    workload: Option<Arc<dyn workloads::Workload>>,
}

impl CoverageMeter {
    fn new(
        info: RunInfo,
        paths: RunPaths,
        requirements: Vec<Requirement>,
        workload: &dyn workloads::Workload,
    ) -> Self {
        Self {
            info,
            paths,
            counted: counted(&requirements, workload),
            requirements,
            history: None,
            line: Vec::new(),
            pairing: Pairing::default(),
            reach: None,
            chosen_faults: Vec::new(),
            ignores_chosen: false,
            repeated_faults: Vec::new(),
            only_upgrade: None,
            workload: None,
        }
    }

    /// `None` if the load has shown all that it can.
    fn shortfall(&mut self) -> anyhow::Result<Option<Shortfall>> {
        let (events, _) = read_run_events(&self.paths.nemesis())?;
        let measured = self.measure(&events)?;
        let mut low = Vec::from_iter(measured.into_iter().filter(|one| !one.is_met()));
        if low.is_empty() {
            low = self.low_under_healed_faults(&events);
        }

        let mut for_faults = self.unmet_by_faults(&events);
        let unshown = for_faults.first().map(|one| format!("not shown yet: {one}"));
        for one in &low {
            match &one.need {
                Need::Verified(fault) | Need::Effect(fault) => {
                    for_faults.push(Requirement::Effect { fault: fault.clone() })
                }
                Need::OperationsUnderFaults(_) => for_faults.extend(
                    self.requirements
                        .iter()
                        .find(|one| matches!(one, Requirement::Operations { .. }))
                        .cloned(),
                ),
                _ => {}
            }
        }

        let short_part =
            self.workload.as_ref().and_then(|workload| workload.short_part(self.pairing.operations()));
        let short_part = short_part.map(|name| format!("`{name}` has had too few operations"));

        let first = low.first().map(awaited).or(unshown).or(short_part);
        Ok(first.map(|first| Shortfall { first, for_faults }))
    }

    /// Operations under a fault that seems active may not count in the end: its heal may be on its way to the file, or it is skipped.
    fn low_under_healed_faults(&self, events: &[RunEvent]) -> Vec<Measured> {
        let mut active = BTreeSet::new();
        for event in events {
            match event {
                RunEvent::Fault { fault, phase: FaultPhase::Injected, .. } => _ = active.insert(*fault),
                RunEvent::Fault { fault, phase: FaultPhase::Healed, .. } => _ = active.remove(fault),
                _ => {}
            }
        }
        if active.is_empty() {
            return Vec::new();
        }

        let mut certain = events.to_vec();
        certain.retain(|event| !matches!(event, RunEvent::Fault { fault, .. } if active.contains(fault)));
        let mut measured = self.counted.measure(&self.info, self.pairing.operations(), &certain, &[]);
        measured.retain(|one| matches!(one.need, Need::OperationsUnderFaults(_)) && !one.is_met());
        measured
    }

    fn unmet_by_faults(&self, events: &[RunEvent]) -> Vec<Requirement> {
        let is_unmet = |one: &&Requirement| {
            of_faults(one, self.pairing.operations(), events)
                .is_some_and(|result| !matches!(result, Assessed::Met(_)))
        };
        self.requirements.iter().filter(is_unmet).cloned().collect()
    }

    /// Measures the events up to the end of the file, or up to the first ones that are sufficient: coverage never decreases.
    fn measure(&mut self, events: &[RunEvent]) -> anyhow::Result<Vec<Measured>> {
        // More time does not help a fault that does not reach the server.
        let reach = self.reach.clone();
        let unreached = LazyCell::new(|| reach.map(|reach| reach.unreached_faults()).unwrap_or_default());
        let mut futile = Vec::from_iter(self.chosen_faults.iter().filter(|_| self.ignores_chosen).cloned());
        futile.extend(self.only_upgrade.iter().filter(|upgrade| is_healed(upgrade, events)).cloned());
        let is_futile = |one: &Measured| match &one.need {
            // Only a fault that is awaited is worth a look at the files of all nodes.
            Need::Verified(fault) | Need::Effect(fault) => {
                futile.contains(fault) || !one.is_met() && unreached.contains(fault)
            }
            _ => false,
        };

        loop {
            // Reading as much again as before limits the time of all measurements to twice that of the last one.
            let is_end = !self.read(FIRST_EVENTS.max(2 * self.pairing.operations().len()))?;
            let operations = self.pairing.operations();
            let mut measured = self.counted.measure(&self.info, operations, events, &[]);
            measured.iter_mut().for_each(|one| self.ask_for_repeats(one));
            measured.retain(|one| !is_futile(one));
            self.forget_unnoticed(&mut measured);
            if is_end || measured.iter().all(Measured::is_met) && self.unmet_by_faults(events).is_empty() {
                return Ok(measured);
            }
        }
    }

    /// The verdict needs one effect of a repeated fault. More of them only add to its worth.
    fn ask_for_repeats(&self, measured: &mut Measured) {
        if let Need::Effect(fault) = &measured.need
            && self.repeated_faults.contains(fault)
        {
            measured.least = WANTED_REPLY_FAULTS as u64;
            measured.words =
                format!("{} of {} `{fault}` faults have had an effect", measured.found, measured.least);
        }
    }

    /// Gives up the effect of faults that shakedown chose and the server has not noticed several times.
    fn forget_unnoticed(&self, measured: &mut Vec<Measured>) {
        let unnoticed = |one: &Measured| match &one.need {
            Need::Verified(kind) if one.found >= UNNOTICED_FAULTS && self.chosen_faults.contains(kind) => {
                Some(Need::Effect(kind.clone()))
            }
            _ => None,
        };
        let given_up = Vec::from_iter(measured.iter().filter_map(unnoticed));
        measured.retain(|one| one.found > 0 || !given_up.contains(&one.need));
    }

    /// Reads the next `count` events; `false` if the file has fewer.
    fn read(&mut self, count: usize) -> anyhow::Result<bool> {
        let history = match &mut self.history {
            Some(history) => history,
            None => {
                let mut file = BufReader::new(File::open(self.paths.history_plain())?);
                file.skip_until(b'\n').context("cannot read the header of the history")?;
                self.history.insert(file)
            }
        };
        for _ in 0..count {
            history.read_until(b'\n', &mut self.line)?;
            if !self.line.ends_with(b"\n") {
                return Ok(false);
            }
            self.pairing.push(serde_json::from_slice(&self.line)?)?;
            self.line.clear();
        }
        Ok(true)
    }
}

fn is_healed(fault: &str, events: &[RunEvent]) -> bool {
    events.iter().any(
        |event| matches!(event, RunEvent::Fault { kind, phase: FaultPhase::Healed, .. } if kind == fault),
    )
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;
    use crate::plan::arguments::tests::plan_of;
    use crate::run::watcher::SoFar;

    /// The history of a load that is still running.
    struct Recording {
        dir: tempfile::TempDir,
        file: File,
        index: u64,
    }

    impl Recording {
        fn start() -> Self {
            let dir = tempfile::tempdir().unwrap();
            let paths = RunPaths::new(dir.path());
            File::create(paths.nemesis()).unwrap();
            let file = File::create(paths.history_plain()).unwrap();
            let mut recording = Self { dir, file, index: 0 };
            recording.write("{\"shakedown_history\":1}\n");
            recording
        }

        fn write(&mut self, text: &str) {
            self.file.write_all(text.as_bytes()).unwrap();
        }

        /// The lines of successful operations.
        fn operations(&mut self, f: &str, count: usize) -> String {
            let line = |kind| {
                let at = self.index;
                self.index += 1;
                format!(r#"{{"index":{at},"time":{at},"type":"{kind}","process":1,"f":"{f}","value":1}}"#)
                    + "\n"
            };
            ["invoke", "ok"].repeat(count).into_iter().map(line).collect()
        }

        fn meter(&self, least: u64) -> CoverageMeter {
            let required =
                vec![Requirement::Operations { least: vec![("read".into(), least), ("write".into(), 1)] }];
            CoverageMeter::new(
                RunInfo::default(),
                RunPaths::new(self.dir.path()),
                required,
                &workloads::register::Register,
            )
        }
    }

    fn found(meter: &mut CoverageMeter) -> Vec<u64> {
        meter.measure(&[]).unwrap().iter().map(|one| one.found).collect()
    }

    #[test]
    fn measurement_continues_where_the_last_one_ended() {
        let mut recording = Recording::start();
        let mut meter = recording.meter(3);
        let reads = recording.operations("read", 2);
        let (written, rest) = reads.split_at(reads.len() - 9);
        recording.write(written);
        assert_eq!(found(&mut meter), [1, 0]);
        recording.write(rest);
        assert_eq!(found(&mut meter), [2, 0]);
        let more = recording.operations("read", 1) + &recording.operations("write", 1);
        recording.write(&more);
        assert_eq!(found(&mut meter), [3, 1]);
    }

    #[test]
    fn late_operation_of_a_long_history_counts() {
        let mut recording = Recording::start();
        let text = recording.operations("read", FIRST_EVENTS) + &recording.operations("write", 1);
        recording.write(&text);
        assert_eq!(found(&mut recording.meter(1)), [FIRST_EVENTS as u64, 1]);
    }

    fn extension(meter: CoverageMeter, queue: watch::Receiver<Status>) -> Extension {
        Extension {
            meter: Some(meter),
            progress: Progress::silent(),
            end: Instant::now(),
            limit: Duration::from_secs(3600),
            queue,
            lack: watch::Sender::new(None),
            awaited: watch::Sender::new(None),
            is_extended: false,
            executions: None,
        }
    }

    #[tokio::test]
    async fn load_asks_for_faults_until_the_last_requirement_is_met() {
        let mut recording = Recording::start();
        let text = recording.operations("read", 19) + &recording.operations("write", 1);
        recording.write(&text);
        let status = watch::Sender::default();
        let mut extension = extension(recording.meter(20), status.subscribe());
        let mut missing = extension.lack();

        let so_far = SoFar::for_extension(&plan_of("").unwrap(), &RunPaths::new(recording.dir.path()));
        let over = tokio::spawn(async move { extension.over(Ends::new(so_far, None, None)).await });
        for _measurement in 0..2 {
            missing.changed().await.unwrap();
            assert!(missing.borrow_and_update().is_some() && !over.is_finished());
        }
        let last = recording.operations("read", 1);
        recording.write(&last);
        over.await.unwrap();
        assert_eq!(*missing.borrow(), None);
    }

    #[test]
    fn only_missing_faults_are_added_and_a_named_one_has_to_meet_its_event() {
        let recording = Recording::start();
        let paths = RunPaths::new(recording.dir.path());
        let step = |phase| {
            format!(
                "{{\"event\":\"fault\",\"time\":1,\"fault\":0,\"kind\":\"kill\",\"phase\":\"{phase}\"}}\n"
            )
        };
        std::fs::write(paths.nemesis(), ["injected", "evidenced", "effect"].map(step).concat()).unwrap();

        let info = RunInfo { nemesis: vec!["kill".into(), "kill@bulk".into()], ..RunInfo::default() };
        let effects =
            Vec::from_iter(info.nemesis.iter().map(|fault| Requirement::Effect { fault: fault.clone() }));
        let mut meter = CoverageMeter::new(info, paths, effects.clone(), &workloads::register::Register);

        let mut added = meter.shortfall().unwrap().unwrap().for_faults;
        added.dedup();
        assert_eq!(added, effects[1..]);
    }
}
