//! Tells the files that shakedown wrote from those of the user. Commands replace and remove only the former.
//!
//! A single file is known by its content, as a [`Kind`]. Servers and tests leave any file in a run directory, so a run lists its
//! files when it ends. A symbolic link outside a run is the user's, apart from `latest`: writing follows it, and removing leaves it.
//!
//! A file of shakedown's that the user has edited is not told from the original.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use flate2::read::GzDecoder;
use history::{Header, RunPaths};
use machine::disk::tree;
use serde::{Deserialize, Serialize};
use walkdir::WalkDir;

use crate::exit::usage;
use crate::files;
use crate::store::{self, LATEST};

/// The part of a file that shows its kind.
const BEGINNING_BYTES: u64 = 4096;
/// The same for a line of JSON, in which long texts can precede a key.
const LINE_BYTES: u64 = 16 << 20;

/// The file in which a run lists its files.
const LIST: &str = "written.json";
const LIST_SCHEMA: u32 = 1;

/// The files of any run directory. `report` and `prune` may write some of them after the list.
const RUN_FILES: [&str; 18] = [
    "run.json",
    "verdict.json",
    "assertions.jsonl",
    "crashes.json",
    "failure.md",
    "history.jsonl",
    "history.jsonl.gz",
    "junit.xml",
    "log-times.json",
    "messages.jsonl",
    "metrics.json",
    "nemesis.jsonl",
    "private.json",
    "report.html",
    "tests.json",
    "values.json",
    store::LOCK,
    LIST,
];
/// A run that was killed has no list. These folders and its logs then count as its own.
const RUN_FOLDERS: [&str; 12] = [
    "assertions.incoming",
    "commands",
    "finding",
    "findings",
    "jobs",
    "kept-logs",
    "nodes",
    "plots",
    "replay",
    "state",
    "target",
    "tools",
];

/// The output of a run of a campaign, in its store.
const OUTPUT_LOG: &str = "output.log";

/// What shakedown writes outside run directories. Each name completes "it is not … that shakedown wrote".
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display)]
pub enum Kind {
    #[strum(to_string = "a plan")]
    Plan,
    #[strum(to_string = "a list of results")]
    Results,
    /// The empty file that a running campaign has.
    #[strum(to_string = "a marker")]
    Marker,
    #[strum(to_string = "the number of a shard")]
    Shard,
    #[strum(to_string = "a summary")]
    Summary,
    /// The Markdown text beside a summary.
    #[strum(to_string = "a summary")]
    SummaryText,
    #[strum(to_string = "the text of a bug")]
    Bug,
    #[strum(to_string = "a JUnit file")]
    Junit,
    /// The page of a campaign.
    #[strum(to_string = "a page")]
    Page,
    #[strum(to_string = "a report")]
    HistoryPage,
    #[strum(to_string = "a drawing")]
    Drawing,
    #[strum(to_string = "a generated history")]
    GeneratedHistory,
    #[strum(to_string = "a job script")]
    JobScript,
    /// The page of `selftest --score`.
    #[strum(to_string = "a page")]
    ScorePage,
}

