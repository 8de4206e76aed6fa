//! The accesses of every session, in order: the writes that its reads returned, and its own writes.

use history::{History, NameId, Nanos, Operations, Outcome, Process, ValueId};
use rustc_hash::FxHashMap;

use crate::CheckError;
use crate::linearizable::completion;
use crate::linearizable::object::{Object, function, malformed_input, malformed_output, unknown_function};
use crate::linearizable::objects::versioned::VersionedObject;
use crate::model::{VersionedOp, VersionedRet};

/// The index of a write in [`Trace::writes`].
pub(super) type WriteId = u32;

/// No operation.
pub(super) const NONE: u32 = u32::MAX;

const NEVER: Nanos = Nanos(u64::MAX);

/// A value of a key: that of a write, or the initial one.
#[derive(Debug, Clone, Copy)]
pub(super) struct Write {
    pub key: u32,
    /// The value, or its version in versioned histories.
    pub name: u64,
    /// Its position in the history; [`NONE`] for the initial value, and for a version without a known write.
    pub position: u32,
    /// The session of the write, and its index there.
    pub session: u32,
    pub index: u32,
    pub call: Nanos,
    /// The time at which it was first known: acknowledged, or read.
    pub known: Nanos,
    /// The operation that shows it.
    pub known_by: u32,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Access {
    pub position: u32,
    pub key: u32,
    pub read: Option<WriteId>,
    pub write: Option<WriteId>,
    pub is_acknowledged: bool,
}

#[derive(Debug, Default)]
pub(super) struct Trace {
    /// Whether writes are identified by versions.
    pub is_versioned: bool,
    pub sessions: Vec<Vec<Access>>,
    pub writes: Vec<Write>,
    /// The name and the initial value of every key.
    pub keys: Vec<(NameId, WriteId)>,
    /// The number of reads whose value has no unique write.
    pub unattributed: usize,
}

impl Trace {
    /// Reads a history whose results are known to contain versions, or not.
    pub(super) fn read(history: &History, is_versioned: bool) -> Result<Self, CheckError> {
        let operations = &history.operations;
        let trace = Self { is_versioned, ..Self::default() };
        let (keys, names, processes) = Default::default();
        let mut reader = Reader { operations, trace, keys, names, processes };
        let names = |at| completion(operations, at).and_then(|_| access_names(operations, at, is_versioned));
        let accesses = (0..operations.len()).map(names).collect::<Result<Vec<_>, _>>()?;
        accesses.iter().enumerate().for_each(|(at, access_names)| reader.note_write(at, access_names));
        accesses.iter().enumerate().for_each(|(at, access_names)| reader.note_access(at, access_names));
        Ok(reader.trace)
    }

    pub(super) fn bytes(&self) -> u64 {
        let accesses: usize = self.sessions.iter().map(Vec::capacity).sum();
        let of_keys = self.keys.capacity() * size_of::<(NameId, WriteId)>();
        let of_sessions = self.sessions.capacity() * size_of::<Vec<Access>>();
        let of_writes = self.writes.capacity() * size_of::<Write>();
        (accesses * size_of::<Access>() + of_writes + of_keys + of_sessions) as u64
    }

    /// Whether one value of a key is known to be older than another.
    pub(super) fn is_older(&self, one: WriteId, other: WriteId) -> bool {
        let (older, newer) = (&self.writes[one as usize], &self.writes[other as usize]);
        if self.is_versioned {
            return older.name < newer.name;
        }
        let initial = self.keys[older.key as usize].1;
        let same_session =
            older.session == newer.session && older.session != NONE && older.index < newer.index;
        one != other && other != initial && (one == initial || older.known < newer.call || same_session)
    }
}

/// The names that an operation read and wrote, before reads are related to writes.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct AccessNames {
    /// The value or version that was read.
    pub read: Option<u64>,
    /// The value or version that was written.
    pub write: Option<u64>,
}

struct Reader<'a> {
    operations: &'a Operations,
    trace: Trace,
    keys: FxHashMap<NameId, u32>,
    /// `None` for several writes of the same value.
    names: FxHashMap<(u32, u64), Option<WriteId>>,
    /// The session of a process, and the end of its last operation if the outcome is known.
    processes: FxHashMap<Process, (u32, Option<Nanos>)>,
}

