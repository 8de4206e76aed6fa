//! Scans a register: a value is out of date once a write has completed that began after all writes of that value.

use history::{Nanos, Operations, ValueId};
use rustc_hash::FxHashMap;

use super::{IMPOSSIBLE, LOST_UPDATE, NEVER, Origins, STALE_READ, Scanned, Why, Wrong, end};
use crate::Spec;
use crate::linearizable::object::function;
use crate::linearizable::writers::is_aborted;
use crate::verdict::LOST_WRITE;

/// Which operations of a key write and see each value.
pub(in crate::linearizable) struct Register {
    is_versioned: bool,
    origins: Origins,
    /// The operations that have seen each value, with their ends, ascending.
    seen: FxHashMap<ValueId, Vec<(Nanos, usize)>>,
}

/// `None` for a string with appends, whose values no single operation writes.
pub(super) fn scan(spec: Spec, operations: &Operations, positions: &[usize]) -> Option<Scanned> {
    let has = |name: &str| positions.iter().any(|at| function(operations, *at) == name);
    if has("append") {
        return None;
    }

    let register = Register::of(spec, operations, positions);
    let mut wrong = register.wrong_results(operations, positions);
    let lost_writes = usize::from(register.name_loss(operations, positions, &mut wrong));

    // A search gives this title to a read of an old version, and one bug must not get two.
    for one in wrong.iter_mut().filter(|one| register.is_versioned && one.title == STALE_READ) {
        one.title = IMPOSSIBLE;
    }
    Some(Scanned { wrong, lost_writes, needs_search: has("cas"), register: Some(register) })
}

impl Register {
    fn of(spec: Spec, operations: &Operations, positions: &[usize]) -> Self {
        let writes = positions.iter().filter_map(|at| Some((*at, written(operations, *at)?)));
        let origins = Origins::of(operations, writes);
        let is_versioned = spec == Spec::VersionedRegister;
        let mut register = Self { is_versioned, origins, seen: FxHashMap::default() };

        for &at in positions {
            if let Some(value) = register.observed(operations, at) {
                register.seen.entry(value).or_default().push((end(operations, at), at));
            }
        }
        register.seen.values_mut().for_each(|ends| ends.sort_unstable());
        register
    }

    /// The value that a completed read or a matched compare-and-set has found.
    fn observed(&self, operations: &Operations, at: usize) -> Option<ValueId> {
        let first = |pair| operations.values().elements(pair).first().copied();
        match function(operations, at) {
            _ if !operations.is_ok(at) => None,
            "read" if self.is_versioned => first(operations.output(at)),
            "read" | "get" => Some(operations.output(at)),
            "cas" if operations.output(at) == ValueId::TRUE => first(operations.input(at)),
            _ => None,
        }
    }

    fn wrong_results(&self, operations: &Operations, positions: &[usize]) -> Vec<Wrong> {
        // By their ends, each with the one that began last among those up to it.
        let acknowledged = positions.iter().filter(|at| is_acknowledged_write(operations, **at));
        let mut newest = Vec::from_iter(acknowledged.map(|at| (end(operations, *at), *at)));
        newest.sort_unstable();
        for next in 1..newest.len() {
            newest[next].1 =
                std::cmp::max_by_key(newest[next - 1].1, newest[next].1, |at| operations.call(*at));
        }

        let settled = self.settled(operations);
        let judge = |at: usize| {
            let value = self.observed(operations, at)?;
            if !value.is_absent()
                && let Some(unwritten) = self.origins.unwritten(operations, at, value)
            {
                return Some(unwritten);
            }

            let completed = newest.partition_point(|(end, _)| *end < operations.call(at));
            let (_, missed) = *newest[..completed].last()?;
            let source = self.origins.begun_by(operations, value, end(operations, at)).last();
            let is_replaced = source.is_none_or(|source| settled[source] < operations.call(missed));

            let title = if function(operations, at) == "cas" { LOST_UPDATE } else { STALE_READ };
            let why = source.map_or(Why::Misses(missed), |&source| {
                let is_acknowledged = end(operations, source) < operations.call(missed);
                Why::Replaced { source, seen: (!is_acknowledged).then(|| self.seen[&value][0].1), missed }
            });
            is_replaced.then_some(Wrong { title, at, why })
        };
        positions.iter().copied().filter_map(judge).collect()
    }

