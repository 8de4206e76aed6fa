//! `GET /metrics`: counters and gauges in the text format of Prometheus.

use std::fmt::{Display, Write};

use super::driver::Driver;
use super::reports::name_of;
use super::request::HttpLoad;
use crate::metrics::{Metrics, STATUSES, SYNC_BOUNDS_US};

impl Driver {
    /// All metrics as text.
    pub(super) fn metrics_page(&self, metrics: &Metrics, load: &HttpLoad) -> String {
        let mut page = Page::default();
        protocol(&mut page, self);
        state(&mut page, self);
        work(&mut page, self, metrics, load);
        syncs(&mut page, metrics);
        page.0
    }
}

fn protocol(page: &mut Page, driver: &Driver) {
    let (status, members, counters) = (driver.core.status(), driver.core.log().members(), driver.counters);
    page.family("raft_term", "gauge", "The current term.").value(status.term.0);
    page.family("raft_role", "gauge", "1 for the role of this node.");
    for role in ["follower", "pre-candidate", "candidate", "leader"] {
        page.labelled("role", role, u8::from(role == name_of(status.role)));
    }
    let help = "Whether this node knows a leader.";
    page.family("raft_has_leader", "gauge", help).value(u8::from(status.leader.is_some()));
    let help = "Changes of the known leader, including to none.";
    page.family("raft_leader_changes_total", "counter", help).value(counters.leader_changes);
    let help = "How often this node became the leader.";
    page.family("raft_leaderships_total", "counter", help).value(counters.leaderships);
    page.family("raft_commit_index", "gauge", "The commit index.").value(status.commit.0);
    page.family("raft_applied_index", "gauge", "The last applied index.").value(status.applied.0);
    page.family("raft_last_index", "gauge", "The last index of the log.").value(status.last.index.0);
    let help = "Entries of the log in memory.";
    page.family("raft_log_entries", "gauge", help).value(status.last.index.0 - status.base.index.0);
    let help = "The last compacted index.";
    page.family("raft_snapshot_index", "gauge", help).value(status.base.index.0);
    page.family("raft_snapshot_bytes", "gauge", "Size of the stored snapshot.")
        .value(driver.core.snapshot_bytes());
    let help = "Snapshots that this node made of its own state.";
    page.family("raft_snapshots_made_total", "counter", help).value(counters.snapshots_made);
    let help = "Snapshots that were received and installed.";
    page.family("raft_snapshots_installed_total", "counter", help).value(counters.snapshots_installed);
    page.family("raft_members", "gauge", "Members of the cluster by kind.");
    page.labelled("kind", "voter", members.voters().len());
    page.labelled("kind", "learner", members.learners().len());
    let help = "Entries that a peer lacks; only on the leader.";
    page.family("raft_peer_lag_entries", "gauge", help);
    for (peer, lag) in driver.core.lags() {
        page.labelled("peer", peer, lag);
    }
}

fn state(page: &mut Page, driver: &Driver) {
    let (machine, sessions) = (&driver.machine, driver.machine.sessions());
    page.family("raft_revision", "gauge", "The current revision of the data.").value(machine.revision().0);
    page.family("raft_keys", "gauge", "Keys in the store.").value(machine.keys());
    page.family("raft_sessions", "gauge", "Client sessions.").value(sessions.count());
    let help = "Bytes of results that are kept for sessions.";
    page.family("raft_session_answer_bytes", "gauge", help).value(sessions.kept_bytes());
    let help = "Entries applied since the start.";
    page.family("raft_applied_entries_total", "counter", help).value(driver.counters.applied_entries);
}

fn work(page: &mut Page, driver: &Driver, metrics: &Metrics, load: &HttpLoad) {
    let counters = driver.counters;
    page.family("raft_proposals_total", "counter", "Writes requested by clients.").value(counters.proposals);
    page.family("raft_reads_total", "counter", "Reads requested by clients.");
    page.labelled("consistency", "linearizable", counters.reads);
    page.labelled("consistency", "local", counters.local_reads);
    page.family("raft_http_answers_total", "counter", "HTTP responses by status.");
    for (status, count) in STATUSES.iter().zip(metrics.responses()) {
        page.labelled("status", status, count);
    }
    page.family("raft_http_connections", "gauge", "Open client connections.").value(load.connections);
    page.family("raft_http_requests", "gauge", "Reads and writes in progress.").value(load.requests);
    page.family("raft_watchers", "gauge", "Open watches.").value(load.watchers);
    let help = "Requests that wait for a commit or a quorum.";
    page.family("raft_waiting_requests", "gauge", help).value(driver.waiters.len());
}

fn syncs(page: &mut Page, metrics: &Metrics) {
    let help = "Payload bytes written to the log.";
    page.family("raft_log_written_bytes_total", "counter", help).value(metrics.log_written_bytes());
    let help = "Time to write and sync a batch of the log.";
    page.family("raft_log_sync_seconds", "histogram", help);
    let counts = metrics.syncs();
    for (bound_us, count) in SYNC_BOUNDS_US.iter().zip(counts) {
        page.sample("_bucket", Some(("le", &(*bound_us as f64 / 1e6))), count);
    }
    let all = counts[SYNC_BOUNDS_US.len()];
    page.sample("_bucket", Some(("le", &"+Inf")), all);
    page.sample("_sum", None, metrics.sync_time().as_secs_f64());
    page.sample("_count", None, all);
}

/// The text, and the name of the current metric family.
#[derive(Default)]
struct Page(String, &'static str);

impl Page {
    fn family(&mut self, name: &'static str, kind: &str, help: &str) -> &mut Self {
        self.1 = name;
        let _ = writeln!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}");
        self
    }

    fn value(&mut self, value: impl Display) {
        self.sample("", None, value);
    }

    fn labelled(&mut self, label: &str, of: impl Display, value: impl Display) {
        self.sample("", Some((label, &of)), value);
    }

    // Labels are node names, roles and numbers, which need no escaping.
    fn sample(&mut self, suffix: &str, label: Option<(&str, &dyn Display)>, value: impl Display) {
        let name = self.1;
        let _ = match label {
            Some((label, of)) => writeln!(self.0, "{name}{suffix}{{{label}=\"{of}\"}} {value}"),
            None => writeln!(self.0, "{name}{suffix} {value}"),
        };
    }
}
