//! Explains why no order of the transactions explains every read.

use history::ValueId;

use super::core::{Part, reduce};
use super::sequence::NONE;
use super::{Constraint, Facts, Model, Search};
use crate::cycles::Step;
use crate::meter::Meter;
use crate::text::count;
use crate::transactions::explain::Explainer;
use crate::transactions::phenomenon::Phenomenon;
use crate::transactions::registers::INITIAL;
use crate::{Anomaly, Isolation, Spec};

/// What is wrong.
const NO_ORDER: &str = "the reads contradict each other in every order of the transactions";

/// The maximum number of conclusions that are explained individually.
const MAX_CONCLUSIONS: usize = 12;

/// An anomaly for a history that no order explains, with as few transactions as were found in time.
pub(in crate::consistency::transactions) fn anomaly(
    phenomenon: Phenomenon,
    facts: &Facts,
    isolation: Isolation,
    meter: &Meter,
) -> Anomaly {
    let model = Model::of(isolation).expect("invariant: only models that ask for an order are searched");
    let of_few = reduce(facts, model, meter).and_then(|part| explain(&part, phenomenon, model, meter));
    of_few.unwrap_or_else(|| {
        let explainer = Explainer { spec: Spec::RwRegister, log: facts.log };
        let explanation = format!(
            "{NO_ORDER}: every order of the {} was ruled out. There are too many of them to show which ones contradict each other.",
            count(facts.log.timeline.len(), "transaction")
        );
        explainer.anomaly(phenomenon.name(), None, explanation, &[])
    })
}

fn explain(part: &Part, phenomenon: Phenomenon, model: Model, meter: &Meter) -> Option<Anomaly> {
    let explainer = Explainer { spec: Spec::RwRegister, log: &part.log };
    let all: Vec<u32> = (0..part.log.timeline.len() as u32).collect();
    let why =
        part.impossible(model, meter, |search| Conclusions { explainer: &explainer, search }.describe())?;
    let why = why.unwrap_or_else(|| {
        let all = count(all.len(), "transaction");
        format!("a search through all orders of these {all} found none in which every read returns the latest value")
    });
    let explanation = format!("{NO_ORDER}: {why}.");
    Some(explainer.anomaly(phenomenon.name(), None, explanation, &all))
}

struct Conclusions<'a> {
    explainer: &'a Explainer<'a>,
    search: &'a Search<'a>,
}

impl Conclusions<'_> {
    /// The chain of conclusions up to a contradiction; `None` when it required trying both options of a choice,
    /// or is too long.
    fn describe(&self) -> Option<String> {
        let Search { contradiction, is_exhausted, unsatisfied, paths, .. } = self.search;
        let (last, paths) = ((*unsatisfied)?, paths.as_ref()?);
        if *is_exhausted || contradiction.len() > MAX_CONCLUSIONS {
            return None;
        }
        let mut steps: Vec<String> = Vec::new();
        for relation in contradiction {
            let reason = &self.search.reasons[*relation as usize];
            let [first, second] = reason.relation.map(|event| self.search.sequence.transaction(event));
            let why = self.why(reason.constraint, &paths[*relation as usize]);
            steps.push(format!("{why}, so {} comes before {}", self.number(first), self.number(second)));
        }
        let [one, other] = paths.last_chunk()?;
        let both = if one == other { one.clone() } else { [&one[..], other].concat() };
        let end = self.why(last, &both);
        steps.push(format!("{end}, so there is no position left for {}", self.number(last.writer)));
        Some(steps.join("; "))
    }

    fn number(&self, transaction: u32) -> String {
        self.explainer.number(transaction)
    }

    /// The reads and writes behind a constraint, and the known order of these transactions.
    fn why(&self, constraint: Constraint, path: &[(Step, u32)]) -> String {
        let Constraint { key, source, writer, reader } = constraint;
        let log = self.explainer.log;
        let name = self.explainer.key(log.keys[key as usize]);
        let written = |by: u32| self.explainer.show(log.written_to(key as usize, by));
        let one = self.number(writer);
        let read = || {
            let mut accesses = log.accesses[key as usize].iter();
            let read = accesses.find(|access| access.transaction() == reader && !access.is_write());
            let value = read.map_or(ValueId::ABSENT, |access| access.value);
            format!("{} read {} from {name}", self.number(reader), self.explainer.show(value))
        };
        let what = match (source, reader) {
            (_, NONE) => format!("{} and {one} both wrote {name}", self.number(source)),
            (INITIAL, _) => format!("{}, and {one} wrote {} to it", read(), written(writer)),
            _ => format!(
                "{}, written by {}, and {one} wrote {} to it",
                read(),
                self.number(source),
                written(writer)
            ),
        };
        let known: Vec<String> = path
            .iter()
            .rev()
            .map(|((from, why), to)| self.explainer.describe_link(&self.explainer.link(*from, *why, *to)))
            .collect();
        if known.is_empty() { what } else { format!("{what} ({})", known.join(", ")) }
    }
}
