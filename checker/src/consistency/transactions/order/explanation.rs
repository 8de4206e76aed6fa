//! Explains why no order of the transactions explains every read, with as few of them as possible.
//!
//! A transaction may always be left out, together with all reads from it: an order of all transactions also
//! orders the rest. So an impossible rest proves that the whole history is impossible. First the end is cut
//! off, then the beginning, then others by [delta debugging](crate::delta_debugging).

use std::ops::Range;

use history::ValueId;

use super::sequence::NONE;
use super::{Constraint, Facts, Model, Search, Stop};
use crate::cycles::{Dependency, Edges, Explain, Step};
use crate::meter::{Limit, Meter};
use crate::text::{count, joined};
use crate::transactions::log::Log;
use crate::transactions::phenomenon::Phenomenon;
use crate::transactions::registers::{INITIAL, UNKNOWN, is_transaction};
use crate::{Anomaly, Isolation, delta_debugging};

/// The step limit of one check. A check that exceeds it counts as possible.
const STEPS_PER_CHECK: u64 = 1 << 22;

const NO_ORDER: &str = "the reads contradict each other in every order of the transactions";

/// The maximum number of conclusions that are explained individually.
const MAX_CONCLUSIONS: usize = 12;

impl Facts<'_> {
    /// An anomaly for a history that no order explains, with as few transactions as were found in time.
    pub(crate) fn anomaly(&self, isolation: Isolation, meter: &Meter) -> Anomaly {
        let (model, kind) = (Model::of(isolation), Phenomenon::NoOrder(isolation).name());
        let anomaly = |log: &dyn Explain, why: String, transactions: &[u32]| {
            log.anomaly(&kind, &format!("{NO_ORDER}: {why}."), transactions)
        };
        let of_few = self.reduce(model, meter).and_then(|part| {
            let why = part.impossible(model, meter, |search| search.conclusions())?.unwrap_or_else(|| {
                let orders = format!("all orders of these {}", count(part.len(), "transaction"));
                format!("a search through {orders} found none in which every read returns the latest value")
            });
            Some(anomaly(&part.log, why, &Vec::from_iter(0..part.len() as u32)))
        });
        of_few.unwrap_or_else(|| {
            let all = count(self.log.timeline.len(), "transaction");
            let unshown = "There are too many of them to show which ones contradict each other";
            anomaly(self.log, format!("every order of the {all} was ruled out. {unshown}"), &[])
        })
    }

    /// A few transactions that no order explains; `None` when the search takes too long.
    fn reduce(&self, model: Model, meter: &Meter) -> Option<Part<'_>> {
        let mut part = Part::without(self.log, self.sources, 0..0, model, meter)?;
        for keeps_start in [true, false] {
            let mut possible = 0;
            while possible + 1 < part.len() {
                let kept = possible.midpoint(part.len());
                let cut = if keeps_start { kept..part.len() } else { 0..part.len() - kept };
                match Part::without(&part.log, &part.sources, cut, model, meter) {
                    Some(fewer) => part = fewer,
                    None => possible = kept,
                }
            }
        }
        Some(delta_debugging::reduce(part, Part::len, |part, cut| {
            Ok::<_, Limit>(Part::without(&part.log, &part.sources, cut, model, meter))
        }))
    }
}

/// Some transactions of a history, with the source of each access.
struct Part<'a> {
    log: Log<'a>,
    sources: Vec<u32>,
}

impl<'a> Part<'a> {
    fn len(&self) -> usize {
        self.log.timeline.len()
    }

    /// The transactions outside a range, if no order explains them.
    fn without(log: &Log<'a>, from: &[u32], cut: Range<usize>, model: Model, meter: &Meter) -> Option<Self> {
        let members = Vec::from_iter((0..cut.start as u32).chain(cut.end as u32..log.timeline.len() as u32));
        let mut numbers = vec![UNKNOWN; log.timeline.len()];
        members.iter().zip(0..).for_each(|(member, number)| numbers[*member as usize] = number);
        let renamed = |source: u32| if is_transaction(source) { numbers[source as usize] } else { source };
        let kept = log.accesses.all.iter().zip(from).filter(|(at, _)| renamed(at.transaction()) != UNKNOWN);
        let sources = kept.map(|(_, source)| renamed(*source)).collect();
        let part = Self { log: log.part(&members, &numbers), sources };
        part.impossible(model, meter, |_| ()).map(|()| part)
    }

    /// Runs a search, and calls `report` with it when there is no order.
    fn impossible<T>(&self, model: Model, meter: &Meter, report: fn(&Search) -> T) -> Option<T> {
        let (mut meter, mut edges) = (meter.clone(), Edges::new(self.len()));
        let reads =
            self.log.accesses.all.iter().zip(&self.sources).filter(|(_, from)| is_transaction(**from));
        reads.for_each(|(read, source)| edges.add(*source, Dependency::Wr, read.transaction()));
        let facts = Facts::new(&self.log, &self.sources, edges, &mut meter).ok()?;
        let mut search = Search::new(&facts, model, STEPS_PER_CHECK, &meter).ok()?;
        search.paths = Some(Vec::new());
        (search.run(&meter) == Err(Stop::Impossible)).then(|| report(&search))
    }
}

impl Search<'_> {
    /// The chain of conclusions up to a contradiction; `None` when it required trying both options of a choice,
    /// or is too long.
    fn conclusions(&self) -> Option<String> {
        let (last, paths, timeline) = (self.unsatisfied?, self.paths.as_ref()?, &self.facts.log.timeline);
        if self.is_exhausted || self.contradiction.len() > MAX_CONCLUSIONS {
            return None;
        }
        let mut steps = String::new();
        for relation in &self.contradiction {
            let reason = &self.reasons[*relation as usize];
            let [first, second] = reason.relation.map(|at| timeline.number(self.sequence.transaction(at)));
            let why = self.why(reason.constraint, &paths[*relation as usize]);
            steps += &format!("{why}, so {first} comes before {second}; ");
        }
        let [one, other] = paths.last_chunk()?;
        let end = self.why(last, &if one == other { one.clone() } else { [&one[..], other].concat() });
        Some(format!("{steps}{end}, so there is no position left for {}", timeline.number(last.writer)))
    }

    /// The reads and writes behind a constraint, and the known order of these transactions.
    fn why(&self, Constraint { key, source, writer, reader }: Constraint, path: &[(Step, u32)]) -> String {
        let (log, key) = (self.facts.log, key as usize);
        let number = |transaction| log.timeline.number(transaction);
        let (name, one) = (log.key(log.keys[key]), number(writer));
        let what = if reader == NONE {
            format!("{} and {one} both wrote {name}", number(source))
        } else {
            let read = log.reads(reader).find(|read| read.key == log.keys[key]);
            let read = log.show(read.map_or(ValueId::ABSENT, |read| read.value));
            let by =
                if source == INITIAL { String::new() } else { format!(", written by {}", number(source)) };
            let written = log.show(log.written_to(key, writer));
            format!("{} read {read} from {name}{by}, and {one} wrote {written} to it", number(reader))
        };
        let links = path.iter().rev().map(|((from, why), to)| log.link(*from, *why, *to));
        let known = joined(links.map(|link| <dyn Explain>::describe_link(log, &link)), ", ");
        if known.is_empty() { what } else { format!("{what} ({known})") }
    }
}
