//! `GET /metrics`: counters and gauges in the text format of Prometheus. The counters are always on.

use std::fmt::{Display, Write};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::driver::Driver;
use super::requests::HttpLoad;
use crate::raft::RoleName;

/// The HTTP statuses of this server; any other is counted as 500.
const STATUSES: [u16; 14] = [200, 400, 404, 405, 408, 409, 410, 413, 414, 421, 429, 431, 503, 500];

/// Upper bounds of the histogram of sync durations, in microseconds.
const SYNC_BOUNDS_US: [u64; 14] =
    [50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 20_000, 50_000, 100_000, 200_000, 500_000, 1_000_000];

/// Counters that several threads update.
#[derive(Debug, Default)]
pub(crate) struct Metrics {
    responses: [AtomicU64; STATUSES.len()],
    syncs: [AtomicU64; SYNC_BOUNDS_US.len() + 1],
    sync_us: AtomicU64,
    log_written_bytes: AtomicU64,
}

impl Metrics {
    pub(crate) fn count_response(&self, status: u16) {
        let bucket = STATUSES.iter().position(|known| *known == status).unwrap_or(STATUSES.len() - 1);
        self.responses[bucket].fetch_add(1, Relaxed);
    }

    /// Counts a durable write to the log and its duration.
    pub(crate) fn count_sync(&self, took: Duration, size_bytes: usize) {
        let took_us = took.as_micros() as u64;
        let bucket = SYNC_BOUNDS_US.partition_point(|bound| *bound < took_us);
        self.syncs[bucket].fetch_add(1, Relaxed);
        self.sync_us.fetch_add(took_us, Relaxed);
        self.log_written_bytes.fetch_add(size_bytes as u64, Relaxed);
    }
}

/// Counters that only the driver updates.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counters {
    pub(crate) proposals: u64,
    pub(crate) reads: u64,
    pub(crate) local_reads: u64,
    pub(crate) applied_entries: u64,
    /// How often this node became the leader.
    pub(crate) leaderships: u64,
    /// How often the known leader changed, including to none.
    pub(crate) leader_changes: u64,
    pub(crate) snapshots_made: u64,
    pub(crate) snapshots_installed: u64,
}

impl Driver {
    pub(super) fn metrics_page(&self, load: &HttpLoad) -> String {
        let mut page = Page::default();
        protocol(&mut page, self);
        state(&mut page, self);
        work(&mut page, self, load);
        syncs(&mut page, &self.metrics);
        page.0
    }
}

fn protocol(page: &mut Page, driver: &Driver) {
    let (status, members, counters) = (driver.core.status(), driver.core.log().members(), driver.counters);
    page.metric("raft_term", "The current term.", status.term.0);
    page.family("raft_role", "gauge", "1 for the role of this node.");
    for role in [RoleName::Follower, RoleName::PreCandidate, RoleName::Candidate, RoleName::Leader] {
        page.labelled("role", role, u8::from(role == status.role));
    }
    page.metric("raft_has_leader", "Whether this node knows a leader.", u8::from(status.leader.is_some()));
    let help = "Changes of the known leader, including to none.";
    page.metric("raft_leader_changes_total", help, counters.leader_changes);
    page.metric("raft_leaderships_total", "How often this node became the leader.", counters.leaderships);
    page.metric("raft_commit_index", "The commit index.", status.commit.0);
    page.metric("raft_applied_index", "The last applied index.", status.applied.0);
    page.metric("raft_last_index", "The last index of the log.", status.last.index.0);
    let help = "Entries of the log in memory.";
    page.metric("raft_log_entries", help, status.last.index.0 - status.base.index.0);
    page.metric("raft_snapshot_index", "The last compacted index.", status.base.index.0);
    page.metric("raft_snapshot_bytes", "Size of the stored snapshot.", driver.core.snapshot_bytes());
    let help = "Snapshots that this node made of its own state.";
    page.metric("raft_snapshots_made_total", help, counters.snapshots_made);
    let help = "Snapshots that were received and installed.";
    page.metric("raft_snapshots_installed_total", help, counters.snapshots_installed);
    page.family("raft_members", "gauge", "Members of the cluster by kind.");
    page.labelled("kind", "voter", members.voters.len());
    page.labelled("kind", "learner", members.learners.len());
    page.family("raft_peer_lag_entries", "gauge", "Entries that a peer lacks; only on the leader.");
    for (peer, lag) in driver.core.lags() {
        page.labelled("peer", peer, lag);
    }
}

