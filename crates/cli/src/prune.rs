//! `shakedown prune`: count the runs of a store or of campaigns, and remove old ones. Runs with violations or doubts are kept longest. What an
//! interrupted `prune` has left is removed in any case.
//!
//! Runs that are being written are left alone, and so is the newest one that has ended. A run directory gets another name before it
//! is deleted, so that other processes see either all of it or nothing. Files that the user has added to it stay in their place.
//!
//! The user's unpacked images belong to no store, so only the limit of age applies to them.

use std::cmp::Reverse;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{Context, ensure};
use checker::RunOutcome;
use harness::exit::{self, usage};
use harness::store::{PARTIAL, REMOVED, is_being_written, is_run_name};
use harness::{files, own_files};
use history::RunPaths;
use images::{Cache, Entry};
use internal::text;
use judge::incident::Incident;
use judge::run::stored::read_verdict;
use serde::Deserialize;

/// How deep runs are below the given directory: `campaigns/NAME/runs/0001-…/RUN`.
const DEPTH: usize = 5;
/// How many times as old a run with a violation or a doubt may become.
const PATIENCE: u32 = 4;
/// What takes the place of a report to which the page of a campaign may link.
const NOTICE: &str = "<!doctype html>\n<meta charset=\"utf-8\">\n<title>Removed</title>\n\
                      <p><code>shakedown prune</code> has removed this run. The page of the campaign has the command that repeats it.</p>\n";

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// A store, a campaign, or a directory of campaigns
    #[arg(default_value = "store")]
    directory: PathBuf,
    #[command(flatten)]
    limits: Limits,
    /// Only say what would be removed
    #[arg(long)]
    dry_run: bool,
}

/// What may stay.
#[derive(Debug, Clone, Copy, Default, PartialEq, clap::Args)]
struct Limits {
    /// Remove runs that are older, such as 30d, and cached images that were not used for so long
    #[arg(long, value_parser = internal::duration::age, value_name = "TIME")]
    older_than: Option<Duration>,
    /// Keep at most so many runs; those with violations are kept longest
    #[arg(long, value_name = "N", value_parser = crate::limits::runs::<usize>())]
    keep: Option<usize>,
    /// Keep at most so much, such as 500M or 20G
    #[arg(long, value_parser = size, value_name = "SIZE")]
    max_size: Option<u64>,
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    ensure!(args.directory.is_dir(), usage(format!("{} is not a directory", args.directory.display())));
    let runs = search(&args.directory, DEPTH);
    print("stored:", &runs);
    let surplus = surplus(runs, args.limits, SystemTime::now());
    if !args.dry_run {
        surplus.iter().try_for_each(remove)?;
        surplus.iter().try_for_each(leave_notice)?;
    }
    if !surplus.is_empty() || args.limits != Limits::default() {
        print(args.surplus_title(), &surplus);
    }

    if let Some(limit) = args.limits.older_than {
        prune_images(&Cache::new(targets::system::packages().join("images")), limit, args)?;
    }
    Ok(exit::VALID)
}

impl Args {
    fn surplus_title(&self) -> &'static str {
        if self.dry_run { "surplus:" } else { "removed:" }
    }
}

fn prune_images(cache: &Cache, limit: Duration, args: &Args) -> anyhow::Result<()> {
    if !args.dry_run {
        cache.remove_remains();
    }
    let cached = cache.entries();
    if cached.is_empty() {
        return Ok(());
    }
    print_images("cached:", &cached);

    let is_too_old = |image: &Entry| image.last_use.elapsed().is_ok_and(|age| age > limit);
    let mut surplus = Vec::new();
    for image in cached.into_iter().filter(|image| is_too_old(image) && !image.is_in_use) {
        // A run can have loaded it since it was listed.
        if args.dry_run || cache.remove(&image)? {
            surplus.push(image);
        }
    }
    print_images(args.surplus_title(), &surplus);
    Ok(())
}

fn print_images(title: &str, images: &[Entry]) {
    let mebibytes = images.iter().map(|image| image.size_bytes).sum::<u64>() >> 20;
    println!("{title:>12} {}, {mebibytes} MiB", text::count(images.len(), "image"));
}

