//! The active faults of a disk: errors, no space, slow fsyncs, corrupt pages. Most reads are answered from the page
//! cache, so corrupt pages are visible after the disk was mounted again.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use history::NodeId;
use internal::crash::Call;
use parking_lot::{Condvar, Mutex};
use regex_lite::Regex;

use super::corruption::Corruption;
use crate::links::FaultId;
use crate::rng::SeededRng;
use crate::tap::{Observation, Tap};

/// The range of the duration of an fsync without a fault, as on a usual solid-state disk, so that a power failure finds
/// unsaved data. Drawn log-uniformly.
const SYNC_SECONDS: (f64, f64) = (0.000_5, 0.005);

#[derive(Debug, Clone)]
pub enum Failure {
    /// One in so many operations on these files goes wrong.
    Errors { of: Operation, one_in: usize, files: Files },
    /// Operations that need space fail with `ENOSPC`; a write that is partly within the file is short.
    /// If it is `thin`, overwritten data needs new space too, as with copy on write or thin provisioning.
    Full { thin: bool },
    /// An fsync takes a random time in this range.
    SlowSync { low: Duration, high: Duration },
    /// A page is corrupt; if only reads are affected, in one in so many.
    Corrupt { corruption: Arc<Corruption>, one_in: usize },
}

impl Failure {
    /// Whether a server may exit because of it. A local file system makes a write short only when space runs out, and servers
    /// such as PostgreSQL take it for that.
    pub fn is_fatal(&self) -> bool {
        matches!(self, Self::Errors { .. } | Self::Full { .. })
    }
}

/// The files that a fault affects. The files of probes are always included.
#[derive(Debug, Clone)]
pub enum Files {
    All,
    /// Those whose path from the root of the disk matches.
    Matching(Regex),
    /// The file that was written last when the fault started; all if there was none.
    WrittenLast(Option<u64>),
}

pub const PROBE_FILE: &str = ".shakedown-probe";

/// The file of an operation.
pub(super) struct Subject<'a> {
    pub(super) number: u64,
    /// The path from the root of the disk; only called when it is needed.
    pub(super) path: &'a dyn Fn() -> Option<PathBuf>,
}

impl Files {
    fn have(&self, subject: &Subject<'_>) -> bool {
        let is_named = |test: &dyn Fn(&str) -> bool| {
            let path = (subject.path)().unwrap_or_default();
            path == Path::new(PROBE_FILE) || test(&path.to_string_lossy())
        };
        match self {
            Self::All | Self::WrittenLast(None) => true,
            Self::Matching(pattern) => is_named(&|path| pattern.is_match(path)),
            Self::WrittenLast(Some(number)) => subject.number == *number || is_named(&|_| false),
        }
    }
}

/// An operation that can fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// `fsync` and `fdatasync`, with `EIO`.
    Sync,
    /// `write` and its variants, with `EIO`.
    Write,
    /// The last part of a write, which is then short, as POSIX allows.
    ShortWrite,
}

#[derive(Debug)]
struct Activity {
    fault: FaultId,
    failure: Failure,
    rng: SeededRng,
    hits: u64,
}

/// How pending fsyncs end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Pace {
    /// After their duration.
    #[default]
    Usual,
    /// At once, because a process that waits for a disk can be neither stopped nor killed.
    Hurried,
    /// Not at all: the processes are about to be killed before a power failure.
    Held,
    /// At once, without saving anything: the processes were killed before a power failure, so they do not see the
    /// result.
    Powerless,
}

#[derive(Debug, Default)]
struct State {
    activity: Vec<Activity>,
    pace: Pace,
    /// The number of triggers that let no fsync end, until their power failure comes.
    freezes: usize,
    /// The generator for the durations of fsyncs without a fault.
    rng: SeededRng,
    written_last: Option<u64>,
    /// The time of the last write, and of the last one before an fsync that succeeded.
    written_at: Option<Instant>,
    saved_until: Option<Instant>,
}

#[derive(Debug, Default)]
pub struct Failures {
    state: Mutex<State>,
    hurried: Condvar,
    /// What triggers see, and the node of this disk.
    shown: OnceLock<(Arc<Tap>, NodeId)>,
}

impl Failures {
    pub fn begin(&self, fault: FaultId, mut failure: Failure, seed: u64) {
        let mut state = self.state.lock();
        if let Failure::Errors { files: Files::WrittenLast(number), .. } = &mut failure {
            *number = state.written_last;
        }
        state.activity.push(Activity { fault, failure, rng: SeededRng::new(seed), hits: 0 });
    }

