//! The writes by which scenarios find a leader that is not reported, and lengthen the log of a system.
//!
//! They change only the key of the harness, bypass the links, and are not in the history.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use history::NodeId;
use nemesis::LeaderSource;
use parking_lot::Mutex;
use targets::Clients;
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore};
use workloads::Request;

use super::RunCluster;
use super::node_client::NodeClient;

/// The most clients of one node. Each may be a process.
const MOST_CLIENTS: usize = 4;

#[derive(Default)]
pub(super) struct Writers {
    pools: Mutex<BTreeMap<NodeId, Arc<Pool>>>,
    /// Whether several nodes have accepted writes at the same time.
    are_several: AtomicBool,
    /// A system may skip a write that changes nothing.
    last_value: AtomicI64,
}

struct Pool {
    /// Shared, because a client program can take seconds to start.
    clients: OnceCell<Arc<dyn Clients>>,
    idle: Mutex<Vec<NodeClient>>,
    permits: Arc<Semaphore>,
}

/// A client that was taken from its pool.
struct Writer {
    client: NodeClient,
    pool: Arc<Pool>,
    permit: OwnedSemaphorePermit,
}

impl Writer {
    /// It goes on without the caller, because a client cannot be used again after a cancelled request.
    async fn write(self, request: Request) -> bool {
        let Self { mut client, pool, permit } = self;
        let task = tokio::spawn(async move {
            let is_ok = client.invoke(&request).await.is_ok();
            pool.idle.lock().push(client);
            drop(permit);
            is_ok
        });
        task.await.unwrap_or(false)
    }
}

impl RunCluster {
    /// Whether the role that serves clients has turned out to have no leader that scenarios can know.
    pub(crate) fn has_no_only_writer(&self) -> bool {
        self.own_write().is_none() || self.writers.are_several.load(Ordering::Relaxed)
    }

    pub(super) fn source_of_leader(&self, role: &str) -> LeaderSource {
        match self.roles.named(role) {
            Some(role) if self.reports_of(role).leader => LeaderSource::Reported,
            Some(role) if role.serves_clients && !self.has_no_only_writer() => LeaderSource::Writes,
            _ => LeaderSource::Unknown,
        }
    }

    pub(super) fn own_write(&self) -> Option<&Request> {
        self.own_requests.get(1).filter(|request| !request.is_read())
    }

    pub(super) async fn write_unlinked(&self, node: &NodeId) -> bool {
        let Some(request) = self.next_write() else { return false };
        self.perform_unlinked(node, request).await
    }

    pub(super) async fn write_through_any(&self) -> bool {
        for node in self.serving.iter().filter(|node| self.processes.is_active(node)) {
            if self.write_unlinked(node).await {
                return true;
            }
        }
        false
    }

    /// Whether a request succeeds that changes no data of the workload.
    pub(super) async fn perform_unlinked(&self, node: &NodeId, request: Request) -> bool {
        let Some(writer) = self.writer(node).await else { return false };
        writer.write(request).await
    }

    pub(super) async fn refuse_writes_beside(&self, leader: &NodeId) -> bool {
        // A client program may need longer to start than a node gets for its response.
        let others = self.role_of(leader).nodes.iter().filter(|node| *node != leader);
        let writers = join_all(others.map(|node| self.writer(node))).await;

        let writes = writers.into_iter().filter_map(|writer| Some(writer?.write(self.next_write()?)));
        let accepted = FuturesUnordered::from_iter(writes).any(std::future::ready);
        let is_accepted = tokio::time::timeout(self.target.request_timeout(), accepted).await == Ok(true);

        self.writers.are_several.fetch_or(is_accepted, Ordering::Relaxed);
        !is_accepted
    }

    fn next_write(&self) -> Option<Request> {
        Some(match self.own_write()? {
            Request::Write { key, .. } => {
                let value = self.writers.last_value.fetch_add(1, Ordering::Relaxed) + 1;
                Request::Write { key: key.clone(), value }
            }
            other => self.renewed(other).unwrap_or_else(|| other.clone()),
        })
    }

    async fn writer(&self, node: &NodeId) -> Option<Writer> {
        let empty = || {
            Arc::new(Pool {
                clients: OnceCell::new(),
                idle: Mutex::default(),
                permits: Semaphore::new(MOST_CLIENTS).into(),
            })
        };
        let pool = self.writers.pools.lock().entry(node.clone()).or_insert_with(empty).clone();
        let permit = pool.permits.clone().acquire_owned().await.ok()?;

        let prepare = || self.prepared_clients(&self.target, node, &self.direct);
        let clients = pool.clients.get_or_try_init(prepare).await.ok()?.clone();

        let idle = pool.idle.lock().pop();
        let client =
            idle.unwrap_or_else(|| self.client_among(clients, &self.target, node, self.direct[node]));
        Some(Writer { client, pool, permit })
    }
}
