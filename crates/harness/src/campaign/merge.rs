//! Merges the directories of a campaign, or of its shards, into one report, and reads the summaries of earlier ones.
//!
//! A report outside these directories is a *published copy*, which has no [private values](crate::perform::private_values).

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use campaign::{PlanHeader, RunResult, Summary, stored, summarize};
use reports::campaign::{Answer, annotations, doubts, headline, limits, tested};
use serde::Serialize;

use super::directory::{self, BUGS, Directory, PLAN, RESULTS, SHARD, SHARD_FILE, SUMMARY, UNFINISHED};
use super::plan::CampaignPlan;
use super::{artifact, baseline, killed, sharing, stand_ins};
use crate::exit::usage;
use crate::files;
use crate::own_files::{self, Kind};
use crate::perform::private_values::PrivateValues;
use crate::plan::about;
use crate::store::withheld;

/// The directories, and the shards that a job scheduler has left in them. A task that ended before it had a plan left no results.
pub fn with_shards(directories: &[PathBuf]) -> Vec<PathBuf> {
    let is_shard = |path: &PathBuf| files::name(path).starts_with(SHARD) && path.join(PLAN).is_file();
    let with_shards = |folder: &PathBuf| {
        let mut all: Vec<PathBuf> = files::entries(folder).into_iter().filter(is_shard).collect();
        // The plan may be only in the shards.
        if all.is_empty() || folder.join(PLAN).exists() {
            all.insert(0, folder.clone());
        }
        all
    };
    directories.iter().flat_map(with_shards).collect()
}

/// The summary of the campaign whose directories these are.
pub fn summary(directories: &[PathBuf]) -> anyhow::Result<Summary> {
    summary_with(directories, directories)
}

/// The same without the runs that are still going on, which their campaign will judge when they end.
pub(super) fn summary_so_far(directories: &[PathBuf]) -> anyhow::Result<Summary> {
    let ended = directories.iter().filter(|path| !Directory::is_running(path));
    summary_with(directories, &Vec::from_iter(ended.cloned()))
}

/// The runs without a result in `ended` count as killed.
fn summary_with(directories: &[PathBuf], ended: &[PathBuf]) -> anyhow::Result<Summary> {
    let first = directories.first().ok_or_else(|| usage("name the directories of a campaign"))?;
    let mut plan = CampaignPlan::read(&first.join(PLAN))?;
    if directories.len() == 1 && is_only_report(first) {
        return read_summary(first);
    }

    for path in directories {
        let own = CampaignPlan::read(&path.join(PLAN))?.header;
        if own.digest != plan.header.digest {
            return Err(usage(format!(
                "{} and {} have different plans, so they are different campaigns: their {} differ. \
                 Write one plan for all shards with `shakedown campaign plan`",
                first.display(),
                path.display(),
                differences(&plan.header, &own)
            )));
        }
    }

    let mut results = results_of(directories, ended, &mut plan)?;
    stand_ins::reconcile(&mut plan, &mut results);

    let mut summary = summarize(&plan.header, &plan.runs, results);
    let missing = sharing::missing(&plan, directories)?;
    for shard in &missing {
        sharing::add_missing(&mut summary, &plan, *shard);
    }

    // Another directory may have a repeat of the shard that has ended.
    let mut is_unfinished = false;
    for path in directories.iter().filter(|path| Directory::is_unfinished(path)) {
        is_unfinished |= directory::shard(path)?.is_none_or(|shard| missing.contains(&shard));
    }

    let planned = summary.results().filter(|(row, _)| plan.header.retested_by(row.planned.run).is_none());
    let lacks_runs = planned.count() < plan.runs.iter().filter(|run| !baseline::measures_speed(run)).count();
    if lacks_runs && is_unfinished {
        summary.interrupted = true;
        summary.outcome = summary.decide().outcome;
    }
    Ok(summary)
}

/// The results of directories, with those of the runs that were killed in `ended`. The plan gets the header to summarize them with.
fn results_of(
    directories: &[PathBuf],
    ended: &[PathBuf],
    plan: &mut CampaignPlan,
) -> anyhow::Result<Vec<RunResult>> {
    let (header, mut results) = plan.with_results(directories)?;
    plan.header = header;

    for path in ended {
        results.extend(killed::results(path, plan)?);
    }
    Ok(results)
}

