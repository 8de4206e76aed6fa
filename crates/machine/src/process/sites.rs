//! The [sites] of the programs of nodes, and watches that arm them.

mod search;
mod visits;

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use history::NodeId;
use sites::{NoSites, Sites};
use tokio::sync::mpsc;

use self::visits::Visits;
pub use self::visits::{NodePhase, SiteUse};
use super::Processes;
use crate::guardian::GuardianError;
use crate::tracer::{Arming, ProgramFile, SiteEvent, why_untraceable};
use crate::{SeededRng, procfs};

/// The guardian gets no more, so that their list fits into one request. The server's own come first.
const MOST_SITES: usize = 150_000;
/// The [`SiteWatch::hold_limit`] of a new watch.
const HOLD_LIMIT: Duration = Duration::from_secs(2);

/// A program with sites. The nodes that run copies of it share one.
#[derive(Debug)]
pub struct Program {
    pub name: String,
    pub sites: Sites,
    pub visits: parking_lot::Mutex<Visits>,
    pub tracing: parking_lot::Mutex<Tracing>,
    /// The number by which the guardian knows its sites.
    list: usize,
}

/// What became of the breakpoints of a program, in any of its nodes.
#[derive(Debug, Clone, Default)]
pub struct Tracing {
    pub was_armed: bool,
    /// How often the signal of a crash has removed them.
    pub crash_signals: usize,
    /// A clause on why it gets no more.
    pub given_up: Option<String>,
}

impl Tracing {
    pub fn was_refused_at_once(&self) -> bool {
        self.given_up.is_some() && !self.was_armed
    }
}

impl Program {
    /// The checksum of its function's name, and its place there. Both are stored, and mostly outlast a build.
    pub fn identity(&self, site: usize) -> (u32, usize) {
        let function = &self.sites.functions[self.sites.sites[site].function as usize];
        (crc32fast::hash(function.name.as_bytes()), self.sites.place_in_function(site))
    }

    /// The random number of a site in this run. Two builds that get one seed so take their common sites in one order.
    pub fn lot(&self, site: usize) -> u64 {
        let (function, place) = self.identity(site);
        SeededRng::new(self.visits.lock().seed ^ (u64::from(function) << 16) ^ place as u64).seed()
    }
}

/// What is known of each executable file: its program, or why it gets no breakpoints.
#[derive(Debug, Default)]
pub(super) struct Programs {
    cache: Option<PathBuf>,
    of_files: HashMap<ProgramFile, Result<Arc<Program>, String>>,
    /// Also those whose files were given up.
    with_sites: Vec<Arc<Program>>,
    interpreters: HashSet<ProgramFile>,
}

/// What a node knows of its present watch.
#[derive(Debug)]
pub(super) struct Watcher {
    round: u64,
    events: mpsc::UnboundedSender<SiteEvent>,
    at_start: Option<Arming>,
}

impl Watcher {
    fn is_alive(&self) -> bool {
        !self.events.is_closed()
    }

    pub(super) fn arming_at_start(&self) -> Option<Arming> {
        self.at_start.clone().filter(|_| self.is_alive())
    }
}

/// The only right to arm the sites of a node. They are disarmed when it is dropped.
#[derive(Debug)]
pub struct SiteWatch {
    pub node: NodeId,
    pub program: Arc<Program>,
    /// The guardian ends a hold after this time, even while this process is stopped. A change counts from the next arming on.
    pub hold_limit: Duration,
    processes: Arc<Processes>,
    file: ProgramFile,
    events: mpsc::UnboundedReceiver<SiteEvent>,
}

/// What a watch has seen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reached {
    Passed(Vec<usize>),
    /// The thread waits until it is released.
    Held(usize),
    /// Why no further site may be armed. A node that was armed from its start has to be killed.
    Stuck(String),
}

impl Processes {
    /// Lists of sites are kept in this folder from now on.
    pub async fn keep_sites_in(&self, cache: PathBuf) {
        self.programs.lock().await.cache = Some(cache);
    }

    /// The program of a node's server; that of its last process if it has none now.
    ///
    /// # Errors
    /// A clause on why it gets no breakpoints.
    pub async fn program(&self, node: &NodeId) -> Result<Arc<Program>, String> {
        Ok(self.program_and_file(node).await?.0)
    }

