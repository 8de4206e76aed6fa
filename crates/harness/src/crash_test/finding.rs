//! The directory of a finding: the data and `{state}` from before the failing start, the logs, the history, and `start.sh`.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::Context;
use history::{Event, HistoryWriter, NodeId, RunPaths};
use internal::crash::{FileOperation, Survival};
use judge::crash_test::{CrashFinding, Cut, Program, Stop};
use judge::incident::{Doubt, Standing};
use judge::seen::unseen_sync::UndoneSync;
use machine::disk::tree;

use super::failure::{Failure, Key};
use super::job::Job;
use super::recording::Recorded;
use super::trial::{Case, Evidence};
use crate::cluster::reach::own_entries;
use crate::judge::crash_state::{Circumstances, Retry};
use crate::recorder::header;
use crate::{digest, files};

/// The kept end of each log.
const LOG_BYTES: u64 = 1 << 20;

const ADVICE_ON_FIRST_START: &str = "No write had been acknowledged yet. If the server may need an operator after such a crash, add \
    `--first-start=false`, also possible in `options` of [crashes]. `--first-start` makes this a violation.";

/// Where a failure was seen.
#[derive(Clone, Copy)]
pub(super) enum Origin<'a> {
    /// With the stop of its orderly restart, if the failure follows that.
    Recording(Option<Stop>),
    Trial(&'a Recorded, Case),
}

