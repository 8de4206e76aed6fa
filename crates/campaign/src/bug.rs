//! One bug of the record, and what a night's runs say about it. The counts are kept for each of its `parts`.
//!
//! A bug that no run had is *flaky* if the same build ran with the same options. It is *fixed* if the build is another one, and
//! so many runs passed in a row that chance does not explain them. Only runs in the cell of its smallest run count, because its
//! [`Rate`] is known only there. `seeds` has the rule for a bug whose seed gives other faults than it did.

use internal::lists::Order;
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::by_cell::{ByCell, Tested};
use super::detection::Detector;
use super::outline::may_be;
use super::past::{REMEMBERED_DAYS, is_within};
use super::plan::{Earlier, PlanHeader, PlannedRun};
use super::rate::Rate;
use super::seeds::OtherSeeds;
use super::share::Share;
use super::summary::{Row, Status};
use super::symptom::{RunSymptom, Symptom};
use std::collections::BTreeMap;

use internal::is_zero;
use judge::build::{Build, Change, OTHER_OPTIONS};
use judge::run_health::NOT_STARTED;
use judge::text::{commit, plural, prefixed, share};

/// The chance that a bug is ever called fixed without a repair.
const RISK: f64 = 0.05;

const OTHER_FAULTS: &str =
    "; its seed gives other faults in this version of shakedown, so only runs with different seeds count";

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Bug {
    /// The cell of its smallest run.
    pub cell: String,
    /// The kind of its worst symptom.
    pub kind: String,
    /// The same in words, if it is known.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub title: String,
    /// The date of the first campaign that had it.
    pub since: Date,
    /// The date of the last one.
    pub last: Date,
    /// On how many dates it appeared.
    pub nights: u32,
    /// Whether the last campaign was the first that had it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_new: bool,
    /// Whether the last campaign that tested its cell had it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_gone: bool,
    /// How many runs had it, of those with the failing build.
    pub failed: u32,
    /// The runs with the failing build.
    pub runs: u32,
    /// How many runs in a row have passed with other builds since.
    #[serde(default)]
    pub passed: u32,
    /// Since when it counts as fixed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fixed: Option<Date>,
    /// When it had counted as fixed before it came back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fixed_before: Option<Date>,
    /// The build that had it last.
    pub build: Build,
    /// It never changes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub id: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub target: String,
    /// The worst first. No other bug of the target has any of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub symptoms: Vec<Symptom>,
    /// Its smallest run in the last campaign that had it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<PlannedRun>,
    /// What has reported it in that run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub detectors: Vec<Detector>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub first_commit: String,
    /// In how many later campaigns it appeared, or its runs passed.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub retests: u32,
    /// Why the last campaign did not have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<Gone>,
    /// The evidence for that state; or of a new bug, why it may be older than its build.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub remark: String,
    /// Since when its state lets it leave the record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed: Option<Date>,
    /// The last campaign before it appeared in which the cell of its smallest run passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_pass: Option<Pass>,
    /// In how many campaigns the runs of `passed` were.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub passing_nights: u32,
    /// Set while its seed gives other faults than it did with `build`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_seeds: Option<OtherSeeds>,
    /// The [`RunResult::private_values`](crate::RunResult::private_values) in the names of its symptoms, which later campaigns show without its runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub private_values: Vec<String>,
    /// The largest extent of its symptoms in a history, by cell and title. One that has failed a night for its size is not recorded.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub extents: BTreeMap<String, BTreeMap<String, Share>>,
    /// The records of its symptoms, if these have not always appeared together. Its own counts are then those of the first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parts: Vec<Bug>,
}

/// A campaign in which a cell passed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Pass {
    pub date: Date,
    /// Empty if it is not known.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub commit: String,
}

impl Pass {
    /// `2026-12-20 with 9e0b771`.
    pub fn name(&self) -> String {
        format!("{}{}", self.date, prefixed(" with ", commit(&self.commit)))
    }
}

/// What became of a bug that no run of a campaign had.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    strum::Display,
    strum::IntoStaticStr,
)]
#[strum(serialize_all = "kebab-case")]
#[serde(rename_all = "kebab-case")]
pub enum Gone {
    /// None of its runs has passed.
    #[strum(to_string = "not retested")]
    NotRetested,
    /// Another build passed so often that chance does not explain it.
    Fixed,
    /// The same build passed with the same options.
    Flaky,
    /// Runs have passed, but neither of the two is known.
    #[strum(to_string = "not seen this time")]
    NotSeen,
    /// The campaign no longer has its cell.
    #[strum(to_string = "no longer tested")]
    Dropped,
}

