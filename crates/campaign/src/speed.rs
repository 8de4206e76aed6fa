//! The speed of a build beside its baseline, from pairs of short runs with the same seed.
//!
//! The two runs of a pair follow each other, so a machine that drifts slows both. Some pairs still meet a change of its load, and
//! differ by any factor. So only the median of the ratios counts, and its interval is that of the sign test.
//!
//! One slow function hardly moves the median of all, so each is compared too. Among many comparisons, one differs by chance. So the
//! functions share the risk of an error (Bonferroni's correction).

use std::collections::BTreeMap;
use std::time::Duration;

use internal::lists::Order;
use serde::{Deserialize, Serialize};

use super::baseline::Purpose;
use super::plan::{Figures, FunctionFigures};
use super::summary::{Row, Status};

/// With fewer pairs the median has no interval at this level.
pub const LEAST_PAIRS: usize = 6;
/// So many give joint intervals for up to 25 functions.
pub const ENOUGH_PAIRS: usize = 10;
/// A plan has so many for each target.
pub const MOST_PAIRS: usize = 40;
/// The chance that the true ratio is below the interval, and that it is above.
const TAIL: f64 = 0.025;
/// The joint interval of all operations has this part of that chance. It decides on the measures without a limit.
const UNASKED_SHARE: usize = 5;
/// Smaller changes are not reported, however certain they are.
const NOTABLE_RATIO: f64 = 1.03;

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
    strum::EnumString,
    strum::VariantArray,
)]
#[strum(serialize_all = "kebab-case")]
#[serde(rename_all = "kebab-case")]
pub enum Measure {
    /// The median response time. An operation that was not served counts as a timeout.
    Latency,
    #[strum(serialize = "latency-p99")]
    LatencyP99,
    Throughput,
}

/// The comparison of one measure of a target.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Speed {
    pub target: String,
    pub measure: Measure,
    /// Of all operations together.
    #[serde(flatten)]
    pub all: Ratios,
    /// By the name of the function. Throughput has none, because the workload sets the share of each.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub functions: BTreeMap<String, Ratios>,
}

/// What the pairs say of one cost. Ratios above 1 mean that the tested build is worse.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Ratios {
    pub pairs: usize,
    /// The median; `None` without a pair.
    pub ratio: Option<f64>,
    /// Its 95 % confidence interval; `None` with too few pairs.
    pub interval: Option<[f64; 2]>,
    /// A wider one, which allows for the other comparisons.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub joint_interval: Option<[f64; 2]>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trend {
    Worse,
    Better,
    Same,
}

impl Measure {
    /// More is worse.
    pub fn cost(self, figures: &Figures) -> Option<f64> {
        let cost = match self {
            Self::Latency => figures.all_p50_ms,
            Self::LatencyP99 => figures.all_p99_ms,
            Self::Throughput => figures.ok_per_s.map(f64::recip),
        };
        cost.filter(|cost| cost.is_normal())
    }

    fn cost_of_function(self, figures: &FunctionFigures) -> Option<f64> {
        let cost = match self {
            Self::Latency => figures.p50_ms,
            Self::LatencyP99 => figures.p99_ms,
            Self::Throughput => return None,
        };
        cost.is_normal().then_some(cost)
    }
}

impl Speed {
    /// Without a limit, all pairs together may take one of so many parts of the budget.
    pub const USUAL_SHARE: u32 = 10;
    /// If the budget allows it, the pairs of a target take at least this time.
    pub const USUAL_TIME: Duration = Duration::from_secs(60);

    /// One for each measure. A run with a failure counts too: a line that both builds log says nothing about their speed.
    pub fn all_of(target: &str, rows: &[&Row]) -> Vec<Self> {
        let mut by_seed: BTreeMap<u64, [Option<&Figures>; 2]> = BTreeMap::new();
        for Row { planned, result, .. } in rows.iter().filter(|row| !row.is_cut_off()) {
            if planned.purpose == Some(Purpose::Speed) && planned.cell.target == target {
                let figures = result.as_ref().map(|result| &result.figures);
                by_seed.entry(planned.seed).or_default()[usize::from(planned.on_baseline)] = figures;
            }
        }

        let pairs = Vec::from_iter(by_seed.into_values().filter_map(|[here, baseline]| here.zip(baseline)));
        let measures = <Measure as strum::VariantArray>::VARIANTS.iter();
        measures.map(|measure| Self::of_pairs(target, *measure, &pairs)).collect()
    }