fn print(title: &str, runs: &[Stored]) {
    let mebibytes = runs.iter().map(|run| run.bytes).sum::<u64>() >> 20;
    let count = |state: State| runs.iter().filter(|run| run.state == state).count();
    let counts = STATES.iter().map(|(state, name)| (count(*state), name)).filter(|(count, _)| *count > 0);
    let counts: Vec<String> = counts.map(|(count, name)| format!("; {name}: {count}")).collect();
    println!("{title:>12} {}, {mebibytes} MiB{}", text::count(runs.len(), "run"), counts.concat());
}

/// A size in binary units.
fn size(text: &str) -> Result<u64, String> {
    let wrong = || format!("`{text}` is not a size; write 500M or 20G");
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let shift = match &text[digits.len()..] {
        "K" | "KiB" => 10,
        "M" | "MiB" => 20,
        "G" | "GiB" => 30,
        "T" | "TiB" => 40,
        _ => return Err(wrong()),
    };
    digits.parse::<u64>().ok().and_then(|number| number.checked_mul(1 << shift)).ok_or_else(wrong)
}

/// All states with their names. The first ones are kept longest.
const STATES: [(State, &str); 6] = [
    (State::Ended(RunOutcome::Violation), "violation"),
    (State::Ended(RunOutcome::Infrastructure), "infrastructure"),
    (State::Ended(RunOutcome::Unknown), "unknown"),
    (State::Ended(RunOutcome::Valid), "valid"),
    (State::Killed, "killed"),
    (State::Removed, "partly removed"),
];

/// What a directory has of a run.
#[derive(Debug, Clone, Copy, PartialEq)]
enum State {
    /// All of it.
    Ended(RunOutcome),
    /// What was recorded until it was killed.
    Killed,
    /// What is left because its removal was interrupted.
    Removed,
}

#[derive(Debug, Clone, PartialEq)]
struct Stored {
    path: PathBuf,
    state: State,
    has_doubt: bool,
    bytes: u64,
    ended: SystemTime,
}

/// The part of `verdict.json` that is needed here.
#[derive(Deserialize)]
struct Ended {
    run_id: Option<String>,
    outcome: RunOutcome,
    #[serde(default)]
    incidents: Vec<Incident>,
}

impl Stored {
    fn has_failure(&self) -> bool {
        self.has_doubt || self.state == State::Ended(RunOutcome::Violation)
    }
}

/// All runs below a directory, except those that are being written.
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
    let ended = read_verdict::<Ended>(run);
    let has_doubt = ended.iter().flat_map(|ended| &ended.incidents).any(|one| one.standing.is_doubt());

    let (state, changed) = match ended {
        // Other programs use the same suffixes.
        _ if (is_removed || is_partial) && !is_run_name(files::name(&run.dir)) => return None,
        _ if is_removed => (State::Removed, run.dir.clone()),
        _ if is_partial && is_being_written(&run.dir) => return None,
        // The user has copied or renamed it.
        Ok(Ended { run_id: Some(id), .. }) if files::name(&run.dir).trim_end_matches(PARTIAL) != id => {
            return None;
        }
        Ok(Ended { outcome, .. }) => (State::Ended(outcome), run.verdict()),
        Err(_) if is_partial => (State::Killed, run.dir.clone()),
        Err(_) => return None,
    };
    let (bytes, ended) = (disk_usage(&run.dir), files::modified(&changed)?);
    Some(Stored { path: run.dir.clone(), state, has_doubt, bytes, ended })
}

fn disk_usage(path: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt;
    let Ok(metadata) = fs::symlink_metadata(path) else { return 0 };
    let inside = if metadata.is_dir() { files::entries(path) } else { Vec::new() };
    metadata.blocks() * 512 + inside.iter().map(|entry| disk_usage(entry)).sum::<u64>()
}

