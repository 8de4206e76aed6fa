//! Append-only lists: the longest list that was read shows the order of the versions.
//!
//! Every element is appended once, so each version identifies the transaction that wrote it. Every other read
//! is a prefix of the longest one, which gives its position among the versions. Elements that no read contains
//! were appended after all of them.

use history::{Outcome, Process, ValueId};

use super::log::{Access, Log, list_writes};
use super::phenomenon::{KeyAnomalies, Phenomenon};
use crate::cycles::{Dependency, Edges, Fan, Order};

/// No access or transaction, or it is unknown.
const NONE: u32 = u32::MAX;

/// Replaces the version of an element that several transactions appended.
const SEVERAL: u32 = u32::MAX;

/// Memory that is reused for every key.
#[derive(Default)]
pub(super) struct Scratch {
    /// Elements and the accesses that appended them, sorted by element.
    appends: Vec<(ValueId, u32)>,
    /// For every access the version that it wrote, counted from 1; 0 when it was never read.
    version_of: Vec<u32>,
    /// For every version the access that wrote it; version 0 is the empty list.
    writers: Vec<u32>,
    /// For every version the latest transaction that had taken effect by then.
    before: Vec<u32>,
    /// For every version the first transaction that took effect after it.
    after: Vec<u32>,
    /// For every version a transaction that read it and appended to it.
    updaters: Vec<u32>,
    /// Transactions that appended elements which were never read, ascending.
    unread: Vec<u32>,
}

/// One key with its reads and writes.
struct Key<'a, 'b> {
    log: &'a Log<'a>,
    name: ValueId,
    accesses: &'a [Access],
    /// The longest list that was read.
    longest: &'a [ValueId],
    /// The transaction that read it.
    reader: u32,
    scratch: &'b mut Scratch,
    key_anomalies: &'b mut KeyAnomalies,
}

/// Finds the dependencies of a key, by its index in the log, and anomalies of this key alone.
pub(super) fn relate(
    log: &Log,
    key: usize,
    scratch: &mut Scratch,
    edges: &mut Edges,
    found: &mut KeyAnomalies,
) {
    let (name, accesses) = (log.keys[key], &log.accesses[key]);
    let Some((longest, reader)) = log.longest_read(key) else { return };
    let mut key = Key { log, name, accesses, longest, reader, scratch, key_anomalies: found };
    key.find_lost_beginning();
    key.find_writers();
    key.order_writers();
    let is_contradicted = key.relate_reads(edges);
    key.relate_writes(is_contradicted, edges);
}

impl Key<'_, '_> {
    /// Reports a read that does not begin like the initial list. A transaction before all others has appended that, and most models
    /// would allow it to take effect later.
    fn find_lost_beginning(&mut self) {
        let (Some(first), log) = (self.accesses.first(), self.log) else { return };
        if !first.is_write() || log.timeline.process(first.transaction()) != Process::ASSUMED {
            return;
        }
        let lacks_it = |read: &&Access| {
            !read.is_write() && log.values().elements(read.value).first() != Some(&first.value)
        };
        if let Some(read) = self.accesses.iter().find(lacks_it) {
            let transactions = [read.transaction(), first.transaction()];
            self.key_anomalies.add(Phenomenon::GarbageRead, self.name, read.value, &transactions);
        }
    }

    fn find_writers(&mut self) {
        let Scratch { appends, version_of, writers, .. } = &mut *self.scratch;
        list_writes(self.accesses, appends);
        version_of.clear();
        version_of.resize(self.accesses.len(), 0);
        writers.clear();
        writers.push(NONE);
        for (at, element) in self.longest.iter().enumerate() {
            let first = appends.partition_point(|(other, _)| other < element);
            let same = appends[first..].iter().take_while(|(other, _)| other == element);
            let writer = match same.clone().count() {
                0 => {
                    self.key_anomalies.add(Phenomenon::GarbageRead, self.name, *element, &[self.reader]);
                    NONE
                }
                1 if version_of[appends[first].1 as usize] > 0 => {
                    // An uncommitted element has no guarantee to appear only once.
                    let writer = self.accesses[appends[first].1 as usize].transaction();
                    let is_certain = self.log.timeline.outcome(writer) == Outcome::Ok;
                    let phenomenon =
                        if is_certain { Phenomenon::DuplicateElements } else { Phenomenon::GarbageRead };
                    self.key_anomalies.add(phenomenon, self.name, *element, &[self.reader]);
                    NONE
                }
                1 => appends[first].1,
                _ => {
                    self.key_anomalies.ambiguous += 1;
                    NONE
                }
            };
            let version = if same.clone().count() > 1 { SEVERAL } else { at as u32 + 1 };
            same.for_each(|(_, access)| version_of[*access as usize] = version);
            writers.push(writer);
        }
    }

