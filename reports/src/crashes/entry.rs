//! A finding together with the history and logs in its folder, and the sentences that all outputs share.

use std::collections::HashSet;
use std::path::{Component, Path};
use std::slice;

use checker::{Anomaly, Verdict};
use history::{History, Nanos, NodeId, RunPaths, read_history};
use internal::crash::Crash;
use internal::lists::{Order, distinct};
use judge::crash_test::{CrashFinding, Cut, Sweep};
use judge::incident::{Doubt, Excuse, Standing};
use judge::run::stored::read_finding_events;

use super::stops;
use crate::faults::Fault;
use crate::instruction::Instruction;
use crate::load::{Run, or_empty};
use crate::logs::sources::{LogFile, Sources};
use crate::logs::{self, Log};
use crate::proof::Proof;
use crate::text::plural;

const START_SCRIPT: &str = "start.sh";

pub(crate) struct Entry<'a> {
    pub(crate) finding: &'a CrashFinding,
    /// The anomaly of the finding, identified by the name of its folder: `F1`.
    pub(crate) anomaly: Anomaly,
    /// `None` if it is missing.
    pub(crate) folder: Option<RunPaths>,
    pub(crate) proof: Proof,
    /// The crashes, for the drawings of operations over time.
    pub(crate) outages: Vec<Fault>,
    /// The kills and restarts of its recording; `None` if they were not stored.
    pub(crate) stops: Option<Vec<Fault>>,
    /// Those that are not empty. The node of the cut comes first.
    pub(crate) logs: Vec<Log>,
}

/// The findings by standing. Violations that need no crash come first, and are otherwise ordered as in [`crate::order`].
pub(crate) fn read_all<'a>(
    dir: &RunPaths,
    sweep: &'a Sweep,
    verdict: &Verdict,
    sources: &Sources,
    problems: &mut Vec<String>,
) -> Vec<Entry<'a>> {
    let mut kinds = HashSet::new();
    let mut ranked = Vec::new();
    for finding in &sweep.findings {
        let kind = &finding.anomaly.kind;
        let rank = (finding.standing == Standing::Violation).then(|| {
            let is_repeat = !kinds.insert(kind);
            (
                finding.stop.is_none(),
                is_repeat,
                verdict.anomalies.iter().position(|anomaly| anomaly.kind == *kind),
            )
        });
        ranked.push((rank, finding));
    }
    ranked.order_by_key(|(rank, finding)| (finding.standing, *rank));

    ranked.into_iter().map(|(_, finding)| Entry::read(dir, finding, sources, problems)).collect()
}

impl<'a> Entry<'a> {
    fn read(
        dir: &RunPaths,
        finding: &'a CrashFinding,
        sources: &Sources,
        problems: &mut Vec<String>,
    ) -> Self {
        let id = finding.directory.rsplit('/').next().unwrap_or_default();
        let anomaly = Anomaly { id: id.to_owned(), ..finding.anomaly.clone() };
        let mut entry = Self {
            finding,
            anomaly,
            folder: None,
            proof: Proof::default(),
            outages: Vec::new(),
            stops: None,
            logs: Vec::new(),
        };

        // A file is written there, and `crashes.json` may come from another machine.
        let is_inside =
            Path::new(&finding.directory).components().all(|part| matches!(part, Component::Normal(_)));
        let folder = RunPaths::new(dir.dir.join(&finding.directory));
        if !is_inside || !folder.dir.is_dir() {
            problems.push(format!("The run directory has no folder {}.", finding.directory));
            return entry;
        }

        let mut history = History::default();
        if !entry.anomaly.operations.is_empty() {
            let what = format!("The history of {id}");
            (history, _) = or_empty(read_history(&folder.history()), &what, dir, problems);
            entry.proof = Proof::of_anomalies(slice::from_ref(&entry.anomaly), &history);
            entry.outages = outages(finding, &history);
        }

        let cut = finding.cut.as_ref().map(|cut| cut.time);
        entry.stops =
            read_finding_events(dir, &folder).map(|events| stops::of_recording(&events, cut, &history));

        entry.logs = logs::read_files(&folder, &log_files(dir, &folder, sources), sources, problems);
        entry.logs.retain(|log| !log.tail.is_empty());
        entry.logs.order_by_key(|log| finding.cut.as_ref().is_some_and(|cut| cut.node.0 != log.node));

        Self { folder: Some(folder), ..entry }
    }

