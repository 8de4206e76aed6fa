//! The *guests* of a node: other containers that mount a folder of its data directory.
//!
//! Their mounts would keep a disk from losing power, and would go on showing a folder that was deleted. So guests are paused
//! meanwhile, and get their mounts anew. One that keeps a file open there is restarted.

use std::sync::Arc;
use std::time::Duration;

use history::NodeId;
use tokio::time::{Instant, sleep};

use super::state::NodeState;
use super::{ProcessError, Processes, failed, unless_ended};
use crate::disk::Disk;
use crate::guardian::{ContainerMount, NodeSignal, SpawnCommand};

/// How long a guest may go on using a folder, so that a command that is reading it can finish.
const RELEASE_LIMIT: Duration = Duration::from_secs(2);
const RELEASE_PAUSE: Duration = Duration::from_millis(50);

/// What was done to a guest.
enum Absence {
    Paused(Vec<ContainerMount>),
    Killed,
}

impl SpawnCommand {
    fn borrowed_mounts(&self) -> impl Iterator<Item = &ContainerMount> {
        self.container.iter().flat_map(|container| &container.mounts).filter(|mount| mount.owner.is_some())
    }

    pub(super) fn is_of_guest(&self) -> bool {
        self.borrowed_mounts().next().is_some()
    }
}

impl Processes {
    /// Mounts the disks of the nodes whose guest a container is. It may start before them.
    pub(super) async fn provide_disks(&self, command: &SpawnCommand) -> Result<(), ProcessError> {
        let owners = Vec::from_iter(command.borrowed_mounts().filter_map(|mount| mount.owner.clone()));
        for owner in owners {
            if let Some(disk) = self.disk(&owner) {
                disk.provide(&self.guardian).await.map_err(|error| ProcessError::Disk(owner, error))?;
            }
        }
        Ok(())
    }

    /// The disk of a node, and those of the nodes whose guest it is.
    pub(super) fn disks_in_reach(&self, node: &NodeId, command: &SpawnCommand) -> Vec<Arc<Disk>> {
        let owners = command.borrowed_mounts().filter_map(|mount| mount.owner.as_ref());
        internal::lists::distinct(owners.chain([node]))
            .into_iter()
            .filter_map(|node| self.disk(node))
            .collect()
    }

    /// Does something to the data directory of a node while no other container has a folder of it.
    pub async fn without_guests<T>(
        &self,
        owner: &NodeId,
        work: impl Future<Output = Result<T, ProcessError>>,
    ) -> Result<T, ProcessError> {
        let guests = self.guests_of(owner);
        if guests.is_empty() {
            return work.await;
        }

        let _lock = self.guests.lock().await;
        let mut absent = Vec::new();
        for (guest, mounts) in guests {
            absent.extend(self.send_away(&guest, mounts).await?.map(|absence| (guest, absence)));
        }

        let result = work.await;
        for (guest, absence) in absent {
            Box::pin(self.bring_back(&guest, absence)).await?;
        }
        result
    }

    fn guests_of(&self, owner: &NodeId) -> Vec<(NodeId, Vec<ContainerMount>)> {
        let with_mounts = |(node, state): (&NodeId, &NodeState)| {
            let mounts = state.command.borrowed_mounts().filter(|mount| mount.owner.as_ref() == Some(owner));
            (node.clone(), Vec::from_iter(mounts.cloned()))
        };
        self.state.borrow().nodes.iter().map(with_mounts).filter(|(_, mounts)| !mounts.is_empty()).collect()
    }

    /// `None` if it is down, or a fault is ending it. That fault also starts it again.
    async fn send_away(
        &self,
        guest: &NodeId,
        mounts: Vec<ContainerMount>,
    ) -> Result<Option<Absence>, ProcessError> {
        let deadline = Instant::now() + RELEASE_LIMIT;
        loop {
            if unless_ended(self.signal(guest, NodeSignal::Stop).await)?.is_none() {
                return Ok(None);
            }
            if self.guardian.set_mounts(guest, &mounts, false).await.is_ok() {
                return Ok(Some(Absence::Paused(mounts)));
            }

            // Of several mounts some may be gone now, and it must not run without them.
            if mounts.len() > 1 || self.is_paused(guest) || Instant::now() > deadline {
                break;
            }
            unless_ended(self.signal(guest, NodeSignal::Continue).await)?;
            sleep(RELEASE_PAUSE).await;
        }

        let was_ending = self.is_exit_requested(guest)?;
        self.end(guest).await?;
        Ok((!was_ending).then_some(Absence::Killed))
    }

    async fn bring_back(&self, guest: &NodeId, absence: Absence) -> Result<(), ProcessError> {
        let Absence::Paused(mounts) = absence else { return self.spawn(guest).await.map(drop) };

        if let Err(error) = self.guardian.set_mounts(guest, &mounts, true).await
            && !self.is_exit_requested(guest)?
        {
            return Err(failed(guest, error));
        }
        if !self.is_paused(guest) {
            unless_ended(self.signal(guest, NodeSignal::Continue).await)?;
        }
        Ok(())
    }
}
