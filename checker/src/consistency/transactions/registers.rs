//! Registers: values are unique, so a read identifies the transaction that wrote the value.
//!
//! The order of the versions is not observed directly, so it is inferred.
//!
//! A version is identified by the transaction that wrote it. One comes before another
//! * when it is the initial `null`;
//! * when the writer of the second had read the first, or anything else from the same writer: otherwise it read
//!   from its own future, which read committed forbids;
//! * when a transaction read the second although it had seen another write of the first one's writer: otherwise
//!   it saw only a part of that transaction, which read atomic forbids (Liu et al., *Plume*, 2024; Møldrup and
//!   Pavlogiannis, *AWDIT*, 2025);
//! * when a process accessed the first and then the second;
//! * when an operation on the first had ended before one on the second began (Gibbons and Korach, *Testing
//!   Shared Memories*, 1997).
//!
//! Each conclusion holds under the models that forbid the contrary; the kinds of the edges show which ones.

use history::{Process, ValueId};

use super::log::{Access, Log, list_writes};
use super::phenomenon::{KeyAnomalies, Phenomenon};
use crate::cycles::{Dependency, Edges, Fan};
use crate::grouping::Groups;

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
        let rest = accesses[*write as usize + 1..].iter();
        if rest.take_while(|later| later.transaction() == writer).any(|later| later.is_write()) {
            self.key_anomalies.add(Phenomenon::IntermediateRead, key, read.value, &[reader, writer]);
        }
        writer
    }
}

/// The maximum number of direct edges of a transaction to versions that the junctions of the key do not cover,
/// or that need no junction.
const MAX_DIRECT: usize = 4;

/// The maximum number of versions examined for these edges.
const MAX_EXAMINED: usize = 16;

/// Why a version comes before another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    Read,
    Atomicity,
    Process,
}

/// The accesses of one transaction to the key.
#[derive(Debug, Clone, Copy)]
struct Usage {
    process: Process,
    transaction: u32,
    /// The version that it read before it wrote.
    read: u32,
    writes: bool,
}

/// When a version certainly existed, in numbers of transactions.
#[derive(Debug, Clone, Copy)]
struct Zone {
    /// The last transaction that read or wrote it.
    last: u32,
    version: u32,
    /// The first transaction that was invoked after one of its accesses had ended.
    after: u32,
}

/// Memory that is reused for every key.
#[derive(Default)]
pub(super) struct Scratch {
    usages: Vec<Usage>,
    /// Versions and their readers, ascending.
    readers: Vec<(u32, u32)>,
    /// Versions, and their later versions.
    followers: Vec<(u32, Reason, u32)>,
    members: Vec<u32>,
    /// Sorted by their last transactions.
    zones: Vec<Zone>,
    /// See [`Timeline`].
    places: Vec<(u32, u32)>,
    earliest: Vec<u32>,
}

/// One key whose versions are ordered.
pub(super) struct Key<'a, 'b> {
    pub log: &'a Log<'a>,
    /// Its index in the log.
    pub key: usize,
    /// The source of each access.
    pub sources: &'a [u32],
    /// For every transaction the transactions from which it read.
    pub read_from: &'a Groups<u32>,
    pub scratch: &'b mut Scratch,
    pub key_anomalies: &'b mut KeyAnomalies,
}

impl Key<'_, '_> {
    /// Adds the dependencies that follow from the order of the versions.
    pub(super) fn relate(&mut self, edges: &mut Edges) {
        self.list_usages();
        self.follow_reads();
        self.follow_processes();
        let Scratch { readers, followers, .. } = &mut *self.scratch;
        readers.sort_unstable();
        followers.sort_unstable();
        followers.dedup();
        self.relate_followers(edges);
        self.find_zones();
        self.relate_in_time(edges);
    }

