//! The plan of a campaign: a pure function of its inputs.
//!
//! Seeds are the outer loop, so that a time limit leaves all cells with about the same number of runs.
//!
//! From the campaign before, a plan takes failures that come first, known failures, and the trend.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use campaign::{
    Earlier, Known, PlanHeader, PlannedRun, Purpose, REMEMBERED_DAYS, Row, RunResult, SCHEMA, Status,
    Summary, stored,
};
use jiff::civil::Date;
use jiff::tz::Offset;
use jiff::{Timestamp, ToSpan};
use nemesis::situations::POSITIONS;

use super::cells::PlannedCell;
use super::{baseline, timing};
use crate::exit::usage;
use crate::plan::arguments::Arguments;
use crate::{digest, files};

/// The most runs that repeat an earlier failure.
const MAX_EARLIER: usize = 100;
/// The length of the id, in hexadecimal digits.
const ID_DIGITS: usize = 8;

/// Everything that a plan depends on.
#[derive(Debug, Clone, Default)]
pub struct Inputs {
    /// The header, without what [`CampaignPlan::new`] computes: versions, digests and sizes.
    pub header: PlanHeader,
    pub cells: Vec<PlannedCell>,
    /// Those that the baselines of the header add.
    pub compared: Vec<(Purpose, PlannedCell)>,
    /// Failures of earlier campaigns, by the name of the cell and the seed. They come first, in this order.
    pub earlier: Vec<(String, u64, Earlier)>,
}

/// The content of `plan.jsonl`.
#[derive(Debug, Clone, PartialEq)]
pub struct CampaignPlan {
    pub header: PlanHeader,
    pub runs: Vec<PlannedRun>,
    /// The file as it was first written. The digest is of these bytes, so every copy has them, whatever their format.
    text: String,
}

/// A run without its number.
type Draft<'a> = (&'a PlannedCell, u64, Option<Earlier>);

impl CampaignPlan {
    pub fn new(inputs: &Inputs) -> Self {
        Self::of_drafts(inputs, drafts(inputs))
    }

    /// A plan of exactly these runs, each a cell and a seed, in this order.
    pub fn of_runs(campaign: &str, runs: &[(PlannedCell, u64)]) -> Self {
        let header = PlanHeader { campaign: campaign.to_owned(), date: today(), ..PlanHeader::default() };
        let inputs = Inputs { header, ..Inputs::default() };
        Self::of_drafts(&inputs, runs.iter().map(|(cell, seed)| (cell, *seed, None)).collect())
    }

    fn of_drafts(inputs: &Inputs, drafts: Vec<Draft<'_>>) -> Self {
        Self::of_planned(inputs, drafts.into_iter().map(planned).collect())
    }

    /// Begins with the runs for the baselines, and numbers all.
    pub(super) fn of_planned(inputs: &Inputs, runs: Vec<PlannedRun>) -> Self {
        let id = digest::of_texts([described(inputs).as_str()]);
        let runs = baseline::runs(inputs).into_iter().chain(runs);
        let mut runs = Vec::from_iter((1..).zip(runs).map(|(run, planned)| PlannedRun { run, ..planned }));
        for run in &mut runs {
            inputs.header.past.choose_seeds(run);
        }

        let mut header = PlanHeader {
            schema: SCHEMA,
            digest: String::new(),
            id: id[..ID_DIGITS].to_owned(),
            suite_version: env!("CARGO_PKG_VERSION").to_owned(),
            runs: u32::try_from(runs.len()).unwrap_or(u32::MAX),
            estimated_s: timing::estimate(&runs, 1).as_secs(),
            ..inputs.header.clone()
        };
        header.choose_compared_runs(&runs);
        header.digest = digest::of_texts([text_of(&header, &runs).as_str()]);
        Self { text: text_of(&header, &runs), header, runs }
    }