    pub(crate) fn is_of_first_node(&self, log: &Log) -> bool {
        self.logs.first().is_some_and(|first| first.node == log.node)
    }

    /// Whether its folder has a file.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.folder.as_ref().is_some_and(|folder| folder.dir.join(name).exists())
    }

    /// The command that starts the server on its data. `folder` is the path of its folder for the reader.
    pub(crate) fn command(&self, folder: impl AsRef<Path>) -> Option<String> {
        let script = folder.as_ref().join(START_SCRIPT).display().to_string();
        let quoted = shlex::try_quote(&script).ok()?;

        self.has(START_SCRIPT).then(|| format!("sh {quoted}"))
    }

    /// The same for the reader of `page`, who may be on another machine.
    pub(crate) fn start(&self, run: &Run, folder: &str, page: &str) -> Option<Instruction> {
        Some(Instruction::start(&self.command(folder)?, run.origin.needs.as_ref(), page))
    }

    /// Names and values.
    pub(crate) fn facts(&self) -> Vec<(&'static str, String)> {
        let finding = self.finding;
        let Some(cut) = &finding.cut else { return Vec::new() };

        let mut facts = vec![("Weakest crash", self.crashes())];
        facts.push(("Moment", format!("{}, at {}", cut.step, cut.time)));
        if !cut.majority.is_empty() {
            let nodes = Vec::from_iter(cut.majority.iter().map(|node| node.0.as_str()));
            facts.push(("Started first", nodes.join(", ")));
        }
        facts.push(("Seen in", self.frequency()));
        facts
    }

    /// A sentence with the kills and restarts of its recording; empty without any.
    pub(crate) fn about_stops(&self) -> String {
        let timed = |stop: &Fault| Some(format!("{} at {}", stop.in_words(), stop.window?.0));
        match Vec::from_iter(self.stops.iter().flatten().filter_map(timed)) {
            stops if stops.is_empty() => String::new(),
            stops => format!("Faults of the recording: {}.", stops.join("; ")),
        }
    }

    /// What it takes to fail; empty without a crash. The second crash may be the stronger one.
    pub(crate) fn crashes(&self) -> String {
        let first = self.finding.cut.as_ref().map(|cut| cut.crash);
        let both = first.into_iter().chain(self.finding.second_crash);

        Vec::from_iter(both.map(Crash::description)).join(", a restart, and then ")
    }

    /// The heading of the file operations of its cut.
    pub(crate) fn caption(&self, cut: &Cut) -> String {
        let crash =
            if self.finding.second_crash.is_some() { "first crash, which it survived" } else { "crash" };
        format!("File operations of {} around the {crash}", cut.node)
    }

    pub(crate) fn frequency(&self) -> String {
        let again = if self.finding.was_repeated { "confirmed" } else { "not confirmed" };
        format!("{}, {again} by a second try", plural(self.finding.states as usize, "state"))
    }

    /// What the kept data is, and what it takes besides a start to see the failure.
    pub(crate) fn about_data(&self) -> String {
        let data = match self.finding.second_crash {
            _ if self.finding.has_failing_data => {
                "The data is from just before the failing start.".to_owned()
            }
            Some(crash) => format!(
                "The data is what the first crash left. The failure came after a start, a write, {}, and \
                 another start.",
                crash.description()
            ),
            None => "The data is not from just before the failure, so a start may not show it.".to_owned(),
        };

        if self.anomaly.operations.is_empty() {
            return data;
        }
        data + " To see the wrong result, repeat the failing operation with any client."
    }
}

/// How findings are listed together.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Section {
    pub(crate) anchor: &'static str,
    pub(crate) heading: &'static str,
    /// Why they are not violations.
    pub(crate) explanation: &'static str,
}