    /// Each pair has the tested build first.
    fn of_pairs(target: &str, measure: Measure, pairs: &[(&Figures, &Figures)]) -> Self {
        let mut all = Vec::new();
        let mut by_function: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
        for (here, baseline) in pairs {
            all.extend(measure.cost(here).zip(measure.cost(baseline)).map(|(new, old)| new / old));

            for (function, figures) in &here.functions {
                let new = measure.cost_of_function(figures);
                let old = baseline.functions.get(function).and_then(|old| measure.cost_of_function(old));
                if let Some((new, old)) = new.zip(old) {
                    by_function.entry(function).or_default().push(new / old);
                }
            }
        }

        // A function with too few pairs cannot be wrong, and takes no share of the risk.
        let compared = by_function.values().filter(|ratios| ratios.len() >= LEAST_PAIRS).count();
        let of_function = |(name, ratios): (&str, Vec<f64>)| (name.to_owned(), Ratios::of(ratios, compared));
        Self {
            target: target.to_owned(),
            measure,
            all: Ratios::of(all, UNASKED_SHARE),
            functions: by_function.into_iter().map(of_function).collect(),
        }
    }

    /// The functions that are clearly worse, the worst first.
    pub fn worse_functions(&self) -> Vec<(&str, &Ratios)> {
        let all = self.functions.iter().map(|(name, ratios)| (name.as_str(), ratios));
        let mut worse = Vec::from_iter(all.filter(|(_, ratios)| ratios.is_clearly_worse()));

        let median = |ratios: &Ratios| ratios.ratio.unwrap_or_default();
        worse.order_by(|(_, first), (_, second)| median(second).total_cmp(&median(first)));
        worse
    }

    /// One worse function decides, whatever the others do. `None` with too few pairs.
    pub fn trend(&self) -> Option<Trend> {
        if self.worse_functions().is_empty() { self.all.trend(self.all.interval) } else { Some(Trend::Worse) }
    }

    /// A limit is exceeded if a median is above it and that is no noise. It is kept if the whole interval of all operations is below
    /// it, and no function seems to exceed it.
    pub fn status(&self, limit_percent: f64) -> Status {
        let exceeds = |ratios: &Ratios| ratios.exceeds(limit_percent, ratios.joint_interval);
        let is_kept = self.all.interval.is_some_and(|[_, high]| high <= 1.0 + limit_percent / 100.0);

        if self.all.exceeds(limit_percent, self.all.interval) || self.functions.values().any(exceeds) {
            Status::Failed
        } else if is_kept && self.suspect(limit_percent).is_none() {
            Status::Passed
        } else {
            Status::Unknown
        }
    }

    /// The worst function that would exceed a limit if it were the only one that is compared.
    pub fn suspect(&self, limit_percent: f64) -> Option<(&str, &Ratios)> {
        let all = self.functions.iter().map(|(name, ratios)| (name.as_str(), ratios));
        let suspects = all.filter(|(_, ratios)| ratios.exceeds(limit_percent, ratios.interval));

        // One that clearly exceeds the limit is the reason for the answer.
        let order = |ratios: &Ratios| (ratios.exceeds(limit_percent, ratios.joint_interval), ratios.ratio);
        suspects.reduce(|worst, next| if order(next.1) > order(worst.1) { next } else { worst })
    }
}

impl Ratios {
    /// So many comparisons share the risk of the joint interval.
    pub fn of(mut ratios: Vec<f64>, comparisons: usize) -> Self {
        ratios.sort_by(f64::total_cmp);
        let pairs = ratios.len();

        let interval =
            |tail| outliers(pairs, tail).map(|outliers| [ratios[outliers], ratios[pairs - 1 - outliers]]);
        Self {
            pairs,
            ratio: (pairs > 0).then(|| (ratios[(pairs - 1) / 2] * ratios[pairs / 2]).sqrt()),
            interval: interval(TAIL),
            joint_interval: interval(TAIL / comparisons.max(1) as f64),
        }
    }

    /// Whether that holds although this is one of several comparisons.
    pub fn is_clearly_worse(&self) -> bool {
        self.trend(self.joint_interval) == Some(Trend::Worse)
    }

    pub fn trend(&self, interval: Option<[f64; 2]>) -> Option<Trend> {
        let (ratio, [low, high]) = self.ratio.zip(interval)?;
        Some(match () {
            () if low > 1.0 && ratio > NOTABLE_RATIO => Trend::Worse,
            () if high < 1.0 && ratio < NOTABLE_RATIO.recip() => Trend::Better,
            () => Trend::Same,
        })
    }

    pub fn exceeds(&self, limit_percent: f64, interval: Option<[f64; 2]>) -> bool {
        let most = 1.0 + limit_percent / 100.0;
        self.ratio.zip(interval).is_some_and(|(ratio, [low, _])| ratio > most && low > 1.0)
    }
}

