//! When the container of a node is up: its health check has passed, and it listens if its image says that it does.
//!
//! Only the first start has to pass the check, as in Compose. After a restart the node gets some time for it, but may rightly
//! fail it for longer: many checks need other services, which a fault may hold.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use history::NodeId;
use images::HealthCheck;
use nemesis::procfs::{self, Identity};
use parking_lot::Mutex;
use targets::{ContainerShell, Inside};
use tokio::task::JoinSet;

use super::RunCluster;
use super::network::NO_PORT;

/// The pause between two executions of a check that fails.
const CHECK_PAUSE: Duration = Duration::from_millis(250);
/// How long a container is waited for if it does not have to be healthy, or to listen.
const PATIENCE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Health(Mutex<BTreeMap<NodeId, Start>>);

/// The latest start of a node.
struct Start {
    process: Identity,
    began: Instant,
    is_first: bool,
    is_up: bool,
    /// Whether its image has ports, unless its first start has shown otherwise.
    should_listen: bool,
    /// The result of the last check.
    checked: Arc<Mutex<Result<(), String>>>,
    _checks: JoinSet<()>,
}

impl RunCluster {
    /// Whether a node that runs is up as its image defines that. This holds for every plain program.
    pub(super) fn is_up(&self, node: &NodeId) -> bool {
        let Some(inside) = self.insides.get(node).filter(|inside| !inside.container.is_adopted) else {
            return true;
        };
        let Some(process) = self.processes.identity(node) else { return false };

        let mut starts = self.health.0.lock();
        let earlier = starts.get(node);
        if earlier.is_none_or(|start| start.process != process) {
            let start = Start::new(process, inside, earlier);
            starts.insert(node.clone(), start);
        }
        let start = starts.get_mut(node).expect("invariant: it was just inserted");
        if start.is_up {
            return true;
        }

        // The entrypoints of databases first start a server for themselves, which passes the check too.
        let addresses = procfs::listening_addresses(&self.processes.tree(node));
        let listens = addresses.iter().any(|address| !address.ip().to_canonical().is_loopback());
        let is_healthy = start.checked.lock().is_ok();

        let is_late = start.began.elapsed() > PATIENCE;
        start.is_up =
            is_healthy && (listens || !start.should_listen) || is_late && (is_healthy || !start.is_first);
        if start.is_up && start.is_first {
            start.should_listen = listens;
        }
        start.is_up
    }

    /// What the health check of a node has said, if it fails.
    pub(super) fn failed_health_check(&self, node: &NodeId) -> Option<String> {
        let reason = self.health.0.lock().get(node)?.checked.lock().clone().err()?;
        Some(format!("its health check fails ({reason})"))
    }
}

impl Start {
    fn new(process: Identity, inside: &Inside, earlier: Option<&Self>) -> Self {
        let container = &inside.container;
        let checked = Arc::new(Mutex::new(Ok(())));
        let mut checks = JoinSet::new();
        if let Some(check) = container.health_check.clone() {
            *checked.lock() = Err("it has not ended yet".to_owned());
            checks.spawn(check_until_passed(inside.shell.clone(), check, checked.clone()));
        }

        // The `port` of a role is waited for in any case.
        let has_ports = !container.image.config.exposed_ports.is_empty() && inside.address.port() == NO_PORT;
        Self {
            process,
            began: Instant::now(),
            is_first: earlier.is_none(),
            is_up: false,
            should_listen: earlier.map_or(has_ports, |earlier| earlier.should_listen),
            checked,
            _checks: checks,
        }
    }
}

async fn check_until_passed(
    shell: Arc<dyn ContainerShell>,
    check: HealthCheck,
    checked: Arc<Mutex<Result<(), String>>>,
) {
    while let Err(error) = shell.run(&check.command, check.timeout).await {
        *checked.lock() = Err(error.to_string());
        tokio::time::sleep(CHECK_PAUSE).await;
    }
    *checked.lock() = Ok(());
}
