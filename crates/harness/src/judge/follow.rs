//! Checking a history while it is being written, for `check --follow` and `run --fail-fast`.
//!
//! Where the model allows it, operations are checked incrementally and then forgotten ([`checker::Stream`]). Everything else
//! (other models, workloads with checkers of their own, keys that became too hard) is checked by reading the whole file
//! repeatedly: every prefix of a history is a valid history, so a violation in it is final. The file is checked again when it has
//! grown by half, so the total cost is about twice that of the last check.

use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use anyhow::Context;
use checker::{Budget, Check, CheckResult, RunOutcome, Spec, Standing, Stream, Verdict};
use history::{Event, Header, HistoryReader, Order, ReadError, Timeline, Truncation};

/// The pause at the end of the file before it is read again.
const POLL: Duration = Duration::from_millis(20);
/// How long the checker waits for the next event before it checks the events so far.
const TICK: Duration = Duration::from_millis(100);
const QUEUE_EVENTS: usize = 1 << 12;
/// The events before the first check of the whole file.
const FIRST_FULL_CHECK_EVENTS: u64 = 1_000;
/// The minimum time between two checks of the whole file.
const FULL_CHECK_PERIOD: Duration = Duration::from_secs(1);
/// The pause between two checks of the whole file, as a multiple of the time of the last one.
const FULL_CHECK_SHARE: u32 = 3;

/// `R` is the result of a check of the whole file.
pub struct Follow<'a, R> {
    pub path: &'a Path,
    /// The model for the incremental check of a history with this header, if there is one.
    pub model: &'a dyn Fn(Option<&Header>) -> anyhow::Result<Option<Spec>>,
    pub budget: &'a Budget,
    /// Checks the present lines of the file.
    pub full_check: &'a dyn Fn() -> anyhow::Result<R>,
}

/// The result at the end of the file, or at a violation.
pub struct Followed<R> {
    pub(crate) header: Option<Header>,
    pub(crate) stream: Option<Stream>,
    /// What a check of the whole file has found.
    pub(crate) violation: Option<R>,
    pub(crate) truncation: Option<Truncation>,
}

impl<R> Followed<R> {
    pub(crate) fn is_run(&self) -> bool {
        self.header.as_ref().is_some_and(Header::is_run)
    }

    pub(crate) fn is_violation(&self) -> bool {
        self.violation.is_some()
            || self.stream.as_ref().is_some_and(|stream| stream.standing().broken.is_some())
    }
}

impl<R: AsRef<Verdict>> Follow<'_, R> {
    /// Checks until there is a violation, or until `is_over` confirms the end of the file. Calls `show` now and then with the
    /// number of completed operations, and the state of the incremental check if the model has one.
    pub fn run(
        &self,
        is_over: impl FnMut() -> bool + Send + 'static,
        show: &mut dyn FnMut(u64, Option<Standing>),
    ) -> anyhow::Result<Followed<R>> {
        let (send, events) = sync_channel(QUEUE_EVENTS);
        let path = self.path.to_owned();
        // Without a receiver the check has ended.
        let read = move || _ = send.send(ReaderEvent::End(read_all(&path, is_over, &send)));
        let thread = std::thread::Builder::new().name("follow".into()).spawn(read);
        thread.context("cannot start the thread that reads the history")?;
        let mut followed = Followed { header: None, stream: None, violation: None, truncation: None };
        let mut received = 0;
        let mut completed = 0;
        // The events and the time that the next check of the whole file waits for.
        let (mut due_events, mut due) = (FIRST_FULL_CHECK_EVENTS, Instant::now());
        let mut next_tick = Instant::now() + TICK;
        loop {
            match events.recv_timeout(next_tick.saturating_duration_since(Instant::now())) {
                Ok(ReaderEvent::Header(header)) => {
                    let model = (self.model)(header.as_ref())?;
                    followed.stream = model.and_then(|model| Stream::new(model, self.budget));
                    followed.header = header;
                }
                Ok(ReaderEvent::Event(event, line)) => {
                    received += 1;
                    completed += u64::from(event.kind != history::EventKind::Invoke);

                    // Only a check of the whole file reads a key in an argument, or refuses it.
                    let has_argument = event.kind == history::EventKind::Invoke && !event.value.is_null();
                    if has_argument && history::import::is_read(&event.f) && !followed.is_run() {
                        followed.stream = None;
                    }
                    if let Some(stream) = &mut followed.stream {
                        stream.push(event).with_context(|| format!("{}:{line}", self.path.display()))?;
                    }
                }
                Ok(ReaderEvent::End(truncation)) => followed.truncation = truncation?,
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
            if Instant::now() < next_tick {
                continue;
            }
            next_tick = Instant::now() + TICK;
            followed.stream.iter_mut().for_each(Stream::judge);
            let (standing, start) = (followed.stream.as_ref().map(Stream::standing), Instant::now());
            let leaves_out = standing.as_ref().is_none_or(|standing| standing.lost.is_some());
            if leaves_out && received >= due_events && start >= due {
                let checked = (self.full_check)()?;
                due_events = received + received / 2;
                due = Instant::now() + FULL_CHECK_PERIOD.max(start.elapsed() * FULL_CHECK_SHARE);
                let verdict = checked.as_ref();
                let is_early = !followed.is_run() && verdict.checks.iter().any(judges_the_end);
                followed.violation =
                    (verdict.outcome == RunOutcome::Violation && !is_early).then_some(checked);
            }
            show(completed, standing);
            if followed.is_violation() {
                return Ok(followed);
            }
        }
        if let Some(stream) = &mut followed.stream {
            stream.end().with_context(|| self.path.display().to_string())?;
        }
        Ok(followed)
    }
}

/// Whether a check takes the last read of a file for a final one, which it is not while the file grows.
fn judges_the_end(check: &CheckResult) -> bool {
    [Check::Broadcast, Check::PnCounter].map(Check::name).contains(&check.name.as_str())
}

enum ReaderEvent {
    Header(Option<Header>),
    /// An event, and its line.
    Event(Event, u64),
    /// The file has ended; its truncation, if any.
    End(Result<Option<Truncation>, ReadError>),
}

fn read_all(
    path: &Path,
    mut is_over: impl FnMut() -> bool + 'static,
    send: &SyncSender<ReaderEvent>,
) -> Result<Option<Truncation>, ReadError> {
    let wait = move || {
        let goes_on = !is_over();
        if goes_on {
            std::thread::sleep(POLL);
        }
        goes_on
    };
    let mut reader = HistoryReader::follow(path, wait)?;
    let mut timeline = Timeline::of_header(reader.header(), Order::Lines);
    let mut is_heard = send.send(ReaderEvent::Header(reader.header().cloned())).is_ok();
    while is_heard && let Some(mut event) = reader.next_event()? {
        timeline.place(&mut event, reader.line());
        is_heard = send.send(ReaderEvent::Event(event, reader.line())).is_ok();
    }
    Ok(reader.truncation().cloned())
}
