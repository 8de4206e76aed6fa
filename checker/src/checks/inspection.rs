//! The common frame of checks that pass over a history a few times: operations, budget, anomalies by kind, and the
//! finding.
//!
//! The first case of every kind of anomaly is explained with its proof. Further cases are counted, and listed
//! by the operation that shows them, so that the verdict of a badly broken system stays short.

use std::time::Instant;

use history::{History, NameId, Nanos, Operations, ValueId};
use rustc_hash::FxHashSet;

use crate::grouping::Keyed;
pub(crate) use crate::linearizable::object::Row;
use crate::meter::{Limit, Meter};
use crate::monotonicity::{Numbered, nonmonotonic_pairs};
use crate::ranking::Ranking;
use crate::symptom::Symptom;
use crate::text::{Text, capitalized, count, grouped};
use crate::verdict::LOSSES;
use crate::verdicts::extent::add_up;
use crate::{Affected, Anomaly, Budget, CheckError, CheckOutcome, Extent, Finding, Observation};

/// The maximum number of listed operations for further cases of an anomaly.
const MAX_NAMED: usize = 20;

/// What the check needs to have seen and has not, if anything. A history without anomalies is then not tested.
pub(crate) type Doubt = Result<Option<String>, Limit>;

pub(crate) fn doubt_if(is_doubtful: bool, reason: &str) -> Doubt {
    Ok(is_doubtful.then(|| reason.to_owned()))
}

pub(crate) fn inspect(
    name: &'static str,
    history: &History,
    budget: &Budget,
    judge: impl FnOnce(&mut Inspection) -> Doubt,
) -> Finding {
    let mut inspection = Inspection::start(name, history, budget);
    let doubt = judge(&mut inspection);
    inspection.finish(doubt)
}

/// After so many anomalies, further keys only add those of new symptoms.
const MAX_ANOMALIES: usize = 25;

/// Applies a check of a single object to each key on its own. If an operation has no key it concerns all of them, and so
/// there is one object.
pub(super) fn each_key(
    history: &History,
    budget: &Budget,
    check: fn(&History, &Budget) -> Result<Finding, CheckError>,
) -> Result<Finding, CheckError> {
    let (operations, start) = (&history.operations, Instant::now());
    let keys = (0..operations.len()).map(|at| operations.key(at));
    if keys.clone().any(|key| key == NameId::NONE) || keys.clone().all(|key| key == operations.key(0)) {
        return check(history, budget);
    }
    let mut positions = Keyed::<NameId, Vec<usize>>::new();
    keys.enumerate().for_each(|(at, key)| positions.entry(key).push(at));
    let mut anomalies: Vec<Anomaly> = Vec::new();
    let mut results = Vec::new();
    let mut unchecked = None;
    for (key, positions) in positions.into_entries() {
        let key = operations.names().get(key).unwrap_or_default();
        let part = History {
            header: history.header.clone(),
            operations: positions.iter().map(|at| operations.get(*at)).collect(),
        };
        let is_full = anomalies.len() >= MAX_ANOMALIES;
        let time = budget.time.saturating_sub(start.elapsed());
        if is_full && time.is_zero() {
            unchecked = Some(format!("key {key} and later ones: {}", Limit::Time.note(budget)));
            break;
        }

        let mut finding = match check(&part, &Budget { time, ..budget.clone() }) {
            // The violation is proven, whatever the remaining keys contain.
            Err(error) if is_full => {
                unchecked.get_or_insert_with(|| format!("key {key}: {error}"));
                continue;
            }
            checked => checked?,
        };

        finding.result.note = finding.result.note.map(|note| format!("key {key}: {note}"));
        anomalies.extend(finding.anomalies.into_iter().map(|found| Anomaly {
            key: Some(key.to_owned()),
            explanation: format!("Key {key}: {}", found.explanation),
            ..found
        }));
        results.push(finding.result);
    }

    add_up(&mut anomalies, operations);
    let mut symptoms = FxHashSet::default();
    let is_kept = |(at, one): &(usize, Anomaly)| symptoms.insert(Symptom::of(one)) || *at < MAX_ANOMALIES;
    let anomalies = anomalies.into_iter().enumerate().filter(is_kept).map(|(_, one)| one).collect();

    let open = results.iter().find(|result| result.outcome == CheckOutcome::Unknown || result.is_partial);
    let doubt = open.and_then(|result| result.note.clone()).or(unchecked);
    let examined = results.iter().map(|result| result.examined).sum();
    let mut finding = Finding::new(&results[0].name, examined, anomalies, doubt);
    finding.result.duration_ms = start.elapsed().as_millis() as u64;
    finding.result.peak_memory_bytes =
        results.iter().map(|result| result.peak_memory_bytes).max().unwrap_or(0);
    Ok(finding.with_remark(results.into_iter().find_map(|result| result.note)))
}

