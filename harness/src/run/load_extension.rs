//! The end of a load. If the run has not covered enough after the planned time, the load is extended until it has, at most by
//! `--extend`.
//!
//! The coverage is measured by the code that makes the verdict, from the files that the run writes. Each event of the history is
//! read once.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use checker::coverage::measure_operations;
use checker::{Measured, Need, Requirements};
use history::operation::Pairing;
use history::{RunInfo, RunPaths, read_run_events};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};

use super::cluster::reach::Reach;
use crate::plan::{Missing, Plan};
use crate::progress::Progress;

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

pub(super) struct Extension {
    meter: CoverageMeter,
    progress: Progress,
    end: Instant,
    limit: Duration,
    ask_for_faults: oneshot::Sender<Missing>,
}

impl Extension {
    /// For a load that has started at `begin`. `ask_for_faults` gets a value once, if the load is extended.
    pub(super) fn new(
        plan: &Plan,
        begin: Instant,
        info: &RunInfo,
        paths: &RunPaths,
        progress: &Progress,
        ask_for_faults: oneshot::Sender<Missing>,
        reach: Arc<Reach>,
    ) -> Self {
        let meter = CoverageMeter::new(info.clone(), paths.clone(), of_the_load(plan));
        Self {
            meter: CoverageMeter { reach: Some(reach), chosen_faults: plan.chosen_faults.clone(), ..meter },
            progress: progress.clone(),
            end: begin + plan.load_time(),
            limit: plan.extension(),
            ask_for_faults,
        }
    }

    pub(super) async fn over(self) {
        let mut meter = self.meter;
        let mut nemesis = Some(self.ask_for_faults);
        let latest = self.end + self.limit;
        if self.limit < PERIOD {
            return sleep_until(self.end).await;
        }
        sleep_until(self.end.checked_sub(AHEAD).unwrap_or(self.end)).await;
        while Instant::now() < latest {
            let start = Instant::now();
            let measured = tokio::task::spawn_blocking(move || (meter.measure(), meter)).await;
            let pause = PERIOD.max(PERIOD_SHARE * start.elapsed());
            sleep_until(self.end).await;
            // A file that cannot be read ends the extension; the check after the run reports it.
            let Ok((Ok(measured), read)) = measured else { return };
            let Some(missing) = measured.iter().find(|one| !one.is_met()) else { return };
            if let Some(nemesis) = nemesis.take() {
                let more = format!("extending the load by at most {} s (--extend)", self.limit.as_secs_f64());
                self.progress.line("Extending", &format!("{}; {more}", missing.words));
                // A nemesis that has panicked is reported when the faults are healed.
                _ = nemesis.send(missing_faults(&measured));
            }
            meter = read;
            sleep_until((Instant::now() + pause).min(latest)).await;
        }
    }
}

/// The requirements for the load, without those for the phases after it.
fn of_the_load(plan: &Plan) -> Requirements {
    let mut required = plan.workload.requirements(plan.time_limit().as_secs_f64());
    let unused = plan.workload.unused(&plan.target.strict_features());
    required.functions.retain(|(function, _)| !unused.contains(function));
    Requirements { final_reads: false, replicas: false, ..required }
}

/// What the faults of an extension have to add.
fn missing_faults(measured: &[Measured]) -> Missing {
    let kind = |one: &Measured| match &one.need {
        Need::Verified(kind) | Need::Effect(kind) => Some(kind.clone()),
        _ => None,
    };
    let missing: Vec<&Measured> = measured.iter().filter(|one| !one.is_met()).collect();
    let mut kinds: Vec<String> = missing.iter().copied().filter_map(kind).collect();
    kinds.dedup();
    Missing { kinds, operations: missing.iter().any(|one| one.need == Need::OperationsUnderFaults) }
}

struct CoverageMeter {
    info: RunInfo,
    paths: RunPaths,
    required: Requirements,
    history: Option<BufReader<File>>,
    /// The line that is being read. Its end may not be written yet.
    line: Vec<u8>,
    pairing: Pairing,
    reach: Option<Arc<Reach>>,
    chosen_faults: Vec<String>,
}

impl CoverageMeter {
    fn new(info: RunInfo, paths: RunPaths, required: Requirements) -> Self {
        Self {
            info,
            paths,
            required,
            history: None,
            line: Vec::new(),
            pairing: Pairing::default(),
            reach: None,
            chosen_faults: Vec::new(),
        }
    }

    /// Measures the events up to the end of the file, or up to the first ones that are sufficient: coverage never decreases.
    fn measure(&mut self) -> anyhow::Result<Vec<Measured>> {
        let (run_events, _) = read_run_events(&self.paths.nemesis())?;

        // More time does not help a fault that does not reach the server.
        let unreached = self.reach.as_ref().map(|reach| reach.unreached_faults()).unwrap_or_default();
        let is_futile = |need: &Need| match need {
            Need::Verified(fault) | Need::Effect(fault) => unreached.contains(fault),
            _ => false,
        };

        loop {
            // Reading as much again as before limits the time of all measurements to twice that of the last one.
            let is_end = !self.read(FIRST_EVENTS.max(2 * self.pairing.operations().len()))?;
            let operations = self.pairing.operations();
            let mut measured = measure_operations(&self.info, operations, &run_events, &self.required);
            measured.retain(|one| !is_futile(&one.need));
            self.forget_unnoticed(&mut measured);
            if is_end || measured.iter().all(Measured::is_met) {
                return Ok(measured);
            }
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
        measured.retain(|one| !given_up.contains(&one.need));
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

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn measured(need: Need, found: u64) -> Measured {
        Measured { need, found, least: 25, words: String::new() }
    }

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
                Requirements { functions: vec![("read", least), ("write", 1)], ..Requirements::default() };
            CoverageMeter::new(RunInfo::default(), RunPaths::new(self.dir.path()), required)
        }
    }

    fn found(meter: &mut CoverageMeter) -> Vec<u64> {
        meter.measure().unwrap().iter().map(|one| one.found).collect()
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

    #[tokio::test]
    async fn load_ask_for_faults_until_the_last_requirement_is_met() {
        let mut recording = Recording::start();
        let text = recording.operations("read", 19) + &recording.operations("write", 1);
        recording.write(&text);
        let (ask_for_faults, extended) = oneshot::channel();
        let extension = Extension {
            meter: recording.meter(20),
            progress: Progress::silent(),
            end: Instant::now(),
            limit: Duration::from_secs(3600),
            ask_for_faults,
        };
        let over = tokio::spawn(extension.over());
        extended.await.unwrap();
        assert!(!over.is_finished());
        let last = recording.operations("read", 1);
        recording.write(&last);
        over.await.unwrap();
    }

    #[test]
    fn only_missing_faults_are_added() {
        let all = [
            measured(Need::Verified("kill".into()), 25),
            measured(Need::Verified("transfer".into()), 0),
            measured(Need::Effect("transfer".into()), 0),
            measured(Need::Overlaps, 0),
        ];
        assert_eq!(missing_faults(&all), Missing { kinds: vec!["transfer".into()], operations: false });
    }
}