impl Kind {
    fn describes(self, path: &Path) -> bool {
        let limit = if matches!(self, Self::Plan | Self::Results | Self::Summary) {
            LINE_BYTES
        } else {
            BEGINNING_BYTES
        };
        let Ok(text) = beginning(path, limit) else { return false };
        let first_line = text.lines().next().unwrap_or_default();
        let has_keys = |keys: &[&str]| {
            text.starts_with('{') && keys.iter().all(|key| first_line.contains(&format!("\"{key}\":")))
        };

        match self {
            Self::Plan => has_keys(&["schema", "id", "campaign", "digest"]),
            // A full disk may have torn the only line.
            Self::Results => {
                has_keys(&["run", "outcome", "code"]) || text == first_line && has_keys(&["run"])
            }
            Self::Marker => false,
            Self::Shard => {
                let numbers = text.trim_end().split_once('/');
                numbers.is_some_and(|(number, of)| number.parse::<u32>().and(of.parse::<u32>()).is_ok())
            }
            Self::Summary => {
                has_keys(&["schema", "outcome", "plan"])
                    || has_keys(&["answer", "text", "decision"])
                    || is_torn_summary(path) && Self::Plan.describes(&path.with_file_name("plan.jsonl"))
            }
            Self::SummaryText => {
                text.starts_with("## ") && Self::Summary.describes(&path.with_extension("json"))
            }
            Self::Bug => {
                let id = first_line.strip_suffix(')').and_then(|title| title.rsplit_once(" (bug "));
                id.is_some_and(|(_, id)| files::name(path) == bug_file(id))
            }
            // Only the suites of runs name the plan, and an exploration may end without one.
            Self::Junit if text.contains("<property name=\"plan\" value=") => true,
            Self::Junit => {
                let first = text.split_once("<testsuite name=").map(|(_, suite)| suite);
                let has_no_runs = first
                    .is_none_or(|suite| suite.starts_with("\"bugs\"") || suite.starts_with("\"baseline\""));
                text.contains("\n<testsuites name=")
                    && has_no_runs
                    && Self::Summary.describes(&path.with_file_name("summary.json"))
            }
            Self::Page => text.contains(PAGE_HEAD),
            Self::HistoryPage => text.contains("<meta name=\"generator\" content=\"shakedown report\">"),
            Self::Drawing => text.starts_with("<svg class=\"plot cycle\""),
            Self::GeneratedHistory => is_simulated(first_line),
            Self::JobScript => text.starts_with("#!/bin/sh\n#SBATCH --job-name=shakedown"),
            Self::ScorePage => first_line == "# Detection rate",
        }
    }
}

/// Whether this is what a power failure or a broken copy leaves of a summary: a part of its only line, or zeros.
pub(crate) fn is_torn_summary(path: &Path) -> bool {
    let text = path.is_file().then(|| beginning(path, files::RECORD_LIMIT_MIB << 20).ok()).flatten();
    let Some(text) = text else { return false };

    let intact = text.split('\0').next().unwrap_or_default();
    let begins_with = |start: &str| intact.starts_with(start) || start.starts_with(intact);

    // Many binary files begin with a zero, but a lost block has nothing else.
    let is_binary = intact.is_empty() && text.bytes().take(BEGINNING_BYTES as usize).any(|byte| byte != 0);

    (begins_with("{\"answer\":") || begins_with("{\"schema\":")) && !intact.contains('\n') && !is_binary
}

/// The name of the file with the text of a bug. The id of a bug that has returned comes from a file, and may be any text.
pub(crate) fn bug_file(id: &str) -> String {
    id.replace(|c: char| !c.is_ascii_alphanumeric(), "-") + ".md"
}

/// The clock in the header of a generated history.
pub const SIMULATED_CLOCK: &str = "simulated";

fn is_simulated(header: &str) -> bool {
    serde_json::from_str::<Header>(header).is_ok_and(|header| header.clock == SIMULATED_CLOCK)
}

const PAGE_HEAD: &str = "<meta charset=\"utf-8\">\n<meta http-equiv=\"Content-Security-Policy\" \
                         content=\"default-src 'none'; style-src 'unsafe-inline'; img-src data:\">\n";

fn beginning(path: &Path, limit_bytes: u64) -> io::Result<String> {
    let file = File::open(path)?;
    let is_compressed = path.extension().is_some_and(|extension| extension == "gz");
    let content: Box<dyn Read> = if is_compressed { Box::new(GzDecoder::new(file)) } else { Box::new(file) };

    let mut bytes = Vec::new();
    content.take(limit_bytes).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Refuses a path at which a file of this kind would take the place of something else.
pub fn check(path: &Path, kind: Kind) -> anyhow::Result<()> {
    // Nothing is lost in a pipe, a device or an empty file, and reading one of the first two would block.
    let has_content = path.metadata().is_ok_and(|found| found.is_dir() || found.is_file() && found.len() > 0);
    let refusal = format!(
        "{} exists and is not {kind} that shakedown wrote; move it away, or choose another place",
        path.display()
    );
    ensure!(!has_content || kind.describes(path), usage(refusal));
    Ok(())
}

/// Writes a file, unless [`check`] refuses that.
pub fn write(path: &Path, text: &str, kind: Kind) -> anyhow::Result<()> {
    check(path, kind)?;

    // A new file would take the place of the link or the pipe itself.
    if path.symlink_metadata().is_ok_and(|found| !found.is_file()) {
        return fs::write(path, text).with_context(|| format!("cannot write {}", path.display()));
    }
    files::write_durably(path, text)
}

/// Removes a file if it is of this kind.
pub(crate) fn remove(path: &Path, kind: Kind) -> anyhow::Result<()> {
    let Ok(found) = path.symlink_metadata() else { return Ok(()) };
    let is_empty_record = found.len() == 0 && matches!(kind, Kind::Marker | Kind::Results);
    if found.is_file() && (is_empty_record || kind.describes(path)) {
        fs::remove_file(path).with_context(|| format!("cannot remove {}", path.display()))?;
    }
    Ok(())
}

#[derive(Serialize, Deserialize)]
struct List {
    schema: u32,
    /// The files and folders, relative to the run directory.
    paths: BTreeSet<String>,
}

impl List {
    fn of(run: &Path) -> Option<Self> {
        store::read_json(&run.join(LIST)).ok()
    }
}

/// Everything in a folder, each folder before its contents. A server may leave folders that cannot be read.
fn walk(folder: &Path) -> impl Iterator<Item = walkdir::DirEntry> + use<> {
    WalkDir::new(folder).min_depth(1).into_iter().flatten()
}

fn relative<'a>(entry: &'a walkdir::DirEntry, run: &Path) -> &'a Path {
    entry.path().strip_prefix(run).expect("invariant: a walk stays below its folder")
}

