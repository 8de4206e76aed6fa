//! The one comparison with a baseline. Each symptom is compared in each cell in which the tested build has shown it, and so is each
//! [`Figure`] that is worse than on the baseline.
//!
//! One run of the cell is repeated on both builds, and all its symptoms share these repeats. What the baseline shows in another
//! cell proves nothing: a write that is lost after a kill does not explain one that is lost in an upgrade.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use internal::lists::Order;
use serde::{Deserialize, Serialize};

use super::baseline::Purpose;
use super::figure::Figure;
use super::plan::PlanHeader;
use super::repeats::{Extents, Progress, ROUNDS, Repeats, Standing};
use super::retests::MOST_IN_VAIN;
use super::sample::{Sample, SampledFailure, Source};
use super::share::Share;
use super::summary::{Row, by_cell, group_by};
use super::symptom::Symptom;

/// Of one run, on both builds together. Those that the budget has cut off count only towards this limit.
const MOST_REPEATS: usize = 80;

/// The comparison of one symptom in one cell.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SymptomAge {
    #[serde(flatten)]
    pub symptom: Symptom,
    pub target: String,
    pub cell: String,
    /// The number of the run that is repeated.
    pub run: u32,
    #[serde(flatten)]
    pub repeats: Repeats,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tolerance: Option<Tolerance>,
    /// A line that a failed `final` prints only with the new build. It may be another failure behind the same last message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_line: Option<String>,
    /// How many more repeats are worth their time, here and on the baseline.
    pub missing: [u32; 2],
}

/// Why a symptom does not fail a campaign by itself. All but an accepted one do so as a regression.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Tolerance {
    /// An entry tolerates it.
    Known,
    /// An entry tolerates it also as a regression.
    Accepted,
    /// It needs a strict disk, which the user has not asked for.
    StrictDisk,
    /// Only upgrades have it, and it is a failure of the baseline's nodes.
    Baseline,
    /// It is a difference in requirements, failed requests or forced stops.
    Figure,
}

#[derive(Clone, Copy)]
enum Matter<'a> {
    Failure(&'a SampledFailure<'a>),
    Figure(&'a Figure),
}

/// The comparison of one symptom or figure among the runs of one cell.
struct Question<'a> {
    plan: &'a PlanHeader,
    of_target: &'a [Sample<'a>],
    samples: &'a [Sample<'a>],
    matter: Matter<'a>,
}

