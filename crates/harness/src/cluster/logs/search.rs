//! Keeps the logs of a run's nodes, and searches them at its end for lines that the target must never write.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use history::{Caveat, LineSort, Nanos, NodeId, RunEvent, RunPaths};
use judge::origin::LoggedException;
use machine::process::{KeptLog, ProcessError, Processes};
use machine::procfs::Identity;
use parking_lot::Mutex;
use targets::Server;

use super::exceptions::Exceptions;
use super::report_files::LogPaths;
use super::scan::Rules;
use super::served::Served;
use super::symptoms::{Line, Symptoms};
use super::{BUFFERING, own, reports, stored_data, with_further};
use crate::logs::arrivals::Arrivals;
use crate::logs::{KEPT_LOGS, kept, plain, shown};
use crate::plan::Plan;
use crate::store::redact;

#[derive(Clone)]
pub(crate) struct RunLogs {
    paths: RunPaths,
    secrets: Vec<String>,
    servers: BTreeMap<NodeId, Arc<dyn Server>>,
    later_servers: BTreeMap<NodeId, Arc<dyn Server>>,
    /// Made when they are first needed. A sweep searches thousands of times.
    rules: Arc<Mutex<BTreeMap<NodeId, Arc<Rules>>>>,
    /// Whether the user has written `forbidden_log`, and so expects the nodes to log something.
    is_described: bool,
    /// The patterns of `logs` that have not matched a file of any node so far.
    unmatched: Arc<Mutex<BTreeSet<String>>>,
    /// A sweep searches and deletes the logs after each state instead.
    are_kept: bool,
    log_paths: Arc<Mutex<LogPaths>>,
    /// The process of each node whose variables were read last.
    noted: Arc<Mutex<BTreeMap<NodeId, Identity>>>,
    /// Only a sweep uses it.
    pub(crate) served: Arc<Mutex<Served>>,
}