impl Reader<'_> {
    /// The number of a key. A new key gets its initial value.
    fn key(&mut self, name: NameId) -> u32 {
        if let Some(key) = self.keys.get(&name) {
            return *key;
        }
        let key = self.trace.keys.len() as u32;
        self.keys.insert(name, key);
        let initial = self.write(key, 0);
        self.trace.writes[initial as usize].known = Nanos(0);
        self.trace.keys.push((name, initial));
        key
    }

    /// Adds a write without an operation.
    fn write(&mut self, key: u32, name: u64) -> WriteId {
        let write = self.trace.writes.len() as WriteId;
        let ([position, session, index, known_by], call) = ([NONE; 4], Nanos(0));
        self.trace.writes.push(Write { key, name, position, session, index, call, known: NEVER, known_by });
        self.names.insert((key, name), Some(write));
        write
    }

    fn note_write(&mut self, at: usize, access_names: &AccessNames) {
        let key = self.key(self.operations.key(at));
        let Some(name) = access_names.write else { return };
        if let Some(found) = self.names.get_mut(&(key, name)) {
            *found = None;
            return;
        }
        let call = self.operations.call(at);
        let write = self.write(key, name);
        let write = &mut self.trace.writes[write as usize];
        (write.position, write.call) = (at as u32, call);
        write.learn(self.operations, at);
    }

    fn note_access(&mut self, at: usize, access_names: &AccessNames) {
        if self.operations.outcome(at) == Outcome::Fail {
            return;
        }
        let key = self.key(self.operations.key(at));
        let read = access_names.read.and_then(|name| self.source(at, key, name));
        let write = access_names.write.and_then(|name| self.names[&(key, name)]);
        let session = self.session(at);
        let accesses = &mut self.trace.sessions[session as usize];
        if let Some(write) = write {
            let write = &mut self.trace.writes[write as usize];
            (write.session, write.index) = (session, accesses.len() as u32);
        }
        let is_acknowledged = self.operations.outcome(at) == Outcome::Ok;
        accesses.push(Access { position: at as u32, key, read, write, is_acknowledged });
    }

    /// The write whose value was read.
    fn source(&mut self, at: usize, key: u32, name: u64) -> Option<WriteId> {
        let end = self.operations.ret(at)?;
        let found = match self.names.get(&(key, name)) {
            None if self.trace.is_versioned => Some(self.write(key, name)),
            None => None,
            Some(found) => *found,
        };
        let is_versioned = self.trace.is_versioned;
        let found = found.filter(|write| is_versioned || self.trace.writes[*write as usize].call <= end);
        match found {
            Some(write) => self.trace.writes[write as usize].learn(self.operations, at),
            None => self.trace.unattributed += 1,
        }
        found
    }

    /// The session of an operation. An operation after one of unknown outcome, or one that overlaps the
    /// previous one, begins a new session, because they have no order.
    fn session(&mut self, at: usize) -> u32 {
        let (process, call) = (self.operations.process(at), self.operations.call(at));
        let end = self.operations.ret(at).filter(|_| self.operations.outcome(at) != Outcome::Info);
        let session = match self.processes.get(&process) {
            Some((session, Some(before))) if *before <= call => *session,
            _ => {
                self.trace.sessions.push(Vec::new());
                self.trace.sessions.len() as u32 - 1
            }
        };
        self.processes.insert(process, (session, end));
        session
    }
}

impl Write {
    /// Updates the time at which the write was known: an `ok` operation shows it when it completes.
    fn learn(&mut self, operations: &Operations, at: usize) {
        let end = operations.ret(at).filter(|_| operations.outcome(at) == Outcome::Ok);
        if let Some(end) = end.filter(|end| *end < self.known) {
            (self.known, self.known_by) = (end, at as u32);
        }
    }
}

/// Whether results contain versions, according to the header, or else to the first acknowledged write or read.
pub(super) fn is_versioned(history: &History) -> bool {
    let operations = &history.operations;
    match history.header.as_ref().map(|header| header.workload.as_str()) {
        Some("versioned-register") => return true,
        Some("register" | "cas-register" | "kv") => return false,
        _ => {}
    }
    let of = |function: &'static str| {
        let function = operations.names().find(function);
        let is_meant = move |at: &usize| Some(operations.function(*at)) == function;
        (0..operations.len()).filter(is_meant).filter(|at| operations.outcome(*at) == Outcome::Ok)
    };
    let values = operations.values();
    if let Some(write) = of("write").next() {
        return values.integer(operations.output(write)).is_some();
    }
    let mut reads = of("read").peekable();
    let has_version =
        |read| matches!(values.list(read), Some([_, version]) if values.integer(*version) >= Some(0));
    reads.peek().is_some() && reads.all(|at| has_version(operations.output(at)))
}

/// The names that an operation read and wrote, according to its result. The absent value and the first version
/// are 0.
pub(crate) fn access_names(
    operations: &Operations,
    at: usize,
    is_versioned: bool,
) -> Result<AccessNames, CheckError> {
    if is_versioned {
        return versioned_access(operations, at);
    }
    let (values, input, output) = (operations.values(), operations.input(at), operations.output(at));
    let outcome = operations.outcome(at);
    let name = |value: ValueId| Some(u64::from(value.0));
    let (read, write) = match function(operations, at) {
        "read" | "get" => (name(output), None),
        "write" | "put" if input.is_absent() => {
            return Err(malformed_input(operations, at, "a value other than null"));
        }
        "write" | "put" => (None, name(input)),
        "delete" => (None, name(ValueId::ABSENT)),
        "cas" => match (values.list(input), values.bool(output)) {
            (Some(&[_, new]), _) if outcome == Outcome::Info => (None, name(new)),
            (Some(&[expected, new]), Some(true)) => (name(expected), name(new)),
            (Some(&[_, _]), None) if outcome == Outcome::Ok => {
                return Err(malformed_output(operations, at, "true (it matched) or false"));
            }
            (Some(&[_, _]), _) => (None, None),
            _ => return Err(malformed_input(operations, at, "a pair [expected, new]")),
        },
        _ => return Err(unknown_function(operations, at, "register", FUNCTIONS)),
    };
    let is_known = outcome == Outcome::Ok;
    let has_effect = outcome != Outcome::Fail;
    Ok(AccessNames { read: read.filter(|_| is_known), write: write.filter(|_| has_effect) })
}

fn versioned_access(operations: &Operations, at: usize) -> Result<AccessNames, CheckError> {
    Ok(match VersionedObject(operations).translate(operations, at)? {
        (VersionedOp::Cas { expected, .. }, Some(VersionedRet::Written(version))) => {
            AccessNames { read: Some(expected), write: Some(version) }
        }
        (_, Some(VersionedRet::Written(version))) => AccessNames { read: None, write: Some(version) },
        (_, Some(VersionedRet::Read(_, version))) => AccessNames { read: Some(version), write: None },
        (_, Some(VersionedRet::Mismatched) | None) => AccessNames::default(),
    })
}

const FUNCTIONS: &str = "`read` (or `get`), `write` (or `put`), `cas` and `delete`";
