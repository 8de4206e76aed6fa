//! Removes old runs from a store or from campaigns. Runs with violations are kept longest.
//!
//! Runs that are being written are left alone, and so is the newest one that has ended. A run directory gets another name before it
//! is deleted, so that other processes see either all of it or nothing.

use std::cmp::Reverse;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::Context;
use checker::RunOutcome;
use history::RunPaths;
use serde::Deserialize;

use crate::files;
use crate::plan::ID_DIGITS;
use crate::store::{PARTIAL, is_being_written, read_json};

/// How deep runs are below the given directory: `campaigns/NAME/runs/0001-…/RUN`.
const DEPTH: usize = 5;
/// How many times as old a run with a violation may become.
const PATIENCE: u32 = 4;
/// The end of the name of a directory that is being deleted.
const REMOVED: &str = ".removed";

/// All states with their names. The first ones are kept longest.
pub(crate) const STATES: [(State, &str); 6] = [
    (State::Ended(RunOutcome::Violation), "violation"),
    (State::Ended(RunOutcome::Infrastructure), "infrastructure"),
    (State::Ended(RunOutcome::Unknown), "unknown"),
    (State::Ended(RunOutcome::Valid), "valid"),
    (State::Killed, "killed"),
    (State::Removed, "partly removed"),
];

/// What may stay.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Limits {
    pub(crate) age: Option<Duration>,
    pub(crate) count: Option<usize>,
    pub(crate) bytes: Option<u64>,
}

/// What a directory has of a run.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum State {
    /// All of it.
    Ended(RunOutcome),
    /// What was recorded until it was killed.
    Killed,
    /// What is left because its removal was interrupted.
    Removed,
}

/// A run directory.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Stored {
    pub(crate) path: PathBuf,
    pub(crate) state: State,
    pub(crate) bytes: u64,
    ended: SystemTime,
}

/// The part of `verdict.json` that is needed here.
#[derive(Deserialize)]
struct Ended {
    outcome: RunOutcome,
}

/// All runs below a directory, except those that are being written.
pub(crate) fn runs(path: &Path) -> Vec<Stored> {
    search(path, DEPTH)
}

fn search(path: &Path, depth: usize) -> Vec<Stored> {
    let run = RunPaths::new(path);
    let has_suffix = |suffix: &str| path.as_os_str().as_encoded_bytes().ends_with(suffix.as_bytes());
    let (is_removed, is_partial) = (has_suffix(REMOVED), has_suffix(PARTIAL));
    if is_removed || is_partial || run.run().exists() {
        return stored(&run, is_removed, is_partial).into_iter().collect();
    }
    let Some(rest) = depth.checked_sub(1) else { return Vec::new() };
    files::folders(path).flat_map(|folder| search(&folder, rest)).collect()
}

fn stored(run: &RunPaths, is_removed: bool, is_partial: bool) -> Option<Stored> {
    let (state, changed) = match read_json(&run.verdict()) {
        _ if (is_removed || is_partial) && !is_of_run(run) => return None,
        _ if is_removed => (State::Removed, run.dir.clone()),
        _ if is_partial && is_being_written(&run.dir) => return None,
        Ok(Ended { outcome }) => (State::Ended(outcome), run.verdict()),
        Err(_) if is_partial => (State::Killed, run.dir.clone()),
        Err(_) => return None,
    };
    Some(Stored { path: run.dir.clone(), state, bytes: size(&run.dir), ended: files::modified(&changed)? })
}

/// Whether a directory is named as a run is: `TARGET-WORKLOAD-DIGEST-NUMBER.SUFFIX`. Other programs use the same suffixes.
fn is_of_run(run: &RunPaths) -> bool {
    let id = files::name(&run.dir).trim_end_matches(REMOVED).trim_end_matches(PARTIAL);
    let [number, digest, _] = Vec::from_iter(id.rsplitn(3, '-'))[..] else { return false };
    number.parse::<u32>().is_ok() && digest.len() == ID_DIGITS && u64::from_str_radix(digest, 16).is_ok()
}

fn size(path: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt;
    let Ok(metadata) = fs::symlink_metadata(path) else { return 0 };
    let inside = if metadata.is_dir() { files::entries(path) } else { Vec::new() };
    metadata.blocks() * 512 + inside.iter().map(|entry| size(entry)).sum::<u64>()
}