    /// For each write, when it and all earlier ones of its value were over.
    fn settled(&self, operations: &Operations) -> FxHashMap<usize, Nanos> {
        let mut settled = FxHashMap::default();
        for (value, origin) in &self.origins.0 {
            // The only write of a value has taken effect once that is seen, whatever its outcome.
            let is_only = origin.possible.len() == 1 && !value.is_absent();
            let first_seen = self.seen.get(value).filter(|_| is_only).map_or(NEVER, |ends| ends[0].0);

            let mut latest = Nanos(0);
            for &at in &origin.possible {
                let shown = if first_seen >= operations.call(at) { first_seen } else { NEVER };
                latest = latest.max(end(operations, at).min(shown));
                settled.insert(at, latest);
            }
        }
        settled
    }

    /// If all final reads are stale, so are the reads since the last right one because of a loss. Returns whether that is so.
    fn name_loss(&self, operations: &Operations, positions: &[usize], wrong: &mut [Wrong]) -> bool {
        let is_read =
            |at: &usize| function(operations, *at) != "cas" && self.observed(operations, *at).is_some();
        let is_stale = |at: &usize| {
            wrong.binary_search_by_key(at, |one| one.at).is_ok_and(|found| wrong[found].title == STALE_READ)
        };
        let reads = positions.iter().copied().filter(is_read);

        let mut finals = reads.clone().filter(|at| operations.is_final(*at)).peekable();
        let Some(last) = finals.peek().map(|at| operations.output(*at)) else { return false };
        if !finals.all(|at| is_stale(&at)) {
            return false;
        }

        let others = reads.filter(|at| !operations.is_final(*at) && operations.output(*at) != last);
        let since = others.map(|at| end(operations, at)).max();
        for one in wrong.iter_mut().filter(|one| one.title == STALE_READ) {
            if operations.is_final(one.at) || since < Some(operations.call(one.at)) {
                one.title = LOST_WRITE;
            }
        }
        true
    }

    /// The last acknowledged write of a proof before its wrong result, if nothing sees its value from then on.
    pub(in crate::linearizable) fn vanished(
        &self,
        operations: &Operations,
        proof: impl Iterator<Item = usize>,
        wrong: usize,
    ) -> Option<usize> {
        let writes = proof.filter(|at| {
            is_acknowledged_write(operations, *at) && end(operations, *at) < operations.call(wrong)
        });
        let write = writes.max_by_key(|at| end(operations, *at))?;
        let value = written(operations, write)?;

        // Values may repeat, so a sighting counts only until the value is written again.
        let ends = self.seen.get(&value).map_or(&[][..], Vec::as_slice);
        let next_seen = ends.get(ends.partition_point(|(seen, _)| *seen < end(operations, wrong)));
        let is_back = next_seen.is_some_and(|(seen, _)| {
            let last = self.origins.begun_by(operations, value, *seen).last();
            last.is_none_or(|last| operations.call(*last) <= end(operations, write))
        });
        (!is_back).then_some(write)
    }
}

/// The value that an operation tries to write.
pub(in crate::linearizable) fn written(operations: &Operations, at: usize) -> Option<ValueId> {
    match function(operations, at) {
        "write" | "put" => Some(operations.input(at)),
        "cas" => operations.values().elements(operations.input(at)).get(1).copied(),
        "delete" => Some(ValueId::ABSENT),
        _ => None,
    }
}

fn is_acknowledged_write(operations: &Operations, at: usize) -> bool {
    operations.is_ok(at) && !is_aborted(operations, at) && written(operations, at).is_some()
}