impl Gone {
    pub fn name(self) -> &'static str {
        self.into()
    }
}

impl Bug {
    pub(super) fn new(plan: &PlanHeader, first: &RunSymptom<'_>) -> Self {
        let mut bug = Self {
            target: first.cell().target.clone(),
            run: Some(first.row.repeated()),
            since: plan.date,
            first_commit: plan.commit().to_owned(),
            is_new: true,
            ..Self::default()
        };
        bug.add_symptom(&first.symptom);
        bug
    }

    pub fn has(&self, one: &RunSymptom<'_>) -> bool {
        self.symptoms.contains(&one.symptom) && self.target == one.cell().target
    }

    /// Whether it has the symptom, or an outline of it.
    pub(super) fn covers(&self, symptom: &Symptom) -> bool {
        self.symptoms.iter().any(|own| may_be(own, symptom))
    }

    /// Without the run that found it, and without runs whose seeds gave other faults.
    pub fn rate(&self) -> Rate {
        if self.other_seeds.is_some() {
            return Rate::default();
        }
        Rate { failed: self.failed.saturating_sub(1), runs: self.runs.saturating_sub(1) }
    }

    /// How many runs of other builds have to pass in a row. Each time that it appears is another chance for a wrong "fixed", so
    /// these chances get ever smaller parts of the risk: a half, a sixth, a twelfth.
    pub(super) fn passes_needed(&self) -> u32 {
        let times = f64::from(self.nights.max(1));
        self.rate().passes_needed(RISK / (times * (times + 1.0)))
    }

    /// How many more seeds have to pass on the build that had it, before it counts as flaky. None while its seed gives the same faults.
    pub(super) fn seeds_until_flaky(&self) -> u32 {
        let seeds = self.other_seeds.as_ref().filter(|_| self.state != Some(Gone::Flaky));
        seeds.map_or(0, |seeds| self.passes_needed().saturating_sub(seeds.same_build.len() as u32))
    }

    /// If it has never repeated, something about the night may have caused it, and the runs of one other night prove little.
    fn needs_another_night(&self) -> bool {
        self.rate().failed == 0 && self.passing_nights < 2
    }

    pub fn has_kind(&self, kind: &str) -> bool {
        self.symptoms.iter().any(|symptom| symptom.kind == kind)
    }

    /// The first one gives the bug its id, so that shards and repeated merges agree on that.
    pub(super) fn add_symptom(&mut self, symptom: &Symptom) {
        if self.id.is_empty() {
            let text = format!("{} {} {} {}", self.target, self.since, symptom.kind, symptom.words());
            self.id = format!("{:08x}", checker::assertions::fnv1a(&text));
        }
        if self.symptoms.contains(symptom) {
            return;
        }

        self.symptoms.push(symptom.clone());
        self.symptoms.order_by_key(Symptom::rank);
        self.kind.clone_from(&self.symptoms[0].kind);
        self.title.clone_from(&self.symptoms[0].title);
    }

    /// What a plan says about the run that repeats it.
    pub fn earlier(&self) -> Earlier {
        Earlier {
            date: self.last,
            kinds: internal::lists::distinct(self.symptoms.iter().map(|symptom| symptom.kind.clone())),
            target_digest: self.build.executable.clone(),
            needs_other_seeds: false,
        }
    }

    /// Whether a run repeats its smallest one. Its cell is another one if a fault is no longer promised.
    pub fn is_repeated_by(&self, other: &PlannedRun) -> bool {
        let has_seed = self.run.as_ref().is_some_and(|own| own.seed == other.seed);
        has_seed && other.earlier.is_some() && other.cell.target == self.target
    }