fn state(page: &mut Page, driver: &Driver) {
    let (machine, sessions) = (&driver.machine, &driver.machine.sessions);
    page.metric("raft_revision", "The current revision of the data.", machine.data.revision.0);
    page.metric("raft_keys", "Keys in the store.", machine.data.keys.count);
    page.metric("raft_sessions", "Client sessions.", sessions.count());
    let help = "Bytes of results that are kept for sessions.";
    page.metric("raft_session_answer_bytes", help, sessions.kept_bytes);
    let help = "Entries applied since the start.";
    page.metric("raft_applied_entries_total", help, driver.counters.applied_entries);
}

fn work(page: &mut Page, driver: &Driver, load: &HttpLoad) {
    let counters = driver.counters;
    page.metric("raft_proposals_total", "Writes requested by clients.", counters.proposals);
    page.family("raft_reads_total", "counter", "Reads requested by clients.");
    page.labelled("consistency", "linearizable", counters.reads);
    page.labelled("consistency", "local", counters.local_reads);
    page.family("raft_http_answers_total", "counter", "HTTP responses by status.");
    for (status, count) in STATUSES.iter().zip(&driver.metrics.responses) {
        page.labelled("status", status, count.load(Relaxed));
    }
    page.metric("raft_http_connections", "Open client connections.", load.connections);
    page.metric("raft_http_requests", "Reads and writes in progress.", load.requests);
    page.metric("raft_watchers", "Open watches.", load.watchers);
    let help = "Requests that wait for a commit or a quorum.";
    page.metric("raft_waiting_requests", help, driver.waiters.len());
}

fn syncs(page: &mut Page, metrics: &Metrics) {
    let help = "Payload bytes written to the log.";
    page.metric("raft_log_written_bytes_total", help, metrics.log_written_bytes.load(Relaxed));
    page.family("raft_log_sync_seconds", "histogram", "Time to write and sync a batch of the log.");
    let mut count = 0;
    let bounds = SYNC_BOUNDS_US.iter().map(|bound_us| (*bound_us as f64 / 1e6).to_string());
    for (bound, syncs) in bounds.chain(["+Inf".to_owned()]).zip(&metrics.syncs) {
        count += syncs.load(Relaxed);
        page.sample(&format!("_bucket{{le=\"{bound}\"}}"), &count);
    }
    page.sample("_sum", &Duration::from_micros(metrics.sync_us.load(Relaxed)).as_secs_f64());
    page.sample("_count", &count);
}

/// The text, and the name of the current metric family.
#[derive(Default)]
struct Page(String, &'static str);

impl Page {
    fn family(&mut self, name: &'static str, kind: &str, help: &str) {
        self.1 = name;
        let _ = writeln!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}");
    }

    /// A family of one sample. The names of counters end in `_total`.
    fn metric(&mut self, name: &'static str, help: &str, value: impl Display) {
        self.family(name, if name.ends_with("_total") { "counter" } else { "gauge" }, help);
        self.sample("", &value);
    }

    // Labels are node names, roles and numbers, which need no escaping.
    fn labelled(&mut self, label: &str, of: impl Display, value: impl Display) {
        self.sample(&format!("{{{label}=\"{of}\"}}"), &value);
    }

    fn sample(&mut self, suffix: &str, value: &dyn Display) {
        let _ = writeln!(self.0, "{}{suffix} {value}", self.1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histogram_buckets_are_cumulative() {
        let (metrics, mut page) = (Metrics::default(), Page::default());
        for took_us in [50, 51, 999, 2_000_000] {
            metrics.count_sync(Duration::from_micros(took_us), 10);
        }
        syncs(&mut page, &metrics);
        let samples = page.0.lines().filter(|line| !line.starts_with('#'));
        let values: Vec<&str> = samples.filter_map(|line| line.rsplit(' ').next()).collect();
        assert_eq!(
            values.join(" "),
            "40 1 2 2 2 3 3 3 3 3 3 3 3 3 3 4 2.0011 4",
            "bytes, buckets, sum, count"
        );
    }

    #[test]
    fn response_is_counted_by_status_and_an_unknown_status_as_500() {
        let metrics = Metrics::default();
        [200, 200, 429, 418].into_iter().for_each(|status| metrics.count_response(status));
        let counted = STATUSES.into_iter().zip(metrics.responses.map(AtomicU64::into_inner));
        assert!(counted.filter(|(_, count)| *count > 0).eq([(200, 2), (429, 1), (500, 1)]));
    }
}
