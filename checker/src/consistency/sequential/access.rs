//! Reads and writes of registers by name, which identifies the write that a read returned.
//!
//! A name is a value if all values of a key are unique, or a version. Keys without such names (repeated values,
//! appends, deletes) are ignored; conclusions about the other keys remain correct.

use history::{Operations, ValueId};
use internal::lists::distinct;
use rustc_hash::{FxHashMap, FxHashSet};

use super::{Place, Problem};
use crate::Extent;
use crate::linearizable::object::function;
use crate::linearizable::writers::{abortion, is_aborted, writes};
use crate::sessions::trace::{AccessNames, access_names};
use crate::text::{noun, show_value, who};
use crate::{Anomaly, Spec};

#[derive(Debug, Clone, Copy)]
pub(super) struct Access {
    pub place: Place,
    /// The name that was read; 0 is the initial value.
    pub read: Option<u64>,
    pub write: Option<u64>,
}

/// The operations on one key that certainly took effect.
#[derive(Debug)]
pub(super) struct KeyAccesses {
    pub all: Vec<Access>,
    /// The writes of every process that has some, in its order.
    pub writes: Vec<Vec<Place>>,
    /// The write of each name.
    pub writers: FxHashMap<u64, Place>,
}

/// The accesses of a history of registers.
#[derive(Default)]
pub(super) struct Accesses {
    /// Whether writes are identified by versions, which also show their order.
    pub is_versioned: bool,
    /// Indexed like [`Problem::keys`]; `None` for a key without unique names.
    keys: Vec<Option<KeyAccesses>>,
    /// For every process whether its last operation is an unnecessary write of unknown outcome: its value was not
    /// read, and its key has no compare-and-set that could depend on it.
    pub unnecessary: Vec<bool>,
    /// The positions of reads of values that were never written, and these values.
    pub never_written: Vec<(usize, u64)>,
}

impl Accesses {
    /// Other objects than registers have no keys with unique names.
    pub(super) fn read(problem: &Problem<'_>, spec: Spec) -> Self {
        let is_versioned = spec == Spec::VersionedRegister;
        let unnecessary = vec![false; problem.sessions.len()];
        let mut accesses = Self { is_versioned, unnecessary, ..Self::default() };
        if matches!(spec, Spec::Register | Spec::VersionedRegister | Spec::Kv) {
            let read_key = |places: &Vec<Place>| accesses.read_key(problem, places);
            accesses.keys = problem.places_by_key().iter().map(read_key).collect();
        }
        accesses
    }

    /// The accesses of a key, by its index, if it has unique names.
    pub(super) fn key(&self, key: u32) -> Option<&KeyAccesses> {
        self.keys.get(key as usize)?.as_ref()
    }

    /// The keys with unique names.
    pub(super) fn keys(&self) -> impl Iterator<Item = &KeyAccesses> {
        self.keys.iter().flatten()
    }

    fn read_key(&mut self, problem: &Problem<'_>, places: &[Place]) -> Option<KeyAccesses> {
        let (operations, position) = (problem.operations, |place| problem.item(place).call.position as usize);
        let access = |&place: &Place| {
            let AccessNames { read, write } =
                access_names(operations, position(place), self.is_versioned).ok()?;
            Some(Access { place, read, write })
        };
        let mut all: Vec<Access> = places.iter().map(access).collect::<Option<_>>()?;
        let written = all.iter().filter_map(|access| Some((access.write?, access.place)));
        let writers: FxHashMap<u64, Place> = written.clone().collect();
        if !self.is_versioned {
            let reads = all.iter().filter_map(|access| Some((position(access.place), access.read?)));
            self.never_written.extend(reads.filter(|(_, name)| *name != 0 && !writers.contains_key(name)));
        }
        if writers.contains_key(&0) || writers.len() < written.count() {
            return None;
        }
        let read = names_read(problem, &mut all);
        let happened = |access: &Access| {
            problem.item(access.place).call.is_certain()
                || access.write.is_some_and(|name| read.contains(&name))
        };
        let (all, unseen): (Vec<Access>, Vec<Access>) = all.into_iter().partition(happened);
        let is_cas = |place: &Place| function(operations, position(*place)) == "cas";
        if !self.is_versioned && !unseen.is_empty() && !places.iter().any(is_cas) {
            unseen.iter().for_each(|access| self.unnecessary[access.place.session as usize] = true);
        }
        let writes: Vec<Place> =
            all.iter().filter(|access| access.write.is_some()).map(|access| access.place).collect();
        let writes =
            writes.chunk_by(|one, other| one.session == other.session).map(<[Place]>::to_vec).collect();
        Some(KeyAccesses { all, writes, writers })
    }