/// `dates, builds`: what machines that plan for themselves may not have in common.
fn differences(one: &PlanHeader, other: &PlanHeader) -> String {
    let all = [
        ("dates", one.date != other.date),
        ("seeds", one.seed != other.seed),
        ("budgets", one.budget_ms != other.budget_ms),
        ("numbers of shards", one.shards != other.shards),
        ("builds", one.builds != other.builds || one.baselines != other.baselines),
        ("labels of --about", one.about != other.about),
        ("missing faults", one.missing_faults != other.missing_faults),
        ("earlier campaigns", one.nights != other.nights),
    ];
    let names = Vec::from_iter(all.into_iter().filter(|(_, differs)| *differs).map(|(name, _)| name));
    if names.is_empty() { "options, paths or versions of shakedown".to_owned() } else { names.join(", ") }
}

/// Whether a merge has written this directory, and no campaign has run in it.
fn is_only_report(path: &Path) -> bool {
    let has_shards = files::folders(path).any(|folder| files::name(&folder).starts_with(SHARD));
    path.join(SUMMARY).exists() && !path.join(RESULTS).exists() && !has_shards
}

/// Reads `summary.json`, or that of a directory.
pub fn read_summary(path: &Path) -> anyhow::Result<Summary> {
    let file = if path.is_dir() { path.join(SUMMARY) } else { path.to_owned() };
    stored::read_summary(&file).map_err(|error| usage(format!("{error}; is it the summary of a campaign?")))
}

/// `summary.json`. The answer follows from the rest, so only other programs read it.
#[derive(Serialize)]
struct StoredSummary<'a> {
    answer: Answer,
    #[serde(flatten)]
    summary: &'a Summary,
}

/// Writes the report to a directory, with the plan and the reports that it links to.
pub fn write(summary: &Summary, directories: &[PathBuf], out: &Path) -> anyhow::Result<()> {
    directory::claim(out)?;
    let has_other_plan =
        CampaignPlan::read(&out.join(PLAN)).is_ok_and(|plan| plan.header.digest != summary.plan.digest);
    if has_other_plan && !is_only_report(out) {
        return Err(directory::has_another(out));
    }

    files::create_folder(out)?;
    let place = out.canonicalize().with_context(|| format!("cannot resolve {}", out.display()))?;
    let is_inside = |path: &PathBuf| {
        let is_shard = |path: &Path| files::name(path).starts_with(SHARD) && path.parent() == Some(&place);
        path.canonicalize().is_ok_and(|path| path == place || is_shard(&path))
    };
    let is_published = !directories.iter().any(is_inside);

    let rows = summary.runs.iter().chain(summary.published_runs());
    let runs = rows.filter_map(|row| Some(out.join(row.result.as_ref()?.directory.as_ref()?)));
    if let Some(run) = runs.filter(|_| is_published).find(|run| run.exists() && !withheld::is_published(run))
    {
        let advice = "choose another directory with --out";
        return Err(usage(format!("{} was not searched for secrets; {advice}", run.display())));
    }

    let with_parts = is_published.then(|| artifact::with_private_parts(summary, directories));
    let summary = with_parts.as_ref().unwrap_or(summary);

    let needs_plan = has_other_plan || !out.join(PLAN).exists() || is_published && is_only_report(out);
    if let Some(first) = directories.first().filter(|_| needs_plan) {
        copy_records(summary, first, out, is_published, directories.len() == 1)?;
    }
    let lacks = copy_runs(summary, directories, out)?;

    if is_published {
        render(&stand_ins::hidden_summary(summary, &PrivateValues::of_campaign(summary)), &lacks, out)
    } else {
        render(summary, &lacks, out)
    }
}

/// Copies the plan. The copy of a shard that has the name of one also gets what a later merge reads.
fn copy_records(
    summary: &Summary,
    from: &Path,
    out: &Path,
    is_published: bool,
    is_only: bool,
) -> anyhow::Result<()> {
    let mut plan = CampaignPlan::read(&from.join(PLAN))?;
    if !is_published {
        return own_files::write(&out.join(PLAN), plan.text(), Kind::Plan);
    }

    let is_shard = is_only && files::name(out).starts_with(SHARD) && from.join(RESULTS).exists();
    let shard = [from.to_owned()];
    let results = if is_shard { results_of(&shard, &shard, &mut plan)? } else { Vec::new() };

    // The summary of an exploration lacks the runs that did not start, and that of a comparison lists some apart.
    let compared = summary.comparison.iter().flat_map(|comparison| &comparison.runs);
    let merged = summary.runs.iter().chain(compared).flat_map(|row| &row.result);
    let private = PrivateValues::of_records(&plan.header, &plan.runs, merged.chain(&results));

    if is_shard {
        let mut lines = String::new();
        for result in &results {
            lines += &(serde_json::to_string(&stand_ins::hidden_result(result, &private))? + "\n");
        }
        for (name, kind) in [(UNFINISHED, Kind::Marker), (SHARD_FILE, Kind::Shard)] {
            if from.join(name).is_file() {
                own_files::write(&out.join(name), &fs::read_to_string(from.join(name))?, kind)?;
            }
        }
        own_files::write(&out.join(RESULTS), &lines, Kind::Results)?;
    }

    // A directory without a plan is not taken for a shard, so this comes last.
    plan = stand_ins::hidden_plan(&plan, &private);
    own_files::write(&out.join(PLAN), plan.text(), Kind::Plan)
}