#[derive(Default)]
pub(crate) struct SearchResult {
    /// The forbidden lines, and the number of all lines.
    pub(crate) events: Vec<RunEvent>,
    /// Sentences on what could not be searched.
    pub(crate) problems: Vec<String>,
    /// What lines mean.
    pub(crate) caveats: Vec<Caveat>,
    /// When nodes said that their disk is full.
    pub(crate) no_space: Vec<(Nanos, NodeId)>,
    pub(crate) exceptions: Exceptions,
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
            later_servers: BTreeMap::new(),
            rules: Arc::default(),
            is_described: plan.target.configuration().folder().is_some(),
            unmatched: Arc::new(Mutex::new(patterns)),
            are_kept: plan.sweep.is_none(),
            log_paths: Arc::new(Mutex::new(LogPaths::new(paths))),
            noted: Arc::default(),
            served: Arc::default(),
        }
    }

    /// Also searches the files to which these nodes write after an upgrade.
    pub(crate) fn with_later(self, nodes: &[targets::Node]) -> Self {
        let started = nodes.iter().filter_map(|node| Some((node.id.clone(), node.server.clone()?)));
        Self { later_servers: started.collect(), ..self }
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

        let later = own(&self.paths, node, self.later_servers.get(node).map(|server| &**server));
        let files = with_further(files, later.into_iter().map(|(_, file)| file).collect());
        with_further(files, self.of_log_paths(node))
    }

    /// Notes where the sanitizers of a node write. Its processes may show no variables: Redis overwrites them with its title.
    pub(crate) fn note_variables(&self, node: &NodeId, directory: &Path, variables: &[(String, String)]) {
        if self.has_paths_of_machine(node) {
            let mut paths = self.log_paths.lock();
            variables.iter().for_each(|(name, value)| paths.add_variable(node, directory, name, value));
        }
    }

    /// The same for a node that is ready, by the variables that its launch script has set.
    pub(crate) fn note_processes(&self, processes: &Processes, node: &NodeId) {
        let Some(main) = processes.identity(node) else { return };
        let before = self.noted.lock().insert(node.clone(), main);

        // A sweep starts a node thousands of times.
        let is_needless = before.is_some() && !self.are_kept && self.log_paths.lock().is_empty();
        if before != Some(main) && !is_needless && self.has_paths_of_machine(node) {
            let tree = processes.tree(node);
            let mut paths = self.log_paths.lock();
            tree.iter().for_each(|process| paths.add_process(node, process.pid));
        }
    }

    /// All that a container writes is in the folder of its node.
    fn has_paths_of_machine(&self, node: &NodeId) -> bool {
        self.servers.get(node).is_some_and(|server| server.container().is_none())
    }

    fn of_log_paths(&self, node: &NodeId) -> Vec<PathBuf> {
        let paths = self.log_paths.lock();
        if paths.is_empty() { Vec::new() } else { paths.of_node(node, &stored_data(&self.paths.node(node))) }
    }

    /// The logs that a node has now, with the files of its sanitizers.
    pub(crate) fn present(&self, node: &NodeId) -> Vec<PathBuf> {
        let logs = super::of_node(&self.paths, node, self.servers.get(node).map(|server| &**server));
        with_further(with_further(logs, self.of_log_paths(node)), reports(&self.paths, node))
    }

    /// Makes all that was logged so far a matter of an earlier state of a sweep.
    pub(crate) fn begin_state(&self) {
        self.log_paths.lock().began = SystemTime::now();
    }

    /// Searches everything that the nodes have logged. They must have exited.
    pub(crate) fn search(&self, processes: &Processes, now: Nanos) -> anyhow::Result<SearchResult> {
        let mut arrivals = Arrivals::default();
        let mut result = self.search_in(now, |node| {
            let mut logs = processes.finish_logs(node);
            logs.iter_mut().for_each(|log| self.copy_into_run(node, log));
            logs.iter().for_each(|log| arrivals.add(&self.paths, &log.path, &log.lengths));

            let mut unfollowed = reports(&self.paths, node);
            unfollowed.retain(|file| logs.iter().all(|log| log.path != *file));
            logs.extend(unfollowed.into_iter().map(|path| KeptLog { path, ..KeptLog::default() }));
            logs
        })?;
        // Without the file, lines are placed by their timestamps alone. A full disk is reported elsewhere.
        let _optional = arrivals.write(&self.paths);
        let _not_empty = std::fs::remove_dir(self.paths.dir.join(KEPT_LOGS));

        // These tell which of the lines tracing may have caused.
        result.caveats.extend(processes.traced_periods().into_iter().map(Caveat::Traced));

        result.problems.extend(self.unmatched_now());
        result.problems.extend(self.log_paths.lock().unattributed());
        Ok(result)
    }

    /// A report needs the files of a sanitizer that are outside the run. If the copy fails, the file is searched where it is.
    fn copy_into_run(&self, node: &NodeId, log: &mut KeptLog) {
        if log.path.starts_with(&self.paths.dir) || !self.of_log_paths(node).contains(&log.path) {
            return;
        }

        let folder = self.paths.dir.join(KEPT_LOGS).join(&node.0);
        let copy = folder.join(crate::files::name(&log.path));
        if std::fs::create_dir_all(folder).and_then(|()| std::fs::copy(&log.path, &copy)).is_ok() {
            log.path = copy;
        }
    }

    /// The same for the files that the nodes have now, if their logs are not kept.
    pub(crate) fn search_present(&self, now: Nanos) -> anyhow::Result<SearchResult> {
        self.search_in(now, |node| {
            self.present(node).into_iter().map(|path| KeptLog { path, ..KeptLog::default() }).collect()
        })
    }

    fn search_in(
        &self,
        now: Nanos,
        mut logs: impl FnMut(&NodeId) -> Vec<KeptLog>,
    ) -> anyhow::Result<SearchResult> {
        let search = Search { paths: &self.paths, secrets: &self.secrets, now, may_rotate: !self.are_kept };
        let mut result = SearchResult::default();
        let mut lines = 0;
        let mut silent = Vec::new();

        for (node, server) in &self.servers {
            let own_lines = search.node(node, logs(node), &*self.rules(node)?, &mut result);
            lines += own_lines;

            if own_lines == 0 && self.is_described && !server.forbidden_log().is_empty() {
                silent.push(node.to_string());
            }
        }

        let silent = (!silent.is_empty())
            .then(|| format!("`forbidden_log` had no line of {} to search: {BUFFERING}.", silent.join(", ")));
        result.caveats.extend(silent.map(Caveat::gap));
        result.events.push(RunEvent::LogsSearched { time: now, lines });
        Ok(result)
    }

    fn rules(&self, node: &NodeId) -> anyhow::Result<Arc<Rules>> {
        let mut all = self.rules.lock();
        if !all.contains_key(node) {
            let server = &self.servers[node];
            all.insert(node.clone(), Arc::new(Rules::new(&server.forbidden_log(), &server.allowed_log())?));
        }
        Ok(all[node].clone())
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
        let log_paths = self.log_paths.lock();
        self.unmatched
            .lock()
            .iter()
            .filter(|pattern| !log_paths.are_meant_by(pattern))
            .map(sentence)
            .collect()
    }
}