    fn list_usages(&mut self) {
        let Scratch { usages, readers, .. } = &mut *self.scratch;
        usages.clear();
        readers.clear();
        let mut sources = self.sources;
        let accesses = &self.log.accesses[self.key];
        for of_one in accesses.chunk_by(|a, b| a.transaction() == b.transaction()) {
            let transaction = of_one[0].transaction();
            let (own, rest) = sources.split_at(of_one.len());
            sources = rest;
            if self.log.timeline.has_failed(transaction) {
                continue;
            }
            let known = || own.iter().copied().filter(|source| *source != UNKNOWN);
            readers.extend(known().map(|source| (source, transaction)));
            usages.push(Usage {
                process: self.log.timeline.process(transaction),
                transaction,
                read: known().next_back().unwrap_or(UNKNOWN),
                writes: of_one.iter().any(|access| access.is_write()),
            });
        }
    }

    /// A transaction that read a version, or something else from its writer, and then wrote the key, wrote a
    /// later version. It also saw all writes of that writer, so a different version that it read is later. This
    /// does not apply to initial values; `visibility` reports those. The initial version comes before all others.
    fn follow_reads(&mut self) {
        let Scratch { usages, followers, .. } = &mut *self.scratch;
        followers.clear();
        for Usage { transaction, read, writes, .. } in usages.iter().copied() {
            if writes {
                let version = if read == UNKNOWN { INITIAL } else { read };
                followers.push((version, Reason::Read, transaction));
            }
            let others =
                self.read_from[transaction as usize].iter().copied().filter(|source| *source != read);
            for source in others {
                let at = usages.binary_search_by_key(&source, |other| other.transaction);
                if !at.is_ok_and(|at| usages[at].writes) {
                    continue;
                }
                followers.extend(writes.then_some((source, Reason::Read, transaction)));
                if is_transaction(read) {
                    followers.push((source, Reason::Atomicity, read));
                }
            }
        }
    }

    /// A process reads or writes later versions than in its previous transactions.
    fn follow_processes(&mut self) {
        let Scratch { usages, followers, .. } = &mut *self.scratch;
        usages.sort_by_key(|usage| usage.process);
        for pair in usages.windows(2).filter(|pair| pair[0].process == pair[1].process) {
            let before = if pair[0].writes { pair[0].transaction } else { pair[0].read };
            let after =
                if pair[1].read == UNKNOWN && pair[1].writes { pair[1].transaction } else { pair[1].read };
            if before != after && is_transaction(before) && is_transaction(after) {
                followers.push((before, Reason::Process, after));
            }
        }
    }

    /// Adds dependencies from the writers and readers of a version to the writers of later ones.
    fn relate_followers(&mut self, edges: &mut Edges) {
        let Scratch { readers, followers, members, .. } = &mut *self.scratch;
        for group in followers.chunk_by(|a, b| (a.0, a.1) == (b.0, b.1)) {
            let (version, reason, _) = group[0];
            members.clear();
            members.extend(group.iter().map(|(_, _, later)| *later));
            let mut later = Fan::new(members);
            let (of_writer, of_readers) = match reason {
                // The read already is a dependency between the writers.
                Reason::Read => (None, Dependency::Rw),
                Reason::Atomicity => (Some(Dependency::WwAtomic), Dependency::Rw),
                Reason::Process => (Some(Dependency::WwProcess), Dependency::RwProcess),
            };
            if let Some(dependency) = of_writer {
                later.add(edges, version, dependency);
            }
            let first = readers.partition_point(|(other, _)| *other < version);
            let mut updater = None;
            for (_, reader) in readers[first..].iter().take_while(|(other, _)| *other == version) {
                later.add(edges, *reader, of_readers);
                let updates = reason == Reason::Read && members.binary_search(reader).is_ok();
                let other = if updates { updater.replace(*reader) } else { None };
                if let Some(other) = other.filter(|other| other != reader) {
                    let (key, value) = (self.log.keys[self.key], self.log.written_to(self.key, version));
                    self.key_anomalies.add(Phenomenon::LostUpdate, key, value, &[other, *reader]);
                }
            }
        }
    }