    pub fn end(&self, fault: FaultId) {
        self.state.lock().activity.retain(|active| active.fault != fault);
    }

    /// Whether an active failure can keep a node from saving data.
    pub fn are_fatal(&self) -> bool {
        self.state.lock().activity.iter().any(|active| active.failure.is_fatal())
    }

    /// How many operations it has affected so far.
    pub fn hits(&self, fault: FaultId) -> u64 {
        self.state.lock().activity.iter().find(|active| active.fault == fault).map_or(0, |active| active.hits)
    }

    /// Sets how fsyncs end from now on, including pending ones.
    pub(crate) fn set_pace(&self, pace: Pace) {
        self.state.lock().pace = pace;
        self.hurried.notify_all();
    }

    /// Shows fsyncs and changes of names from now on.
    pub fn show_to(&self, tap: &Arc<Tap>, node: &NodeId) {
        self.shown.get_or_init(|| (Arc::clone(tap), node.clone()));
    }

    pub(super) fn show(&self, call: Call, name: &dyn Fn() -> Option<PathBuf>) {
        let Some((tap, node)) = self.shown.get() else { return };
        let name = name().unwrap_or_default();

        // Also the operations that no trigger waits for show what steady operation is.
        let step = tap.file_steps.lock().add(node, call, &name);
        tap.show(|| Observation::File { node, call, name: &name, step: step.as_ref() });
    }

    /// The name or the length of a file has changed. Waits while a trigger holds the disk.
    pub(super) fn renames(&self, call: Call, name: &dyn Fn() -> Option<PathBuf>) {
        if self.shown.get().is_some() {
            self.show(call, name);
            self.wait(Instant::now());
        }
    }

    /// Lets no fsync end until [`Self::thaw`], unless the node is stopped or killed. What is not saved yet can still be lost
    /// by a power failure that takes some time to come.
    pub fn freeze(&self) {
        self.state.lock().freezes += 1;
    }

    /// Ends one [`Self::freeze`].
    pub fn thaw(&self) {
        self.state.lock().freezes -= 1;
        self.hurried.notify_all();
    }

    /// Whether this operation fails with `EIO`.
    pub(super) fn fails(&self, operation: Operation, subject: &Subject<'_>) -> bool {
        self.meet(|failure, rng| match failure {
            Failure::Errors { of, one_in, files } => {
                *of == operation && files.have(subject) && rng.one_in(*one_in)
            }
            _ => false,
        })
    }

    /// How much of a write is done: at least one byte.
    pub(super) fn shortened(&self, length: usize, subject: &Subject<'_>) -> usize {
        let mut left = length;
        self.meet(|failure, rng| match failure {
            Failure::Errors { of: Operation::ShortWrite, one_in, files } => {
                let is_short = left > 1 && files.have(subject) && rng.one_in(*one_in);
                left = if is_short { 1 + rng.below(left - 1) } else { left };
                is_short
            }
            _ => false,
        });
        left
    }

    pub(super) fn written(&self, number: u64) {
        let mut state = self.state.lock();
        (state.written_last, state.written_at) = (Some(number), Some(Instant::now()));
    }

    pub(super) fn written_at(&self) -> Option<Instant> {
        self.state.lock().written_at
    }

    /// An fsync has saved a file as it was after the write at this time.
    pub fn saved(&self, written_at: Option<Instant>) {
        let mut state = self.state.lock();
        state.saved_until = state.saved_until.max(written_at);
    }

    /// Nothing that was written after this time is saved. Earlier writes to other files may be unsaved too.
    pub fn saved_until(&self) -> Option<Instant> {
        self.state.lock().saved_until
    }

    /// Whether a fault delays fsyncs.
    pub fn is_slow(&self) -> bool {
        let state = self.state.lock();
        let delays = |activity: &Activity| matches!(activity.failure, Failure::SlowSync { .. });
        state.freezes > 0 || state.pace == Pace::Held || state.activity.iter().any(delays)
    }

    pub(super) fn is_full(&self) -> bool {
        self.meet(|failure, _| matches!(failure, Failure::Full { .. }))
    }

    /// Whether fsyncs save anything.
    pub(super) fn has_power(&self) -> bool {
        !matches!(self.state.lock().pace, Pace::Held | Pace::Powerless)
    }

    /// Whether there is no space left to overwrite existing data.
    pub(super) fn is_thin_and_full(&self) -> bool {
        self.meet(|failure, _| matches!(failure, Failure::Full { thin: true }))
    }