/// The runs to remove so that the others stay within the limits. Killed runs only have a limit of age.
fn surplus(runs: Vec<Stored>, limits: Limits, now: SystemTime) -> Vec<Stored> {
    let is_too_old = |run: &Stored| {
        let patience = if run.has_failure() { PATIENCE } else { 1 };
        let age = now.duration_since(run.ended).unwrap_or_default();
        limits.older_than.is_some_and(|most| age > most * patience)
    };
    let (mut ended, mut surplus): (Vec<Stored>, Vec<Stored>) =
        runs.into_iter().partition(|run| matches!(run.state, State::Ended(_)));
    surplus.retain(|run| run.state == State::Removed || is_too_old(run));
    let Some(newest) = ended.iter().max_by_key(|run| run.ended).cloned() else { return surplus };
    ended.retain(|run| run.path != newest.path);
    ended.sort_by_key(|run| {
        (!run.has_failure(), STATES.iter().position(|(state, _)| *state == run.state), Reverse(run.ended))
    });
    let (mut count, mut bytes) = (1, newest.bytes);
    ended.retain(|run| {
        let stays = !is_too_old(run)
            && limits.keep.is_none_or(|most| count < most)
            && limits.max_size.is_none_or(|most| bytes + run.bytes <= most);
        if stays {
            (count, bytes) = (count + 1, bytes + run.bytes);
        }
        !stays
    });
    surplus.extend(ended);
    surplus
}

fn remove(run: &Stored) -> anyhow::Result<()> {
    let mut path = run.path.clone();
    if run.state != State::Removed {
        if let Some(added) = own_files::added_to_run(&path).first() {
            println!(
                "{:>12} {} has files that shakedown did not write, such as {}",
                "kept:",
                path.display(),
                files::name(added)
            );
            return own_files::remove_run(&path);
        }

        path.as_mut_os_string().push(REMOVED);
        fs::rename(&run.path, &path).with_context(|| format!("cannot rename {}", run.path.display()))?;
    }
    own_files::remove_entry(&path)
}

/// A campaign has its runs at `runs/0001-…/RUN`.
fn leave_notice(run: &Stored) -> anyhow::Result<()> {
    let has_page = run.path.ancestors().nth(3).is_some_and(|campaign| campaign.join("index.html").exists());
    let is_of_campaign = has_page && run.path.ancestors().nth(2).is_some_and(|runs| runs.ends_with("runs"));
    if !is_of_campaign || matches!(run.state, State::Removed | State::Killed) {
        return Ok(());
    }
    files::write(&RunPaths::new(&run.path).report(), NOTICE)
}

#[cfg(test)]
mod tests {
    use harness::store::OpenRun;

    use super::*;

    #[test]
    fn ages_and_sizes_have_units() {
        assert_eq!(internal::duration::age("30d"), Ok(Duration::from_secs(30 * 86_400)));
        assert_eq!(internal::duration::age("2h"), Ok(Duration::from_secs(7200)));
        assert_eq!(size("20G"), Ok(20 << 30));
        assert_eq!(size("500MiB"), Ok(500 << 20));
    }

    const DAY: Duration = Duration::from_secs(86_400);

    fn run(name: &str, outcome: RunOutcome, days: u32) -> Stored {
        let ended = SystemTime::UNIX_EPOCH + DAY * (100 - days);
        Stored { path: name.into(), state: State::Ended(outcome), has_doubt: false, bytes: 10, ended }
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
        let none = Limits::default();
        assert_eq!(removed(Limits { keep: Some(4), ..none }), ["new", "old"]);
        assert_eq!(removed(Limits { max_size: Some(35), ..none }), ["new", "old", "unknown"]);
        assert_eq!(removed(Limits { older_than: Some(DAY * 30), ..none }), ["old"]);
        assert_eq!(removed(Limits { older_than: Some(DAY * 11), ..none }), ["old", "old-violation"]);
        assert_eq!(removed(Limits { keep: Some(0), ..none }).len(), 5, "the newest one stays");
        assert!(removed(none).is_empty());
    }

    #[test]
    fn run_with_a_doubt_is_kept_like_one_with_a_violation() {
        let runs = vec![
            Stored { has_doubt: true, ..run("doubt", RunOutcome::Unknown, 20) },
            run("broken", RunOutcome::Infrastructure, 15),
            run("newest", RunOutcome::Valid, 1),
        ];
        let none = Limits::default();
        for limits in [Limits { keep: Some(2), ..none }, Limits { older_than: Some(DAY * 10), ..none }] {
            assert_eq!(names(&surplus(runs.clone(), limits, SystemTime::UNIX_EPOCH + DAY * 100)), ["broken"]);
        }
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

        let prune = |older_than| {
            let limits = Limits { older_than, keep: Some(0), max_size: Some(0) };
            let surplus = surplus(search(store.path(), DEPTH), limits, SystemTime::now());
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
