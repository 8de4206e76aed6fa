//! Whether the nodes have replaced any file during the load. Snapshots and compactions do, and many bugs of recovery
//! need one.
//!
//! Simulated disks see every rename and removal. Elsewhere the times of directories tell, which a new file changes
//! too. So the remark may be missing there, but it is never wrong.

use std::path::Path;
use std::time::SystemTime;

use history::{Caveat, NodeId};
use nemesis::Kind;
use walkdir::WalkDir;

use super::storage::Storage;
use crate::cluster::RunCluster;
use crate::files;
use crate::plan::Plan;

/// Whether the run tests recovery with its own load, and is long enough for maintenance.
pub(super) fn is_expected(plan: &Plan) -> bool {
    plan.commands.is_none()
        && plan.lasts_for_maintenance()
        && plan.has_faults(|kind| matches!(kind, Kind::Kill | Kind::Power))
}

pub(super) fn missing(cluster: &RunCluster, since: SystemTime) -> Option<Caveat> {
    let may_have_replaced = |node: &NodeId| match cluster.processes.disk_usage(node) {
        Some(usage) => usage.has_dropped_name(),
        None => has_changed_names(&cluster.launches[node].data, since),
    };
    if cluster.nodes.iter().any(may_have_replaced) {
        return None;
    }

    let detail = "No node renamed or removed a file in {data} while it served the load, so recovery from a snapshot or \
                  a compacted log was probably not tested. Lower the server's thresholds, or add an `operation:NAME` fault.";
    let keeps_data = Storage::of(cluster, &cluster.nodes, since).why_unused().is_none();
    keeps_data.then(|| Caveat::gap(detail))
}

fn has_changed_names(directory: &Path, since: SystemTime) -> bool {
    let entries = WalkDir::new(directory).into_iter().flatten();
    let mut folders = entries.filter(|entry| entry.depth() == 0 || entry.file_type().is_dir());
    folders.any(|folder| files::modified(folder.path()).is_some_and(|time| time > since))
}