    /// An anomaly for the reads of values that were never written, and one for those whose writes had no effect.
    pub(super) fn reads_of_unwritten_values(&self, operations: &Operations) -> Vec<Anomaly> {
        if self.never_written.is_empty() {
            return Vec::new();
        }

        let written = |at: usize| {
            let input = operations.input(at);
            [Some(input), operations.values().elements(input).last().copied()]
                .map(|value| (operations.key(at), value))
        };
        let failed = FxHashSet::from_iter(
            (0..operations.len()).filter(|at| is_aborted(operations, *at)).flat_map(written),
        );
        let (aborted, garbage): (Vec<(usize, u64)>, Vec<_>) = self
            .never_written
            .iter()
            .partition(|(at, name)| failed.contains(&(operations.key(*at), Some(ValueId(*name as u32)))));

        let mut groups = [aborted, garbage];
        groups.sort_by_key(|reads| reads.iter().min().copied());
        let explain = |reads: &Vec<(usize, u64)>| {
            let anomaly = Self::read_of_unwritten_value(operations, *reads.iter().min()?);
            Some(Anomaly { extent: Some(Extent::of_operations(reads.len(), operations)), ..anomaly })
        };
        groups.iter().filter_map(explain).collect()
    }

    fn read_of_unwritten_value(operations: &Operations, (at, name): (usize, u64)) -> Anomaly {
        let operation = operations.get(at);
        let key = operation.key.as_deref();
        let value = ValueId(name as u32);
        let read =
            format!("value {} was read by {}", show_value(operations.values(), value), who(&operation));

        let mut of_key = (0..operations.len()).filter(|other| operations.key(*other) == operations.key(at));
        let Some(aborted) =
            of_key.rfind(|other| is_aborted(operations, *other) && writes(operations, *other, value))
        else {
            let sentence = format!("{read}, but never written.");
            return Anomaly::new(super::explain::KIND, key, &sentence, vec![operation.index]);
        };

        let writer = operations.get(aborted);
        let sentence = format!(
            "{read}, but its {} by {} {}.",
            noun(&writer.f),
            who(&writer),
            abortion(operations, aborted)
        );
        let anomaly =
            Anomaly::new(super::explain::KIND, key, &sentence, distinct([writer.index, operation.index]));
        Anomaly { title: "aborted read".to_owned(), contradiction: Some(operation.index), ..anomaly }
    }
}

/// The names that were read of a key. An operation of unknown outcome took effect when its value was read. A
/// compare-and-set then has read, too, so every one of unknown outcome gets its expected value as its read.
fn names_read(problem: &Problem<'_>, accesses: &mut [Access]) -> FxHashSet<u64> {
    let mut read: FxHashSet<u64> = accesses.iter().filter_map(|access| access.read).collect();
    let (operations, mut expected) = (problem.operations, FxHashMap::default());
    for access in accesses {
        let call = &problem.item(access.place).call;
        if !call.is_certain() && function(operations, call.position as usize) == "cas" {
            let input = operations.values().list(operations.input(call.position as usize));
            access.read = input.map(|pair| u64::from(pair[0].0));
            expected.extend(access.write.zip(access.read));
        }
    }
    let mut found: Vec<u64> = read.iter().copied().collect();
    while let Some(name) = found.pop() {
        found.extend(expected.get(&name).filter(|expected| read.insert(**expected)));
    }
    read
}
