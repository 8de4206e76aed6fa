//! Reads and writes of registers by name, which identifies the write that a read returned.
//!
//! A name is a value if all values of a key are unique, or a version. Keys without such names (repeated values,
//! appends, deletes) are ignored; conclusions about the other keys remain correct.

use history::{Operations, ValueId};
use rustc_hash::{FxHashMap, FxHashSet};

use super::{Place, Problem};
use crate::sessions::trace::{AccessNames, access_names};
use crate::text::{show_value, who};
use crate::{Anomaly, Spec};

#[derive(Debug, Clone, Copy)]
pub(super) struct Access {
    pub place: Place,
    /// The name that was read; 0 is the initial value.
    pub read: Option<u64>,
    pub write: Option<u64>,
}

/// The operations on one key that certainly took effect.
#[derive(Debug, Default)]
pub(super) struct KeyAccesses {
    /// The index of the key in [`Problem::keys`].
    pub key: u32,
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
    /// The number of operations of each process.
    pub lengths: Vec<u32>,
    /// See [`Problem::assumed`].
    pub assumed: Option<usize>,
    /// The keys with unique names.
    pub keys: Vec<KeyAccesses>,
    /// Processes whose last operation is an unnecessary write of unknown outcome: its value was not read, and
    /// its key has no compare-and-set that could depend on it.
    pub unnecessary: Vec<u32>,
    /// The positions of reads of values that were never written.
    never_written: Vec<u32>,
}

/// An operation before it is known whether it took effect.
struct Attempt {
    access: Access,
    is_certain: bool,
    position: u32,
    /// What a compare-and-set of unknown outcome has read if it took effect.
    expected: Option<u64>,
}

#[derive(Default)]
struct Draft {
    all: Vec<Attempt>,
    writers: FxHashMap<u64, Place>,
    is_ambiguous: bool,
    has_cas: bool,
    is_unsupported: bool,
}

impl Accesses {
    /// Other objects than registers have no keys with unique names.
    pub(super) fn read(problem: &Problem<'_>, spec: Spec) -> Self {
        let (operations, is_versioned) = (problem.operations, spec == Spec::VersionedRegister);
        let lengths = problem.sessions.iter().map(|session| session.len() as u32).collect();
        let mut accesses = Self { is_versioned, lengths, assumed: problem.assumed(), ..Self::default() };
        if !matches!(spec, Spec::Register | Spec::VersionedRegister | Spec::Kv) {
            return accesses;
        }
        let cas = operations.names().find("cas");
        let mut drafts: Vec<Draft> = problem.keys.iter().map(|_| Draft::default()).collect();
        for (place, item) in problem.items() {
            let (draft, at) = (&mut drafts[item.key as usize], item.call.position as usize);
            let is_cas = Some(operations.function(at)) == cas;
            draft.has_cas |= is_cas;
            let Ok(AccessNames { read, write }) = access_names(operations, at, is_versioned) else {
                draft.is_unsupported = true;
                continue;
            };
            if let Some(name) = write {
                draft.is_ambiguous |= name == 0 || draft.writers.insert(name, place).is_some();
            }
            let is_certain = item.call.is_certain();
            let input = operations.values().list(operations.input(at));
            let expected = input.filter(|_| is_cas && !is_certain).map(|pair| u64::from(pair[0].0));
            let access = Access { place, read, write };
            draft.all.push(Attempt { access, is_certain, position: item.call.position, expected });
        }
        (0..).zip(drafts).for_each(|(key, draft)| accesses.add(key, draft));
        accesses
    }

    fn add(&mut self, key: u32, draft: Draft) {
        if draft.is_unsupported {
            return;
        }
        let mut read: FxHashSet<u64> = draft.all.iter().filter_map(|attempt| attempt.access.read).collect();
        if !self.is_versioned {
            let is_unknown = |name: u64| name != 0 && !draft.writers.contains_key(&name);
            let unknown = draft.all.iter().filter(|attempt| attempt.access.read.is_some_and(is_unknown));
            self.never_written.extend(unknown.map(|attempt| attempt.position));
        }
        if draft.is_ambiguous {
            return;
        }
        // An operation of unknown outcome took effect when its value was read. A compare-and-set then has read, too.
        let expected =
            draft.all.iter().filter_map(|attempt| Some((attempt.access.write?, attempt.expected?)));
        let expected: FxHashMap<u64, u64> = expected.collect();
        let mut found: Vec<u64> = read.iter().copied().collect();
        while let Some(name) = found.pop() {
            found.extend(expected.get(&name).filter(|expected| read.insert(**expected)));
        }
        let happened = |attempt: &&Attempt| {
            attempt.is_certain || attempt.access.write.is_some_and(|name| read.contains(&name))
        };
        if !self.is_versioned && !draft.has_cas {
            let unseen = draft.all.iter().filter(|attempt| !happened(attempt));
            self.unnecessary.extend(unseen.map(|attempt| attempt.access.place.session));
        }
        let access =
            |attempt: &Attempt| Access { read: attempt.access.read.or(attempt.expected), ..attempt.access };
        let all: Vec<Access> = draft.all.iter().filter(happened).map(access).collect();
        let writes: Vec<Place> =
            all.iter().filter(|access| access.write.is_some()).map(|access| access.place).collect();
        let writes =
            writes.chunk_by(|one, other| one.session == other.session).map(<[Place]>::to_vec).collect();
        self.keys.push(KeyAccesses { key, all, writes, writers: draft.writers });
    }

    /// An anomaly for a read of a value that was never written.
    pub(super) fn read_of_unwritten_value(&self, operations: &Operations) -> Option<Anomaly> {
        let at = *self.never_written.iter().min()?;
        let operation = operations.get(at as usize);
        let name = access_names(operations, at as usize, false).ok()?.read?;
        let value = show_value(operations.values(), ValueId(name as u32));
        let sentence = format!("value {value} was read by {}, but never written.", who(&operation));
        let key = operation.key.as_deref();
        Some(Anomaly::new(super::explain::KIND, key, &sentence, vec![operation.index]))
    }
}
