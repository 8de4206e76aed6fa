//! Splits a recorded history into independent partitions: one per key, or one per part of a key if the object
//! has independent parts (the elements of a set).
//!
//! Splitting is exact for independent objects (Herlihy and Wing's locality; Horn and Kroening's
//! P-compositionality). Partitions are lists of positions; calls are created when they are needed.

use history::{NameId, Operations, ValueId};

use super::calls::completion;
use super::numbers::{Numbered, NumberedCall};
use super::time_slices::TimeSlice;
use crate::CheckError;
use crate::verdicts::order::TimeSpan;

/// The operations on one key, or on one part of it.
#[derive(Debug)]
pub(crate) struct Partition {
    key: NameId,
    /// The positions of its operations in the history, ascending, including failed ones.
    pub positions: Vec<u32>,
}

impl Partition {
    pub(crate) fn key<'a>(&self, operations: &'a Operations) -> Option<&'a str> {
        operations.names().get(self.key)
    }

    /// The same key with only some of its operations.
    pub(crate) fn with(&self, positions: Vec<u32>) -> Self {
        Self { key: self.key, positions }
    }

    /// All calls that can change the verdict, as recorded.
    pub(crate) fn calls(&self, object: &dyn Numbered, operations: &Operations) -> Vec<NumberedCall> {
        let call = |at: &u32| object.call(operations, *at as usize);
        let calls = self.positions.iter().map(call).filter_map(Result::transpose).collect::<Result<_, _>>();
        calls.expect("invariant: every operation was translated when the history was split")
    }

    /// The memory that its calls use, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        (self.positions.len() * CALL_BYTES) as u64
    }
}

/// An upper estimate of the memory of a call, also before it has a number.
const CALL_BYTES: usize = 72;

/// The part of a partition that is known to have no legal order.
pub(crate) enum IllegalPart {
    /// The recorded calls within a time slice; from every state, unless it begins with the history.
    TimeSlice(TimeSlice),
    Calls(Vec<NumberedCall>),
}

impl IllegalPart {
    /// Its length, as an estimate for that of its proof.
    pub(crate) fn seconds(&self, partition: &Partition, operations: &Operations) -> usize {
        let span = match self {
            Self::Calls(calls) => TimeSpan::around(calls.iter().map(|call| call.start)),
            Self::TimeSlice(slice) => {
                let beginning = operations.call(partition.positions[0] as usize);
                TimeSpan::around([slice.after.unwrap_or(beginning), slice.last])
            }
        };
        span.map_or(0, TimeSpan::seconds)
    }

    /// The recorded calls up to the return of one.
    pub(crate) fn until(call: &NumberedCall) -> Self {
        Self::TimeSlice(TimeSlice { after: None, last: call.end_or_never() })
    }
}

/// Splits a history into partitions, sorted by key and part.
///
/// # Errors
/// When an operation, including a failed one, is not one of the object's.
pub(crate) fn split(object: &dyn Numbered, operations: &Operations) -> Result<Vec<Partition>, CheckError> {
    let mut by_key: Vec<Vec<u32>> = vec![Vec::new(); operations.names().last().0 as usize + 1];
    // By position, up to the last operation that concerns a part. Most objects have none.
    let mut parts = Vec::new();
    for at in 0..operations.len() {
        let (key, part) = object.part(operations, at)?;
        completion(operations, at)?;
        by_key[key.0 as usize].push(u32::try_from(at).expect("invariant: fewer than 2^32 operations"));
        if !part.is_absent() {
            parts.resize(at, ValueId::ABSENT);
            parts.push(part);
        }
    }
    let mut keys: Vec<_> = (0..).map(NameId).zip(by_key).filter(|(_, all)| !all.is_empty()).collect();
    keys.sort_by_key(|(key, _)| operations.names().get(*key));
    let with_part = |at: u32| (parts.get(at as usize).copied().unwrap_or_default(), at);
    let mut partitions = Vec::new();
    for (key, mut positions) in keys {
        if parts.is_empty() {
            positions.shrink_to_fit();
            partitions.push(Partition { key, positions });
            continue;
        }

        let mut all: Vec<(ValueId, u32)> = positions.into_iter().map(with_part).collect();
        all.sort_unstable_by_key(|(part, at)| u64::from(part.0) << u32::BITS | u64::from(*at));
        partitions.extend(
            all.chunk_by(|a, b| a.0 == b.0)
                .map(|same| Partition { key, positions: same.iter().map(|(_, at)| *at).collect() }),
        );
    }
    Ok(partitions)
}
