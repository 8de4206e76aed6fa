//! The claims of each guarantee: pairs of writes of a key of which the first must not be newer.
//!
//! The accesses of a session to a key before its `i`-th one are a *past*: a linked list with one link per read
//! or write, so that one claim can refer to all of them. Without these lists the claims of writes-follow-reads
//! would be quadratic.

use rustc_hash::FxHashMap;

use super::Guarantee;
use super::trace::{Access, Trace, WriteId};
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
    /// The links of a past, the last one first.
    pub(super) fn past(&self, last: LinkId) -> impl Iterator<Item = &Link> {
        let link = |link: LinkId| &self.links[link as usize];
        std::iter::successors(Some(link(last)), move |later| later.before.map(link))
    }

    /// The memory that they use, in bytes.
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
}

pub(super) fn claims(trace: &Trace, guarantee: Guarantee, meter: &mut Meter) -> Result<Claims, Limit> {
    let mut claims = Claims::default();
    match guarantee {
        Guarantee::MonotonicReads => own(trace, &mut claims, meter, |access| access.read)?,
        Guarantee::ReadYourWrites => own(trace, &mut claims, meter, acknowledged_write)?,
        Guarantee::MonotonicWrites => others(trace, &mut claims, meter, |access| access.write)?,
        Guarantee::WritesFollowReads => others(trace, &mut claims, meter, |access| access.read)?,
    }
    Ok(claims)
}

fn acknowledged_write(access: &Access) -> Option<WriteId> {
    access.write.filter(|_| access.is_acknowledged)
}

/// The number of accesses between two checks of the limits.
const STRIDE: usize = 1024;

/// Claims that no read of a session is older than the session's own earlier accesses.
fn own(
    trace: &Trace,
    claims: &mut Claims,
    meter: &mut Meter,
    accessed: impl Fn(&Access) -> Option<WriteId>,
) -> Result<(), Limit> {
    let mut accesses = 0_usize;
    for session in &trace.sessions {
        let mut before: FxHashMap<u32, (WriteId, u32)> = FxHashMap::default();
        for access in session {
            if let (Some(target), Some((write, at))) = (access.read, before.get(&access.key)) {
                claims.add(Source::Own(*write, *at), target, access.position, access.position);
            }
            if let Some(write) = accessed(access) {
                let newest = newest(trace, before.get(&access.key).copied(), (write, access.position));
                before.insert(access.key, newest);
            }
            accesses += 1;
            if accesses.is_multiple_of(STRIDE) {
                meter.check_time()?;
                meter.check_memory(claims.bytes())?;
            }
        }
    }
    Ok(())
}

/// Versions may contradict the order of the session, so the newest is kept; without versions that is the last
/// one.
fn newest(trace: &Trace, before: Option<(WriteId, u32)>, next: (WriteId, u32)) -> (WriteId, u32) {
    before.filter(|before| trace.is_versioned && trace.is_older(next.0, before.0)).unwrap_or(next)
}

/// The links of the pasts, by session and key.
type SessionLinks = FxHashMap<(u32, u32), Vec<LinkId>>;

/// Claims that a write is not older than the earlier accesses of its session, and that sessions which saw the
/// write read no older values of other keys.
fn others(
    trace: &Trace,
    claims: &mut Claims,
    meter: &mut Meter,
    accessed: impl Fn(&Access) -> Option<WriteId>,
) -> Result<(), Limit> {
    let mut pasts = SessionLinks::default();
    let mut sessions_of_key: Vec<Vec<u32>> = vec![Vec::new(); trace.keys.len()];
    for (session, accesses) in trace.sessions.iter().enumerate() {
        let session = session as u32;
        for (index, access) in accesses.iter().enumerate() {
            let past = pasts.get(&(session, access.key)).and_then(|links| links.last().copied());
            if let (Some(link), Some(write)) = (past, access.write) {
                let source = Source::Past(link, access.position);
                claims.add(source, write, access.position, access.position);
                // Without versions this claim can hardly be contradicted, so it does not count as a check.
                claims.examined -= u64::from(!trace.is_versioned);
            }
            let Some(write) = accessed(access) else { continue };
            let link = Link { write, position: access.position, index: index as u32, before: past };
            claims.links.push(link);
            let links = pasts.entry((session, access.key)).or_default();
            if links.is_empty() {
                sessions_of_key[access.key as usize].push(session);
            }
            links.push(claims.links.len() as LinkId - 1);
        }
        meter.check_time()?;
        meter.check_memory(claims.bytes())?;
    }
    let observations = Observations { trace, pasts: &pasts, sessions_of_key: &sessions_of_key };
    observations.collect(claims, meter)
}