impl SymptomAge {
    /// `rows` are the runs of both builds.
    pub(super) fn all<'a>(plan: &PlanHeader, rows: impl IntoIterator<Item = &'a Row>) -> Vec<Self> {
        let is_compared =
            |row: &&Row| plan.baselines.contains_key(&row.planned.cell.target) && row.result.is_some();

        let mut all = Vec::new();
        for rows in
            group_by(rows.into_iter().filter(is_compared), |row| &row.planned.cell.target).into_values()
        {
            let mut rows = Vec::from_iter(by_cell(rows).into_values());
            rows.iter_mut().for_each(|rows| rows.order_by_key(|row| row.planned.run));

            let of_target = Vec::from_iter(rows.into_iter().flatten().map(Sample::of));
            for samples in
                of_target.chunk_by(|one, next| one.row.planned.cell.name == next.row.planned.cell.name)
            {
                all.extend(Self::in_cell(plan, &of_target, samples));
            }
        }

        // After one proof, a single repeat on the baseline shows whether the symptom is also an old one in another cell.
        let regressions = Vec::from_iter(all.iter().filter(|age| age.repeats.is_regression()).cloned());
        for age in all.iter_mut().filter(|age| age.is_settled_by(&regressions)) {
            age.missing = [0, age.missing[1].min(u32::from(age.repeats.baseline.runs == 0))];
        }
        all
    }

    fn in_cell(plan: &PlanHeader, of_target: &[Sample<'_>], samples: &[Sample<'_>]) -> Vec<Self> {
        let own = || samples.iter().filter(|sample| sample.is_of_tested_build());

        let mut failures = Vec::from_iter(own().flat_map(|sample| &sample.failures));
        failures.order_by_key(|failure| failure.source);
        let figures = Vec::from_iter(own().flat_map(|sample| &sample.row.result).flat_map(Figure::all_of));

        let mut listed = BTreeSet::new();
        let matters = failures.into_iter().map(Matter::Failure).chain(figures.iter().map(Matter::Figure));
        let questions = matters.map(|matter| Question { plan, of_target, samples, matter });
        questions
            .filter(|question| listed.insert(question.symptom()))
            .filter_map(|question| question.answer())
            .collect()
    }

    /// Whether it fails the campaign if it is a regression.
    pub fn can_fail(&self) -> bool {
        self.tolerance != Some(Tolerance::Accepted)
    }

    pub fn is_failing_regression(&self) -> bool {
        self.repeats.is_regression() && self.can_fail()
    }

    /// Whether the answer depends on a comparison that has no result.
    pub fn prevents_answer(&self) -> bool {
        self.repeats.standing == Standing::Undecided && self.tolerance.is_some() && self.can_fail()
    }

    /// Whether its symptom belongs to a bug of the tested build.
    pub fn is_of_bug(&self) -> bool {
        match self.tolerance {
            None | Some(Tolerance::Known | Tolerance::Accepted) => true,
            Some(Tolerance::Baseline) => self.repeats.is_regression(),
            Some(Tolerance::StrictDisk | Tolerance::Figure) => false,
        }
    }

    pub fn is_about(&self, target: &str, symptom: &Symptom) -> bool {
        self.target == target && self.symptom == *symptom
    }

    /// Whether a proof in this cell would add nothing, because the symptom is a regression in another.
    pub fn is_settled_by(&self, all: &[Self]) -> bool {
        let settles = |other: &Self| {
            other.repeats.is_regression()
                && other.is_about(&self.target, &self.symptom)
                && (other.can_fail() || !self.can_fail())
        };
        self.repeats.standing == Standing::Undecided && all.iter().any(settles)
    }

    /// Whether more time would have added repeats.
    pub fn is_unfinished(&self) -> bool {
        self.missing != [0; 2]
    }

    /// Lower says more about a release: a regression that fails it comes first, and of equal ones the worst symptom.
    pub fn rank(&self) -> impl Ord + use<> {
        let Repeats { standing, here, baseline, .. } = self.repeats;
        let age = match standing {
            Standing::Regression => 0,
            Standing::Old => 1,
            Standing::Undecided => 2,
            Standing::Rare => 3,
        };
        (
            age,
            !self.can_fail(),
            self.tolerance,
            self.symptom.rank(),
            Reverse(here.failed),
            Reverse(baseline.runs),
            self.run,
        )
    }
}

