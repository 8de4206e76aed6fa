//! `shakedown check --follow`: check a history while it is being written.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::bail;
use checker::{RunOutcome, Standing};
use history::import::Format;
use history::{Header, RunPaths};
use tokio::sync::watch;

use super::check;
use crate::exit::usage;
use crate::judge::follow::{Follow, Followed};
use crate::judge::{self, CheckReport};
use crate::{interrupts, run, store};

pub(super) fn main(file: &Path, args: &check::Args) -> anyhow::Result<u8> {
    let (reading, budget) = (&args.reading, &args.budget());
    let path = history_of(file).map_err(usage)?;
    let full_check = || judge::file(&store::history_by_now(&path), reading, budget);
    let model = |header: Option<&Header>| judge::model_to_follow(&path, reading, header);
    let follow = Follow { path: &path, model: &model, budget, full_check: &full_check };
    // Kept until the end, because the final check of the file can take long, too.
    let interrupted = interrupts::listen(|| ())?;
    let display = run::progress::Progress::new();
    let mut show = |operations, standing| display.now("Following", &words(operations, standing));
    let followed = follow.run(is_over(path.clone(), interrupted.clone(), args.until_idle), &mut show);
    display.clear();
    let checked = followed.and_then(|followed| conclude(followed, &path, &full_check));
    let checked = checked.map_err(|error| match Format::detect(&path) {
        Ok(format) if format != Format::Jsonl => usage(format!(
            "{error:#}\nthis looks like {format}, and such a history is checked without --follow"
        )),
        _ => usage(error),
    });
    check::show(&checked?, args.json)
}

/// The growing history.
fn history_of(file: &Path) -> anyhow::Result<PathBuf> {
    let path = if file.is_dir() { RunPaths::new(file).history_plain() } else { file.to_owned() };
    if !path.exists() {
        bail!(
            "{} is not there; a run that is going on has it as STORE/RUN.partial/history.jsonl, and one that is over is \
             checked without --follow",
            path.display()
        );
    }
    Ok(path)
}

/// Whether the history is complete: the run has ended, the user interrupted, or the file has not grown for the given time.
fn is_over(
    path: PathBuf,
    interrupted: watch::Receiver<bool>,
    until_idle: Option<Duration>,
) -> impl FnMut() -> bool {
    let mut length = 0;
    let mut since = Instant::now();
    move || {
        let Ok(metadata) = path.metadata() else { return true };
        if metadata.len() != length {
            (length, since) = (metadata.len(), Instant::now());
        }
        *interrupted.borrow() || until_idle.is_some_and(|limit| since.elapsed() >= limit)
    }
}

fn words(operations: u64, standing: Option<Standing>) -> String {
    let Some(Standing { until, held_bytes, lost, .. }) = standing else {
        return format!("{operations} operations");
    };
    let lost = lost.map_or_else(String::new, |(keys, _)| format!("  {keys} keys left out"));
    format!("{operations} operations  checked up to {until}  {} KiB held{lost}", held_bytes >> 10)
}

/// The verdict of the incremental check, or of a final check of the whole file if the former left something out or the latter has
/// a better explanation.
fn conclude(
    mut followed: Followed,
    path: &Path,
    full_check: &dyn Fn() -> anyhow::Result<CheckReport>,
) -> anyhow::Result<CheckReport> {
    if let Some(checked) = followed.violation.take() {
        return Ok(checked);
    }
    let Some(verdict) = followed.verdict() else {
        let mut checked = full_check()?;
        checked.remarks.extend(
            followed.left_out().map(|why| format!("{why}, so the whole file was checked at the end")),
        );
        return Ok(checked);
    };
    // The check of the whole file has better explanations, and detects lines that are out of order.
    let check_again = verdict.outcome == RunOutcome::Violation;
    if let Some(checked) = check_again.then(full_check).and_then(Result::ok)
        && (checked.verdict.outcome == RunOutcome::Violation || !followed.is_run())
    {
        return Ok(checked);
    }
    let remarks = judge::truncation_remark(path, followed.truncation.as_ref());
    Ok(CheckReport { run: None, verdict, depends: None, remarks, how_checked: None })
}
