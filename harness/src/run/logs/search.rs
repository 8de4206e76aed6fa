//! Keeps the logs of a run's nodes, and searches them at its end for lines that the target must never write.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use history::{Caveat, Nanos, NodeId, RunEvent, RunPaths};
use nemesis::{KeptLog, ProcessError, Processes};
use parking_lot::Mutex;
use targets::Server;

use super::own;
use super::scan::{Line, Rules};
use crate::logs::{plain, shown};
use crate::plan::Plan;
use crate::store::redact;

/// The folder of a run with the lines that are not in the nodes' own files any more.
pub(crate) const KEPT_LOGS: &str = "kept-logs";
/// The maximum number of findings per node.
const FINDINGS_LIMIT: usize = 30;

#[derive(Clone)]
pub(crate) struct RunLogs {
    paths: RunPaths,
    secrets: Vec<String>,
    servers: BTreeMap<NodeId, Arc<dyn Server>>,
    /// The patterns of `logs` that have not matched a file of any node so far.
    unmatched: Arc<Mutex<BTreeSet<String>>>,
    /// A sweep searches and deletes the logs after each state instead.
    are_kept: bool,
}

#[derive(Default)]
pub(crate) struct SearchResult {
    /// The forbidden lines, and the number of all lines.
    pub(crate) events: Vec<RunEvent>,
    /// What could not be searched.
    pub(crate) caveats: Vec<Caveat>,
    /// When nodes said that their disk is full.
    pub(crate) no_space: Vec<(Nanos, NodeId)>,
}

impl RunLogs {
    pub(crate) fn new(paths: &RunPaths, plan: &Plan) -> Self {
        let started = plan.nodes.iter().filter_map(|node| Some((node.id.clone(), node.server.clone()?)));
        let servers: BTreeMap<_, _> = started.collect();
        let patterns = servers.values().flat_map(|server| server.log_patterns()).collect();

        Self {
            paths: paths.clone(),
            secrets: plan.secrets().into_iter().map(str::to_owned).collect(),
            servers,
            unmatched: Arc::new(Mutex::new(patterns)),
            are_kept: plan.sweep.is_none(),
        }
    }

    /// Call it before the first start of a node.
    pub(crate) async fn keep(&self, processes: &Processes, node: &NodeId) -> Result<(), ProcessError> {
        if !self.are_kept {
            return Ok(());
        }

        let logs = self.clone();
        let name = node.clone();
        let folder = self.paths.dir.join(KEPT_LOGS).join(&node.0);
        processes.keep_logs(node, Box::new(move || logs.files(&name)), folder).await
    }

    fn files(&self, node: &NodeId) -> Vec<PathBuf> {
        let mut files = Vec::new();
        for (pattern, file) in own(&self.paths, node, Some(&*self.servers[node])) {
            self.unmatched.lock().remove(&pattern);
            files.push(file);
        }
        files
    }

    /// Searches everything that the nodes have logged. They must have exited.
    pub(crate) fn search(&self, processes: &Processes, now: Nanos) -> anyhow::Result<SearchResult> {
        let mut result = SearchResult::default();
        let mut lines = 0;
        for (node, server) in &self.servers {
            let rules = Rules::new(&server.forbidden_log(), &server.allowed_log())?;
            lines += self.search_node(processes, node, &rules, now, &mut result);
        }
        result.events.push(RunEvent::LogsSearched { time: now, lines });
        let _not_empty = std::fs::remove_dir(self.paths.dir.join(KEPT_LOGS));

        result.caveats.extend(self.unmatched_now().into_iter().map(|detail| Caveat::Untested { detail }));
        Ok(result)
    }

    /// A sentence for each pattern of `logs` that has matched no file until now.
    pub(crate) fn unmatched_now(&self) -> Vec<String> {
        self.servers.keys().for_each(|node| _ = self.files(node));

        let sentence = |pattern| {
            format!(
                "`{pattern}` in `logs` matched no file of any node, so that log was not searched. \
                 Correct the pattern, or remove it."
            )
        };
        self.unmatched.lock().iter().map(sentence).collect()
    }

    /// The first forbidden line in the files that a node has now.
    pub(crate) fn first_forbidden(&self, node: &NodeId) -> anyhow::Result<Option<String>> {
        let server = &*self.servers[node];
        let rules = Rules::new(&server.forbidden_log(), &server.allowed_log())?;

        for path in super::of_node(&self.paths, node, Some(server)) {
            let found = match rules.search(&KeptLog { path, ..KeptLog::default() }, Nanos::default()) {
                // The node may rotate its logs meanwhile.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
                found => found?,
            };
            if let Some(line) = found.forbidden.first() {
                return Ok(Some(self.quoted(&line.text)));
            }
        }
        Ok(None)
    }

    /// Returns the number of lines.
    fn search_node(
        &self,
        processes: &Processes,
        node: &NodeId,
        rules: &Rules,
        now: Nanos,
        result: &mut SearchResult,
    ) -> u64 {
        let mut lines = 0;
        let mut reported = BTreeSet::new();

        for log in processes.finish_logs(node) {
            let file = self.name(&log.path);
            if let Some((time, error)) = &log.loss {
                let detail = format!("cannot write {file}: {error}; choose another store with --out");
                result.caveats.push(Caveat::MachineFailure { time: *time, node: Some(node.clone()), detail });
            }

            let found = rules.search(&log, now).unwrap_or_else(|error| {
                let detail = format!("{file} was not searched: {error}. A node must not remove this file.");
                result.caveats.push(Caveat::Untested { detail });
                Default::default()
            });
            lines += found.lines;
            result.no_space.extend(found.no_space.into_iter().map(|time| (time, node.clone())));

            for Line { time, number: line, text } in found.forbidden {
                // A backup of a log has the same lines.
                if reported.len() < FINDINGS_LIMIT && reported.insert((line, text.clone())) {
                    let node = node.clone();
                    let text = self.quoted(&text);
                    result.events.push(RunEvent::ForbiddenLog { time, node, file: file.clone(), line, text });
                }
            }
        }
        lines
    }

    fn name(&self, log: &Path) -> String {
        log.strip_prefix(&self.paths.dir).unwrap_or(log).display().to_string()
    }

    /// Secrets are removed first, because one that is cut would not be found.
    fn quoted(&self, line: &str) -> String {
        let secrets: Vec<&str> = self.secrets.iter().map(String::as_str).collect();
        shown(&redact::text(&plain(line.as_bytes()), &secrets))
    }
}
