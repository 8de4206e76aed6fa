//! Finds the campaign whose record a new one goes on with.
//!
//! Guarantees: a bug that has reached `results.jsonl` is in the record of the next night, also if its own night was killed, ran beside
//! another one, or has lost its summary. A damaged night stops no later one. No summary is written here, so a night that is still
//! running is not disturbed.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use campaign::{REMEMBERED_DAYS, Summary};
use internal::lists::Order;
use jiff::ToSpan;
use jiff::civil::Date;

use super::directory::{Directory, PLAN, RESULTS, SUMMARY};
use super::merge;
use crate::{files, own_files, print};

/// The campaign that `--previous` names, or else the last one beside `own`, which is the default folder of the new one.
pub fn previous(named: Option<&Path>, own: &Path) -> anyhow::Result<Option<Summary>> {
    let Some(path) = named else { return Ok(last_beside(own)) };

    if !path.exists() {
        // A night that was killed has no summary.
        if let Some(folder) =
            path.parent().filter(|folder| files::name(path) == SUMMARY && has_campaign(folder))
        {
            return night_in(folder).map(Some);
        }

        // The first campaign of a job has none yet.
        print::notice("note:", &format!("there is no earlier campaign: {} does not exist", path.display()));
        return Ok(None);
    }

    let file = if path.is_dir() { path.join(SUMMARY) } else { path.to_owned() };
    let is_torn = own_files::is_torn_summary(&file);
    let read = match file.parent() {
        Some(folder) if path.is_dir() || is_torn && files::name(&file) == SUMMARY => night_in(folder),
        _ => merge::read_summary(path),
    };
    match read {
        Err(error) if is_torn => {
            warn_of_loss(path, &error);
            Ok(last_beside(own))
        }
        read => read.map(Some),
    }
}

/// The record of the latest date up to that of `own`, with the bugs that only the nights shortly before have.
fn last_beside(own: &Path) -> Option<Summary> {
    let (name, today) = name_and_date(own)?;
    let dated = files::entries(own.parent()?).into_iter().filter_map(|folder| {
        let (_, date) = name_and_date(&folder).filter(|(other, date)| *other == name && *date <= today)?;
        (folder != own && has_campaign(&folder)).then_some((date, folder))
    });
    let mut dated = Vec::from_iter(dated);

    // A plan is written once, when its campaign begins.
    dated.order_by_key(|(date, folder)| {
        let began = merge::with_shards(std::slice::from_ref(folder)).into_iter().map(|part| part.join(PLAN));
        Reverse((*date, began.filter_map(|plan| files::modified(&plan)).min(), folder.clone()))
    });

    let mut last: Option<Summary> = None;
    for (date, folder) in dated {
        // A bug that the record lacks after a longer time may have been closed and forgotten.
        if last.as_ref().is_some_and(|last| date < last.plan.date.saturating_sub(REMEMBERED_DAYS.days())) {
            break;
        }

        let Ok(night) = night_in(&folder).inspect_err(|error| warn_of_loss(&folder, error)) else { continue };
        match &mut last {
            None => {
                note_without_report(&folder);
                last = Some(night);
            }
            // The times of files do not outlast a copy.
            Some(last) if night.plan.date == last.plan.date && night.follows(last) => {
                let before = std::mem::replace(last, night);
                last.add_night_beside(&before);
            }
            Some(last) => last.add_night_beside(&night),
        }
    }
    last
}

/// The name of a default folder ends with a date and an id.
fn name_and_date(folder: &Path) -> Option<(&str, Date)> {
    let (rest, _id) = files::name(folder).rsplit_once('-')?;
    let (name, date) = rest.split_at_checked(rest.len().checked_sub("-2026-12-31".len())?)?;
    Some((name, date.strip_prefix('-')?.parse().ok()?))
}

fn has_campaign(folder: &Path) -> bool {
    let parts = merge::with_shards(&[folder.to_owned()]);
    folder.join(SUMMARY).exists() || parts.iter().any(|part| part.join(PLAN).exists())
}

