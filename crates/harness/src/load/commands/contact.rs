//! Whether commands use the nodes. Links and disks only have counters, so executions that overlap share what either has done.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{bail, ensure};
use history::NodeId;
use machine::FaultPeriod;
use machine::links::{Contacts, Endpoint};
use tokio::time::{Instant, sleep};
use workloads::commands::end::NoContact;

use super::choice::Command;
use super::{CommandLoad, POLL_PERIOD};
use crate::load::stop::Reason;

/// How long after the end of a command a proxy may count its connection. The kernel accepts that without the proxy.
const CONTACT_DELAY: Duration = Duration::from_secs(1);

/// Whether the commands of the load use the nodes at all.
#[derive(Default)]
pub(super) struct FirstContact {
    /// Those of clients before the first command of the load. shakedown sends no request from then until the first fault.
    before: Contacts,
    /// The drivers that have ended without it.
    silent: BTreeSet<String>,
}

impl CommandLoad {
    /// Those of the commands inside a node, with its writes, or else of those beside the nodes.
    pub(super) fn contacts(&self, inside: Option<&NodeId>) -> Contacts {
        let mut contacts = self.cluster.links.contacts_of(&inside.map_or(Endpoint::Clients, Endpoint::from));
        let disk = inside.and_then(|node| self.cluster.processes.disk_usage(node));
        contacts.made += disk.map_or(0, |disk| disk.writes());
        contacts
    }

    /// `None` if a command beside the nodes has reached one since `before`.
    pub(super) async fn lack_of_contact(&self, before: Contacts) -> Option<NoContact> {
        // During a fault the proxy may have refused the connection, and the next traffic would be that of the heal.
        let is_disturbed = || matches!(self.sink.activity().period(), FaultPeriod::Active { .. });
        let deadline =
            Instant::now() + if self.cluster.links.are_switched() { Duration::ZERO } else { CONTACT_DELAY };
        while self.contacts(None) == before && Instant::now() < deadline && !is_disturbed() {
            sleep(POLL_PERIOD).await;
        }

        match self.contacts(None) {
            now if now.made > before.made => None,
            now if now.tried > before.tried => Some(NoContact::Refused),
            _ => Some(NoContact::Untried),
        }
    }

    /// Behind a proxy, the heartbeats of shakedown's own client programs would look like the traffic of a command.
    pub(crate) fn silence_own_clients(&self) {
        if !self.cluster.links.are_switched() {
            self.cluster.clients.end_sessions();
        }
    }

    pub(super) fn watch_contact(&self) {
        self.silence_own_clients();
        self.first_contact.lock().before = self.contacts(None);
    }

    fn has_contact(&self) -> bool {
        !self.commands.are_clients() || self.contacts(None).made > self.first_contact.lock().before.made
    }

    /// Fails when every driver has ended once, and no node was reached.
    pub(super) async fn demand_contact(&self, ended: &Command) -> anyhow::Result<()> {
        if !ended.is_load() || self.has_contact() || self.stop.is_load_over() {
            return Ok(());
        }

        self.first_contact.lock().silent.insert(ended.name.clone());
        if self
            .suite()
            .choice
            .drivers
            .iter()
            .any(|driver| !self.first_contact.lock().silent.contains(&driver.name))
        {
            return Ok(());
        }

        sleep(CONTACT_DELAY).await;
        ensure!(
            self.has_contact(),
            "`{}` ended without connecting to any node. {}. A test runner may also have skipped its tests, or used a \
             cache (`go test` needs `-count=1`)",
            ended.name,
            self.suite().launch.advice()
        );
        Ok(())
    }

    /// Waits until a command has reached a node: until then, faults would test nothing.
    pub(crate) async fn first_contact(&self) -> anyhow::Result<()> {
        let limit = self.commands.timeout();
        let deadline = Instant::now() + limit;

        while !self.has_contact() && !self.stop.is_early() {
            if Instant::now() > deadline {
                self.stop.request(Reason::Broken);
                bail!("no command connected to a node within {limit:?}. {}", self.suite().launch.advice());
            }
            sleep(POLL_PERIOD).await;
        }
        Ok(())
    }
}