    fn find_zones(&mut self) {
        let Scratch { usages, zones, .. } = &mut *self.scratch;
        zones.clear();
        for &Usage { transaction, read, writes, .. } in &*usages {
            let after = self.log.timeline.next_in_time[transaction as usize];
            let versions = [Some(read), writes.then_some(transaction)];
            let known = versions.into_iter().flatten().filter(|version| is_transaction(*version));
            zones.extend(known.map(|version| Zone { version, last: transaction, after }));
        }
        zones.sort_unstable_by_key(|zone| zone.version);
        zones.dedup_by(|zone, kept| {
            let is_same = zone.version == kept.version;
            if is_same {
                (kept.last, kept.after) = (kept.last.max(zone.last), kept.after.min(zone.after));
            }
            is_same
        });
        zones.sort_unstable_by_key(|zone| (zone.last, zone.version));
    }

    /// A version is later than another when its first access began after an access to the other had ended.
    fn relate_in_time(&mut self, edges: &mut Edges) {
        let Scratch { readers, zones, places, earliest, .. } = &mut *self.scratch;
        places.clear();
        places.extend(zones.iter().zip(0..).map(|(zone, place)| (zone.version, place)));
        places.sort_unstable();
        earliest.clear();
        earliest.extend(zones.iter().rev().scan(u32::MAX, |least, zone| {
            *least = zone.version.min(*least);
            Some(*least)
        }));
        earliest.reverse();
        let mut timeline = Timeline { zones, places, earliest, junctions: None };
        for zone in &*zones {
            timeline.link(self.log, zone.version, zone.version, Dependency::WwRealtime, edges);
        }
        for (version, reader) in &*readers {
            timeline.link(self.log, *reader, *version, Dependency::RwRealtime, edges);
        }
    }
}

/// The versions of a key, sorted by their last accesses.
struct Timeline<'a> {
    zones: &'a [Zone],
    /// Versions and the indices of their zones, ascending.
    places: &'a [(u32, u32)],
    /// For every zone the earliest transaction that wrote its version or a later one.
    earliest: &'a [u32],
    /// The first junction, of one per zone, created when needed.
    junctions: Option<u32>,
}

impl Timeline<'_> {
    fn place(&self, version: u32) -> Option<usize> {
        let at = self.places.binary_search_by_key(&version, |(version, _)| *version);
        at.map(|at| self.places[at].1 as usize).ok()
    }

    /// Adds edges from a transaction that wrote or read a version to the writers of later versions.
    /// Transactions that were invoked after its acknowledgement come later anyway, so usually only a few edges
    /// are needed.
    fn link(&mut self, log: &Log, from: u32, version: u32, dependency: Dependency, edges: &mut Edges) {
        let Some(own) = self.place(version) else { return };
        let Self { zones, earliest, .. } = *self;
        let acknowledged = log.timeline.next_in_time[from as usize];
        let start = zones.partition_point(|zone| zone.last < zones[own].after);
        let written = self.place(from).unwrap_or(own);
        // Neither its own version nor the one that it wrote after that is later.
        let end = if start <= own.max(written) { own.max(written) + 1 } else { start };
        let is_news = |at: &usize| *at != own && *at != written && zones[*at].version < acknowledged;
        let before = (start..end).take(MAX_EXAMINED).filter(is_news).take(MAX_DIRECT);
        let far = (end..zones.len()).take(MAX_DIRECT).find(|at| earliest[*at] >= acknowledged);
        let far = far.unwrap_or_else(|| zones.len().min(end + MAX_DIRECT));
        for at in before.chain((end..far).filter(is_news)) {
            edges.add(from, dependency, zones[at].version);
        }
        if earliest.get(far).is_some_and(|writer| *writer < acknowledged) {
            let versions = zones.iter().map(|zone| zone.version);
            let first = *self.junctions.get_or_insert_with(|| edges.chain(versions));
            edges.add(from, dependency, first + far as u32);
        }
    }
}
