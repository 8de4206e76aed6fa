//! The progress of a run: a live line on a terminal, plain lines elsewhere. It goes to stderr; stdout gets only the final
//! summary.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use history::{FaultPhase, FaultScope, NodeId, RunEntry, RunEvent};
use indicatif::{ProgressBar, ProgressStyle};
use internal::faults::DeclaredFaults;
use parking_lot::Mutex;

use crate::print;

const LIVE_PERIOD: Duration = Duration::from_millis(200);
const PLAIN_PERIOD: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub struct Progress {
    live: Option<ProgressBar>,
    pub(crate) is_silent: bool,
    /// Whether the summary has all tables and proofs.
    pub(crate) is_verbose: bool,
    /// The faults that are active, by their positions in the schedule.
    faults: Arc<Mutex<BTreeMap<u32, String>>>,
    /// What the run waits for, the oldest first.
    awaited: Arc<Mutex<Vec<String>>>,
}

/// Progress lines name what is awaited until this is dropped.
pub(crate) struct Awaited {
    all: Arc<Mutex<Vec<String>>>,
    what: String,
}

impl Drop for Awaited {
    fn drop(&mut self) {
        let mut all = self.all.lock();
        if let Some(at) = all.iter().position(|what| *what == self.what) {
            all.remove(at);
        }
    }
}

impl Progress {
    /// Uses a live line if stderr is a terminal that supports it.
    #[expect(clippy::new_without_default, reason = "it looks at the terminal, which a default should not")]
    pub fn new() -> Self {
        let bar = ProgressBar::new_spinner();
        let style = ProgressStyle::with_template("{prefix:>12.cyan.bold} {wide_msg}")
            .expect("invariant: the template is constant");
        let live = (!bar.is_hidden()).then(|| bar.with_style(style));
        Self { live, is_silent: false, is_verbose: false, faults: Arc::default(), awaited: Arc::default() }
    }

    pub fn verbose(self, is_verbose: bool) -> Self {
        Self { is_verbose, ..self }
    }

    pub fn silent() -> Self {
        Self {
            live: None,
            is_silent: true,
            is_verbose: false,
            faults: Arc::default(),
            awaited: Arc::default(),
        }
    }

    pub(crate) fn is_live(&self) -> bool {
        self.live.is_some()
    }

    /// Prints a permanent line: a status word and its text.
    pub(crate) fn line(&self, word: &str, text: &str) {
        let line = print::status(word, text, print::width(std::io::stderr()));
        match &self.live {
            Some(bar) => bar.println(reports::defused(&line)),
            None if self.is_silent => {}
            None => eprintln!("{line}"),
        }
    }

    /// Shows the present activity, on a terminal only.
    pub fn now(&self, word: &str, text: &str) {
        if let Some(bar) = &self.live {
            bar.set_prefix(word.to_owned());
            bar.set_message(text.to_owned());
            bar.tick();
        }
    }

    /// How often [`Self::update`] should be called.
    pub(crate) fn period(&self) -> Duration {
        if self.is_live() { LIVE_PERIOD } else { PLAIN_PERIOD }
    }

    /// Shows the present activity, also in a log.
    pub(crate) fn update(&self, word: &str, text: &str) {
        if self.is_live() { self.now(word, text) } else { self.line(word, text) }
    }

    /// Updates the active faults.
    pub(crate) fn observe(&self, RunEntry { event, scope, .. }: &RunEntry, declared: &DeclaredFaults) {
        let RunEvent::Fault { fault, kind, phase, nodes, .. } = event else { return };
        let mut faults = self.faults.lock();
        match phase {
            FaultPhase::Injected => {
                _ = faults.insert(*fault, fault_label(kind, declared, nodes, scope.as_ref()))
            }
            FaultPhase::Skipped | FaultPhase::Healed | FaultPhase::Failed => _ = faults.remove(fault),
            _ => {}
        }
    }

    pub(crate) fn awaiting(&self, what: &str) -> Awaited {
        self.awaited.lock().push(what.to_owned());
        Awaited { all: self.awaited.clone(), what: what.to_owned() }
    }

    /// What the run has waited for longest, after a colon, or an empty string.
    pub(crate) fn awaited(&self) -> String {
        self.awaited.lock().first().map(|what| format!(": waiting for {what}")).unwrap_or_default()
    }

    /// The active faults after a colon, or else [`Self::awaited`].
    pub(crate) fn active_faults(&self) -> String {
        let faults = self.faults.lock();
        let labels: Vec<&str> = faults.values().map(String::as_str).collect();
        if labels.is_empty() { self.awaited() } else { format!(": {}", labels.join(", ")) }
    }

    /// Removes the live line.
    pub fn clear(&self) {
        if let Some(bar) = &self.live {
            bar.finish_and_clear();
        }
    }
}

/// `kill n2`, `partition n1 n3 | n2 n4 n5`.
fn fault_label(
    kind: &str,
    declared: &DeclaredFaults,
    nodes: &[NodeId],
    scope: Option<&FaultScope>,
) -> String {
    if let Some(situation) = kind.strip_prefix(internal::situations::PREFIX) {
        return format!("scenario {situation}");
    }

    let nodes = || nodes.iter().map(|node| node.0.as_str()).collect::<Vec<_>>().join(" ");
    let shape = declared.of(kind).shape;
    format!("{} {}", reports::without_aim(kind), reports::link_shape(shape, scope).unwrap_or_else(nodes))
}
