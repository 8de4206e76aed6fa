//! Merges the directories of a campaign, or of its shards, into one report.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use reports::campaign::{Row, Status, Summary, annotations, headline};

use super::directory;
use crate::exit::usage;
use crate::plan::about;

/// The folders of a run that its report does not link to.
const DATA: [&str; 2] = ["data", "disk"];

/// The directories, and the shards that a job scheduler has left in them. A task that ended before it had a plan left no results.
pub(crate) fn with_shards(directories: &[PathBuf]) -> Vec<PathBuf> {
    let shards = |folder: &PathBuf| -> Vec<PathBuf> {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        let named = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(directory::SHARD));
        named.map(|entry| entry.path()).filter(|path| path.join(directory::PLAN).is_file()).collect()
    };
    directories.iter().flat_map(|folder| [vec![folder.clone()], shards(folder)].concat()).collect()
}

/// The summary of the campaign whose directories these are.
pub(crate) fn summary(directories: &[impl AsRef<Path>]) -> anyhow::Result<Summary> {
    let first = directories.first().ok_or_else(|| usage("name the directories of a campaign"))?.as_ref();
    let plan = directory::plan(first)?;
    let mut results = Vec::new();
    for path in directories.iter().map(AsRef::as_ref) {
        if directory::plan(path)?.header.digest != plan.header.digest {
            let (first, path) = (first.display(), path.display());
            return Err(usage(format!(
                "{first} and {path} have different plans, so they are different campaigns"
            )));
        }
        results.extend(directory::results(path)?);
    }
    Ok(Summary::of(&plan.header, &plan.runs, results))
}

/// Writes the report to a directory, with the reports of all runs that did not pass.
pub(crate) fn write(summary: &Summary, directories: &[impl AsRef<Path>], out: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(out).with_context(|| format!("cannot create {}", out.display()))?;
    for row in summary.runs.iter().filter(|row| row.status != Status::Passed || row.flaky) {
        bring(row, directories, out)?;
    }
    let files = reports::campaign::render(summary, &about::place(out))?;
    let json = serde_json::to_string(summary).context("cannot serialize the summary")? + "\n";
    for (name, text) in [
        ("summary.json", &json),
        ("junit.xml", &files.junit),
        ("summary.md", &files.markdown),
        ("index.html", &files.html),
    ] {
        let (path, new) = (out.join(name), out.join(format!("{name}.new")));
        fs::write(&new, text)
            .and_then(|()| fs::rename(&new, &path))
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

/// Links the files of a run into `out`, or copies them from another disk.
fn bring(row: &Row, directories: &[impl AsRef<Path>], out: &Path) -> anyhow::Result<()> {
    let Some(name) = row.result.as_ref().and_then(|result| result.directory.as_ref()) else { return Ok(()) };
    let to = out.join(name);
    let Some(from) = directories.iter().map(|path| path.as_ref().join(name)).find(|from| from.is_dir())
    else {
        return Ok(());
    };
    if to.exists() {
        return Ok(());
    }
    link(&from, &to).with_context(|| format!("cannot copy {} to {}", from.display(), to.display()))
}

fn link(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        let kind = entry.file_type()?;
        if kind.is_dir() && !DATA.iter().any(|data| entry.file_name() == *data) {
            link(&source, &target)?;
        } else if kind.is_file() {
            fs::hard_link(&source, &target).or_else(|_| fs::copy(&source, &target).map(|_| ()))?;
        }
    }
    Ok(())
}

/// Prints the result, and tells GitHub Actions about it.
pub(crate) fn print(summary: &Summary, out: &Path) -> anyhow::Result<()> {
    println!("{:>12} {}", "campaign:", headline(summary));
    println!("{:>12} {}", "report:", out.join("index.html").display());
    if std::env::var_os("GITHUB_ACTIONS").is_some_and(|value| value == "true") {
        print!("{}", annotations(summary));
        if let Some(path) = std::env::var_os("GITHUB_STEP_SUMMARY") {
            let text = fs::read_to_string(out.join("summary.md"))?;
            let file = fs::OpenOptions::new().create(true).append(true).open(&path);
            file.and_then(|mut file| std::io::Write::write_all(&mut file, text.as_bytes()))
                .context("cannot write the job summary")?;
        }
    }
    Ok(())
}