/// All that a night has found so far. Its summary is only a copy of that, and can be missing, damaged or behind.
fn night_in(folder: &Path) -> anyhow::Result<Summary> {
    let parts = merge::with_shards(&[folder.to_owned()]);

    match merge::read_summary(folder) {
        Ok(stored) if is_up_to_date(folder, &parts) => Ok(stored),
        Err(error) if !parts[0].join(PLAN).exists() => Err(error),
        Err(_) => merge::summary_so_far(&parts),
        Ok(stored) => {
            // The results can be damaged too.
            let Ok(mut so_far) = merge::summary_so_far(&parts) else { return Ok(stored) };
            so_far.plan.past.add_open_bugs_of(&stored.plan.past);
            Ok(so_far)
        }
    }
}

fn is_up_to_date(folder: &Path, parts: &[PathBuf]) -> bool {
    let written = files::modified(&folder.join(SUMMARY));
    parts
        .iter()
        .all(|part| !Directory::is_unfinished(part) && files::modified(&part.join(RESULTS)) <= written)
}

fn note_without_report(folder: &Path) {
    let parts = merge::with_shards(&[folder.to_owned()]);
    let summary = folder.join(SUMMARY);
    let name = folder.display();

    let text = if parts.iter().any(|part| Directory::is_running(part)) {
        format!("{name} is still running; the record has what it has found so far")
    } else if !summary.exists() || own_files::is_torn_summary(&summary) {
        format!(
            "{name} has no whole report; the record has its results, and `shakedown campaign merge {name}` shows them"
        )
    } else {
        return;
    };
    print::notice("note:", &text);
}