/// How many ratios at each end are outside the interval; `None` if even the least and the greatest do not span one.
fn outliers(pairs: usize, tail: f64) -> Option<usize> {
    let mut exactly = 0.5_f64.powi(pairs.try_into().ok()?);
    let mut at_most = 0.0;
    let is_rare = |count: &usize| {
        at_most += exactly;
        exactly *= (pairs - count) as f64 / (count + 1) as f64;
        at_most <= tail
    };
    (0..pairs).take_while(is_rare).last()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first function has the first cost, and so on. The median of all is that of the last function.
    fn figures(costs: &[f64]) -> Figures {
        let named =
            |(n, &cost): (usize, &f64)| (format!("f{n}"), FunctionFigures { p50_ms: cost, p99_ms: cost });
        let functions = costs.iter().enumerate().map(named).collect();
        Figures { all_p50_ms: costs.last().copied(), functions, ..Figures::default() }
    }

    /// Each pair has the ratios of its functions.
    fn latency(pairs: &[Vec<f64>]) -> Speed {
        let baseline = figures(&[1.0; 30]);
        let here = Vec::from_iter(pairs.iter().map(|ratios| figures(ratios)));
        Speed::of_pairs("", Measure::Latency, &Vec::from_iter(here.iter().map(|here| (here, &baseline))))
    }

    /// How many of 1,000 comparisons say "slower". Each cost varies by up to 30 %, and every tenth run is three times as slow.
    fn slower(pairs: usize, functions: usize, factor_of_first: f64) -> usize {
        let mut state = 1_u64;
        let mut random = || {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 11) as f64 / (1_u64 << 53) as f64
        };
        let mut pair = || {
            let loads = [random(), random()].map(|drawn| if drawn < 0.1 { 3.0 } else { 1.0 });
            let noise = |_| loads[0] * (1.0 + 0.3 * random()) / (loads[1] * (1.0 + 0.3 * random()));

            let mut ratios = Vec::from_iter((0..functions).map(noise));
            ratios[0] *= factor_of_first;
            ratios
        };

        let speeds = (0..1000).map(|_| latency(&Vec::from_iter((0..pairs).map(|_| pair()))));
        speeds.filter(|speed| speed.trend() == Some(Trend::Worse)).count()
    }

    #[test]
    fn interval_is_that_of_the_sign_test() {
        // For 9 pairs, 1 + 9 of 512 cases have at most one ratio below the median.
        assert_eq!(
            [LEAST_PAIRS - 1, LEAST_PAIRS, 8, 9, 20].map(|pairs| outliers(pairs, TAIL)),
            [None, Some(0), Some(0), Some(1), Some(5)]
        );
        assert_eq!([25.0, 26.0].map(|functions| outliers(ENOUGH_PAIRS, TAIL / functions)), [Some(0), None]);
    }

    #[test]
    fn pair_that_met_a_change_of_the_load_does_not_decide() {
        let speed = |usual: f64, odd: f64| latency(&[vec![vec![usual]; 8], vec![vec![odd]]].concat());

        assert_eq!(speed(1.3, 0.1).trend(), Some(Trend::Worse));
        assert_eq!(speed(1.0, 10.0).trend(), Some(Trend::Same));
        assert_eq!(speed(0.8, 10.0).trend(), Some(Trend::Better));
        assert_eq!([20.0, 40.0].map(|limit| speed(1.3, 0.1).status(limit)), [Status::Failed, Status::Passed]);
        assert_eq!(latency(&vec![vec![1.0]; 5]).status(10.0), Status::Unknown);
    }

    #[test]
    fn one_slow_function_exceeds_a_limit_although_all_together_are_faster() {
        let speed = |pairs: usize| latency(&vec![vec![2.0, 6.0, 0.5]; pairs]);

        assert_eq!(speed(7).trend(), Some(Trend::Worse));
        assert_eq!(Vec::from_iter(speed(7).worse_functions().iter().map(|(name, _)| *name)), ["f1", "f0"]);
        assert_eq!([50.0, 600.0].map(|limit| speed(7).status(limit)), [Status::Failed, Status::Passed]);

        // Six pairs are too few for three functions, but must not approve them.
        assert_eq!(speed(6).status(50.0), Status::Unknown);
    }

    #[test]
    fn equal_builds_are_hardly_ever_slower_however_many_functions_they_have() {
        for (pairs, functions) in [(9, 1), (9, 3), (15, 3), (15, 20), (40, 8)] {
            let count = slower(pairs, functions, 1.0);
            assert!(count <= 50, "{count} with {pairs} pairs and {functions} functions");
        }
    }

    #[test]
    fn function_that_takes_three_times_as_long_is_found() {
        // A minute has room for 15 pairs of a server that starts at once.
        for (pairs, functions) in [(15, 3), (15, 20), (20, 8)] {
            let count = slower(pairs, functions, 3.0);
            assert!(count >= 850, "{count} with {pairs} pairs and {functions} functions");
        }
    }

    #[test]
    fn speed_of_a_release_is_read_and_written_unchanged() {
        let stored = r#"{"target":"kv","measure":"latency","pairs":6,"ratio":1.5,"interval":[1.25,2.0]}"#;
        let speed: Speed = serde_json::from_str(stored).unwrap();

        assert_eq!(speed.status(10.0), Status::Failed);
        assert_eq!(serde_json::to_string(&speed).unwrap(), stored);
    }
}