/// Returns a sentence for each run whose copy lacks something because of a secret.
fn copy_runs(summary: &Summary, directories: &[PathBuf], out: &Path) -> anyhow::Result<Vec<String>> {
    let mut lacks = Vec::new();
    for result in summary.published_runs().into_iter().flat_map(|row| &row.result) {
        let Some(name) = &result.directory else { continue };
        let to = out.join(name);

        let mut places = directories.iter().map(|path| path.join(name));
        if let Some(from) = places.find(|from| from.is_dir() && to.symlink_metadata().is_err()) {
            artifact::copy_run(&from, &to, &result.private_values)
                .with_context(|| format!("cannot copy {} to {}", from.display(), to.display()))?;
        }

        let withheld = withheld::read(&to)?;
        let first = withheld.iter().min_by_key(|one| one.reason);
        lacks.extend(first.map(|one| match withheld.len() - 1 {
            0 => format!("Run {}: {one}.", result.run),
            more => format!("Run {}: {one}. Its report names {more} more.", result.run),
        }));
    }
    Ok(lacks)
}

fn render(summary: &Summary, lacks: &[String], out: &Path) -> anyhow::Result<()> {
    let shown = stand_ins::readable(summary);
    let rendered = reports::campaign::render_with(&shown, &stand_ins::public(&shown), &about::place(out))?;

    let stored = StoredSummary { answer: Answer::of(&shown), summary };
    let json = serde_json::to_string(&stored).context("cannot serialize the summary")? + "\n";
    own_files::write(&out.join(SUMMARY), &json, Kind::Summary)?;
    own_files::write(&out.join("junit.xml"), &rendered.junit, Kind::Junit)?;
    own_files::write(&out.join("summary.md"), &rendered.markdown, Kind::SummaryText)?;

    for (id, text) in &rendered.bugs {
        own_files::write(&out.join(BUGS).join(own_files::bug_file(id)), text, Kind::Bug)?;
    }
    own_files::write(
        &out.join("index.html"),
        &reports::published::with_notice(&rendered.html, lacks),
        Kind::Page,
    )
}

/// Prints the result, and tells GitHub Actions about it.
pub fn print(summary: &Summary, out: &Path) -> anyhow::Result<()> {
    // The log of a job has the same readers as its summary.
    let readable = stand_ins::readable(summary);
    let summary = &*stand_ins::public(&readable);

    let mut lines = reports::campaign::answer(summary);
    lines.push(("campaign", headline(summary)));
    lines.extend(tested(summary).map(|extent| ("tested", extent)));
    lines.extend(doubts(summary).into_iter().map(|doubt| ("doubt", doubt)));
    lines.extend(limits(summary).into_iter().map(|limit| ("note", limit)));

    for (label, text) in lines {
        // A known entry is copied from the terminal, so it stays one line.
        let width = crate::print::width(std::io::stdout()).filter(|_| label != reports::campaign::TO_ACCEPT);
        println!("{}", crate::print::status(&format!("{label}:"), &reports::printable(&text), width));
    }
    println!("{:>12} {}", "report:", out.join("index.html").display());
    if std::env::var_os("GITHUB_ACTIONS").is_some_and(|value| value == "true") {
        crate::print::for_runner(&annotations(summary));
        if let Some(path) = std::env::var_os("GITHUB_STEP_SUMMARY") {
            let text = fs::read_to_string(out.join("summary.md"))?;
            let file = fs::OpenOptions::new().create(true).append(true).open(&path);
            file.and_then(|mut file| std::io::Write::write_all(&mut file, text.as_bytes()))
                .context("cannot write the job summary")?;
        }
    }
    Ok(())
}