fn warn_of_loss(night: &Path, error: &anyhow::Error) {
    print::notice("Warning", &format!("the record lacks what only {} has found: {error:#}", night.display()));
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::time::{Duration, SystemTime};

    use campaign::RunResult;
    use checker::RunOutcome;
    use tempfile::TempDir;

    use super::*;
    use crate::campaign::directory::UNFINISHED;
    use crate::campaign::plan::tests::inputs;
    use crate::campaign::{CampaignPlan, add_previous, collect};

    struct Nights(TempDir);

    impl Nights {
        fn new() -> Self {
            Self(tempfile::tempdir().unwrap())
        }

        fn folder(&self, day: i8, id: u8) -> PathBuf {
            self.0.path().join(format!("store-{}-{id:08}", Date::constant(2027, 1, day)))
        }

        fn plan(&self, day: i8, id: u8) -> CampaignPlan {
            let mut inputs = inputs(id.into(), &[(4, 1)], &[]);
            inputs.header.date = Date::constant(2027, 1, day);
            previous(None, &self.folder(day, id)).unwrap().inspect(|last| add_previous(&mut inputs, last));
            CampaignPlan::new(&inputs)
        }

        /// A night that runs until it is dropped.
        fn begin(&self, day: i8, id: u8) -> Directory {
            open(&self.folder(day, id), self.plan(day, id))
        }

        fn whole(&self, day: i8, id: u8, kind: &str) -> PathBuf {
            let night = self.begin(day, id);
            find(&night, kind);
            end(night)
        }

        fn bugs_before(&self, day: i8) -> Vec<String> {
            kinds(previous(None, &self.folder(day, 99)).unwrap())
        }
    }

    fn kinds(summary: Option<Summary>) -> Vec<String> {
        let bugs = summary.into_iter().flat_map(|summary| summary.plan.past.bugs);
        let mut kinds = Vec::from_iter(bugs.map(|bug| bug.kind));
        kinds.sort();
        kinds
    }

    fn open(folder: &Path, plan: CampaignPlan) -> Directory {
        let night = Directory::open(folder, plan, false).unwrap();
        files::write(&folder.join(UNFINISHED), "").unwrap();
        night
    }

    fn find(night: &Directory, kind: &str) {
        let run = &night.plan.runs[night.ended().unwrap().len()];
        let broken = collect::broken(&night.path, run, Duration::ZERO, "");
        let found = RunResult { outcome: RunOutcome::Violation, code: 1, kinds: vec![kind.into()], ..broken };
        night.add(&found).unwrap();
    }

    fn end(night: Directory) -> PathBuf {
        fs::remove_file(night.path.join(UNFINISHED)).unwrap();
        report(&night.path);
        night.path
    }

    fn report(folder: &Path) {
        let parts = [folder.to_owned()];
        merge::write(&merge::summary(&parts).unwrap(), &parts, folder).unwrap();
    }

    #[test]
    fn night_is_chosen_by_its_date_and_not_by_the_times_of_files() {
        let nights = Nights::new();
        let first = nights.whole(1, 1, "lost");
        let second = nights.whole(2, 2, "crash");
        let third = nights.whole(2, 0, "stale");
        nights.whole(9, 3, "garbage");

        let later = SystemTime::now() + Duration::from_secs(60);
        for file in [first.join(SUMMARY), first.join(PLAN), second.join(PLAN)] {
            File::open(file).unwrap().set_modified(later).unwrap();
        }

        let last = previous(None, &nights.folder(3, 9)).unwrap();
        assert_eq!(last, Some(merge::read_summary(&third).unwrap()));
        assert_eq!(kinds(last), ["crash", "lost", "stale"]);
    }

    #[test]
    fn killed_night_is_in_the_record_also_behind_an_earlier_report() {
        let nights = Nights::new();
        let killed = nights.begin(1, 1);
        find(&killed, "lost");
        drop(killed);
        assert_eq!(nights.bugs_before(2), ["lost"]);
        assert_eq!(kinds(previous(Some(&nights.folder(1, 1)), "".as_ref()).unwrap()), ["lost"]);
        assert_eq!(kinds(previous(Some(&nights.folder(1, 1).join(SUMMARY)), "".as_ref()).unwrap()), ["lost"]);

        let continued = nights.begin(2, 2);
        report(&continued.path);
        find(&continued, "crash");
        drop(continued);
        assert_eq!(nights.bugs_before(3), ["crash", "lost"]);
    }

    #[test]
    fn shards_that_were_not_merged_are_in_the_record() {
        let nights = Nights::new();
        let plan = nights.plan(1, 1);
        find(&open(&nights.folder(1, 1).join("shard-2"), plan), "lost");

        assert_eq!(nights.bugs_before(2), ["lost"]);
    }

    #[test]
    fn night_beside_another_one_loses_no_bug_and_is_counted_once() {
        let nights = Nights::new();
        let long = nights.begin(1, 1);
        find(&long, "lost");
        nights.whole(2, 2, "crash");
        assert!(!long.path.join(SUMMARY).exists());

        find(&long, "stale");
        end(long);
        nights.whole(3, 3, "lost");

        let last = previous(None, &nights.folder(4, 4)).unwrap().unwrap();
        assert_eq!(Vec::from_iter(last.plan.nights.iter().map(|night| night.date.day())), [1, 2, 3]);
        assert_eq!(kinds(Some(last)), ["crash", "lost", "stale"]);
    }

    #[test]
    fn damaged_summary_is_made_again_from_the_results() {
        let nights = Nights::new();
        let folder = nights.whole(1, 1, "lost");
        let file = folder.join(SUMMARY);
        let whole = fs::read(&file).unwrap();

        for damaged in [&[][..], &whole[..5], &whole[..whole.len() / 2], &[0; 4096]] {
            fs::write(&file, damaged).unwrap();
            assert_eq!(nights.bugs_before(2), ["lost"]);
            assert_eq!(kinds(previous(Some(&file), "".as_ref()).unwrap()), ["lost"]);

            report(&folder);
            assert_eq!(fs::read(&file).unwrap(), whole);
        }
    }

    #[test]
    fn emptied_results_take_no_bug_out_of_a_whole_summary() {
        let nights = Nights::new();
        let results = File::create(nights.whole(1, 1, "lost").join(RESULTS)).unwrap();
        results.set_modified(SystemTime::now() + Duration::from_secs(60)).unwrap();
        assert_eq!(nights.bugs_before(2), ["lost"]);
    }

    #[test]
    fn night_that_is_lost_leaves_the_one_before_but_a_wrong_file_is_an_error() {
        let nights = Nights::new();
        nights.whole(1, 1, "lost");
        let damaged = nights.whole(2, 2, "crash");
        for name in [SUMMARY, PLAN] {
            fs::write(damaged.join(name), "").unwrap();
        }
        assert_eq!(nights.bugs_before(3), ["lost"]);

        let own = nights.folder(3, 3);
        assert_eq!(kinds(previous(Some(&damaged.join(SUMMARY)), &own).unwrap()), ["lost"]);
        assert!(previous(Some(&damaged.join("index.html")), &own).is_err());
    }
}
