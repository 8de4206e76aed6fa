//! When the container of a node is up: its health check has passed, and it listens if its image says that it does.
//!
//! The check has to pass at the first start, and after all faults have ended. A restart in between waits for it, but goes on
//! without it in the end: many checks need other services, which a fault may hold.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use history::NodeId;
use images::HealthCheck;
use machine::procfs::{self, Identity};
use parking_lot::Mutex;
use targets::{ContainerShell, Inside};
use tokio::task::JoinSet;

use super::RunCluster;
use super::network::NO_PORT;

/// The pause between two executions of a check that fails.
const CHECK_PAUSE: Duration = Duration::from_millis(250);
/// How long a container is waited for if it may never listen, or if its check may need a node that is down.
const PATIENCE: Duration = Duration::from_secs(10);
/// The part of `start_timeout` after which any restart goes on, so that it does not count as failed.
const LONGEST_WAIT: f64 = 0.9;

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
        let Some(inside) = self.inside(node).filter(|inside| !inside.container.is_adopted) else {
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

        let waited = start.began.elapsed();
        start.is_up = match is_healthy {
            true => listens || !start.should_listen || waited > PATIENCE,
            false => !start.is_first && waited > self.patience_with_check(node),
        };
        if start.is_up && start.is_first {
            start.should_listen = listens;
        }
        start.is_up
    }

    /// The nodes that start after it are down because they wait for it, so its check cannot need them.
    fn patience_with_check(&self, node: &NodeId) -> Duration {
        let role = self.role_of(node);
        let waits = |other: &NodeId| self.roles.needed_by(self.role_of(other)).contains(&role);
        let longest = self.part_of(node).start_timeout().mul_f64(LONGEST_WAIT);

        let may_lack_one = self.nodes.iter().any(|other| !self.processes.is_active(other) && !waits(other));
        if may_lack_one { PATIENCE.min(longest) } else { longest }
    }

    /// A sentence on a running node that has not passed its health check since its last start.
    pub(crate) fn failing_container(&self) -> Option<String> {
        let running = self.insides.keys().filter(|node| self.processes.is_running(node));
        let failures = Vec::from_iter(running.filter_map(|node| {
            let _starts_its_check = self.is_up(node);
            Some(format!("On {node}, {}.", self.failed_health_check(node)?))
        }));
        failures.into_iter().next()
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
