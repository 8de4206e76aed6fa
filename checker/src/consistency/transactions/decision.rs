//! Decides registers: one order of all transactions that explains every read satisfies the models.
//!
//! A correct history has such an order that also keeps real time, and then it satisfies every model. Only when
//! none is found quickly, the history is examined in detail: causality, cycles of dependencies, and an order
//! for the claim itself.

use super::Isolation;
use super::evidence::{Evidence, attribute, relate_registers};
use super::log::Log;
use super::order::{Facts, Model, Search, Stop, explanation};
use super::phenomenon::Phenomenon;
use crate::Spec;
use crate::cycles::{Dependencies, Dependency};
use crate::meter::{Limit, Meter};

/// The steps per transaction of a search that is not needed for the verdict.
const STEPS_PER_TRANSACTION: u64 = 128;

/// Models that require an order of all transactions, weaker models first. Without predicates serializability
/// equals repeatable read.
const ORDERED: [Isolation; 6] = [
    Isolation::SnapshotIsolation,
    Isolation::RepeatableRead,
    Isolation::StrongSessionSnapshotIsolation,
    Isolation::StrongSessionSerializable,
    Isolation::StrongSnapshotIsolation,
    Isolation::StrictSerializable,
];

/// Searches for orders of the transactions of one history.
struct Orders<'a> {
    facts: Facts<'a, 'a>,
    /// For every transaction whether it took effect.
    happened: &'a [bool],
    meter: &'a Meter,
}

impl<'a> Orders<'a> {
    fn search(&self, model: Isolation, is_needed: bool) -> Result<Search<'a>, Limit> {
        let model = Model::of(model).expect("invariant: only models that ask for an order are searched");
        let few_steps = STEPS_PER_TRANSACTION * self.happened.len() as u64;
        let max_steps = if is_needed { u64::MAX } else { few_steps };
        Search::new(self.facts, model, self.happened, max_steps, self.meter)
    }

    /// Whether there is an order.
    fn find(&self, model: Isolation, is_needed: bool) -> Result<(), Stop> {
        self.search(model, is_needed)?.run(self.meter)
    }
}

impl Evidence {
    /// Searches for anomalies that the claim forbids, and for others as far as the budget allows.
    pub(super) fn find_in_registers(
        &mut self,
        claim: Isolation,
        log: &Log,
        meter: &Meter,
    ) -> Result<(), Limit> {
        let (mut edges, sources) = attribute(log, &mut self.key_anomalies, meter)?;
        let mut of_known = meter.clone();
        let known = Dependencies::new(&log.timeline, edges.clone(), &mut of_known)?;
        let facts = Facts { log, sources: &sources, known: &known };
        let orders = Orders { facts, happened: &facts.happened(), meter };
        if self.key_anomalies.kept().is_empty() && orders.find(Isolation::StrictSerializable, false).is_ok() {
            return Ok(());
        }
        let mut causes = orders.search(Isolation::Causal, claim == Isolation::Causal)?;
        let followed = causes.run(meter);
        causes.relations().for_each(|[one, other]| edges.add(one, Dependency::WwCausal, other));
        drop(causes);
        relate_registers(log, &sources, &mut edges, &mut self.key_anomalies, &mut meter.clone())?;
        self.find_cycles(Spec::RwRegister, claim, log, edges, &mut meter.clone())?;
        match followed {
            Err(Stop::Limit(limit)) if claim == Isolation::Causal && !self.rules_out(claim) => Err(limit),
            _ => self.decide(claim, &orders),
        }
    }

    /// Searches for an order that the claim requires, unless the claim is already ruled out. If the claim is
    /// violated, finds out which weaker models are violated as well.
    fn decide(&mut self, claim: Isolation, orders: &Orders) -> Result<(), Limit> {
        let strongest = if claim == Isolation::Serializable { Isolation::RepeatableRead } else { claim };
        let is_open = ORDERED.contains(&strongest) && !self.rules_out(claim);
        if is_open {
            match orders.find(claim, true) {
                Ok(()) => return Ok(()),
                Err(Stop::Impossible) => {}
                Err(Stop::Limit(limit)) => {
                    self.is_undecided = true;
                    return Err(limit);
                }
            }
        }
        for model in ORDERED.into_iter().filter(|model| claim.implies(*model)) {
            let is_refuted =
                || is_open && model == strongest || orders.find(model, false) == Err(Stop::Impossible);
            if !self.rules_out(model) && is_refuted() {
                let phenomenon = Phenomenon::NoOrder(model);
                let anomaly = explanation::anomaly(phenomenon, &orders.facts, model, orders.meter);
                self.unordered.push((phenomenon, anomaly));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use history::{History, Outcome};
    use serde_json::json;

    use super::*;
    use crate::rows::Rows;
    use crate::{Budget, CheckOutcome};

    /// Two concurrent blind writes, and a concurrent reader of each.
    fn history() -> History {
        let mut rows = Rows::default();
        for (process, (f, value)) in (0..).zip([("w", 1), ("w", 2), ("r", 1), ("r", 2)]) {
            let steps = json!([[f, "x", value]]);
            rows.push(process, ("txn", steps.clone()), (Outcome::Ok, steps), (0, 1));
        }
        rows.history()
    }

    #[test]
    fn search_without_steps_neither_finds_an_order_nor_rules_it_out() {
        let (history, mut meter) = (history(), Meter::start(&Budget::default()));
        let mut evidence = Evidence::default();
        let log = Log::read(Spec::RwRegister, &history.operations, &mut evidence.key_anomalies, &mut meter);
        let log = log.unwrap().unwrap();
        let (edges, sources) = attribute(&log, &mut evidence.key_anomalies, &meter).unwrap();
        let known = Dependencies::new(&log.timeline, edges, &mut meter).unwrap();
        let facts = Facts { log: &log, sources: &sources, known: &known };
        let happened = facts.happened();
        let model = Model::of(Isolation::StrictSerializable).unwrap();
        let run = |max_steps| Search::new(facts, model, &happened, max_steps, &meter).unwrap().run(&meter);
        assert_eq!(run(0), Err(Stop::Limit(Limit::Steps)));
        assert_eq!(run(u64::MAX), Ok(()));
    }

    #[test]
    fn note_of_an_undecided_history_has_advice() {
        let note = super::super::undecided(Limit::Time, &Budget::default());
        assert!(note.contains("time budget") && note.contains("lists instead of registers"), "{note}");
        let judged = super::super::rw_register(Isolation::StrictSerializable, &history(), &Budget::default());
        assert_eq!(judged.unwrap().result.outcome, CheckOutcome::Valid);
    }
}