/// A running check.
pub(crate) struct Inspection<'a> {
    /// Formats operations for explanations.
    pub(crate) text: Text<'a>,
    name: &'static str,
    budget: &'a Budget,
    pub(crate) meter: Meter,
    cases: Vec<Case>,
    /// A note that does not affect the outcome.
    pub(crate) remark: Option<String>,
    /// Whether a doubt is about the meaning of what was seen, and not about something that is lacking.
    pub(crate) is_ambiguous: bool,
}

pub(crate) struct Proof {
    /// What is wrong and what proves it, without the key and the final dot.
    pub(crate) explanation: String,
    /// The positions of the operations that prove it, the contradicting one last. Duplicates are removed later.
    pub(crate) operations: Vec<usize>,
    /// The affected key, or [`NameId::NONE`].
    pub(crate) key: NameId,
    /// The predicate for all cases together, such as `messages are lost`.
    many: &'static str,
    pub(super) observations: Vec<Observation>,
}

impl Proof {
    /// A proof that concerns no key.
    pub(crate) fn by(operations: &[usize], explanation: String) -> Self {
        let operations = operations.to_vec();
        Self { explanation, operations, key: NameId::NONE, many: "", observations: Vec::new() }
    }

    /// A proof by two operations that contradict each other, each with what it shows.
    pub(crate) fn by_both(damage: &str, [(one, first), (other, second)]: [(usize, String); 2]) -> Self {
        Self::by(&[one, other], format!("{damage}: {first}, and {second}"))
    }

    /// Explains twice: first to find the operations, then with text that distinguishes their times.
    pub(crate) fn of(text: Text, proof: &dyn Fn(Text) -> Self) -> Self {
        proof(text.with_times_of(&proof(text).operations))
    }

    pub(crate) fn anomaly(self, text: Text, kind: &str) -> Anomaly {
        let mut listed = FxHashSet::default();
        // Of an operation that occurs twice, the last place counts.
        let mut operations: Vec<usize> =
            self.operations.iter().rev().copied().filter(|at| listed.insert(*at)).collect();
        operations.reverse();
        let indices = operations.iter().map(|at| text.operations.index(*at)).collect();
        let key = text.operations.names().get(self.key);
        let anomaly = Anomaly::new(kind, key, &format!("{}.", self.explanation), indices);
        Anomaly { observations: self.observations, ..anomaly }
    }

    pub(crate) fn of_key(self, key: NameId) -> Self {
        Self { key, ..self }
    }

    /// The same proof with a predicate for all cases together.
    pub(crate) fn of_many(self, many: &'static str) -> Self {
        Self { many, ..self }
    }

    /// Adds what the operation at a position shows: that values are there, or that they are not.
    pub(crate) fn showing(mut self, text: Text, at: usize, has: &[ValueId], lacks: &[ValueId]) -> Self {
        let operation = text.operations.index(at);
        let shown = |values: &[ValueId]| values.iter().map(|value| text.show(*value)).collect::<Vec<_>>();
        let known = self.observations.iter_mut().find(|known| known.operation == operation);
        if let Some(known) = known {
            known.has.extend(shown(has));
            known.has.dedup();
            known.lacks.extend(shown(lacks));
        } else {
            self.observations.push(Observation { operation, has: shown(has), lacks: shown(lacks) });
        }
        self
    }

    /// A number that must grow with time did not: `what` names its values.
    pub(crate) fn went_back(text: Text, what: &str, earlier: Numbered, later: Numbered) -> Self {
        Self::went_back_in(&Ranking::default(), text, what, earlier, later)
    }

    fn went_back_in(order: &Ranking, text: Text, what: &str, earlier: Numbered, later: Numbered) -> Self {
        let [from, to] = [earlier, later].map(|one| order.show(text.operations.values(), one.number));
        let damage = format!("{what} went back from {from} to {to}");
        let (who, end) = (capitalized(&text.who(earlier.at)), text.ended(earlier.at));
        let then = format!("{} began at {}", text.who(later.at), text.began(later.at));
        let sentence = format!("{damage}. {who} had received the larger one at {end}, before {then}");
        Self::by(&[earlier.at, later.at], sentence)
    }
}

/// The first anomaly of a kind, and the number of further cases.
struct Case {
    anomaly: Anomaly,
    more: usize,
    named: Vec<String>,
    many: &'static str,
    /// When each lost write was known to have taken effect.
    times: Vec<Nanos>,
    /// The operations that show it, by their indices.
    shown_by: FxHashSet<u64>,
}

impl<'a> Inspection<'a> {
    pub(crate) fn start(name: &'static str, history: &'a History, budget: &'a Budget) -> Self {
        let meter = Meter::start(budget);
        meter.progress().begin(name, 1, history.operations.len());
        let text = Text::about(&history.operations);
        Self { text, name, budget, meter, cases: Vec::new(), remark: None, is_ambiguous: false }
    }