    /// Adds a campaign that had it. `found` has at least one occurrence, the smallest first.
    pub(super) fn appear(&mut self, plan: &PlanHeader, found: &[&RunSymptom<'_>], runs: &ByCell<'_>) {
        let mut equals = found.iter().take_while(|one| one.size() == found[0].size());
        let smallest = equals.find(|one| one.cell().name == self.cell).unwrap_or(&found[0]);

        // A campaign that a later version has continued can have runs of two seed versions.
        let in_cell = found.iter().filter(|one| one.cell().name == smallest.cell().name);
        let seed_version = in_cell.clone().map(|one| one.row.seed_version()).min().unwrap_or_default();
        self.appear_in_seed_version(seed_version);

        if smallest.cell().name != self.cell {
            self.cell.clone_from(&smallest.cell().name);
            self.failed = 0;
            self.runs = 0;
            self.passed = 0;
        }
        if self.is_new {
            self.last_pass = plan.last_pass(&self.cell);
        }
        self.run = Some(PlannedRun { earlier: None, ..smallest.row.repeated() });
        self.detectors =
            Detector::of_symptoms(smallest.row.result.iter().flat_map(|one| &one.detectors), &self.symptoms);
        self.build = Build { seed_version, ..smallest.row.build(plan.commit()).unwrap_or_default() };

        let of_runs = found.iter().flat_map(|one| &one.row.result).flat_map(|result| &result.private_values);
        let in_names =
            of_runs.filter(|value| self.symptoms.iter().any(|symptom| symptom.name.contains(*value)));
        self.private_values = internal::lists::distinct(in_names.chain(&self.private_values).cloned());

        // A release check may have left a larger extent undecided.
        let is_accepted = |one: &&&RunSymptom<'_>| {
            plan.baselines.is_empty() && !one.row.labels.regressions.contains(&one.symptom)
        };
        for one in found.iter().filter(is_accepted) {
            let Some(extent) = one.incident.and_then(|incident| incident.extent) else { continue };
            let of_cell = self.extents.entry(one.cell().name.clone()).or_default();
            let largest = of_cell.entry(one.symptom.title.clone()).or_default();
            *largest = std::cmp::max_by(*largest, extent.into(), Share::by_size);
        }

        let failed = internal::lists::distinct(in_cell.map(|one| one.row.planned.run)).len() as u32;
        self.failed += failed;

        // The builds that have passed in the meantime had it too.
        self.runs += failed + self.passed + self.passing(runs).len() as u32;

        // This build has its test, whatever the runner shows of that.
        let unproven = self.unclean(runs).filter(|row| row.is_green() && self.absence_in(row).is_some());
        self.runs += unproven.filter(|row| !self.is_shown_by(plan, row)).count() as u32;

        self.nights += u32::from(self.nights == 0 || self.last != plan.date);
        self.retests += u32::from(!self.is_new);
        self.last = plan.date;
        self.passed = 0;
        self.passing_nights = 0;
        self.is_gone = false;
        self.state = None;
        self.closed = None;
    }

    /// Adds a campaign that did not have it.
    pub(super) fn miss(&mut self, plan: &PlanHeader, runs: &ByCell<'_>) {
        let passing = self.passing(runs);
        self.is_gone |= !passing.is_empty();
        self.retests += u32::from(!passing.is_empty());
        self.follow_seed_version(&passing);

        match self.change(plan, &passing) {
            Some(Change::Nothing) => match &mut self.other_seeds {
                Some(seeds) => seeds.same_build.extend(seeds.among(&passing)),
                None => self.runs += passing.len() as u32,
            },
            Some(Change::Build) => {
                self.passed = match &mut self.other_seeds {
                    Some(seeds) => {
                        seeds.other_builds.extend(seeds.among(&passing));
                        seeds.other_builds.len() as u32
                    }
                    None => self.passed + passing.len() as u32,
                };
                self.passing_nights += 1;
                let is_fixed = self.passed >= self.passes_needed() && !self.needs_another_night();
                self.fixed = self.fixed.or(is_fixed.then_some(plan.date));
            }
            Some(Change::Unknown(_)) | None => {}
        }
        self.update_state(plan, runs);
    }

    pub(super) fn update_state(&mut self, plan: &PlanHeader, runs: &ByCell<'_>) {
        let (state, since) = self.evidence(plan, runs);
        let is_closed = matches!(state, Gone::Fixed | Gone::Flaky | Gone::Dropped);

        let closed = self.closed.filter(|_| self.state == Some(state));
        self.closed = is_closed.then(|| closed.unwrap_or(plan.date));
        self.state = Some(state);

        let before = share(self.failed as usize, self.runs as usize);
        let other_faults = if self.other_seeds.is_some() { OTHER_FAULTS } else { "" };
        self.remark = format!("before: {before}{other_faults}{since}");
    }