struct Observations<'a> {
    trace: &'a Trace,
    pasts: &'a SessionLinks,
    /// The sessions with a past of a key.
    sessions_of_key: &'a [Vec<u32>],
}

/// The latest write of another session that was seen: its index in that session, its key, its operation and the
/// read.
#[derive(Debug, Clone, Copy)]
struct Seen {
    index: u32,
    key: u32,
    position: u32,
    by: u32,
}

/// The latest seen write of a session, and the latest one of another key.
type Latest = [Option<Seen>; 2];

impl Observations<'_> {
    fn collect(&self, claims: &mut Claims, meter: &mut Meter) -> Result<(), Limit> {
        let mut visits = 0_usize;
        for (session, accesses) in self.trace.sessions.iter().enumerate() {
            let mut seen: FxHashMap<u32, Latest> = FxHashMap::default();
            for access in accesses {
                let Some(target) = access.read else { continue };
                visits += self.claim(&seen, access, target, claims);
                self.record(&mut seen, session as u32, access, target);
                visits += 1;
                if visits >= STRIDE {
                    visits = 0;
                    meter.check_time()?;
                    meter.check_memory(claims.bytes())?;
                }
            }
        }
        Ok(())
    }

    /// Adds the claims that follow from seen writes of other sessions; returns the number of examined sessions.
    fn claim(
        &self,
        seen: &FxHashMap<u32, Latest>,
        access: &Access,
        target: WriteId,
        claims: &mut Claims,
    ) -> usize {
        let candidates = &self.sessions_of_key[access.key as usize];
        let mut claim = |session: &u32, latest: &Latest| {
            let other_key = latest.iter().flatten().find(|seen| seen.key != access.key);
            let (Some(seen), Some(links)) = (other_key, self.pasts.get(&(*session, access.key))) else {
                return;
            };
            let length = links.partition_point(|link| claims.links[*link as usize].index < seen.index);
            if let Some(link) = length.checked_sub(1).map(|last| links[last]) {
                claims.add(Source::Past(link, seen.position), target, seen.by, access.position);
            }
        };
        // The result must not depend on the order of the hash map.
        if candidates.len() <= seen.len() {
            candidates.iter().for_each(|session| {
                if let Some(latest) = seen.get(session) {
                    claim(session, latest);
                }
            });
            candidates.len()
        } else {
            let mut sessions: Vec<&u32> = seen.keys().collect();
            sessions.sort_unstable();
            sessions.iter().for_each(|session| claim(session, &seen[session]));
            sessions.len()
        }
    }

    fn record(&self, seen: &mut FxHashMap<u32, Latest>, session: u32, access: &Access, read: WriteId) {
        let write = self.trace.writes[read as usize];
        if write.session == super::trace::NONE || write.session == session {
            return;
        }
        let found =
            Seen { index: write.index, key: write.key, position: write.position, by: access.position };
        let [first, second] = seen.entry(write.session).or_default();
        match first {
            Some(latest) if latest.index >= found.index => {
                let is_other = found.key != latest.key;
                if is_other && second.is_none_or(|second| second.index < found.index) {
                    *second = Some(found);
                }
            }
            _ => {
                let replaced = first.replace(found);
                if replaced.is_some_and(|replaced| replaced.key != found.key) {
                    *second = replaced;
                }
            }
        }
    }
}