    /// Corrupts data that was read from a file.
    pub(super) fn misread(&self, inode: u64, offset: u64, bytes: &mut [u8]) {
        self.meet(|failure, rng| match failure {
            Failure::Corrupt { corruption, one_in } => {
                rng.one_in(*one_in) && corruption.misread(inode, offset, bytes)
            }
            _ => false,
        });
    }

    /// The duration of this fsync.
    pub(super) fn delay(&self) -> Duration {
        let usual = self.state.lock().rng.log_even(SYNC_SECONDS.0, SYNC_SECONDS.1);
        let mut longest = Duration::from_secs_f64(usual);
        self.meet(|failure, rng| {
            let Failure::SlowSync { low, high } = failure else { return false };
            let delay = Duration::from_secs_f64(rng.even(low.as_secs_f64(), high.as_secs_f64()));
            longest = longest.max(delay);
            true
        });
        longest
    }

    /// Waits until a moment, unless pending fsyncs must end; returns whether there still is power.
    pub(super) fn wait(&self, until: Instant) -> bool {
        let mut state = self.state.lock();
        loop {
            match state.pace {
                Pace::Held => self.hurried.wait(&mut state),
                Pace::Usual if state.freezes > 0 => self.hurried.wait(&mut state),
                Pace::Usual if Instant::now() < until => _ = self.hurried.wait_until(&mut state, until),
                pace => return pace != Pace::Powerless,
            }
        }
    }

    /// Checks all active faults, and counts the affected operations.
    fn meet(&self, mut met: impl FnMut(&Failure, &mut SeededRng) -> bool) -> bool {
        let mut any = false;
        for activity in &mut self.state.lock().activity {
            if met(&activity.failure, &mut activity.rng) {
                activity.hits += 1;
                any = true;
            }
        }
        any
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn pending_fsyncs_end_early_on_kill_and_save_nothing_on_power_failure() {
        for (pace, saves) in [(Pace::Hurried, true), (Pace::Powerless, false)] {
            let failures = Failures::default();
            let far_away = Instant::now() + Duration::from_secs(3600);
            thread::scope(|scope| {
                let waiting = scope.spawn(|| failures.wait(far_away));
                failures.set_pace(Pace::Held);
                assert!(!waiting.is_finished());
                failures.set_pace(pace);
                assert_eq!(waiting.join().unwrap(), saves, "{pace:?}");
            });
        }
    }

    #[test]
    fn frozen_disk_saves_nothing_until_it_is_thawed_or_loses_power() {
        for saves in [true, false] {
            let failures = Failures::default();
            failures.freeze();
            thread::scope(|scope| {
                let waiting = scope.spawn(|| failures.wait(Instant::now()));
                if saves {
                    failures.thaw();
                } else {
                    failures.set_pace(Pace::Powerless);
                }
                assert_eq!(waiting.join().unwrap(), saves);
            });
        }
    }

    #[test]
    fn operations_fail_at_the_configured_rate_and_are_counted() {
        let failures = Failures::default();
        let fails = |of| failures.fails(of, &Subject { number: 1, path: &|| None });
        let failure = Failure::Errors { of: Operation::Sync, one_in: 4, files: Files::All };
        failures.begin(FaultId(1), failure, 7);
        let failed = (0..1000).filter(|_| fails(Operation::Sync)).count();
        assert!((180..320).contains(&failed), "{failed}");
        assert!(!fails(Operation::Write));
        assert_eq!(failures.hits(FaultId(1)), failed as u64);
        failures.end(FaultId(1));
        assert!(!fails(Operation::Sync));
    }

    #[test]
    fn only_selected_files_and_probe_files_fail() {
        let failures = Failures::default();
        failures.written(1);
        let met = |number, path: &str| {
            let path = || Some(PathBuf::from(path));
            failures.shortened(100, &Subject { number, path: &path }) < 100
        };
        let begin = |files| {
            failures.begin(FaultId(1), Failure::Errors { of: Operation::ShortWrite, one_in: 1, files }, 7)
        };
        begin(Files::Matching(Regex::new("^log/").unwrap()));
        assert!(met(1, "log/1") && met(2, PROBE_FILE) && !met(1, "data/log/1"));
        failures.end(FaultId(1));
        begin(Files::WrittenLast(None));
        failures.written(2);
        assert!(met(1, "a") && !met(2, "b") && met(3, PROBE_FILE));
    }
}