    /// Checks the time, and accounts for the memory of additional items.
    pub(crate) fn room_for<T>(&mut self, items: usize) -> Result<(), Limit> {
        self.meter.check_time()?;
        self.meter.hold((items * size_of::<T>()) as u64)
    }

    pub(crate) fn has_reported(&self, kind: &str) -> bool {
        self.cases.iter().any(|case| case.anomaly.kind == kind)
    }

    /// Adds an anomaly that has more than a textual proof.
    pub(crate) fn add(&mut self, anomaly: Anomaly) {
        let shown_by = anomaly.operations.iter().copied().collect();
        self.cases.push(Case { anomaly, more: 0, named: Vec::new(), many: "", times: Vec::new(), shown_by });
    }

    /// Reports an anomaly that the operation at `shown_by` shows. `proof` is called only for the first anomaly
    /// of a kind.
    pub(crate) fn report(&mut self, kind: &str, shown_by: usize, proof: impl Fn(Text) -> Proof) {
        self.report_case(kind, shown_by, &proof);
    }

    /// Reports numbers that do not grow with time, and sorts them, the largest first. `what` names their values.
    pub(crate) fn check_growth(&mut self, kind: &str, key: NameId, what: &str, numbered: &mut [Numbered]) {
        self.check_growth_in(&Ranking::default(), kind, key, what, numbered);
    }

    /// The same for numbers that stand for the values of an order.
    pub(crate) fn check_growth_in(
        &mut self,
        order: &Ranking,
        kind: &str,
        key: NameId,
        what: &str,
        numbered: &mut [Numbered],
    ) {
        nonmonotonic_pairs(numbered, |earlier, later| {
            self.report(kind, later.at, |text| {
                Proof::went_back_in(order, text, what, earlier, later).of_key(key)
            });
        });
    }

    /// Not generic, because there are many callers.
    fn report_case(&mut self, kind: &str, shown_by: usize, proof: &dyn Fn(Text) -> Proof) {
        let time = LOSSES.contains(&kind).then(|| self.text.end(shown_by));
        let index = self.text.operations.index(shown_by);
        if let Some(case) = self.cases.iter_mut().find(|case| case.anomaly.kind == kind) {
            case.more += 1;
            case.shown_by.insert(index);
            case.times.extend(time);
            if case.named.len() < MAX_NAMED {
                case.named.push(format!("#{index}"));
            }
            return;
        }
        let proof = Proof::of(self.text, proof);
        let (many, times) = (proof.many, time.into_iter().collect());
        let anomaly = proof.anomaly(self.text, kind);
        self.cases.push(Case {
            anomaly,
            more: 0,
            named: Vec::new(),
            many,
            times,
            shown_by: FxHashSet::from_iter([index]),
        });
    }

    /// The finding. Without an anomaly, a remaining doubt makes the outcome `unknown`.
    pub(crate) fn finish(self, judged: Doubt) -> Finding {
        let examined = self.text.operations.len();
        self.meter.progress().settle(examined, !self.cases.is_empty());

        let (examined, doubt) = match judged {
            Err(limit) => (examined, Some(limit.note(self.budget))),
            Ok(_) if examined == 0 => (0, Some("there is no operation to judge".to_owned())),
            Ok(Some(lacking)) if self.cases.is_empty() && !self.is_ambiguous => (0, Some(lacking)),
            Ok(doubt) => (examined, doubt),
        };
        let anomalies = self.cases.into_iter().map(|case| case.anomaly(self.text.operations)).collect();
        Finding::new(self.name, examined as u64, anomalies, doubt)
            .measured_by(&self.meter)
            .with_remark(self.remark)
    }
}

impl Case {
    fn anomaly(mut self, operations: &Operations) -> Anomaly {
        self.anomaly.extent = Some(match self.times.len() {
            0 => Extent::of_operations(self.shown_by.len(), operations),
            lost => Extent::of_writes(lost, operations),
        });

        // The extent has the number of lost writes.
        let is_counted = !self.times.is_empty();
        self.anomaly.affected = (!self.times.is_empty()).then(|| Affected::at(self.times));
        if self.more > 0 && !self.many.is_empty() && !is_counted {
            self.anomaly.explanation += &format!(" {} {} in all.", grouped(self.more as u64 + 1), self.many);
        }
        if self.more > 0 {
            let cases = count(self.more, "more instance");
            let unnamed = self.more - self.named.len();
            let rest = if unnamed == 0 { String::new() } else { format!(" and {}", count(unnamed, "other")) };
            self.anomaly.details.push(format!("{cases}, shown by {}{rest}", self.named.join(", ")));
        }
        self.anomaly
    }
}
