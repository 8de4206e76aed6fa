//! Shows triggers what happens on the links and disks, while one waits for an event.
//!
//! While none waits, a message costs one atomic read. An observer is called before the system goes on, so that it can hold
//! what it sees: bytes by a rule of their link, an operation of a disk by freezing that disk. Probes are not shown.

mod file_steps;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use history::NodeId;
use internal::crash::Call;
use parking_lot::Mutex;

pub use self::file_steps::{FileStep, FileSteps};
use crate::links::{FaultId, Link};

/// Something that the system, or shakedown, is doing.
#[derive(Debug, Clone, Copy)]
pub enum Observation<'a> {
    /// A link has received bytes.
    Bytes(Burst<'a>),
    /// A node waits for an fsync of a file with this name, or has created, renamed, removed or truncated one. That is a `step`
    /// unless it belongs to steady operation.
    File { node: &'a NodeId, call: Call, name: &'a Path, step: Option<&'a FileStep> },
    /// A request of an operator is sent to a node: about members, leadership, or anything else.
    Asked(&'a NodeId),
}

/// Bytes that a link has received at once from the source of a connection.
#[derive(Debug, Clone, Copy)]
pub struct Burst<'a> {
    pub link: &'a Link,
    /// The same number for both directions of a connection.
    pub connection: u64,
    pub bytes: usize,
    pub at: Instant,
    /// Whether they are the first ones in this direction.
    pub is_first: bool,
}

/// Sees everything. It must be fast, because the system waits.
pub type Observer = dyn Fn(&Observation<'_>) + Send + Sync;

/// The observers of a cluster.
#[derive(Default, derive_more::Debug)]
pub struct Tap {
    /// It outlasts the observers.
    pub file_steps: Mutex<FileSteps>,
    is_open: AtomicBool,
    #[debug(skip)]
    observers: Mutex<Vec<(FaultId, Arc<Observer>)>>,
}

impl Tap {
    pub fn open(&self, id: FaultId, observer: Arc<Observer>) {
        let mut observers = self.observers.lock();
        observers.push((id, observer));
        self.is_open.store(true, Ordering::Relaxed);
    }

    pub fn close(&self, id: FaultId) {
        let mut observers = self.observers.lock();
        observers.retain(|(other, _)| *other != id);
        self.is_open.store(!observers.is_empty(), Ordering::Relaxed);
    }

    pub(crate) fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Relaxed)
    }

    /// Calls the observers, if there are any.
    pub fn show<'a>(&self, sight: impl FnOnce() -> Observation<'a>) {
        if !self.is_open() {
            return;
        }
        // An observer changes links and disks, so no lock is held meanwhile.
        let (sight, observers) = (sight(), self.observers.lock().clone());
        observers.iter().for_each(|(_, observer)| observer(&sight));
    }
}

/// One direction of one connection, as observers see it.
#[derive(Debug, Clone)]
pub(crate) struct Tapped {
    pub(crate) tap: Arc<Tap>,
    pub(crate) link: Link,
    pub(crate) connection: u64,
    pub(crate) has_received: bool,
}

impl Tapped {
    /// Shows received bytes.
    pub(crate) fn received(&mut self, bytes: usize) {
        let is_first = !std::mem::replace(&mut self.has_received, true);
        self.show(bytes, is_first);
    }

    pub(crate) fn show(&self, bytes: usize, is_first: bool) {
        let (link, connection) = (&self.link, self.connection);
        self.tap.show(|| Observation::Bytes(Burst { link, connection, bytes, at: Instant::now(), is_first }));
    }
}
