//! The simulated disks of the nodes, and what is done to one while its node has no process.

use std::io;
use std::sync::Arc;

use history::NodeId;

use super::{ProcessError, Processes};
use crate::disk::{Disk, Inodes, Loss, Pace, cut_with_sync};

impl Processes {
    /// Puts the data of a node on a disk, which is mounted when the node starts.
    pub fn set_disk(&self, node: &NodeId, disk: Disk) {
        self.modify(node, |state| state.disk = Some(Arc::new(disk)));
    }

    pub fn disk(&self, node: &NodeId) -> Option<Arc<Disk>> {
        self.state.borrow().nodes.get(node).and_then(|state| state.disk.clone())
    }

    /// Lets the tap see the file operations of all simulated disks from now on.
    pub fn show_files_to(&self, tap: &Arc<crate::tap::Tap>) {
        for node in self.nodes() {
            self.disk(&node).inspect(|disk| disk.failures.show_to(tap, &node));
        }
    }

    /// Fails the power of a disk whose node has no process. A seed decides which unsaved data survives;
    /// without one, none does.
    ///
    /// # Errors
    /// When there is no disk, or it is in use, or cannot be mounted again.
    pub async fn cut_power(&self, node: &NodeId, seed: Option<u64>) -> Result<Loss, ProcessError> {
        let (loss, sync) = self.offline(node, move |inodes| cut_with_sync(inodes, seed)).await?;
        if let Some(disk) = self.disk(node).filter(|_| sync.is_some()) {
            disk.set_undone_sync(sync);
        }
        Ok(loss)
    }

    /// Changes the data on the disk of a node that has no process, below the simulated disk; see `Disk::offline`.
    pub async fn offline<T: Send + 'static>(
        &self,
        node: &NodeId,
        change: impl FnOnce(&Inodes) -> io::Result<T> + Send + 'static,
    ) -> Result<T, ProcessError> {
        let disk = self.disk(node).ok_or_else(|| ProcessError::Unknown(node.clone()))?;
        let work = async {
            let changed = disk.offline(&self.guardian, change).await;
            // The power returns before the node: a guest, or a probe of another fault, may write to the disk meanwhile.
            self.set_pace(node, Pace::Usual);
            changed.map_err(|error| ProcessError::Disk(node.clone(), error))
        };
        self.without_guests(node, Box::pin(work)).await
    }

    pub(super) fn set_pace(&self, node: &NodeId, pace: Pace) {
        if let Some(disk) = self.disk(node) {
            disk.failures.set_pace(pace);
        }
    }
}