/// Records that shakedown wrote all that a run directory has at present.
pub(crate) fn list_run(run: &Path) -> anyhow::Result<()> {
    let paths = walk(run).map(|entry| relative(&entry, run).to_string_lossy().into_owned()).collect();
    store::write_json(&run.join(LIST), &List { schema: LIST_SCHEMA, paths })
}

/// The files and folders that the user has added to a run directory.
pub fn added_to_run(run: &Path) -> Vec<PathBuf> {
    let list = List::of(run);
    let ended = files::modified(&RunPaths::new(run).verdict());

    // Apart from its report, a run writes nothing after its verdict. A folder changes with each file that is added to it.
    let is_later = |path: &Path| {
        let found = run.join(path).symlink_metadata().ok().filter(|found| !found.is_dir());
        let is_of_report = path.starts_with("plots") || files::name(path).ends_with(".removed.txt");
        !is_of_report
            && found.and_then(|found| found.modified().ok()).zip(ended).is_some_and(|(own, end)| own > end)
    };
    let is_own = |path: &Path| {
        let first = path.iter().next().and_then(|name| name.to_str()).unwrap_or_default();
        let is_log = Path::new(first).extension().is_some_and(|extension| extension == "log");

        // Python caches the modules of a model that `check` or `rerun` executes.
        RUN_FILES.contains(&first)
            || path.iter().any(|name| name == "__pycache__")
            || match &list {
                Some(list) => list.paths.contains(&*path.to_string_lossy()),
                None => (is_log || RUN_FOLDERS.contains(&first)) && !is_later(path),
            }
    };
    walk(run).filter(|entry| !is_own(relative(entry, run))).map(walkdir::DirEntry::into_path).collect()
}

/// Removes a run. What the user has added stays in its place.
pub fn remove_run(run: &Path) -> anyhow::Result<()> {
    let added = added_to_run(run);
    let kept = BTreeSet::from_iter(added.iter().flat_map(|path| path.ancestors()));

    // Without this file, what remains is not taken for a run.
    remove_entry(&RunPaths::new(run).verdict())?;
    if kept.is_empty() {
        return remove_entry(run);
    }

    // Without a list, a second removal would take the folders that remain for those of a killed run.
    let list = run.join(LIST);
    let is_kept = |path: &PathBuf| *path == list || kept.contains(path.as_path());

    let kept_folders = kept.iter().filter(|path| path.starts_with(run) && !path.is_symlink());
    let entries = kept_folders.flat_map(|folder| files::entries(folder));
    entries.filter(|path| !is_kept(path)).try_for_each(|path| remove_entry(&path))?;
    store::write_json(&list, &List { schema: LIST_SCHEMA, paths: BTreeSet::new() })
}

