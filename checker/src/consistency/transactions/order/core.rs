//! Reduces a history that no order explains to a few transactions that no order explains.
//!
//! A transaction may always be left out, together with all reads from it: an order of all transactions also
//! orders the rest. So an impossible rest proves that the whole history is impossible. First the end is cut
//! off, then the beginning, then others by [delta debugging](crate::delta_debugging).

use super::{Facts, Model, Search, Stop};
use crate::cycles::{Dependencies, Dependency, Edges};
use crate::delta_debugging;
use crate::meter::{Limit, Meter};
use crate::transactions::log::Log;
use crate::transactions::registers::{INITIAL, UNKNOWN};

/// The step limit of one check. A check that exceeds it counts as possible.
const STEPS_PER_CHECK: u64 = 1 << 22;

/// Some transactions of a history, with the source of each access.
pub(super) struct Part<'a> {
    pub log: Log<'a>,
    pub sources: Vec<u32>,
}

impl<'a> Part<'a> {
    /// The transactions with these numbers, ascending.
    fn of(log: &Log<'a>, sources: &[u32], members: &[u32]) -> Self {
        let mut numbers = vec![UNKNOWN; log.timeline.len()];
        members.iter().zip(0..).for_each(|(member, number)| numbers[*member as usize] = number);
        let renamed = |source: u32| match source {
            INITIAL | UNKNOWN => source,
            _ => numbers[source as usize],
        };
        let is_kept = |transaction: u32| numbers[transaction as usize] != UNKNOWN;
        let kept = log.accesses.all.iter().zip(sources).filter(|(access, _)| is_kept(access.transaction()));
        let sources = kept.map(|(_, source)| renamed(*source)).collect();
        Self { log: log.part(members, &numbers), sources }
    }

    /// Runs a search, and calls `report` with it when there is no order.
    pub(super) fn impossible<T>(
        &self,
        model: Model,
        meter: &Meter,
        report: impl FnOnce(&Search) -> T,
    ) -> Option<T> {
        let mut meter = meter.clone();
        let known = self.known(&mut meter).ok()?;
        let facts = Facts { log: &self.log, sources: &self.sources, known: &known };
        let happened = facts.happened();
        let mut search = Search::new(facts, model, &happened, STEPS_PER_CHECK, &meter).ok()?;
        search.paths = Some(Vec::new());
        (search.run(&meter) == Err(Stop::Impossible)).then(|| report(&search))
    }

    fn known(&self, meter: &mut Meter) -> Result<Dependencies<'_>, Limit> {
        let mut edges = Edges::new(self.log.timeline.len());
        let accesses = self.log.accesses.all.iter();
        for (access, source) in
            accesses.zip(&self.sources).filter(|(_, source)| ![INITIAL, UNKNOWN].contains(source))
        {
            edges.add(*source, Dependency::Wr, access.transaction());
        }
        Dependencies::new(&self.log.timeline, edges, meter)
    }

    /// The part with only these members, when no order explains them either.
    fn reduced(&self, members: &[u32], model: Model, meter: &Meter) -> Option<Self> {
        let part = Self::of(&self.log, &self.sources, members);
        part.impossible(model, meter, |_| ()).map(|()| part)
    }
}

/// A few transactions that no order explains; `None` when the search takes too long.
pub(super) fn reduce<'a>(facts: &Facts<'_, 'a>, model: Model, meter: &Meter) -> Option<Part<'a>> {
    let all: Vec<u32> = (0..facts.log.timeline.len() as u32).collect();
    let whole = Part::of(facts.log, facts.sources, &all);
    whole.impossible(model, meter, |_| ())?;
    let without_end = cut(whole, model, meter, |all, middle| &all[..middle]);
    let part = cut(without_end, model, meter, |all, middle| &all[all.len() - middle..]);
    let transactions = |part: &Part<'_>| part.log.timeline.len();
    Some(delta_debugging::reduce(part, transactions, |part, range| {
        let others = (0..transactions(part)).filter(|other| !range.contains(other));
        let others: Vec<u32> = others.map(|other| other as u32).collect();
        Ok::<_, Limit>(part.reduced(&others, model, meter))
    }))
}

/// Cuts off transactions at one end while no order explains the rest.
fn cut<'a>(
    mut part: Part<'a>,
    model: Model,
    meter: &Meter,
    end: impl for<'b> Fn(&'b [u32], usize) -> &'b [u32],
) -> Part<'a> {
    let mut possible = 0;
    while possible + 1 < part.log.timeline.len() {
        let all: Vec<u32> = (0..part.log.timeline.len() as u32).collect();
        let middle = possible + (all.len() - possible) / 2;
        match part.reduced(end(&all, middle), model, meter) {
            Some(fewer) => part = fewer,
            None => possible = middle,
        }
    }
    part
}