impl Job<'_> {
    /// Where a finding is put together.
    pub(super) fn draft(&self) -> RunPaths {
        RunPaths::new(self.paths.dir.join("finding"))
    }

    /// Begins a finding with the data and the configuration of the nodes. None may run.
    pub(super) fn copy_nodes(&self) -> anyhow::Result<()> {
        let draft = self.draft();
        tree::remove(&draft.dir)?;

        let state = files::state(&self.paths);
        if !files::entries(&state).is_empty() {
            tree::copy(&state, &files::state(&draft)).context("cannot copy {state}")?;
        }

        for node in &self.cluster.nodes {
            let copied = tree::copy(&self.cluster.stored_data(node), &draft.node(node).join("data"));
            copied.with_context(|| format!("cannot copy the data of {node}"))?;

            let own = own_entries(&self.paths.node(node));
            for entry in files::entries(&self.paths.node(node)) {
                let name = files::name(&entry);
                let copy = draft.node(node).join(name);
                match entry.symlink_metadata() {
                    _ if own.contains(&entry) => {}
                    Ok(metadata) if metadata.is_dir() => tree::copy(&entry, &copy)?,
                    Ok(metadata) if metadata.is_file() => _ = fs::copy(&entry, &copy)?,
                    Ok(metadata) if metadata.is_symlink() => symlink(fs::read_link(&entry)?, &copy)?,
                    _ => {}
                }
            }
        }
        Ok(())
    }

    pub(super) fn evidence(&self, failures: Vec<Failure>, history: Vec<Event>) -> anyhow::Result<Evidence> {
        Ok(Evidence {
            failures,
            circumstances: Circumstances::default(),
            second_start: None,
            majority: Vec::new(),
            history,
            logs: self.logs()?,
        })
    }

    /// The logs of nodes and clients, by their path from the directory of the job.
    pub(super) fn logs(&self) -> anyhow::Result<Vec<(PathBuf, String)>> {
        let mut found = Vec::new();
        for node in &self.cluster.nodes {
            let directory = self.paths.node(node);
            for log in self.cluster.log_files(node) {
                // A copy of the data must stay as it is.
                let is_beside =
                    log.starts_with(&directory) && !log.starts_with(self.cluster.stored_data(node));
                let place = if is_beside { log.clone() } else { directory.join(files::name(&log)) };
                found.push((place, log));
            }
        }
        let of_clients =
            files::entries(&self.paths.dir).into_iter().filter(|file| files::name(file).ends_with(".log"));
        found.extend(of_clients.map(|log| (log.clone(), log)));

        let read = |(place, log): (PathBuf, PathBuf)| {
            let text = internal::text::end_of(&File::open(log)?, LOG_BYTES)?;
            Ok((place.strip_prefix(&self.paths.dir)?.to_owned(), text))
        };
        found.into_iter().map(read).collect()
    }

    pub(super) fn write_history(&self, path: &Path, history: &[Event]) -> anyhow::Result<()> {
        let write = || {
            let header = header(self.shared.record, self.memory.recorder.clock);
            let mut writer = HistoryWriter::new(File::create(path)?, &header)?;
            history.iter().try_for_each(|event| writer.append(&mut event.clone()))?;
            writer.flush()
        };
        write().with_context(|| format!("cannot write {}", path.display()))
    }

    /// Completes what [`Self::copy_nodes`] has begun.
    pub(super) fn keep_finding(
        &self,
        key: &Key,
        origin: Origin<'_>,
        evidence: &Evidence,
        failure: &Failure,
        retry: Retry,
    ) -> anyhow::Result<()> {
        let shared = self.shared;
        let draft = self.draft();

        let first_nodes = if evidence.is_at_second_start() { Vec::new() } else { evidence.majority.clone() };
        fs::copy(self.paths.nemesis(), draft.nemesis()).context("cannot copy the events of the recording")?;
        self.write_history(&draft.history_plain(), &evidence.history)?;
        evidence.logs.iter().try_for_each(|(path, text)| files::write(&draft.dir.join(path), text))?;

        let finding = self.finding(origin, evidence, failure, retry)?;
        self.write_start_script(&first_nodes, finding.program.as_ref())?;
        let name = finding.anomaly.name().to_owned();
        let is_violation = finding.standing == Standing::Violation;
        {
            // The lock also keeps other jobs away from the directory.
            let mut tally = shared.tally.lock();
            let Some((directory, is_new)) = tally.add_finding(key, finding) else { return Ok(()) };

            let place = shared.paths.dir.join(&directory);
            tree::remove(&place)?;
            files::create_folder(&place)?;
            fs::rename(&draft.dir, &place).with_context(|| format!("cannot create {}", place.display()))?;
            if is_new {
                let word = if is_violation { "Violated" } else { "Found" };
                shared.progress.line(word, &format!("{name} ({directory})"));
            }
        }
        shared.store()
    }

    /// Removes a finding that has not been tried again, because another one takes its place.
    pub(super) fn discard_untried(&self, key: &Key) -> anyhow::Result<()> {
        let mut tally = self.shared.tally.lock();
        let Some(directory) = tally.take_untried(key) else { return Ok(()) };
        Ok(tree::remove(&self.shared.paths.dir.join(directory))?)
    }

    /// The server of a node, unless that is the tested one or in an image.
    fn other_program(&self, node: &NodeId) -> Option<Program> {
        let role = &self.cluster.roles.of(node)?.name;
        let (_, part) = self.plan.target.parts().into_iter().skip(1).find(|(name, _)| name == role)?;
        let path = part
            .configuration()
            .server_path()
            .or_else(|| self.shared.binaries.of_nodes.get(node).cloned())?;

        let sha256 = digest::of_file(&path).ok()?;
        Some(Program { role: role.clone(), path: path.display().to_string(), sha256 })
    }

    fn finding(
        &self,
        origin: Origin<'_>,
        evidence: &Evidence,
        failure: &Failure,
        retry: Retry,
    ) -> anyhow::Result<CrashFinding> {
        let Evidence { circumstances, second_start, .. } = evidence;

        let (case, stop) = match origin {
            Origin::Recording(stop) => (None, stop),
            Origin::Trial(recorded, case) => {
                let is_after_stop = case.is_control && !circumstances.may_have_other_state;
                (Some((recorded, case)), is_after_stop.then_some(recorded.stop))
            }
        };

        let crashed = case.filter(|(_, case)| !case.is_control);
        let cut =
            crashed.map(|(recorded, case)| self.cut(recorded, case.state, evidence, failure)).transpose()?;
        let second_crash = case.filter(|_| second_start.is_some()).map(|(_, case)| case.second_crash);

        let first = match (&cut, stop) {
            (Some(cut), _) => {
                format!(
                    "after {}{} (step of the recording: {})",
                    cut.crash.description(),
                    moment(cut),
                    cut.step
                )
            }
            (None, Some(stop @ Stop::DiedOfSignal)) => {
                format!("after {} (without a handler, that is like a kill)", stop.description())
            }
            (None, Some(stop)) => format!("after {}", stop.description()),
            (None, None) if case.is_some() => "with {data} set back to an earlier state".to_owned(),
            (None, None) => "during the recording".to_owned(),
        };
        let second =
            second_crash.map(|crash| format!(", a start with some writes, and then {}", crash.description()));

        let standing = failure.standing(*circumstances, retry);
        let changed_by_set_up =
            self.changed_by_set_up().filter(|_| standing == Standing::Doubt(Doubt::Untested));
        let advice = match standing {
            Standing::Doubt(Doubt::FirstStart) => Some(ADVICE_ON_FIRST_START.to_owned()),
            Standing::Doubt(Doubt::UnseenSync) => failure.undone_sync.as_ref().map(UndoneSync::sentence),
            _ => changed_by_set_up.as_deref().map(advice_on_set_up),
        };

        Ok(CrashFinding {
            directory: String::new(),
            standing,
            changed_by_set_up,
            stop,
            anomaly: failure.anomaly.clone(),
            name: failure.name.clone(),
            node: failure.node.clone(),
            circumstances: format!(
                "This happened {first}{}.{}",
                second.unwrap_or_default(),
                advice.map(|advice| format!(" {advice}")).unwrap_or_default()
            ),
            program: cut.as_ref().and_then(|cut| self.other_program(&cut.node)),
            cut,
            second_crash,
            states: 0,
            was_repeated: retry == Retry::Failed,
            is_untried: retry == Retry::NotYet,
            has_failing_data: case.is_some(),
        })
    }
}

/// Sentences on a file that a repeated set-up has changed.
fn advice_on_set_up(file: &str) -> String {
    format!(
        "Before that, a repeated set-up (`init`) had changed `{}`, which a crash state does not set back. Keep that file \
         in {{state}}, or name it in `scratch` if no start needs it.",
        file.escape_debug()
    )
}

/// The place of a cut among the operations around it, after a comma. If files are damaged, they explain the failure, and
/// the last operation would point at any other file.
fn moment(cut: &Cut) -> String {
    let last = cut.operations.iter().rfind(|one| one.survival != Survival::NotReached);
    let last = last.filter(|_| cut.damaged.is_empty());
    last.map_or_else(String::new, |FileOperation { call, path, survival, .. }| {
        let relation = if *survival == Survival::Unfinished { "during" } else { "following" };
        format!(", {relation} `{call} {path}`")
    })
}