/// Removes the runs of a store that a campaign has made, and the store if it has nothing else.
pub(crate) fn remove_store(store: &Path) -> anyhow::Result<()> {
    for folder in files::folders(store) {
        if store::is_run_name(files::name(&folder)) || RunPaths::new(&folder).verdict().exists() {
            remove_run(&folder)?;
        }
    }

    if is_link_to_run(&store.join(LATEST)) {
        remove_entry(&store.join(LATEST))?;
    }
    if store.join(OUTPUT_LOG).symlink_metadata().is_ok_and(|found| found.is_file()) {
        remove_entry(&store.join(OUTPUT_LOG))?;
    }
    let _has_other_files = fs::remove_dir(store);
    Ok(())
}

/// Whether this is a link to a run beside it, as `latest` is.
pub(crate) fn is_link_to_run(link: &Path) -> bool {
    let Ok(target) = fs::read_link(link) else { return false };
    target.to_str().is_some_and(|name| !name.contains('/') && store::is_run_name(name))
}

/// Removes a file or folder that is known to be shakedown's as a whole. Another process may remove the same.
pub fn remove_entry(path: &Path) -> anyhow::Result<()> {
    // The data of a finding keeps its modes, so a directory may be read-only.
    let is_folder = path.symlink_metadata().is_ok_and(|found| found.is_dir());
    match if is_folder { tree::remove(path) } else { fs::remove_file(path) } {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.with_context(|| format!("cannot remove {}", path.display())),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    fn create(folder: &Path, names: &[&str]) {
        for name in names {
            files::write(&folder.join(name), name).unwrap();
        }
    }

    fn remaining(folder: &Path) -> Vec<String> {
        let files = walk(folder).filter(|entry| !entry.file_type().is_dir());
        let names = files.map(|entry| relative(&entry, folder).display().to_string());
        Vec::from_iter(BTreeSet::from_iter(names))
    }

    #[test]
    fn files_that_were_added_to_a_run_survive_it() {
        let store = tempfile::tempdir().unwrap();
        let run = store.path().join("run");
        create(&run, &["run.json", "verdict.json", "made-by-init.txt", "nodes/n1/data/log", "plots/a.svg"]);
        list_run(&run).unwrap();

        create(store.path(), &["elsewhere/file"]);
        create(&run, &["report.html", "notes.md", "grep.log", "nodes/n1/notes.md", "mine/run.json"]);
        symlink("../elsewhere", run.join("link")).unwrap();
        remove_run(&run).unwrap();
        remove_run(&run).unwrap();

        assert_eq!(
            remaining(store.path()),
            [
                "elsewhere/file",
                "run/grep.log",
                "run/link",
                "run/mine/run.json",
                "run/nodes/n1/notes.md",
                "run/notes.md",
                "run/written.json"
            ]
        );
    }

    #[test]
    fn run_without_a_list_loses_only_the_usual_entries() {
        let run = tempfile::tempdir().unwrap();
        create(run.path(), &["run.json", "history.jsonl", "init.log", "nodes/n1/data/log", "notes.md"]);
        remove_run(run.path()).unwrap();
        assert_eq!(remaining(run.path()), ["notes.md", LIST]);
    }

    #[test]
    fn run_without_a_list_keeps_what_is_later_than_its_verdict() {
        let run = tempfile::tempdir().unwrap();
        create(run.path(), &["init.log", "nodes/n1/stdout.log", "verdict.json"]);

        let later =
            files::modified(&run.path().join("verdict.json")).unwrap() + std::time::Duration::from_secs(1);
        for name in ["grep.log", "nodes/n1/notes.md", "plots/a.svg"] {
            create(run.path(), &[name]);
            File::open(run.path().join(name)).unwrap().set_modified(later).unwrap();
        }
        remove_run(run.path()).unwrap();
        assert_eq!(remaining(run.path()), ["grep.log", "nodes/n1/notes.md", LIST]);
    }

    #[test]
    fn link_is_followed_and_kept() {
        let folder = tempfile::tempdir().unwrap();
        let [link, target] = ["link", "target"].map(|name| folder.path().join(name));
        symlink("target", &link).unwrap();

        write(&link, "1/2\n", Kind::Shard).unwrap();
        write(&link, "2/2\n", Kind::Shard).unwrap();
        remove(&link, Kind::Shard).unwrap();
        assert!(link.is_symlink());
        assert_eq!(fs::read_to_string(&target).unwrap(), "2/2\n");

        fs::write(&target, "mine").unwrap();
        assert!(write(&link, "1/2\n", Kind::Shard).is_err());
        assert_eq!(fs::read_to_string(&target).unwrap(), "mine");
    }
}
