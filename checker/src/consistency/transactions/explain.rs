//! Explains anomalies of transactions.
//!
//! The reasons for dependencies are in `reasons`.

use history::ValueId;

use super::log::{Log, elements};
use super::phenomenon::{KeyAnomaly, Phenomenon};
use crate::cycles::{Dependency, Link, Step};
use crate::text::show_value;
use crate::{Anomaly, Spec};

pub(super) struct Explainer<'a> {
    pub spec: Spec,
    pub log: &'a Log<'a>,
}

impl Explainer<'_> {
    pub(super) fn key_anomaly(&self, key_anomaly: &KeyAnomaly) -> Anomaly {
        let KeyAnomaly { phenomenon, key, value, transactions } = key_anomaly;
        let name = self.key(*key);
        let of_key = |anomaly| Anomaly { key: Some(name.clone()), ..anomaly };
        if let Some(links) = self.cycle_of(key_anomaly) {
            let damage = self.damage(key_anomaly, &name);
            return of_key(self.cycle(phenomenon.name(), &damage, &links));
        }
        let end = self.log.timeline.end_at_node(transactions[0]);
        let end = end.map_or_else(String::new, |end| format!(" at {end}"));
        let explanation = format!("{}: {}{end}.", self.damage(key_anomaly, &name), self.proof(key_anomaly));
        let mut anomaly = of_key(self.anomaly(phenomenon.name(), None, explanation, transactions));
        if *phenomenon == Phenomenon::IncompatibleOrder {
            anomaly.details.push(format!("the shorter read ends with {}", self.last(*value)));
        }
        anomaly
    }

    /// The cycle of two transactions that saw each other's effects in part, and of those between them.
    fn cycle_of(&self, key_anomaly: &KeyAnomaly) -> Option<Vec<Link>> {
        let [first, other] = key_anomaly.transactions[..] else { return None };
        let steps: Vec<Step> = match key_anomaly.phenomenon {
            Phenomenon::LostUpdate => vec![(first, Dependency::Rw), (other, Dependency::Rw)],
            Phenomenon::FracturedRead | Phenomenon::CausalityViolation => {
                let path = self.path(other, first)?;
                let why = |pair: &[u32]| match self.read_from(pair[0], pair[1]) {
                    Some(_) => (pair[0], Dependency::Wr),
                    None => (pair[0], Dependency::Process),
                };
                path.windows(2).map(why).chain([(first, Dependency::Rw)]).collect()
            }
            _ => return None,
        };
        let is_shown = |link: &Link| link.micro_ops.is_some() || link.why == Dependency::Process;
        let mut links = self.links(&steps);
        for link in links.iter_mut().filter(|link| self.is_list() && link.why == Dependency::Rw) {
            link.micro_ops = self.missed(link.from, link.to, [key_anomaly.key, key_anomaly.value]);
        }
        links.iter().all(is_shown).then_some(links)
    }

    /// What is wrong.
    fn damage(&self, key_anomaly: &KeyAnomaly, key: &str) -> String {
        let value = self.show(key_anomaly.value);
        match key_anomaly.phenomenon {
            Phenomenon::AbortedRead => {
                format!("a transaction read {value} from key {key}, although its writer had failed")
            }
            Phenomenon::IntermediateRead => {
                format!("a transaction read {value} from key {key}, which its writer had changed itself")
            }
            Phenomenon::DirtyUpdate => {
                format!("key {key} was updated on top of {value}, although its writer had failed")
            }
            Phenomenon::IncompatibleOrder => {
                format!("two reads contradict each other on the order of key {key}")
            }
            Phenomenon::DuplicateElements => {
                format!("element {value} is twice in key {key}, but was appended once")
            }
            Phenomenon::CyclicVersions(_) => format!("elements of key {key} are out of order"),
            Phenomenon::GarbageRead => {
                format!("a transaction read {value} from key {key}, which none had written")
            }
            Phenomenon::FutureRead => {
                format!("a transaction read {value} from key {key} before it wrote that")
            }
            Phenomenon::LostUpdate => format!("an update of key {key} was lost"),
            Phenomenon::FracturedRead => {
                format!(
                    "a transaction did not see {value} in key {key}, although it saw another write of its writer"
                )
            }
            Phenomenon::CausalityViolation => {
                format!(
                    "a transaction did not see {value} in key {key}, although one that it depends on had written it"
                )
            }
            _ => format!("a transaction contradicts its own reads and writes of key {key}"),
        }
    }

    /// The transactions that show it.
    fn proof(&self, key_anomaly: &KeyAnomaly) -> String {
        let value = self.show(key_anomaly.value);
        let full_name = |transaction: &u32| self.log.timeline.full_name(*transaction);
        let first = full_name(&key_anomaly.transactions[0]);
        let other = key_anomaly.transactions.get(1).map(full_name).unwrap_or_default();
        match key_anomaly.phenomenon {
            Phenomenon::AbortedRead | Phenomenon::IntermediateRead => format!("{first} read it from {other}"),
            Phenomenon::DirtyUpdate => format!("{first} after {other}"),
            Phenomenon::IncompatibleOrder => {
                format!("{first} and {other} read lists of which neither is a prefix of the other")
            }
            Phenomenon::CyclicVersions(_) => {
                let writer = key_anomaly.transactions.last().map(full_name).unwrap_or_default();
                format!(
                    "{first} read {value}, but not directly after the element that {writer} had appended before it"
                )
            }
            Phenomenon::LostUpdate => {
                format!(
                    "{first} and {other} both found {value}, and each replaced it without seeing the other"
                )
            }
            Phenomenon::FracturedRead | Phenomenon::CausalityViolation => format!("{first} missed {other}"),
            Phenomenon::Internal => format!("{first} read {value} in the end"),
            _ => first,
        }
    }

    pub(super) fn is_list(&self) -> bool {
        self.spec == Spec::ListAppend
    }

    pub(super) fn key(&self, key: ValueId) -> String {
        self.log.values().str(key).map_or_else(|| self.show(key), str::to_owned)
    }

    pub(super) fn show(&self, value: ValueId) -> String {
        show_value(self.log.values(), value)
    }

    fn last(&self, list: ValueId) -> String {
        let last = elements(self.log.values(), list).last();
        last.map_or_else(|| "nothing".to_owned(), |last| self.show(*last))
    }
}
