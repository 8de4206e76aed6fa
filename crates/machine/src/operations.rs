//! The open operations of clients while a trigger waits for an acknowledgement.
//!
//! A link does not know the protocol, so it cannot tell the answer to a write from another one. The workers say when
//! their operations begin and end, and at which node. A request belongs to the operation that began last before it at that node, and
//! waits for no other answer. That is right nearly always, and a mistake does no harm: in the end only those writes count that the
//! clients saw succeed.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use history::{NodeId, Process};
use parking_lot::Mutex;
use tokio::sync::{OwnedRwLockWriteGuard, RwLock, RwLockReadGuard};

/// The operations that clients are performing. Clones share them. While no trigger waits, nothing is stored.
#[derive(Debug, Clone, Default)]
pub struct OpenOperations(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// The number of triggers that wait.
    watchers: AtomicUsize,
    open: Mutex<Vec<Arc<Operation>>>,
    /// Workers share it, and a scenario that pauses them has it alone.
    gate: Arc<RwLock<()>>,
}

/// Workers begin no operation until this is dropped.
pub type PausedClients = OwnedRwLockWriteGuard<()>;

#[derive(Debug)]
pub struct Operation {
    pub process: Process,
    /// The node that the client prefers.
    home: NodeId,
    /// Whether it may change something.
    pub writes: bool,
    pub begin: Instant,
    /// Whether a request of it was not answered yet.
    is_waiting: AtomicBool,
    /// Whether it succeeded, once it has ended.
    succeeded: OnceLock<bool>,
}

impl Operation {
    /// A request of it was sent, or answered.
    pub fn wait(&self, waits: bool) {
        self.is_waiting.store(waits, Ordering::Relaxed);
    }

    pub fn has_succeeded(&self) -> bool {
        self.succeeded.get() == Some(&true)
    }

    pub fn has_ended(&self) -> bool {
        self.succeeded.get().is_some()
    }
}

/// An operation that a client performs, until this is dropped.
#[derive(Debug)]
#[must_use = "the operation ends when this is dropped"]
pub struct OpenOperation(Option<(OpenOperations, Arc<Operation>)>);

impl OpenOperations {
    /// A process begins an operation at a node. `writes` is false if it only reads.
    pub fn begin(&self, process: Process, home: &NodeId, writes: bool) -> OpenOperation {
        if self.0.watchers.load(Ordering::Relaxed) == 0 {
            return OpenOperation(None);
        }
        let operation = Arc::new(Operation {
            process,
            home: home.clone(),
            writes,
            begin: Instant::now(),
            is_waiting: AtomicBool::new(false),
            succeeded: OnceLock::new(),
        });
        self.0.open.lock().push(Arc::clone(&operation));
        OpenOperation(Some((self.clone(), operation)))
    }

    /// Waits while a scenario has paused the clients. A worker keeps the result until its operation has ended.
    pub async fn turn(&self) -> RwLockReadGuard<'_, ()> {
        self.0.gate.read().await
    }

    /// Keeps workers from beginning operations, and waits until their open ones have ended.
    pub async fn pause(&self) -> PausedClients {
        Arc::clone(&self.0.gate).write_owned().await
    }

    pub fn are_paused(&self) -> bool {
        self.0.gate.try_read().is_err()
    }

    /// Operations that begin from now on are stored, until as many calls of [`Self::unwatch`].
    pub fn watch(&self) {
        self.0.watchers.fetch_add(1, Ordering::Relaxed);
    }

    pub fn unwatch(&self) {
        self.0.watchers.fetch_sub(1, Ordering::Relaxed);
    }

    /// The open operation that a request to this node probably belongs to. A client may have left its home for the leader.
    pub fn of_request(&self, node: &NodeId, request: Instant) -> Option<Arc<Operation>> {
        let open = self.0.open.lock();
        let sends = |operation: &&Arc<Operation>| {
            operation.begin <= request && !operation.is_waiting.load(Ordering::Relaxed)
        };
        let senders = open.iter().filter(sends);
        senders.max_by_key(|operation| (operation.home == *node, operation.begin)).cloned()
    }

    /// The writes that are open.
    pub fn writes(&self) -> Vec<Arc<Operation>> {
        self.0.open.lock().iter().filter(|operation| operation.writes).cloned().collect()
    }
}

impl OpenOperation {
    pub fn end(self, succeeded: bool) {
        if let Some((_, operation)) = &self.0 {
            operation.succeeded.get_or_init(|| succeeded);
        }
    }
}

impl Drop for OpenOperation {
    fn drop(&mut self) {
        if let Some((all, operation)) = self.0.take() {
            operation.succeeded.get_or_init(|| false);
            all.0.open.lock().retain(|other| !Arc::ptr_eq(other, &operation));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_belongs_to_the_operation_that_began_last_at_its_node() {
        let (all, one, two) = (OpenOperations::default(), NodeId::numbered(1), NodeId::numbered(2));
        let before = all.begin(Process(9), &one, true);
        assert!(all.writes().is_empty(), "no trigger waits");
        all.watch();
        let read = all.begin(Process(1), &one, false);
        let first = Instant::now();
        let write = all.begin(Process(2), &one, true);
        let elsewhere = all.begin(Process(3), &two, true);
        let process = |node, request| all.of_request(node, request).map(|operation| operation.process);
        assert_eq!(process(&one, first), Some(Process(1)));
        assert_eq!(process(&one, Instant::now()), Some(Process(2)));
        assert_eq!(process(&two, Instant::now()), Some(Process(3)));
        let open = all.writes();
        open[0].wait(true);
        assert_eq!(process(&one, Instant::now()), Some(Process(1)), "the other one waits for an answer");
        write.end(true);
        assert_eq!(all.writes().len(), 1);
        assert!(open[0].has_succeeded() && open[0].process == Process(2));
        drop((before, read, elsewhere));
        assert_eq!(process(&one, Instant::now()), None);
    }
}