    /// The transaction that wrote a version, if it is known.
    fn writer(&self, version: usize) -> Option<u32> {
        let access = self.scratch.writers[version];
        (access != NONE).then(|| self.accesses[access as usize].transaction())
    }

    /// Finds for every version the transactions that took effect before and after it, without failed ones.
    fn order_writers(&mut self) {
        let versions = self.scratch.writers.len();
        let mut before = std::mem::take(&mut self.scratch.before);
        let mut after = std::mem::take(&mut self.scratch.after);
        let committed =
            |version: usize| self.writer(version).filter(|writer| !self.log.timeline.has_failed(*writer));
        before.clear();
        let mut latest = NONE;
        before.extend((0..versions).map(|version| {
            latest = committed(version).unwrap_or(latest);
            latest
        }));
        after.clear();
        after.resize(versions, NONE);
        for version in (1..versions).rev() {
            after[version - 1] = committed(version).unwrap_or(after[version]);
        }
        (self.scratch.before, self.scratch.after) = (before, after);
    }

    /// Adds the order of the versions, and reports updates of failed writes. If reads contradict each other,
    /// the order is that of one of them, which is no proof for models that allow this.
    fn relate_writes(&mut self, is_contradicted: bool, edges: &mut Edges) {
        let mut certain = NONE;
        for version in 1..self.scratch.writers.len() {
            let Some(writer) = self.writer(version) else { continue };
            let earlier = self.scratch.before[version - 1];
            if self.log.timeline.has_failed(writer) {
                self.report_failed_write(version, writer);
                continue;
            }
            self.check_order(version, writer);
            let is_certain = |transaction: u32| self.log.timeline.outcome(transaction) == Outcome::Ok;
            let dependency = match earlier {
                NONE => Dependency::Ww,
                _ if is_contradicted => Dependency::WwUnseen,
                _ if is_certain(earlier) && is_certain(writer) => Dependency::Ww,
                _ => Dependency::WwUnknown,
            };
            if earlier != NONE {
                edges.add(earlier, dependency, writer);
            }
            if is_certain(writer) {
                if dependency == Dependency::WwUnknown && certain != NONE {
                    edges.add(certain, Dependency::Ww, writer);
                }
                certain = writer;
            }
        }
    }

    /// Checks that elements of one transaction are in the order in which it appended them.
    fn check_order(&mut self, version: usize, writer: u32) {
        let at = self.scratch.writers[version] as usize;
        let earlier = self.accesses[..at].iter().zip(&self.scratch.version_of[..at]).rev();
        let mut own = earlier.take_while(|(access, _)| access.transaction() == writer);
        let Some((_, version_of)) = own.find(|(access, _)| access.is_write()) else { return };
        if *version_of == SEVERAL || (1..version).contains(&(*version_of as usize)) {
            return;
        }
        let mut transactions = vec![self.reader, writer];
        transactions.dedup();
        let phenomenon = Phenomenon::CyclicVersions(Order::Data);
        self.key_anomalies.add(phenomenon, self.name, self.longest[version - 1], &transactions);
    }

    /// Reports reads and updates of a version that a failed transaction wrote.
    fn report_failed_write(&mut self, version: usize, writer: u32) {
        let (element, next) = (self.longest[version - 1], self.scratch.after[version]);
        self.key_anomalies.add(Phenomenon::AbortedRead, self.name, element, &[self.reader, writer]);
        if next != NONE {
            self.key_anomalies.add(Phenomenon::DirtyUpdate, self.name, element, &[next, writer]);
        }
    }

