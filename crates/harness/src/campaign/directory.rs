//! The directory of a campaign, or of one of its shards.
//!
//! | file | content |
//! |---|---|
//! | `plan.jsonl` | the whole plan |
//! | `results.jsonl` | one line per run that has ended; locked while a campaign runs |
//! | `unfinished` | empty; it is there while the campaign runs, and stays if that is interrupted or killed |
//! | `shard` | `3/8`, if it has a shard of an open-ended plan |
//! | `runs/0017-etcd-register-kill/` | a store with the run directory of run 17, and `output.log` |

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use campaign::{PlannedRun, RunResult};
use parking_lot::Mutex;

use super::changes;
use super::plan::CampaignPlan;
use super::shard::Shard;
use crate::exit::usage;
use crate::files;
use crate::own_files::{self, Kind};
use crate::store::is_run_name;

pub(super) const PLAN: &str = "plan.jsonl";
/// The beginning of the name of a shard's directory.
pub const SHARD: &str = "shard-";
pub(super) const RESULTS: &str = "results.jsonl";
pub(super) const SUMMARY: &str = "summary.json";
pub(super) const UNFINISHED: &str = "unfinished";
/// The file that names the shard.
pub(super) const SHARD_FILE: &str = "shard";
/// The folder with the texts of new bugs.
pub(super) const BUGS: &str = "bugs";
/// The folder with the stores of the runs.
const RUNS: &str = "runs";
/// The longest readable part of the name of a run's store.
const NAME_CHARACTERS: usize = 60;

/// The files of a campaign and of its report, in the order of their removal: each is recognized without those before it.
const FILES: [(&str, Kind); 8] = [
    ("index.html", Kind::Page),
    ("junit.xml", Kind::Junit),
    ("summary.md", Kind::SummaryText),
    (SUMMARY, Kind::Summary),
    (UNFINISHED, Kind::Marker),
    (RESULTS, Kind::Results),
    (SHARD_FILE, Kind::Shard),
    (PLAN, Kind::Plan),
];

/// The directory of a campaign that is running.
#[derive(Debug)]
pub struct Directory {
    pub(crate) path: PathBuf,
    pub plan: CampaignPlan,
    results: Mutex<File>,
}

impl Directory {
    /// Creates the directory, or opens it again after an interruption. If another process runs this campaign, that is an error,
    /// unless this one `waits` for its end.
    pub fn open(path: &Path, plan: CampaignPlan, waits: bool) -> anyhow::Result<Self> {
        claim(path)?;
        let file = path.join(PLAN);
        let stored = file.exists().then(|| CampaignPlan::read(&file)).transpose()?;
        if let Some(stored) = stored.filter(|stored| stored.text() != plan.text()) {
            let changes = changes::since(&stored, &file, &plan);
            let advice = "choose another directory with --out";
            return Err(usage(format!("{} has another campaign: {changes}; {advice}", path.display())));
        }
        plan.write(&file)?;
        let results = path.join(RESULTS);
        let cannot = || format!("cannot write {}", results.display());
        let mut file =
            OpenOptions::new().create(true).read(true).append(true).open(&results).with_context(cannot)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                ensure!(waits, "another process runs this campaign in {}", path.display());
                eprintln!("{:>12} for another process that runs {}", "Waiting", path.display());
                file.lock().with_context(cannot)?;
            }
            Err(TryLockError::Error(error)) => return Err(error).with_context(cannot),
        }
        drop_torn_line(&mut file).with_context(cannot)?;
        Ok(Self { path: path.to_owned(), plan, results: Mutex::new(file) })
    }

    /// Records which shard of an open-ended plan runs here. The directory cannot show the end of two.
    pub fn assign(&self, wanted: Option<Shard>) -> anyhow::Result<()> {
        match (shard(&self.path)?, wanted) {
            (Some(own), _) if wanted != Some(own) => Err(usage(format!(
                "{} has shard {own}; choose another directory with --out",
                self.path.display()
            ))),
            (None, Some(wanted)) if self.plan.header.is_open_ended() => {
                own_files::write(&self.path.join(SHARD_FILE), &format!("{wanted}\n"), Kind::Shard)
            }
            _ => Ok(()),
        }
    }

    pub fn is_unfinished(path: &Path) -> bool {
        path.join(UNFINISHED).exists()
    }

    pub(super) fn is_running(path: &Path) -> bool {
        let results = File::open(path.join(RESULTS));
        results.is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
    }

    /// Removes the campaign that a directory has. Other files stay.
    pub fn clear(path: &Path) -> anyhow::Result<()> {
        if !path.join(PLAN).exists() {
            return Ok(());
        }

        let locked = Self::open(path, CampaignPlan::read(&path.join(PLAN))?, false)?;
        let stores = locked.stores();

        // The next campaign would take what a link leads to for its own results.
        let mut removed = stores.iter().cloned().chain(FILES.map(|(name, _)| path.join(name)));
        if let Some(link) = removed.find(|entry| entry.is_symlink()) {
            return Err(usage(format!(
                "{} is a link that shakedown did not make; remove it",
                link.display()
            )));
        }

        stores.iter().try_for_each(|store| own_files::remove_store(store))?;
        for text in files::entries(&path.join(BUGS)) {
            own_files::remove(&text, Kind::Bug)?;
        }
        for folder in [RUNS, BUGS] {
            let _has_other_files = fs::remove_dir(path.join(folder));
        }
        FILES.iter().try_for_each(|(name, kind)| own_files::remove(&path.join(name), *kind))
    }

    /// The stores that the campaign has made. That of a retest has a number that the plan lacks.
    fn stores(&self) -> Vec<PathBuf> {
        let cells = BTreeSet::from_iter(self.plan.runs.iter().map(cell_name));
        let is_store = |path: &PathBuf| {
            let Some((number, cell)) = files::name(path).split_once('-') else { return false };
            let has_run = || files::folders(path).any(|run| is_run_name(files::name(&run)));
            number.parse::<u32>().is_ok() && (cells.contains(cell) || has_run())
        };
        files::entries(&self.path.join(RUNS)).into_iter().filter(is_store).collect()
    }

    /// The numbers of the runs that have a result.
    pub fn ended(&self) -> anyhow::Result<BTreeSet<u32>> {
        Ok(results(&self.path)?.into_iter().map(|result| result.run).collect())
    }

    /// Adds a result. It survives a kill from then on.
    pub(crate) fn add(&self, result: &RunResult) -> anyhow::Result<()> {
        let line = serde_json::to_string(result).context("cannot serialize a result")? + "\n";
        // Each line is written at once.
        let mut file = self.results.lock();
        let written = file.write_all(line.as_bytes()).and_then(|()| file.sync_data());
        written.with_context(|| format!("cannot write {}", self.path.join(RESULTS).display()))
    }

    pub(crate) fn store(&self, run: &PlannedRun) -> PathBuf {
        self.path.join(store(run))
    }
}