impl Question<'_> {
    fn symptom(&self) -> Symptom {
        match self.matter {
            Matter::Failure(failure) => failure.symptom.clone(),
            Matter::Figure(figure) => figure.symptom(),
        }
    }

    /// `None` if nothing has to be compared, and for a difference in a figure that has not repeated.
    fn answer(&self) -> Option<SymptomAge> {
        let tolerance = self.tolerance();
        let is_doubt = matches!(self.matter, Matter::Failure(failure) if failure.source == Source::Doubt);
        if is_doubt && tolerance.is_none() {
            return None;
        }

        let mut origins = BTreeSet::new();
        let raising = self.samples.iter().filter(|sample| self.is_raised_by(sample));
        let raising = raising.filter(|sample| origins.insert(self.plan.origin_of(&sample.row.planned)));
        let mut ages =
            Vec::from_iter(raising.map(|sample| (sample.row, self.in_repeats_of(sample.row, tolerance))));

        // Once one run of the cell has been compared, another needs repeats only for a larger extent.
        let has_passed = |age: &SymptomAge| matches!(age.repeats.standing, Standing::Old | Standing::Rare);
        if ages.iter().any(|(_, age)| has_passed(age)) {
            let is_larger = |row: &Row| self.by_extent(self.largest_with_seed_of(row)) == Standing::Undecided;
            ages.retain(|(row, age)| age.repeats.standing != Standing::Undecided || is_larger(row));
        }

        // A run that shows it later does not undo the repeats so far.
        let progress = |age: &SymptomAge| {
            let Repeats { here, baseline, .. } = age.repeats;
            (age.repeats.is_regression(), !has_passed(age), here.runs + baseline.runs, Reverse(age.run))
        };
        let age = ages.into_iter().map(|(_, age)| age).max_by_key(progress)?;
        (matches!(self.matter, Matter::Failure(_)) || !has_passed(&age)).then_some(age)
    }

    /// Figures differ from variant to variant. So in a run that the baseline has not made, one counts only if no run of the baseline
    /// comes near it.
    fn is_raised_by(&self, sample: &Sample<'_>) -> bool {
        let Some(share) = self.shown_in(sample).filter(|_| sample.is_of_tested_build()) else { return false };
        let Matter::Figure(figure) = self.matter else { return true };

        let row = sample.row;
        let twin =
            self.repeats_of(row).find(|other| !other.is_of_tested_build() && self.extent_in(other).is_some());
        let on_baseline = twin.and_then(|twin| self.extent_in(twin));
        let is_unlike_baseline = || {
            let of_baseline = self.of_target.iter().filter(|other| !other.is_of_tested_build());
            twin.is_some() || self.largest(of_baseline).is_none_or(|largest| figure.is_worse(share, largest))
        };

        let is_unexplained = match figure {
            _ if self.plan.retested_by(row.planned.run).is_some() => false,
            Figure::Requirement(_) => self.plan.is_on_both_builds(&row.planned) && twin.is_some(),
            Figure::Requests(_) => {
                self.plan.is_on_both_builds(&row.planned) || share.is_notable() && is_unlike_baseline()
            }
            Figure::RequestsAfterUpgrade(_) => true,
            Figure::ForcedStops => is_unlike_baseline(),
        };
        is_unexplained && figure.is_worse(share, on_baseline.unwrap_or_default())
    }

    fn in_repeats_of(&self, row: &Row, tolerance: Option<Tolerance>) -> SymptomAge {
        let (extents, is_hopeless) = self.extents_in_repeats_of(row);
        let largest = self.largest_with_seed_of(row);
        let [here, baseline] = &extents.0;

        let is_shown = |share: Share| share.affected > 0;
        let usual_on_baseline = self.usual(baseline);
        let is_larger = |share: Share| usual_on_baseline.is_some_and(|usual| !self.is_like(share, usual));
        let (progress, rates) = match self.matter {
            Matter::Failure(_) => (
                extents.progress(&ROUNDS[1..], &[&is_shown, &is_larger]),
                extents.rates(usize::MAX, &is_shown),
            ),
            Matter::Figure(_) => {
                (extents.progress(&ROUNDS, &[&is_larger]), extents.rates(usize::MAX, &is_larger))
            }
        };

        let is_like_twin =
            baseline.first().is_some_and(|twin| is_shown(*twin) && self.is_like(largest, *twin));
        let new_line = self.new_line().filter(|_| tolerance.is_some() && progress != Progress::Proven);
        let standing = match (progress, tolerance) {
            _ if new_line.is_some() => Standing::Undecided,
            // It fails the campaign anyway, so its frequency is not worth any repeats.
            (_, None) if self.by_extent(largest) == Standing::Old => Standing::Old,
            (Progress::Proven, _) => Standing::Regression,
            (Progress::Ended, None) if self.largest_on_baseline().is_some() => Standing::Old,
            (_, None) => Standing::Undecided,
            _ if is_like_twin || tolerance == Some(Tolerance::Baseline) && self.is_only_on_old_nodes() => {
                Standing::Old
            }
            (Progress::Ended, _) if matches!(self.matter, Matter::Figure(_)) => Standing::Old,
            (Progress::Ended, _) => self.by_extent(largest),
            (Progress::Open(_), _) => Standing::Undecided,
        };

        let missing = match progress {
            Progress::Open(_) if standing != Standing::Undecided || is_hopeless => [0; 2],
            Progress::Open(_) if tolerance.is_some() && baseline.is_empty() => [0, 1],
            Progress::Open(runs) => [here, baseline].map(|made| runs.saturating_sub(made.len()) as u32),
            Progress::Proven | Progress::Ended => [0; 2],
        };

        let usual_here = self.usual(here).filter(|usual| is_larger(*usual)).unwrap_or(largest);
        let extents = match standing {
            Standing::Undecided if progress == Progress::Ended && tolerance.is_some() => {
                Some([largest, self.largest_on_baseline().unwrap_or_default()])
            }
            Standing::Regression | Standing::Undecided if is_larger(usual_here) => {
                usual_on_baseline.map(|usual| [usual_here, usual])
            }
            _ => None,
        };

        let run = &row.planned;
        SymptomAge {
            symptom: self.symptom(),
            target: run.cell.target.clone(),
            cell: run.cell.name.clone(),
            run: run.run,
            repeats: Repeats { standing, here: rates[0], baseline: rates[1], extents },
            tolerance,
            new_line,
            missing,
        }
    }

    /// `None` until the baseline has had the failure too.
    fn new_line(&self) -> Option<String> {
        let Matter::Failure(failure) = self.matter else { return None };
        let of_baseline = self.of_target.iter().filter(|sample| !sample.is_of_tested_build());
        let earlier = Vec::from_iter(of_baseline.filter_map(|sample| sample.like(failure)?.final_output()));

        let mut own = self.samples.iter().filter(|sample| sample.is_of_tested_build());
        let line = own.find_map(|sample| sample.like(failure)?.final_output()?.new_line(&earlier));
        line.filter(|_| !earlier.is_empty()).map(str::to_owned)
    }

    /// The other run of a pair for speed counts as a repeat.
    fn repeats_of(&self, row: &Row) -> impl Iterator<Item = &Sample<'_>> {
        let origin = Some(self.plan.origin_of(&row.planned));
        let seed = row.planned.seed;
        self.samples.iter().filter(move |sample| {
            let other = &sample.row.planned;
            let is_paired = other.purpose == Some(Purpose::Speed) && other.on_baseline && other.seed == seed;
            is_paired || self.plan.retested_by(other.run) == origin
        })
    }

    /// Also whether the comparison has to end, because the runs of one build decide nothing.
    fn extents_in_repeats_of(&self, row: &Row) -> (Extents, bool) {
        let all = Vec::from_iter(self.repeats_of(row).map(|sample| (sample, self.extent_in(sample))));

        // If a later version has continued the campaign, the earlier repeats had other faults.
        let counted = all.iter().filter(|(_, extent)| extent.is_some());
        let seed_version = counted.map(|(sample, _)| sample.row.seed_version()).max();

        let mut extents = [Vec::new(), Vec::new()];
        let mut in_vain = [0; 2];
        let is_endless = all.len() >= MOST_REPEATS;
        for (sample, extent) in all {
            let build = usize::from(sample.row.planned.on_baseline);
            in_vain[build] += usize::from(extent.is_none() && !sample.row.is_cut_off());
            extents[build].extend(extent.filter(|_| Some(sample.row.seed_version()) == seed_version));
        }

        let is_hopeless = (0..2).any(|build| in_vain[build] >= MOST_IN_VAIN.max(extents[build].len()));
        (Extents(extents), is_hopeless || is_endless)
    }

    /// The standing of a failure that is not more frequent or usually larger, as far as its repeats can tell.
    fn by_extent(&self, largest: Share) -> Standing {
        let cell = &self.samples[0].row.planned.cell;
        let recorded = self.plan.past.extent_of(cell, &self.symptom()).unwrap_or_default();

        match self.largest_on_baseline() {
            Some(old) if self.is_like(largest, old) => Standing::Old,
            _ if matches!(self.matter, Matter::Figure(_)) => Standing::Undecided,
            _ if largest.is_small() || largest.is_like(recorded) => Standing::Rare,
            _ => Standing::Undecided,
        }
    }

    /// The median. That of a symptom is among the runs that have it.
    fn usual(&self, extents: &[Share]) -> Option<Share> {
        let counts = |share: &Share| share.affected > 0 || matches!(self.matter, Matter::Figure(_));
        let mut sorted = Vec::from_iter(extents.iter().copied().filter(counts));
        sorted.order_by(Share::by_size);
        sorted.get(sorted.len() / 2).copied()
    }

    /// Old data is only a small part of an upgrade's history, so its whole loss can be within the usual factor. Without other
    /// faults, the extent hardly varies, and has to be closer.
    fn is_like(&self, new: Share, old: Share) -> bool {
        let run = &self.samples[0].row.planned;
        let is_plain_upgrade = run.purpose == Some(Purpose::Upgrade) && run.cell.nemesis.len() == 1;

        match self.matter {
            Matter::Failure(_) => new.is_like(old) && !(is_plain_upgrade && new.fails_more_than(old)),
            Matter::Figure(figure) => !figure.is_worse(new, old),
        }
    }

    fn largest_with_seed_of(&self, row: &Row) -> Share {
        let origin = self.plan.origin_of(&row.planned);
        let is_own = |sample: &&Sample<'_>| {
            sample.is_of_tested_build() && self.plan.origin_of(&sample.row.planned) == origin
        };
        self.largest(self.samples.iter().filter(is_own)).unwrap_or_default()
    }

    fn largest_on_baseline(&self) -> Option<Share> {
        self.largest(self.samples.iter().filter(|sample| !sample.is_of_tested_build()))
    }

    fn largest<'s>(&self, samples: impl Iterator<Item = &'s Sample<'s>>) -> Option<Share> {
        samples.filter_map(|sample| self.shown_in(sample)).max_by(Share::by_size)
    }

    fn shown_in(&self, sample: &Sample<'_>) -> Option<Share> {
        match self.matter {
            Matter::Failure(failure) => sample.like(failure).map(SampledFailure::extent),
            Matter::Figure(_) => self.extent_in(sample).filter(|share| share.affected > 0),
        }
    }

    /// Zero if the run could have shown it, and did not. `None` if it could not.
    fn extent_in(&self, sample: &Sample<'_>) -> Option<Share> {
        match self.matter {
            Matter::Failure(failure) => {
                self.shown_in(sample).or_else(|| self.could_appear_in(failure, sample).then(Share::default))
            }
            Matter::Figure(figure) => figure.of(sample.row.measured()?),
        }
    }

    /// A crash that cuts a run short may hide the symptom, unless the symptom has appeared in a run with the same crash.
    fn could_appear_in(&self, failure: &SampledFailure<'_>, sample: &Sample<'_>) -> bool {
        let kind = &failure.symptom.kind;
        let has_both =
            |other: &Sample<'_>| sample.failures.iter().chain([failure]).all(|one| other.like(one).is_some());
        let names_all = sample.row.result.iter().all(|result| !result.may_omit(kind));

        sample.row.could_show(kind) || sample.is_cut_short() && names_all && self.samples.iter().any(has_both)
    }

    fn tolerance(&self) -> Option<Tolerance> {
        let symptom = self.symptom();
        let entries =
            self.plan.known_in(&self.samples[0].row.planned.cell).filter(|known| known.covers(&symptom));
        let is_accepted = entries.map(|known| known.accepts_regression()).max();

        match self.matter {
            Matter::Failure(failure) if failure.source == Source::Run => None,
            _ if is_accepted == Some(true) => Some(Tolerance::Accepted),
            Matter::Figure(_) => Some(Tolerance::Figure),
            Matter::Failure(failure) if failure.source == Source::StrictDisk => Some(Tolerance::StrictDisk),
            Matter::Failure(failure) if self.is_of_baseline(failure) => Some(Tolerance::Baseline),
            Matter::Failure(_) => is_accepted.map(|_| Tolerance::Known),
        }
    }

    /// An upgrade tests both builds. Its failure may be what the release repairs, if nothing shows it in the new build, and the
    /// baseline has had it by itself.
    fn is_of_baseline(&self, failure: &SampledFailure<'_>) -> bool {
        let shows_it_in_new_build = |sample: &Sample<'_>| {
            let Some(own) = sample.like(failure).filter(|_| sample.is_of_tested_build()) else {
                return false;
            };
            sample.row.planned.purpose != Some(Purpose::Upgrade)
                || own.incident.is_some_and(|one| one.is_of_new_build)
        };
        let mut incidents = self.samples.iter().filter_map(|sample| sample.like(failure)?.incident);

        !self.of_target.iter().any(shows_it_in_new_build)
            && (self.largest_on_baseline().is_some()
                || self.is_only_on_old_nodes()
                || incidents.any(|one| one.is_before_faults))
    }

    /// Whether only old nodes have failed in this way, and also without a new one beside them.
    fn is_only_on_old_nodes(&self) -> bool {
        let Matter::Failure(failure) = self.matter else { return false };
        let own = self.samples.iter().filter(|sample| sample.is_of_tested_build());
        let mut incidents = own.filter_map(|sample| Some(sample.like(failure)?.incident));

        let needs_no_new_node = |sample: &Sample<'_>| {
            let Some(own) = sample.like(failure) else { return false };
            !sample.is_of_tested_build() || own.incident.is_some_and(|incident| incident.is_before_faults)
        };
        incidents.all(|incident| incident.is_some_and(|incident| incident.is_of_old_build))
            && self.of_target.iter().any(needs_no_new_node)
    }
}
