//! The claims of each guarantee: pairs of writes of a key of which the first must not be newer.
//!
//! The accesses of a session to a key before its `i`-th one are a *past*: a linked list with one link per read
//! or write, so that one claim can refer to all of them. Without these lists the claims of writes-follow-reads
//! would be quadratic.

use rustc_hash::FxHashMap;

use super::Guarantee;
use super::trace::{Access, NONE, Trace, Write, WriteId};
use crate::meter::{Limit, Meter};

/// The index of a link in [`Claims::links`].
pub(super) type LinkId = u32;

/// One element of a past: the write that was accessed, and the previous link.
#[derive(Debug, Clone, Copy)]
pub(super) struct Link {
    pub write: WriteId,
    /// The operation that read or wrote it.
    pub position: u32,
    /// Its index among the accesses of its session.
    index: u32,
    pub before: Option<LinkId>,
}

/// The writes that must not be newer than a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// A write that the session itself read or made in the operation at this position.
    Own(WriteId, u32),
    /// All writes of the past that ends with this link, before the write at a position.
    Past(LinkId, u32),
}

/// The writes of `source` are not newer than `target`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Claim {
    pub source: Source,
    pub target: WriteId,
    /// The read that saw the write after that past; equal to `last` when that is the write itself.
    pub seen: u32,
    /// The operation that accessed `target`.
    pub last: u32,
}

#[derive(Debug, Default)]
pub(super) struct Claims {
    pub links: Vec<Link>,
    pub all: Vec<Claim>,
    /// The number of pairs of operations to which the guarantee applies.
    pub examined: u64,
}

impl Claims {
    pub(super) fn of(trace: &Trace, guarantee: Guarantee, meter: &mut Meter) -> Result<Self, Limit> {
        let of_reads = matches!(guarantee, Guarantee::MonotonicReads | Guarantee::WritesFollowReads);
        let mut claims = Self::default();
        match guarantee {
            Guarantee::MonotonicReads | Guarantee::ReadYourWrites => {
                claims.add_own(trace, of_reads, meter)?
            }
            _ => claims.add_others(trace, of_reads, meter)?,
        }
        Ok(claims)
    }

    /// The links of a past, the last one first.
    pub(super) fn past(&self, last: LinkId) -> impl Iterator<Item = &Link> {
        let link = |link: LinkId| &self.links[link as usize];
        std::iter::successors(Some(link(last)), move |later| later.before.map(link))
    }

    pub(super) fn bytes(&self) -> u64 {
        let links = self.links.capacity() * size_of::<Link>();
        (links + self.all.capacity() * size_of::<Claim>()) as u64
    }

    fn add(&mut self, source: Source, target: WriteId, seen: u32, last: u32) {
        self.examined += 1;
        if !matches!(source, Source::Own(write, _) if write == target) {
            self.all.push(Claim { source, target, seen, last });
        }
    }

    /// Claims that no read of a session is older than the session's own earlier reads, or acknowledged writes.
    fn add_own(&mut self, trace: &Trace, of_reads: bool, meter: &mut Meter) -> Result<(), Limit> {
        let mut accesses = 0_usize;
        for session in &trace.sessions {
            let mut before: FxHashMap<u32, (WriteId, u32)> = FxHashMap::default();
            for &Access { position, key, read, write, is_acknowledged } in session {
                if let (Some(target), Some((write, at))) = (read, before.get(&key)) {
                    self.add(Source::Own(*write, *at), target, position, position);
                }
                // Versions may contradict the order of the session, so the newest is kept; without versions that is the last one.
                let is_older =
                    |write| before.get(&key).is_some_and(|(newest, _)| trace.is_older(write, *newest));
                let accessed = if of_reads { read } else { write.filter(|_| is_acknowledged) };
                if let Some(write) = accessed.filter(|write| !trace.is_versioned || !is_older(*write)) {
                    before.insert(key, (write, position));
                }
                accesses += 1;
                if accesses.is_multiple_of(STRIDE) {
                    meter.check(self.bytes())?;
                }
            }
        }
        Ok(())
    }

