//! Collects the assertions of nodes and commands, in the conventions of the SDKs of Antithesis.
//!
//! Each start of a node and each execution of a command gets a folder of its own, a [`Source`]. One thread reads what is
//! written there, as soon as inotify reports it. [`mod@line`] parses it, and the [`Log`] stores what is new, without secrets.
//! The folders are removed when their processes have ended. Nothing is judged here.

mod line;
mod log;
mod source;
mod tail;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fs;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use anyhow::Context;
use history::assertions::{GapKind, Reporter};
use history::{NodeId, RunPaths};
use machine::EventSink;
use machine::process::Processes;
use parking_lot::Mutex;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};

use self::log::Log;
use self::source::{SDK_FILE, Source};
use self::tail::Piece;
use crate::files;
use crate::plan::Plan;

/// The folder of the sources in the run directory. No disk fault reaches it.
pub(crate) const FOLDER: &str = "assertions.incoming";
/// The SDKs use a library at this path in place of their file. Containers that have one get [`LIBRARY`] there.
pub(super) const LIBRARY_PATH: &str = "/usr/lib/libvoidstar.so";
/// See `assertions/library.c`.
pub(super) const LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/libvoidstar.so"));
/// The interval at which all files are read. The watches of inotify are limited, so a source may have none.
const PERIOD: Duration = Duration::from_millis(50);
const EVENT_BUFFER_BYTES: usize = 16 << 10;

pub(crate) struct Assertions {
    folder: PathBuf,
    log: Log,
    inotify: Option<Arc<OwnedFd>>,
    next_source: AtomicU64,
    sources: Mutex<BTreeMap<u64, Watched>>,
    /// The source of the last start of each node.
    of_nodes: Mutex<BTreeMap<NodeId, u64>>,
}

struct Watched {
    watch: Option<i32>,
    source: Arc<Mutex<Source>>,
}

/// Where one execution of a command reports. Dropping it reads the rest, and removes the files.
pub(crate) struct AssertionFiles {
    assertions: Arc<Assertions>,
    source: u64,
    environment: Vec<(String, String)>,
}

impl Assertions {
    /// Gives every later start of a node its files. `None` if the plan has no assertions.
    pub(crate) fn start(
        plan: &Plan,
        paths: &RunPaths,
        processes: &Arc<Processes>,
        sink: &EventSink,
    ) -> anyhow::Result<Option<Arc<Self>>> {
        if plan.assertions().is_none() {
            return Ok(None);
        }
        let assertions = Self::new(paths, &plan.secrets(), sink)?;

        let has_plain_node = plan.nodes.iter().any(|node| node.container().is_none());
        let has_plain_command = plan.commands.as_ref().is_some_and(|commands| commands.are_clients());
        if (has_plain_node || has_plain_command) && Path::new(LIBRARY_PATH).exists() {
            assertions.log.add(&Reporter::default(), Piece::Gap(GapKind::ForeignLibrary, LIBRARY_PATH));
        }

        let weak = Arc::downgrade(&assertions);
        processes.add_to_every_start(Box::new(move |node| match weak.upgrade() {
            Some(assertions) => assertions.of_node(node),
            None => Ok(Vec::new()),
        }));
        Ok(Some(assertions))
    }

    fn new(paths: &RunPaths, secrets: &[&str], sink: &EventSink) -> anyhow::Result<Arc<Self>> {
        let folder = std::path::absolute(paths.dir.join(FOLDER)).context("cannot find the run directory")?;
        files::create_folder(&folder)?;

        let inotify = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok().map(Arc::new);
        let assertions = Arc::new(Self {
            folder,
            log: Log::create(paths, secrets, sink)?,
            inotify: inotify.clone(),
            next_source: AtomicU64::new(1),
            sources: Mutex::default(),
            of_nodes: Mutex::default(),
        });

        let weak = Arc::downgrade(&assertions);
        std::thread::Builder::new()
            .name("assertions".into())
            .spawn(move || read_until_dropped(&weak, inotify.as_deref()))
            .context("cannot start the thread that reads assertions")?;
        Ok(assertions)
    }

    /// The files for one execution of a command, which runs inside `node` if there is one.
    pub(crate) fn of_command(
        self: &Arc<Self>,
        command: &str,
        node: Option<&NodeId>,
    ) -> anyhow::Result<AssertionFiles> {
        let reporter = Reporter { node: node.cloned(), command: Some(command.to_owned()) };
        let opened = self.open(reporter);
        let (source, environment) =
            opened.with_context(|| format!("cannot create a folder in {}", self.folder.display()))?;

        Ok(AssertionFiles { assertions: self.clone(), source, environment })
    }

    /// Resolves once any process has said that commands may begin.
    pub(crate) async fn setup_complete(&self) {
        self.log.setup_complete().await;
    }

    /// Reads the rest, and removes all folders. For the time after all processes have ended.
    pub(crate) async fn finish(&self) -> anyhow::Result<()> {
        self.close_all();
        self.log.result()
    }

