//! Registers: values are unique, so a read identifies the transaction that wrote the value.

use history::ValueId;

use super::log::{Access, Log, list_writes};
use super::phenomenon::{KeyAnomalies, Phenomenon};
use crate::cycles::{Dependency, Edges};

/// The source of reads before every write.
pub(super) const INITIAL: u32 = u32::MAX;
/// The source is unknown, or the transaction read its own write.
pub(super) const UNKNOWN: u32 = u32::MAX - 1;

/// Whether a source is neither of the two.
pub(super) fn is_transaction(source: u32) -> bool {
    source < UNKNOWN
}

/// Finds the sources of accesses, key after key, and reports reads of impossible values.
pub(super) struct Attribution<'a> {
    pub log: &'a Log<'a>,
    pub key_anomalies: &'a mut KeyAnomalies,
    /// Values of the present key and the accesses that wrote them, sorted by value.
    pub writes: Vec<(ValueId, u32)>,
}

impl Attribution<'_> {
    /// Adds the source of every access to a key, and the resulting edges.
    pub(super) fn add(&mut self, key: usize, sources: &mut Vec<u32>, edges: &mut Edges) {
        let (name, accesses) = (self.log.keys[key], &self.log.accesses[key]);
        list_writes(accesses, &mut self.writes);
        // The last transaction that wrote, and its first write.
        let (mut writer, mut first) = (UNKNOWN, 0);
        for (at, access) in accesses.iter().enumerate() {
            let transaction = access.transaction();
            if access.is_write() && writer != transaction {
                (writer, first) = (transaction, at);
            }
            let is_later = writer == transaction;
            // After its own write a transaction may only read that write, and such a read has no source.
            let own = if is_later { &accesses[first..at] } else { &[] };
            let is_own =
                access.value.is_absent() || own.iter().any(|own| own.is_write() && own.value == access.value);
            let has_no_source = access.is_write() || is_later && is_own;
            let source = if has_no_source { UNKNOWN } else { self.source(name, accesses, *access) };
            if is_transaction(source) {
                edges.add(source, Dependency::Wr, transaction);
            }
            sources.push(if is_later { UNKNOWN } else { source });
        }
    }

    fn source(&mut self, key: ValueId, accesses: &[Access], read: Access) -> u32 {
        let (reader, is_initial) = (read.transaction(), self.log.is_initial(key, read.value));
        let first = self.writes.partition_point(|(value, _)| *value < read.value);
        let mut same = self.writes[first..].iter().take_while(|(value, _)| *value == read.value);
        let (Some((_, write)), other) = (same.next(), same.next()) else {
            if is_initial {
                return INITIAL;
            }
            self.key_anomalies.add(Phenomenon::GarbageRead, key, read.value, &[reader]);
            return UNKNOWN;
        };
        // A write of the initial value cannot be distinguished from it.
        if other.is_some() || is_initial {
            self.key_anomalies.ambiguous += 1;
            return UNKNOWN;
        }
        let writer = accesses[*write as usize].transaction();
        if writer == reader {
            self.key_anomalies.add(Phenomenon::FutureRead, key, read.value, &[reader]);
            return UNKNOWN;
        }
        if self.log.timeline.has_failed(writer) {
            self.key_anomalies.add(Phenomenon::AbortedRead, key, read.value, &[reader, writer]);
            return UNKNOWN;
        }
        let mut rest = accesses[*write as usize + 1..].iter();
        if rest.by_ref().take_while(|later| later.transaction() == writer).any(|later| later.is_write()) {
            self.key_anomalies.add(Phenomenon::IntermediateRead, key, read.value, &[reader, writer]);
        }
        writer
    }
}