    /// Claims that a write is not older than the earlier reads, or writes, of its session, and that sessions which saw the
    /// write read no older values of other keys.
    fn add_others(&mut self, trace: &Trace, of_reads: bool, meter: &mut Meter) -> Result<(), Limit> {
        let mut pasts: Vec<Vec<Past>> = vec![Vec::new(); trace.keys.len()];
        for (session, accesses) in (0..).zip(&trace.sessions) {
            for (index, &Access { position, key, read, write, .. }) in (0..).zip(accesses) {
                let of_key = &mut pasts[key as usize];
                let own = of_key.last_mut().filter(|(of, _)| *of == session).map(|(_, links)| links);
                let before = own.as_ref().and_then(|links| links.last().copied());
                if let (Some(link), Some(write)) = (before, write) {
                    self.add(Source::Past(link, position), write, position, position);
                    // Without versions this claim can hardly be contradicted, so it does not count as a check.
                    self.examined -= u64::from(!trace.is_versioned);
                }
                let Some(write) = (if of_reads { read } else { write }) else { continue };
                match own {
                    Some(links) => links.push(self.links.len() as LinkId),
                    None => of_key.push((session, vec![self.links.len() as LinkId])),
                }
                self.links.push(Link { write, position, index, before });
            }
            meter.check(self.bytes())?;
        }
        let mut visits = 0;
        for (session, accesses) in (0..).zip(&trace.sessions) {
            let mut seen = Seen::default();
            for (access, read) in accesses.iter().filter_map(|access| Some((access, access.read?))) {
                visits += 1 + self.add_seen(&seen, &pasts[access.key as usize], access, read);
                let Write { session: writer, index, key, position, .. } = trace.writes[read as usize];
                if writer != NONE && writer != session {
                    SeenWrite { index, key, position, by: access.position }
                        .record(seen.entry(writer).or_default());
                }
                if visits >= STRIDE {
                    visits = 0;
                    meter.check(self.bytes())?;
                }
            }
        }
        Ok(())
    }

    /// Adds the claims on a read that follow from seen writes of other sessions; returns the number of examined sessions.
    fn add_seen(&mut self, seen: &Seen, pasts: &[Past], access: &Access, target: WriteId) -> usize {
        let claim = |(session, links): &Past| {
            let mut latest = seen.get(session).into_iter().flatten().flatten();
            let Some(seen) = latest.find(|seen| seen.key != access.key) else { return };
            let length = links.partition_point(|link| self.links[*link as usize].index < seen.index);
            if let Some(link) = links[..length].last() {
                self.add(Source::Past(*link, seen.position), target, seen.by, access.position);
            }
        };
        if pasts.len() <= seen.len() {
            pasts.iter().for_each(claim);
        } else {
            let places =
                seen.keys().filter_map(|session| pasts.binary_search_by_key(session, |past| past.0).ok());
            // The result must not depend on the order of the hash map.
            let mut places = Vec::from_iter(places);
            places.sort_unstable();
            places.into_iter().map(|at| &pasts[at]).for_each(claim);
        }
        pasts.len().min(seen.len())
    }
}

/// The number of accesses between two checks of the limits.
const STRIDE: usize = 1024;

/// A session, and the links of its accesses to a key. The pasts of a key are sorted by session.
type Past = (u32, Vec<LinkId>);

/// By session: the latest of its writes that was seen, and the latest one of another key.
type Seen = FxHashMap<u32, [Option<SeenWrite>; 2]>;

/// A write of another session: its index in that session, its key, its operation and the read that saw it.
#[derive(Clone, Copy)]
struct SeenWrite {
    index: u32,
    key: u32,
    position: u32,
    by: u32,
}

impl SeenWrite {
    fn record(self, [first, second]: &mut [Option<Self>; 2]) {
        let is_later = |other: Option<Self>| other.is_none_or(|other| other.index < self.index);
        let is_of_other_key = first.is_some_and(|first| first.key != self.key);
        if is_later(*first) {
            if is_of_other_key {
                *second = *first;
            }
            *first = Some(self);
        } else if is_of_other_key && is_later(*second) {
            *second = Some(self);
        }
    }
}