/// Turns what the logs of a run have into events and caveats.
pub(super) struct Search<'a> {
    pub(super) paths: &'a RunPaths,
    pub(super) secrets: &'a [String],
    /// The time of the lines whose own is not known.
    pub(super) now: Nanos,
    /// Whether the nodes run, and so may remove a log meanwhile.
    pub(super) may_rotate: bool,
}

impl Search<'_> {
    /// Returns the number of lines.
    pub(super) fn node(
        &self,
        node: &NodeId,
        logs: Vec<KeptLog>,
        rules: &Rules,
        result: &mut SearchResult,
    ) -> u64 {
        let mut lines = 0;
        let mut reported = BTreeSet::new();

        for log in logs {
            let file = self.name(&log.path);
            if let Some((time, error)) = &log.loss {
                let detail = format!("cannot write {file}: {error}; choose another store with --out");
                result.caveats.push(Caveat::MachineFailure { time: *time, node: Some(node.clone()), detail });
            }

            let found = match rules.search(&log, self.now) {
                Ok(found) => found,
                Err(error) if error.kind() == ErrorKind::NotFound && self.may_rotate => continue,
                Err(error) => {
                    let detail =
                        format!("{file} was not searched: {error}. A node must not remove this file.");
                    result.problems.push(detail);
                    continue;
                }
            };
            lines += found.lines;
            result.no_space.extend(found.no_space.into_iter().map(|time| (time, node.clone())));
            result.exceptions.merge(found.exceptions, |exception| LoggedException {
                node: node.to_string(),
                file: file.clone(),
                text: self.quoted(&exception.text),
                ..exception
            });

            let sorts = [
                (LineSort::DuringFault, &found.tolerated),
                (LineSort::Abort, &found.aborts),
                (LineSort::Panic, &found.panics),
                (LineSort::Allowed, &found.allowed),
            ];
            for (sort, symptoms) in sorts {
                result.caveats.extend(self.logged(node, &file, sort, symptoms));
            }
            if found.forbidden.has_unlisted() || found.child_crashes.has_unlisted() {
                result.caveats.push(Caveat::UnlistedLines { node: node.clone(), file: file.clone() });
            }

            let of_children = found.child_crashes.lines().into_iter().map(|line| (line, true));
            for (Line { time, number: line, text }, is_of_child) in
                found.forbidden.lines().into_iter().map(|line| (line, false)).chain(of_children)
            {
                // A backup of a log has the same lines.
                if !reported.insert((line, text.clone())) {
                    continue;
                }
                if is_of_child {
                    result.caveats.push(Caveat::ChildCrash { node: node.clone(), file: file.clone(), line });
                }
                let text = kept(&self.redacted(&text));
                result.events.push(RunEvent::ForbiddenLog {
                    time,
                    node: node.clone(),
                    file: file.clone(),
                    line,
                    text,
                });
            }
        }
        lines
    }

    /// Lines whose meaning the judge decides.
    fn logged(&self, node: &NodeId, file: &str, sort: LineSort, symptoms: &Symptoms) -> Vec<Caveat> {
        let caveat = |lines: &Vec<Line>| Caveat::Logged {
            node: node.clone(),
            file: file.to_owned(),
            sort,
            text: kept(&self.redacted(&lines[0].text)),
            lines: lines.iter().map(|line| (line.time, line.number)).collect(),
        };
        symptoms.each().map(caveat).collect()
    }

    fn name(&self, log: &Path) -> String {
        log.strip_prefix(&self.paths.dir).unwrap_or(log).display().to_string()
    }

    fn quoted(&self, line: &str) -> String {
        shown(&self.redacted(line))
    }

    /// Secrets are removed before a line is cut, because one that is cut would not be found.
    fn redacted(&self, line: &str) -> String {
        let secrets: Vec<&str> = self.secrets.iter().map(String::as_str).collect();
        redact::text(&plain(line.as_bytes()), &secrets)
    }
}
