//! Whether the server of a node reads the node's clocks. Its supervisor does not count.
//!
//! Each executed program reports its readings in a page of its own, and `/proc/PID/maps` shows which.

use history::NodeId;

use super::page::{Area, ReportPage};
use crate::process::Processes;

impl Processes {
    /// Whether the server has read a clock during the load, so that a change of it can have an effect.
    pub fn server_uses_clock(&self, node: &NodeId, area: Area) -> bool {
        self.clock(node).is_some_and(|clock| !clock.lacks_reader(area)) || self.server_has_read(node, area)
    }

    /// Whether the server has read a clock since its last change.
    pub fn server_has_read(&self, node: &NodeId, area: Area) -> bool {
        // Finding the server takes much longer than the first test.
        let Some(clock) = self.clock(node).filter(|clock| clock.is_seen(area)) else { return false };
        let has_read = self.server_pages(node).into_iter().any(|page| clock.is_seen_in(page, area));
        if has_read {
            clock.found_reader(area);
        }
        has_read
    }

    /// The pages of the server; all pages if it cannot be told from the other processes.
    pub fn server_pages(&self, node: &NodeId) -> Vec<ReportPage> {
        let Some((clock, servers)) = self.clock(node).zip(self.servers(node)) else {
            return ReportPage::of_programs().collect();
        };
        let mapped =
            Vec::from_iter(servers.iter().filter_map(|server| ReportPage::of(server.pid, &clock.path)));
        ReportPage::of_programs().filter(|page| mapped.contains(page)).collect()
    }
}