    fn evidence(&self, plan: &PlanHeader, runs: &ByCell<'_>) -> (Gone, String) {
        let passed = plural(self.passed as usize, "run");
        match self.change(plan, &self.passing(runs)) {
            _ if self.fixed.is_some() => {
                (Gone::Fixed, format!("; since then {passed} of other builds passed"))
            }
            None if let Some(absence) = self.absence_in_all(runs.rows) => {
                let is_recent = is_within(self.last, REMEMBERED_DAYS, plan.date);
                (if is_recent { Gone::NotRetested } else { Gone::Dropped }, format!("; {absence}"))
            }
            None => match runs.of_bug(self).map(|one| one.row.status).min() {
                None => (Gone::Dropped, "; this campaign does not have its combination".to_owned()),
                Some(Status::Failed | Status::Known) => {
                    (Gone::NotRetested, "; its run failed in another way".to_owned())
                }
                Some(Status::NotRun) => (Gone::NotRetested, "; its run did not end".to_owned()),
                Some(_) => (Gone::NotRetested, "; its run decided nothing".to_owned()),
            },
            Some(Change::Nothing) => self.evidence_of_same_build(),
            Some(Change::Unknown(why)) => {
                let is_replaced = why == OTHER_OPTIONS && !is_within(self.last, REMEMBERED_DAYS, plan.date);
                let state = if is_replaced { Gone::Dropped } else { Gone::NotSeen };
                (state, format!("; the builds cannot be compared: {why}"))
            }
            Some(Change::Build) => {
                let more = match self.passes_needed().saturating_sub(self.passed) {
                    0 => "another passing campaign".to_owned(),
                    runs => plural(runs as usize, "more passing run"),
                };
                (Gone::NotSeen, format!("; another build passed {passed}; it counts as fixed after {more}"))
            }
        }
    }

    fn evidence_of_same_build(&self) -> (Gone, String) {
        let Some(seeds) = &self.other_seeds else {
            return (Gone::Flaky, ", with the same build and options".to_owned());
        };

        let passed = format!("; the same build passed {}", plural(seeds.same_build.len(), "run"));
        match self.seeds_until_flaky() {
            0 => (Gone::Flaky, passed),
            runs => {
                let more = plural(runs as usize, "more passing run");
                (Gone::NotSeen, format!("{passed}; it counts as flaky after {more}"))
            }
        }
    }

    fn unclean<'a>(&self, runs: &ByCell<'a>) -> impl Iterator<Item = &'a Row> {
        runs.of_bug(self).filter(|one| !one.is_clean).map(|one| one.row)
    }

    /// The runs that show that it does not always appear. Another failure beside it may stay for months.
    fn passing<'a>(&self, runs: &ByCell<'a>) -> Vec<&'a Row> {
        // The bug may be behind a doubt of its kind, and the other runs do not make up for that.
        let mut doubts = self.unclean(runs).flat_map(|row| &row.result).flat_map(|result| &result.doubts);
        if doubts.any(|doubt| self.has_kind(&doubt.symptom.kind)) {
            return Vec::new();
        }

        // Other seeds may never reach it. They run without its own seed if that belongs to a shard that is missing.
        let repeats = Vec::from_iter(
            runs.repeats.iter().map(|one| one.row).filter(|row| self.is_repeated_by(&row.planned)),
        );
        if !repeats.is_empty() && repeats.iter().all(|row| row.result.is_none()) {
            return Vec::new();
        }

        // Whether a clean run has started depends on the run.
        let is_plain = !self.has_kind(NOT_STARTED);
        let passed = runs.of_bug(self).filter(|one| is_plain && one.is_clean || self.is_absent_from(one));
        passed.map(|one| one.row).collect()
    }

    /// Whether a run could have shown it, and did not.
    pub fn is_passed_by(&self, row: &Row) -> bool {
        self.is_absent_from(&Tested::of(row))
    }

    fn is_absent_from(&self, run: &Tested<'_>) -> bool {
        self.absence_in(run.row).is_none()
            && self.symptoms.iter().all(|symptom| run.row.could_show(&symptom.kind))
            && !run.symptoms().iter().any(|symptom| self.covers(symptom))
    }

    /// How many more runs of the build of this campaign have to pass, before it counts as fixed or flaky.
    pub(super) fn passes_left(&self, plan: &PlanHeader, runs: &ByCell<'_>) -> u32 {
        match self.change(plan, &self.passing(runs)) {
            Some(Change::Build) => self.passes_needed().saturating_sub(self.passed),
            Some(Change::Nothing) => self.seeds_until_flaky(),
            Some(Change::Unknown(_)) | None => 0,
        }
    }

    /// What is different in these runs, if there are any.
    fn change(&self, plan: &PlanHeader, rows: &[&Row]) -> Option<Change> {
        let row = rows.iter().min_by_key(|row| row.planned.cell.name != self.cell)?;
        if row.planned.cell.name != self.cell {
            return Some(Change::Unknown(OTHER_OPTIONS));
        }
        Some(self.build.change(&row.build(plan.commit())?))
    }
}
