//! Registers: values are unique, so a read identifies the transaction that wrote the value.

use history::ValueId;

use super::log::{Access, Log};
use super::phenomenon::{KeyAnomalies, Phenomenon};
use crate::cycles::{Dependency, Edges};

/// The source of reads before every write.
pub(super) const INITIAL: u32 = u32::MAX;
/// The source is unknown, or the transaction read its own write.
pub(super) const UNKNOWN: u32 = u32::MAX - 1;

struct Key<'a, 'b> {
    log: &'a Log<'a>,
    name: ValueId,
    accesses: &'a [Access],
    /// Values and the accesses that wrote them, sorted by value.
    writes: &'b [(ValueId, u32)],
    key_anomalies: &'b mut KeyAnomalies,
}

/// Finds the source of every access to a key, and reports reads of impossible values.
pub(super) fn attribute(
    log: &Log,
    key: usize,
    writes: &mut Vec<(ValueId, u32)>,
    sources: &mut Vec<u32>,
    edges: &mut Edges,
    key_anomalies: &mut KeyAnomalies,
) {
    let (name, accesses) = (log.keys[key], &log.accesses[key]);
    writes.clear();
    let all = accesses.iter().enumerate().filter(|(_, access)| access.is_write());
    writes.extend(all.map(|(at, access)| (access.value, at as u32)));
    writes.sort_unstable();
    let mut key = Key { log, name, accesses, writes, key_anomalies };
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
        let source = if has_no_source { UNKNOWN } else { key.source(*access) };
        if source != UNKNOWN && source != INITIAL {
            edges.add(source, Dependency::Wr, transaction);
        }
        sources.push(if is_later { UNKNOWN } else { source });
    }
}

impl Key<'_, '_> {
    fn source(&mut self, read: Access) -> u32 {
        if read.value.is_absent() {
            // A write of `null` cannot be distinguished from the initial value.
            let is_written = self.writes.first().is_some_and(|(value, _)| value.is_absent());
            self.key_anomalies.ambiguous += usize::from(is_written);
            return if is_written { UNKNOWN } else { INITIAL };
        }
        let reader = read.transaction();
        let first = self.writes.partition_point(|(value, _)| *value < read.value);
        let mut same = self.writes[first..].iter().take_while(|(value, _)| *value == read.value);
        let (Some((_, write)), other) = (same.next(), same.next()) else {
            if self.log.is_initial(self.name, read.value) {
                return INITIAL;
            }
            self.key_anomalies.add(Phenomenon::GarbageRead, self.name, read.value, &[reader]);
            return UNKNOWN;
        };
        if other.is_some() {
            self.key_anomalies.ambiguous += 1;
            return UNKNOWN;
        }
        let writer = self.accesses[*write as usize].transaction();
        if writer == reader {
            self.key_anomalies.add(Phenomenon::FutureRead, self.name, read.value, &[reader]);
            return UNKNOWN;
        }
        if self.log.timeline.has_failed(writer) {
            self.key_anomalies.add(Phenomenon::AbortedRead, self.name, read.value, &[reader, writer]);
            return UNKNOWN;
        }
        let mut rest = self.accesses[*write as usize + 1..].iter();
        if rest.by_ref().take_while(|later| later.transaction() == writer).any(|later| later.is_write()) {
            self.key_anomalies.add(Phenomenon::IntermediateRead, self.name, read.value, &[reader, writer]);
        }
        writer
    }
}