    async fn program_and_file(&self, node: &NodeId) -> Result<(Arc<Program>, ProgramFile), String> {
        let known = self.get(node, |state| state.program_file).ok().flatten();
        let mut programs = self.programs.lock().await;

        // Only a node that serves is certain to have got past its launch script.
        let is_serving = self.identity(node).is_some() && !self.restarting().contains(node);
        let file = match known.filter(|_| !is_serving) {
            Some(file) => file,
            None => {
                let (pid, file) = self.server_program(node)?;
                if !programs.of_files.contains_key(&file) {
                    let program = self.read_program(pid, file, &mut programs).await;
                    programs.of_files.insert(file, program);
                }
                self.modify(node, |state| state.program_file = Some(file));
                file
            }
        };
        Ok((programs.of_files[&file].clone()?, file))
    }

    /// The largest program among the listeners of a node, or among all its processes. The others are mostly shells and helpers.
    fn server_program(&self, node: &NodeId) -> Result<(i32, ProgramFile), String> {
        if self.identity(node).is_none() {
            return Err("it has no process of this run".to_owned());
        }
        let listeners = self.servers(node).filter(|listeners| !listeners.is_empty());

        // The children of a process that hides its memory would keep their breakpoints.
        let mut files = Vec::new();
        for process in self.tree(node) {
            match ProgramFile::of_process(process.pid) {
                Ok(_) if listeners.as_ref().is_some_and(|listeners| !listeners.contains(&process)) => {}
                Ok(file) => files.push((procfs::live_task(process.pid), file)),
                Err(error) if process.is_alive() && error.kind() != std::io::ErrorKind::NotFound => {
                    return Err(why_untraceable(process.pid, &error));
                }
                Err(_) => {}
            }
        }
        files.into_iter().rev().max_by_key(|(_, file)| file.bytes).ok_or_else(|| "it has ended".to_owned())
    }

    async fn read_program(
        &self,
        pid: i32,
        file: ProgramFile,
        known: &mut Programs,
    ) -> Result<Arc<Program>, String> {
        let cache = known.cache.clone();
        let executable = PathBuf::from(format!("/proc/{pid}/exe"));

        // A server may have added to its title.
        let title = procfs::program_name(pid);
        let name = title.split([' ', ':']).next().unwrap_or_default().to_owned();

        let found = search::search(executable, cache).await;
        if let Err(NoSites::Interpreter(_)) = found {
            known.interpreters.insert(file);
        }
        let sites = limited(found.map_err(|why| format!("`{}` has no sites: {why}", name.escape_debug()))?);

        // The sites of one program must never be written into another.
        if ProgramFile::of_process(pid).ok() != Some(file) {
            return Err("its server has ended while its program was read".to_owned());
        }
        if let Some(copy) = known.with_sites.iter().find(|program| program.sites == sites) {
            return Ok(copy.clone());
        }

        let bytes = sites.sites.iter().map(|site| (site.offset, site.byte)).collect();
        let list = self.guardian.list_sites(bytes).await.map_err(|error| error.to_string())?;
        let program =
            Arc::new(Program { name, sites, visits: <_>::default(), tracing: <_>::default(), list });
        known.with_sites.push(program.clone());
        Ok(program)
    }

    /// The programs with sites that nodes have run.
    pub async fn programs(&self) -> Vec<Arc<Program>> {
        self.programs.lock().await.with_sites.clone()
    }

    /// Whether the search for sites has found the server of a node to be an interpreter.
    pub async fn is_interpreted(&self, node: &NodeId) -> bool {
        let file = self.get(node, |state| state.program_file).ok().flatten();
        let programs = self.programs.lock().await;
        file.is_some_and(|file| programs.interpreters.contains(&file))
    }

    /// # Errors
    /// A clause on why the node gets no breakpoints now.
    pub fn watch_sites(&self, node: &NodeId) -> impl Future<Output = Result<SiteWatch, String>> + use<> {
        let processes = self.this.upgrade().expect("invariant: it is not being dropped");
        let node = node.clone();

        async move {
            let (program, file) = processes.program_and_file(&node).await?;
            let (sender, events) = mpsc::unbounded_channel();

            let mut is_taken = false;
            processes.modify(&node, |state| {
                is_taken = state.watcher.as_ref().is_some_and(Watcher::is_alive);
                if !is_taken {
                    let round = state.watcher.as_ref().map_or(0, |last| last.round + 1);
                    state.watcher = Some(Watcher { round, events: sender, at_start: None });
                }
            });
            if is_taken {
                return Err("another fault has armed its sites".to_owned());
            }
            Ok(SiteWatch { node, program, hold_limit: HOLD_LIMIT, processes, file, events })
        }
    }