/// The runs to remove so that the others stay within the limits. Killed runs only have a limit of age.
pub(crate) fn surplus(runs: Vec<Stored>, limits: Limits, now: SystemTime) -> Vec<Stored> {
    let is_too_old = |run: &Stored| {
        let patience = if run.state == State::Ended(RunOutcome::Violation) { PATIENCE } else { 1 };
        let age = now.duration_since(run.ended).unwrap_or_default();
        limits.age.is_some_and(|most| age > most * patience)
    };
    let (mut ended, mut surplus): (Vec<Stored>, Vec<Stored>) =
        runs.into_iter().partition(|run| matches!(run.state, State::Ended(_)));
    surplus.retain(|run| run.state == State::Removed || is_too_old(run));
    let Some(newest) = ended.iter().max_by_key(|run| run.ended).cloned() else { return surplus };
    ended.retain(|run| run.path != newest.path);
    ended.sort_by_key(|run| (STATES.iter().position(|(state, _)| *state == run.state), Reverse(run.ended)));
    let (mut count, mut bytes) = (1, newest.bytes);
    ended.retain(|run| {
        let stays = !is_too_old(run)
            && limits.count.is_none_or(|most| count < most)
            && limits.bytes.is_none_or(|most| bytes + run.bytes <= most);
        if stays {
            (count, bytes) = (count + 1, bytes + run.bytes);
        }
        !stays
    });
    surplus.extend(ended);
    surplus
}

pub(crate) fn remove(run: &Stored) -> anyhow::Result<()> {
    let mut name = run.path.clone().into_os_string();
    if run.state != State::Removed {
        name.push(REMOVED);
        fs::rename(&run.path, &name).with_context(|| format!("cannot rename {}", run.path.display()))?;
    }
    match fs::remove_dir_all(&name) {
        // Another process removes the same.
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(error).with_context(|| format!("cannot remove {}", Path::new(&name).display()))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::OpenRun;

    const DAY: Duration = Duration::from_secs(86_400);

    fn run(name: &str, outcome: RunOutcome, days: u32) -> Stored {
        let ended = SystemTime::UNIX_EPOCH + DAY * (100 - days);
        Stored { path: name.into(), state: State::Ended(outcome), bytes: 10, ended }
    }

    fn names(runs: &[Stored]) -> Vec<String> {
        let mut names: Vec<String> = runs.iter().map(|run| run.path.display().to_string()).collect();
        names.sort();
        names
    }

    fn removed(limits: Limits) -> Vec<String> {
        let runs = vec![
            run("old-violation", RunOutcome::Violation, 50),
            run("old", RunOutcome::Valid, 40),
            run("violation", RunOutcome::Violation, 20),
            run("unknown", RunOutcome::Unknown, 10),
            run("newest", RunOutcome::Valid, 1),
            run("new", RunOutcome::Valid, 2),
        ];
        let now = SystemTime::UNIX_EPOCH + DAY * 100;
        names(&surplus(runs, limits, now))
    }

    #[test]
    fn runs_with_violations_are_kept_longest() {
        assert_eq!(removed(Limits { count: Some(4), ..Limits::default() }), ["new", "old"]);
        assert_eq!(removed(Limits { bytes: Some(35), ..Limits::default() }), ["new", "old", "unknown"]);
        assert_eq!(removed(Limits { age: Some(DAY * 30), ..Limits::default() }), ["old"]);
        assert_eq!(removed(Limits { age: Some(DAY * 11), ..Limits::default() }), ["old", "old-violation"]);
        assert_eq!(removed(Limits { count: Some(0), ..Limits::default() }).len(), 5, "the newest one stays");
        assert!(removed(Limits::default()).is_empty());
    }

    #[test]
    fn directories_of_killed_processes_are_removed_unless_a_process_writes_them() {
        let store = tempfile::tempdir().unwrap();
        let create = |name: &str, file: &str| {
            let folder = store.path().join("campaign/runs").join(name);
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join(file), "{}").unwrap();
            fs::File::open(&folder).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
            folder
        };
        let killed = create("a-0123456789ab-1.partial", "run.json");
        let rest = create("b-0123456789ab-1.removed", "history.jsonl.gz");
        let other = [create("site.removed", "report.html"), create("trial-2026-1.partial", "run.json")];
        let running = OpenRun::create(&store.path().join("campaign/runs"), "c-0123456789ab").unwrap();
        fs::File::open(&running.paths.dir).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();

        let prune = |age| {
            let limits = Limits { age, count: Some(0), bytes: Some(0) };
            let surplus = surplus(runs(store.path()), limits, SystemTime::now());
            surplus.iter().for_each(|run| remove(run).unwrap());
            names(&surplus)
        };
        assert_eq!(prune(None), [rest.display().to_string()], "killed runs have a limit of age only");
        assert_eq!(prune(Some(DAY)), [killed.display().to_string()]);
        assert!(!rest.exists() && !killed.exists() && other.iter().all(|folder| folder.exists()));
        let partial = running.paths.dir.clone();
        drop(running);
        // A process that another test starts holds a copy of the lock until it executes its program.
        let start = std::time::Instant::now();
        while is_being_written(&partial) {
            assert!(start.elapsed() < Duration::from_secs(10));
            std::thread::sleep(Duration::from_millis(1));
        }
        assert_eq!(prune(Some(DAY)), [partial.display().to_string()], "its process has ended");
    }
}