    /// A plan in which values were hidden. It keeps the digest of its original, by which shards are known.
    pub(super) fn copy_of(header: PlanHeader, runs: Vec<PlannedRun>) -> Self {
        let header = PlanHeader { is_copy: true, ..header };
        Self { text: text_of(&header, &runs), header, runs }
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// Writes the file, unless it is there with the same content.
    pub fn write(&self, path: &Path) -> anyhow::Result<()> {
        let text = &self.text;
        if !path.exists() {
            return files::write_durably(path, text);
        }

        // Nothing is lost in a pipe, a device or an empty file, and reading one of the first two would block.
        if fs::metadata(path).is_ok_and(|found| found.len() == 0) {
            return match fs::write(path, text) {
                Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(()),
                written => written.with_context(|| format!("cannot write {}", path.display())),
            };
        }

        let other =
            format!("{} is there and is not this plan; choose another file with --out", path.display());
        ensure!(fs::read(path).is_ok_and(|old| old == text.as_bytes()), usage(other));
        Ok(())
    }

    pub fn read(path: &Path) -> anyhow::Result<Self> {
        let shown = path.display();
        let text = files::read_input(path, files::RECORD_LIMIT_MIB)?;
        let text = String::from_iter(text.lines().flat_map(|line| [line, "\n"]));
        let opened = stored::open_plan(&text);
        let (header, runs) = opened.map_err(|error| usage(format!("{shown} is not a plan: {error}")))?;

        let without_digest = text.replacen(&format!(r#""digest":"{}""#, header.digest), r#""digest":"""#, 1);
        if digest::of_texts([without_digest.as_str()]) != header.digest && !header.is_copy {
            let again = "write a new one with `shakedown campaign plan`";
            return Err(usage(format!("{shown} was changed after it was written; {again}")));
        }
        Ok(Self { header, runs, text })
    }

    /// The results in directories that have this plan, and the header to summarize them with.
    pub(super) fn with_results(
        &self,
        directories: &[PathBuf],
    ) -> anyhow::Result<(PlanHeader, Vec<RunResult>)> {
        let mut header = self.header.clone();
        let results = stored::read_results_of(&mut header, &self.text, directories).map_err(usage)?;
        Ok((header, results))
    }
}

fn text_of(header: &PlanHeader, runs: &[PlannedRun]) -> String {
    let lines = std::iter::once(serde_json::to_string(header)).chain(runs.iter().map(serde_json::to_string));
    lines.map(|line| line.expect("invariant: plans are plain values") + "\n").collect()
}

fn drafts(inputs: &Inputs) -> Vec<Draft<'_>> {
    let named = |name: &str| inputs.cells.iter().find(|cell| cell.cell.name == name);
    let again = inputs
        .earlier
        .iter()
        .filter_map(|(name, seed, when)| Some((named(name)?, *seed, Some(when.clone()))));
    let mut drafts: Vec<Draft<'_>> = again.take(MAX_EARLIER).collect();
    let mut fresh: Vec<(u64, u64, Draft<'_>)> = Vec::new();
    for cell in &inputs.cells {
        let (name, weight) = (&cell.cell.name, u64::from(cell.weight));
        for n in 0..u64::from(cell.seeds) * weight {
            // A cell with weight 2 has two runs in every round.
            let round = n / weight;
            let part =
                |what: &str, n: u64| number(&[&inputs.header.seed.to_string(), name, what, &n.to_string()]);
            let mut seed = part("seed", n);
            if cell.walks {
                // Without a campaign before, every night would otherwise begin with the same cases.
                let first = inputs.header.positions.get(name).copied().unwrap_or_else(|| part("seed", 0));
                seed = seed - seed % POSITIONS + first.wrapping_add(n) % POSITIONS;
            }

            // Each round has another order, so that every shard gets runs of all cells.
            fresh.push((round, part("place", round), (cell, seed, None)));
        }
    }
    fresh.sort_by_key(|(round, place, _)| (*round, *place));
    drafts.extend(fresh.into_iter().map(|(_, _, draft)| draft));
    let mut seen = BTreeSet::new();
    drafts.retain(|(cell, seed, _)| seen.insert((cell.cell.name.as_str(), *seed)));
    drafts
}

pub(super) fn planned((cell, seed, earlier): Draft<'_>) -> PlannedRun {
    PlannedRun {
        run: 0,
        cell: cell.cell.clone(),
        seed,
        arguments: Arguments { seed: Some(seed), ..cell.arguments.clone() }.words(),
        time_limit_ms: cell.time_limit_ms,
        extend_ms: cell.extend_ms,
        sweep: cell.sweep,
        expect: cell.expect.clone(),
        earlier,
        step: None,
        purpose: None,
        on_baseline: false,
        site_aims: Default::default(),
    }
}

/// What was asked for. Earlier campaigns are not part of it, because the next one would be another campaign then.
fn described(inputs: &Inputs) -> String {
    let Inputs { header: PlanHeader { campaign, date, seed, builds, known, .. }, cells, .. } = inputs;
    let known = Vec::from_iter(known.iter().map(|one| Known { absent: 0, ..one.clone() }));
    // The commit may be all that is known of a build.
    let commit = inputs.header.commit();
    let manner = (inputs.header.explores(), inputs.header.fail_fast);
    let PlanHeader { baselines, limits, .. } = &inputs.header;
    let compared = if baselines.is_empty() { String::new() } else { format!(" {baselines:?} {limits:?}") };
    let shards = match inputs.header.shards {
        0 => String::new(),
        shards => format!(" {shards}"),
    };
    format!("{campaign:?} {date} {seed} {cells:?} {builds:?} {known:?} {manner:?}{commit}{compared}{shards}")
}

/// A number that is short enough to be typed.
pub(super) fn number(parts: &[&str]) -> u64 {
    u64::from_str_radix(&digest::of_texts(parts.iter().copied())[..8], 16).expect("invariant: digits")
}

/// The day in UTC.
pub fn today() -> Date {
    Offset::UTC.to_datetime(Timestamp::now()).date()
}

/// Adds what a campaign has found to the inputs of the next one.
pub fn add_previous(Inputs { header, cells, earlier, .. }: &mut Inputs, previous: &Summary) {
    for name in cells.iter().filter(|cell| cell.walks).map(|cell| &cell.cell.name) {
        header.positions.extend(next_position(name, previous).map(|position| (name.clone(), position)));
    }

    header.nights.clone_from(&previous.plan.nights);
    header.past.clone_from(&previous.plan.past);
    for known in &mut header.known {
        let is_same = |other: &&Known| {
            (&other.cell, &other.kind, &other.title, &other.name)
                == (&known.cell, &known.kind, &known.title, &known.name)
        };
        known.absent = previous.plan.known.iter().find(is_same).map_or(0, |same| same.absent);
    }

    // A cell gets another name if the default of its workload or its faults changes.
    let names = BTreeSet::from_iter(cells.iter().map(|cell| &cell.cell.name));
    let by_options =
        cells.iter().map(|cell| ((&cell.cell.target, planned((cell, 0, None)).options()), &cell.cell.name));
    let by_options = BTreeMap::from_iter(by_options);
    let cell_of = |run: &PlannedRun| {
        let renamed = || by_options.get(&(&run.cell.target, run.options()));
        names.get(&run.cell.name).or_else(renamed).map_or(&run.cell.name, |name| name).clone()
    };

    // Open bugs that the last campaign did not show come before its failed runs.
    for (bug, run) in header.past.to_repeat() {
        let is_known = bug.symptoms.iter().all(|symptom| header.tolerates(&run.cell, symptom));
        if bug.state.is_some() && bug.closed.is_none() && !is_known {
            earlier.push((cell_of(run), run.seed, bug.earlier()));
        }
    }

    // A bug may have appeared only in a retest with a seed of its own.
    let is_failed_retest =
        |row: &&Row| previous.plan.retested_by(row.planned.run).is_some() && row.status == Status::Failed;
    for row in planned_rows(previous).chain(previous.runs.iter().filter(is_failed_retest)) {
        let failure = failure(row, previous.plan.date, header.date);
        earlier.extend(failure.map(|failure| (cell_of(&row.planned), row.planned.seed, failure)));
    }
}

/// Without the retests, which repeat other runs.
fn planned_rows(summary: &Summary) -> impl DoubleEndedIterator<Item = &Row> + Clone {
    summary.runs.iter().filter(|row| summary.plan.retested_by(row.planned.run).is_none())
}

/// Where the walk of a cell goes on: at its first run without a result, or after its last one.
fn next_position(cell: &str, previous: &Summary) -> Option<u64> {
    let is_new = |row: &&Row| row.planned.cell.name == cell && row.planned.earlier.is_none();
    let mut rows = planned_rows(previous).filter(is_new);

    let seed = match rows.clone().find(|row| row.status == Status::NotRun) {
        Some(unfinished) => unfinished.planned.seed,
        None => rows.next_back()?.planned.seed.wrapping_add(1),
    };
    Some(seed % POSITIONS)
}

/// The last failure of a run, if it was a short time ago.
fn failure(row: &Row, then: Date, date: Date) -> Option<Earlier> {
    let result =
        row.result.as_ref().filter(|result| row.status == Status::Failed && !result.kinds.is_empty());
    let failed = result.map(|result| Earlier {
        date: then,
        kinds: result.kinds.clone(),
        target_digest: result.target_digest.clone(),
        needs_other_seeds: false,
    });
    let last = failed.or_else(|| row.planned.earlier.clone())?;
    let until = last.date.checked_add(REMEMBERED_DAYS.days()).ok()?;
    (date <= until).then_some(last)
}

#[cfg(test)]
pub(crate) mod tests {
    use campaign::{Cell, summarize};
    use checker::RunOutcome;
    use proptest::prelude::*;

    use super::*;
    use crate::campaign::collect;

    pub(crate) fn inputs(seed: u64, cells: &[(u32, u32)], earlier: &[(usize, u64)]) -> Inputs {
        let cell = |(n, &(seeds, weight)): (usize, &(u32, u32))| PlannedCell {
            cell: Cell::new("raft", &format!("w{n}"), vec!["kill".into()], 3),
            arguments: Arguments { workload: Some(format!("w{n}")), ..Arguments::default() },
            time_limit_ms: 10_000,
            extend_ms: 0,
            sweep: None,
            walks: false,
            expect: "valid".into(),
            is_control: false,
            seeds,
            weight,
        };
        let date = "2026-12-20".parse().unwrap();
        let failure = |&(cell, seed): &(usize, u64)| {
            let earlier = Earlier {
                date,
                kinds: vec!["lost".into()],
                target_digest: String::new(),
                needs_other_seeds: false,
            };
            (format!("raft/w{cell}/kill/3"), seed, earlier)
        };
        Inputs {
            header: PlanHeader { campaign: "nightly".into(), date, seed, ..PlanHeader::default() },
            cells: cells.iter().enumerate().map(cell).collect(),
            compared: Vec::new(),
            earlier: earlier.iter().map(failure).collect(),
        }
    }

    proptest! {
        #[test]
        fn every_cell_gets_its_runs_after_the_earlier_failures(
            seed in 0..1000u64,
            cells in prop::collection::vec((1..5u32, 1..4u32), 1..6),
            earlier in prop::collection::vec((0..8usize, 0..5u64), 0..6),
        ) {
            let inputs = inputs(seed, &cells, &earlier);
            let plan = CampaignPlan::new(&inputs);
            prop_assert_eq!(&plan, &CampaignPlan::new(&inputs));
            let is_again = |run: &&PlannedRun| run.earlier.is_some();
            let again = plan.runs.iter().take_while(is_again).count();
            let repeated: BTreeSet<_> = earlier.iter().filter(|(cell, _)| *cell < cells.len()).collect();
            prop_assert_eq!(again, repeated.len());
            prop_assert_eq!(again, plan.runs.iter().filter(is_again).count());
            for (n, (seeds, weight)) in cells.iter().enumerate() {
                let mine = |run: &&PlannedRun| run.cell.workload == format!("w{n}") && run.earlier.is_none();
                prop_assert_eq!(plan.runs.iter().filter(mine).count(), (seeds * weight) as usize);
            }
            let different: BTreeSet<_> = plan.runs.iter().map(|run| (&run.cell.name, run.seed)).collect();
            prop_assert_eq!(different.len(), plan.runs.len());
            prop_assert!(plan.runs.iter().zip(1..).all(|(run, number)| run.run == number));
        }
    }

    #[test]
    fn walk_goes_on_with_the_first_run_that_the_night_before_did_not_make() {
        let night = |seed| {
            let mut night = inputs(seed, &[(3, 1)], &[]);
            night.cells[0].walks = true;
            night
        };
        let positions =
            |plan: &CampaignPlan| Vec::from_iter(plan.runs.iter().map(|run| run.seed % POSITIONS));

        let first = CampaignPlan::new(&night(1));
        for made in 0..=3 {
            let mut summary = summarize(&first.header, &first.runs, []);
            summary.runs[..made].iter_mut().for_each(|row| row.status = Status::Passed);
            let mut next = night(2);
            add_previous(&mut next, &summary);

            let start = positions(&first)[0] + made as u64;
            assert_eq!(positions(&CampaignPlan::new(&next)), [start, start + 1, start + 2]);
        }
    }

    #[test]
    fn bug_of_a_release_is_retested_with_new_seeds_until_one_shows_it() {
        let after = |previous: &Summary| {
            let mut next = inputs(previous.plan.seed + 1, &[(1, 1)], &[]);
            add_previous(&mut next, previous);
            CampaignPlan::new(&next)
        };
        let passed = |run: &PlannedRun| RunResult {
            outcome: RunOutcome::Valid,
            code: 0,
            build_digest: Some("1".into()),
            ..collect::broken("".as_ref(), run, std::time::Duration::ZERO, "")
        };
        let lost = |run: &PlannedRun| RunResult {
            outcome: RunOutcome::Violation,
            code: 1,
            kinds: vec!["lost".into()],
            ..passed(run)
        };

        let first = CampaignPlan::new(&inputs(1, &[(1, 1)], &[]));
        let released = RunResult { seed_version: 0, ..lost(&first.runs[0]) };
        let CampaignPlan { header, runs, .. } = after(&summarize(&first.header, &first.runs, [released]));

        let ended = summarize(&header, &runs, runs.iter().map(passed)).runs;
        let retest = header.next_retest(&ended, &[], |_| true).unwrap();
        assert_eq!(Arguments::parse(&retest.arguments).unwrap().seed, Some(retest.seed));
        assert!(runs.iter().all(|run| run.seed != retest.seed));

        let third = after(&summarize(&header, &runs, runs.iter().map(passed).chain([lost(&retest)])));
        let again = third.runs.iter().find(|run| run.seed == retest.seed).unwrap();
        assert!(!again.earlier.as_ref().unwrap().needs_other_seeds);
    }

    #[test]
    fn failed_run_is_repeated_in_its_cell_after_the_default_workload_has_changed() {
        let night = |default: &str| {
            let mut night = inputs(1, &[(1, 1), (1, 1)], &[]);
            night.cells[0].cell = Cell::new("raft", default, vec!["kill".into()], 3);
            night.cells[0].arguments = Arguments { target: Some("raft".into()), ..Arguments::default() };
            night.cells[1].arguments.target = Some("raft".into());
            night
        };
        let first = CampaignPlan::new(&night("register"));
        let failed = first.runs.iter().find(|run| run.cell.workload == "register").unwrap();
        let rest = collect::broken("".as_ref(), failed, std::time::Duration::ZERO, "");
        let lost = RunResult { outcome: RunOutcome::Violation, code: 1, kinds: vec!["lost".into()], ..rest };

        let mut next = night("mixed");
        add_previous(&mut next, &summarize(&first.header, &first.runs, [lost]));
        let again = &CampaignPlan::new(&next).runs[0];
        assert_eq!(
            (&*again.cell.workload, again.seed, again.earlier.is_some()),
            ("mixed", failed.seed, true)
        );
    }

    #[test]
    fn earlier_failures_change_the_digest_and_not_the_id() {
        let (first, second) = (inputs(1, &[(2, 1)], &[]), inputs(1, &[(2, 1)], &[(0, 7)]));
        let (first, second) = (CampaignPlan::new(&first).header, CampaignPlan::new(&second).header);
        assert_eq!(first.id, second.id);
        assert_ne!(first.digest, second.digest);
        assert_ne!(first.id, CampaignPlan::new(&inputs(2, &[(2, 1)], &[])).header.id);
    }

    #[test]
    fn seed_is_the_beginning_of_the_sha_256_of_its_parts() {
        assert_eq!(number(&["1", "raft/set/kill/3", "seed", "0"]), 0x93ff_8db7);
    }

    #[test]
    fn changed_plan_is_rejected() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("plan.jsonl");
        let plan = CampaignPlan::new(&inputs(1, &[(2, 1)], &[(0, 7)]));
        plan.write(&path).unwrap();
        assert_eq!(CampaignPlan::read(&path).unwrap(), plan);
        let text = fs::read_to_string(&path).unwrap();
        fs::write(&path, text.replacen("--seed=7", "--seed=8", 1)).unwrap();
        assert!(CampaignPlan::read(&path).unwrap_err().to_string().contains("was changed"));
        assert!(plan.write(&path).unwrap_err().to_string().contains("is not this plan"));
    }

    #[test]
    fn another_commit_is_another_campaign_and_another_job_is_not() {
        let id = |commit: &str, job: &str| {
            let mut inputs = inputs(1, &[(1, 1)], &[]);
            inputs.header.about = [("commit".into(), commit.into()), ("job".into(), job.into())].into();
            CampaignPlan::new(&inputs).header.id
        };
        assert!(id("a", "1") == id("a", "2") && id("a", "1") != id("b", "1"));
    }

    #[test]
    fn plan_replaces_no_other_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, [0xff]).unwrap();
        CampaignPlan::new(&inputs(1, &[(1, 1)], &[])).write(file.path()).unwrap_err();
        assert_eq!(fs::read(&file).unwrap(), [0xff]);
    }
}