    /// Passes an event of the tracer to the watch that has asked for it.
    pub(super) fn pass_on(this: &Weak<Self>, node: &NodeId, event: SiteEvent) {
        let Some(processes) = this.upgrade() else { return };
        let state = processes.state.borrow();
        let Some(watcher) = state.nodes.get(node).and_then(|state| state.watcher.as_ref()) else { return };

        // The thread of an earlier round was released when that ended.
        let is_stale = matches!(event, SiteEvent::Held { round, .. } if round != watcher.round);
        if !is_stale && watcher.events.send(event).is_err() {
            processes.guardian.release(node, true);
        }
    }
}

impl SiteWatch {
    fn arming(&self, watched: Vec<usize>, holding: Vec<usize>) -> Arming {
        self.program.tracing.lock().was_armed |= watched.len() + holding.len() > 0;

        let round = self.processes.get(&self.node, |state| Some(state.watcher.as_ref()?.round));
        let round = round.ok().flatten().unwrap_or_default();
        Arming {
            file: self.file,
            list: self.program.list,
            round,
            watched,
            holding,
            hold_limit: self.hold_limit,
        }
    }

    /// Adds to the armed sites of the running process. Returns whether there is one.
    ///
    /// # Errors
    /// A clause on why it cannot be traced. No later watch tries that again.
    pub async fn arm(&self, watched: Vec<usize>, holding: Vec<usize>) -> Result<bool, String> {
        self.processes.note_armed(&self.node);
        match self.processes.guardian.arm(&self.node, self.arming(watched, holding)).await {
            Ok(None) => Ok(true),
            Ok(Some(reason)) => Err(self.give_up(reason).await),
            Err(GuardianError::Refused(_)) => Ok(false),
            Err(error) => Err(error.to_string()),
        }
    }

    async fn give_up(&self, reason: String) -> String {
        self.program.tracing.lock().given_up.get_or_insert_with(|| reason.clone());
        self.processes.programs.lock().await.of_files.insert(self.file, Err(reason.clone()));
        reason
    }

    /// Sets the sites that each later start of the node has from its first instruction on. Without any, it is not traced.
    pub fn arm_starts(&self, watched: Vec<usize>, holding: Vec<usize>) {
        let arming = (watched.len() + holding.len() > 0).then(|| self.arming(watched, holding));
        self.processes.modify(&self.node, |state| {
            state.watcher.iter_mut().for_each(|watcher| watcher.at_start.clone_from(&arming));
        });
    }

    /// Cancel-safe, unless it is [`Reached::Stuck`].
    pub async fn next(&mut self) -> Reached {
        loop {
            match self.events.recv().await.expect("invariant: the node keeps the sender of a live watch") {
                SiteEvent::Passed(sites) => return Reached::Passed(sites),
                SiteEvent::Held { site, .. } => return Reached::Held(site),
                SiteEvent::CrashSignal => self.program.tracing.lock().crash_signals += 1,
                SiteEvent::Privileged(reason)
                | SiteEvent::Untraceable(reason)
                | SiteEvent::Failed(reason) => {
                    return Reached::Stuck(self.give_up(reason).await);
                }
            }
        }
    }

    pub fn release(&self) {
        self.processes.guardian.release(&self.node, false);
    }

    /// Removes all breakpoints, and forgets what they have reported. Starts keep their sites.
    pub fn disarm(&mut self) {
        self.processes.guardian.release(&self.node, true);
        self.processes.note_disarmed(&self.node);
        self.processes.modify(&self.node, |state| {
            if let Some(watcher) = &mut state.watcher {
                watcher.round += 1;
                watcher.at_start.iter_mut().for_each(|arming| arming.round = watcher.round);
            }
        });
        while self.events.try_recv().is_ok() {}
    }
}

impl Drop for SiteWatch {
    fn drop(&mut self) {
        self.processes.guardian.release(&self.node, true);
        self.processes.note_disarmed(&self.node);
    }
}

fn limited(mut all: Sites) -> Sites {
    if all.sites.len() > MOST_SITES {
        all.sites.sort_by_key(|site| !all.functions[site.function as usize].is_own);
        all.sites.truncate(MOST_SITES);
        all.sites.sort_by_key(|site| site.offset);
    }
    all
}