impl Section {
    pub(crate) fn of(standing: Standing) -> Self {
        let section = |anchor, heading, explanation| Self { anchor, heading, explanation };
        match standing {
            Standing::Violation => section("anomalies", "Violations", ""),
            Standing::Doubt(Doubt::FirstStart) => section(
                "first-start-doubts",
                "Doubts before the first acknowledged write",
                "No acknowledged data was at risk, but the server did not recover from a crash during its first start. \
                 `--first-start=false` accepts that, and `--first-start` makes it a violation.",
            ),
            Standing::Doubt(Doubt::UnseenSync) => section(
                "unseen-sync",
                "Losses after sync or syncfs",
                "The simulated disk does not see these calls, so a real disk may have kept the data. They are not violations, but \
                 the outcome cannot be valid.",
            ),
            Standing::Doubt(Doubt::Unsteady) => section(
                "usual-errors",
                "Errors that also came before any crash",
                "A change kept failing after a crash, with an error that the server had often given before. The crash may not be \
                 the cause, so they are not violations, but the outcome cannot be valid.",
            ),
            Standing::Doubt(_) => section(
                "unconfirmed",
                "Unconfirmed failures",
                "The test itself may have caused these: no second try has shown them again, other processes held the CPUs, or a \
                 repeated set-up had changed a file. They are not violations, but the outcome cannot be valid.",
            ),
            Standing::Excused(Excuse::StrictDisk) => section(
                "strict-disk",
                "Failures that need a disk less orderly than ext4",
                "The server relies on more than POSIX promises, for example that an fsync also saves the names of other files. \
                 Add `--disk strict` to repeat these failures, and to make them violations.",
            ),
            Standing::Excused(Excuse::FirstStart) => section(
                "first-start",
                "Failures before the first acknowledged write",
                "No acknowledged data was at risk, and many systems promise nothing about a crash during \
                 their first start. These are violations only with `--first-start`.",
            ),
            Standing::Excused(_) => section(
                "allowed",
                "Allowed refusals to start",
                "The server refused to start after a torn write that it had never acknowledged. Its \
                 description allows that with `allow_torn_write_refusal`.",
            ),
        }
    }
}

/// The first crash, and the second one if the failure needed it.
fn outages(finding: &CrashFinding, history: &History) -> Vec<Fault> {
    let mut outages = Vec::from_iter(finding.cut.iter().map(|cut| outage(cut.crash, cut.time, history)));
    let first = finding.cut.as_ref().map(|cut| cut.time);

    // The second crash follows the writes after the first start. From then on a trial only reads, as its final operations do.
    let operations = &history.operations;
    let positions = || 0..operations.len();
    let reads =
        Vec::from_iter(positions().filter(|at| operations.is_final(*at)).map(|at| operations.function(at)));
    let writes = positions().filter(|at| !reads.contains(&operations.function(*at)));
    let last_write = writes.filter_map(|at| operations.ret(at)).max().filter(|time| Some(*time) > first);

    outages.extend(finding.second_crash.zip(last_write).map(|(crash, time)| outage(crash, time, history)));
    outages
}

/// From a crash to the first operation after the restart.
fn outage(crash: Crash, time: Nanos, history: &History) -> Fault {
    let operations = &history.operations;
    let calls = (0..operations.len()).map(|at| operations.call(at));
    let end = calls.filter(|call| *call > time).min().unwrap_or(time);

    let mut fault = Fault::default();
    fault.kind = if crash.is_power_failure() { "power" } else { "kill" }.to_owned();
    fault.properties.phrase = crash.is_power_failure().then(|| "power failure".to_owned());
    fault.style = usize::from(crash.is_power_failure());
    fault.window = Some((time, end));
    fault.healed = Some(end);
    fault
}

/// The logs in the folder of a finding: `*.log`, and files that are logs in the run directory too.
fn log_files(dir: &RunPaths, folder: &RunPaths, sources: &Sources) -> Vec<LogFile> {
    let mut files = Vec::new();
    for node in logs::names(&folder.nodes()).into_iter().map(NodeId) {
        let mut names = logs::names(&folder.node(&node));
        names.retain(|name| name.ends_with(".log"));
        for log in sources.logs.iter().filter(|log| log.node == node) {
            names.push(log.name(dir));
            names.extend(log.path.file_name().map(|name| name.display().to_string()));
        }

        // The data is from before the failing start, so a log in it has a newer copy beside it.
        names.retain(|name| Path::new(name).is_relative() && !Path::new(name).starts_with("data"));

        let paths = distinct(names).into_iter().map(|name| folder.node(&node).join(name));
        files.extend(paths.map(|path| LogFile::new(node.clone(), path)));
    }

    files.retain(|log| log.path.is_file());
    files
}