    /// Returns whether reads contradict each other.
    fn relate_reads(&mut self, edges: &mut Edges) -> bool {
        let mut unread = std::mem::take(&mut self.scratch.unread);
        unread.clear();
        let accesses = self.accesses.iter().zip(&self.scratch.version_of);
        let writes = accesses.filter(|(access, version_of)| access.is_write() && **version_of == 0);
        unread.extend(
            writes.map(|(access, _)| access.transaction()).filter(|t| !self.log.timeline.has_failed(*t)),
        );
        unread.dedup();
        let mut later = Fan::new(&unread);
        if let Some(latest) = self.scratch.before.last().filter(|latest| **latest != NONE) {
            later.add(edges, *latest, Dependency::WwUnseen);
        }
        self.scratch.updaters.clear();
        self.scratch.updaters.resize(self.scratch.writers.len(), NONE);
        let (mut previous, mut is_contradicted) = (None, false);
        for (at, access) in self.accesses.iter().enumerate() {
            if !access.is_write() && previous != Some(*access) {
                is_contradicted |= !self.relate_read(at, *access, &mut later, edges);
            }
            previous = Some(*access);
        }
        self.scratch.unread = unread;
        is_contradicted
    }

    /// Returns whether the read is a prefix of the longest one.
    fn relate_read(&mut self, at: usize, access: Access, later: &mut Fan, edges: &mut Edges) -> bool {
        let reader = access.transaction();
        let list = self.log.values().elements(access.value);
        // No read is longer than `longest`. Without an early exit, several elements are compared at once.
        let differs = || list.iter().zip(self.longest).fold(0, |bits, (a, b)| bits | a.0 ^ b.0) != 0;
        if list.as_ptr() != self.longest.as_ptr() && differs() {
            let readers = [reader, self.reader];
            self.key_anomalies.add(Phenomenon::IncompatibleOrder, self.name, access.value, &readers);
            return false;
        }
        let version = list.len();
        self.check_read(at, reader, version);
        let (before, after) = (self.scratch.before[version], self.scratch.after[version]);
        if before != NONE {
            edges.add(before, Dependency::Wr, reader);
        }
        // A transaction that read its own append precedes the next writer as a writer.
        match after {
            _ if before == reader => {}
            NONE => later.add(edges, reader, Dependency::Rw),
            _ => edges.add(reader, Dependency::Rw, after),
        }
        true
    }

    fn check_read(&mut self, at: usize, reader: u32, version: usize) {
        if let Some(writer) = self.writer(version)
            && writer != reader
            && !self.log.timeline.has_failed(writer)
            && self.appends_after(self.scratch.writers[version] as usize, version)
        {
            let element = self.longest[version - 1];
            self.key_anomalies.add(Phenomenon::IntermediateRead, self.name, element, &[reader, writer]);
        }
        self.check_update(at, reader, version);
    }

    /// Whether the transaction of an access appends to the key again, after this version.
    fn appends_after(&self, at: usize, version: usize) -> bool {
        self.following(at).any(|(at, access)| {
            let version_of = self.scratch.version_of[at];
            access.is_write() && version_of != SEVERAL && (version_of == 0 || version_of as usize > version)
        })
    }

    /// The later accesses of the same transaction to the key.
    fn following(&self, at: usize) -> impl Iterator<Item = (usize, Access)> + '_ {
        let owner = self.accesses[at].transaction();
        let rest = self.accesses.iter().copied().enumerate().skip(at + 1);
        rest.take_while(move |(_, access)| access.transaction() == owner)
    }

    /// Checks the first append of a transaction after a read.
    fn check_update(&mut self, at: usize, reader: u32, version: usize) {
        let is_first = at == 0 || self.accesses[at - 1].transaction() != reader;
        let append = self.following(at).find(|(_, access)| access.is_write());
        let Some((append, access)) = append else { return };
        let version_of = self.scratch.version_of[append] as usize;
        if (1..=version).contains(&version_of) {
            self.key_anomalies.add(Phenomenon::FutureRead, self.name, access.value, &[reader]);
        } else if is_first {
            let earlier = std::mem::replace(&mut self.scratch.updaters[version], reader);
            if earlier != NONE {
                let value = self.longest.get(version.wrapping_sub(1)).copied().unwrap_or_default();
                self.key_anomalies.add(Phenomenon::LostUpdate, self.name, value, &[earlier, reader]);
            }
        }
    }
}