/// Refuses a directory in which a campaign or its report would replace a file of the user's.
pub(super) fn claim(path: &Path) -> anyhow::Result<()> {
    FILES.iter().try_for_each(|(name, kind)| own_files::check(&path.join(name), *kind))
}

/// The error for a directory that is taken.
pub(super) fn has_another(path: &Path) -> anyhow::Error {
    usage(format!("{} has another campaign; choose another directory with --out", path.display()))
}

/// The store of a run, relative to the directory of its campaign.
pub(crate) fn store(run: &PlannedRun) -> String {
    format!("{RUNS}/{:04}-{}", run.run, cell_name(run))
}

fn cell_name(run: &PlannedRun) -> String {
    let cell = &run.cell;
    let text = format!("{}-{}-{}", cell.target, cell.workload, cell.faults());
    let plain = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' };
    let name: String = text.chars().map(plain).take(NAME_CHARACTERS).collect();
    name.trim_matches('-').to_owned()
}

/// The shard of an open-ended plan that a directory has.
pub(super) fn shard(path: &Path) -> anyhow::Result<Option<Shard>> {
    let file = path.join(SHARD_FILE);
    if !file.is_file() {
        return Ok(None);
    }

    let text = fs::read_to_string(&file).with_context(|| format!("cannot read {}", file.display()))?;
    text.trim().parse().map(Some).map_err(|reason| usage(format!("{}: {reason}", file.display())))
}

/// The results of a directory, in the order in which the runs ended.
pub fn results(path: &Path) -> anyhow::Result<Vec<RunResult>> {
    campaign::stored::read_results(path).map_err(usage)
}

/// Removes an incomplete last line, so that the next one begins on its own.
fn drop_torn_line(file: &mut File) -> std::io::Result<()> {
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    let complete = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
    if complete < bytes.len() { file.set_len(complete as u64) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use std::thread;
    use std::time::Duration;

    use super::*;
    use crate::campaign::collect;
    use crate::campaign::plan::tests::inputs;

    #[test]
    fn campaign_is_run_by_one_process_and_a_shard_waits_for_its_end() {
        let folder = tempfile::tempdir().unwrap();
        let plan = CampaignPlan::new(&inputs(1, &[(2, 1)], &[]));
        let open = |waits| Directory::open(folder.path(), plan.clone(), waits);
        let first = open(false).unwrap();
        assert!(open(false).unwrap_err().to_string().contains("another process"));
        thread::scope(|scope| {
            let second = scope.spawn(|| open(true).unwrap().ended().unwrap());
            first.add(&collect::broken(folder.path(), &plan.runs[0], Duration::ZERO, "ended")).unwrap();
            drop(first);
            assert_eq!(second.join().unwrap(), BTreeSet::from([1]));
        });
    }
}