    /// Stores what the processes have reported until now.
    pub(crate) fn catch_up(&self) -> anyhow::Result<()> {
        self.read(|_| true);
        self.log.result()
    }

    /// Forgets all reports of the nodes, which must have ended. Each state of a crash test is judged by its own.
    pub(crate) fn forget(&self) -> anyhow::Result<()> {
        let sources = std::mem::take(&mut *self.of_nodes.lock());
        sources.into_values().for_each(|source| self.close(source));
        self.log.clear().context("cannot empty assertions.jsonl")
    }

    /// The variables for a new process of a node. Its last one has ended.
    fn of_node(&self, node: &NodeId) -> std::io::Result<Vec<(String, String)>> {
        let (source, environment) = self.open(Reporter { node: Some(node.clone()), command: None })?;

        let earlier = self.of_nodes.lock().insert(node.clone(), source);
        earlier.into_iter().for_each(|earlier| self.close(earlier));
        Ok(environment)
    }

    fn open(&self, reporter: Reporter) -> std::io::Result<(u64, Vec<(String, String)>)> {
        let number = self.next_source.fetch_add(1, Ordering::Relaxed);
        let folder = self.folder.join(number.to_string());
        let source = Source::create(folder.clone(), reporter)?;
        let environment = source.environment();

        let changes = WatchFlags::CREATE | WatchFlags::MODIFY | WatchFlags::MOVED_TO | WatchFlags::ATTRIB;
        let watch =
            self.inotify.as_ref().and_then(|inotify| inotify::add_watch(inotify, &folder, changes).ok());
        self.sources.lock().insert(number, Watched { watch, source: Arc::new(Mutex::new(source)) });
        Ok((number, environment))
    }

    /// The watch ends with its folder.
    fn close(&self, source: u64) {
        let watched = self.sources.lock().remove(&source);
        if let Some(watched) = watched {
            watched.source.lock().close(&self.log);
        }
    }

    fn close_all(&self) {
        let sources = Vec::from_iter(self.sources.lock().keys().copied());
        sources.into_iter().for_each(|source| self.close(source));

        // Secrets are also removed from whatever stays in the run directory.
        let _kept = fs::remove_dir_all(&self.folder);
    }

    fn read(&self, is_wanted: impl Fn(Option<i32>) -> bool) {
        // Commands must be able to start while a file is read.
        let sources = self.sources.lock();
        let wanted = sources.values().filter(|watched| is_wanted(watched.watch));
        let wanted = Vec::from_iter(wanted.map(|watched| watched.source.clone()));
        drop(sources);

        wanted.iter().for_each(|source| source.lock().read(&self.log));
    }
}

impl Drop for Assertions {
    fn drop(&mut self) {
        self.close_all();
    }
}

impl AssertionFiles {
    pub(crate) fn environment(&self) -> Vec<(String, String)> {
        self.environment.clone()
    }
}

impl Drop for AssertionFiles {
    fn drop(&mut self) {
        self.assertions.close(self.source);
    }
}

fn read_until_dropped(assertions: &Weak<Assertions>, inotify: Option<&OwnedFd>) {
    let mut all_due = Instant::now();
    loop {
        let changed = wait_for_changes(inotify);
        let Some(assertions) = assertions.upgrade() else { return };

        assertions.read(|watch| watch.is_some_and(|watch| changed.contains_key(&watch)));
        for Watched { watch, source } in assertions.sources.lock().values() {
            if watch.is_some_and(|watch| changed.get(&watch) == Some(&true)) {
                source.lock().has_changed_mode = true;
            }
        }

        if Instant::now() >= all_due {
            assertions.read(|_| true);
            all_due = Instant::now() + PERIOD;
        }
    }
}

/// The watches whose folders have changed, each with whether the mode of the SDKs' file has.
/// Returns after [`PERIOD`] at the latest.
fn wait_for_changes(inotify: Option<&OwnedFd>) -> BTreeMap<i32, bool> {
    let mut changed = BTreeMap::new();
    let Some(inotify) = inotify else {
        std::thread::sleep(PERIOD);
        return changed;
    };

    let limit = Timespec { tv_sec: 0, tv_nsec: PERIOD.subsec_nanos().into() };
    let _interrupted = poll(&mut [PollFd::new(inotify, PollFlags::IN)], Some(&limit));

    // One buffer at a time, because a busy writer never lets the queue run empty.
    let mut buffer = [MaybeUninit::uninit(); EVENT_BUFFER_BYTES];
    let mut events = inotify::Reader::new(inotify, &mut buffer);
    while let Ok(event) = events.next() {
        let is_of_sdks = event.file_name().is_some_and(|name| name.to_bytes() == SDK_FILE.as_bytes());
        *changed.entry(event.wd()).or_default() |= is_of_sdks && event.events().contains(ReadFlags::ATTRIB);
        if events.is_buffer_empty() {
            break;
        }
    }
    changed
}
