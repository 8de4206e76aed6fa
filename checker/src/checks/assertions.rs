//! The assertions that nodes and commands report about themselves.
//!
//! A failed `always` and a reached `unreachable` are violations. `sometimes` and `reachable` only say what a run has
//! reached. A run that has exceeded a limit of the reports is at best `unknown`, because a failure may be missing.
//! For the crates of shakedown; not part of the public API.

#[cfg(test)]
pub(crate) mod tests;

use history::assertions::{Entry, Gap, GapKind, Kind, LossySdk, Report, State};
use history::{Caveat, FaultPhase, Nanos, RunEvent};
use internal::lists::Order;
use internal::text::shortened;
use rustc_hash::{FxHashMap, FxHashSet};

use crate::events::fault_events;
use crate::symptom::without_ids;
use crate::text::show;
use crate::text::{capitalized, count, joined};
use crate::{Anomaly, Finding};

/// The name of the check.
pub const NAME: &str = "assertions";
/// The first part of the kind of its anomalies. See [`anomaly_kind`].
pub const FAILED: &str = "assertion-failed";

/// How much of an assertion's id is part of the kind.
pub const KIND_CHARS: usize = 60;
/// How much of the details is part of the explanation.
const DETAILS_CHARS: usize = 300;
/// How many assertions or faults a sentence names.
const MOST_NAMED: usize = 3;

/// Everything that is known about one assertion.
#[derive(Debug)]
pub struct Assertion<'a> {
    /// The first report of its greatest state.
    pub report: &'a Report,
    /// The failures in other nodes and commands.
    pub later_failures: Vec<&'a Report>,
}

/// The assertions of a run, in the order of their first reports.
pub fn tally(entries: &[Entry]) -> Vec<Assertion<'_>> {
    let mut positions = FxHashMap::default();
    let mut all = Vec::new();

    for entry in entries {
        let Entry::Assertion(report) = entry else { continue };
        let position = *positions.entry((report.kind, &report.id)).or_insert(all.len());

        match all.get_mut(position) {
            None => all.push(Assertion { report, later_failures: Vec::new() }),
            Some(known) if report.state > known.report.state => known.report = report,
            Some(known) if report.state == State::Failed => known.later_failures.push(report),
            Some(_) => {}
        }
    }
    all
}

/// The result of the check, and remarks for the verdict. There is no result if no assertion was hit, unless that
/// `is_required`.
pub fn check(entries: &[Entry], events: &[RunEvent], is_required: bool) -> (Option<Finding>, Vec<Caveat>) {
    check_among(entries, Some(events), is_required)
}

/// The result for one state of a crash test, whose finding describes the crash in place of faults.
pub fn check_state(entries: &[Entry]) -> Option<Finding> {
    check_among(entries, None, false).0
}

fn check_among(
    entries: &[Entry],
    events: Option<&[RunEvent]>,
    is_required: bool,
) -> (Option<Finding>, Vec<Caveat>) {
    let assertions = tally(entries);
    let hit = assertions.iter().filter(|assertion| assertion.report.state > State::Declared).count();

    let mut failed = Vec::from_iter(assertions.iter().filter(|one| one.report.state == State::Failed));
    failed.order_by_key(|assertion| assertion.report.time);

    let mut kinds = FxHashSet::default();
    failed.retain(|assertion| kinds.insert((assertion.report.kind, anomaly_kind(&assertion.report.id))));
    let anomalies = failed.into_iter().map(|assertion| anomaly(assertion, events)).collect();

    let mut doubts = Vec::new();
    let mut caveats = Vec::from_iter(never_hit(&assertions).map(Caveat::gap));
    for entry in entries {
        match entry {
            Entry::Gap(gap) if prevents_valid(gap.kind) => doubts.push(describe(gap)),
            Entry::Gap(gap) => {
                caveats.push(Caveat::Remark { detail: format!("{}.", capitalized(&describe(gap))) })
            }
            Entry::Assertion(_) | Entry::Setup { .. } => {}
        }
    }
    if hit == 0 && is_required && doubts.is_empty() {
        doubts.push(none_hit(assertions.len()));
    }

    let doubt = (!doubts.is_empty()).then(|| doubts.join("; "));
    let finding = (hit > 0 || doubt.is_some()).then(|| Finding::new(NAME, hit as u64, anomalies, doubt));

    // The outcome of the check cannot show a doubt beside a failed assertion, which may be known.
    let failed = finding.as_ref().filter(|finding| !finding.anomalies.is_empty());
    let hidden = failed.and_then(|finding| finding.result.note.as_deref());
    caveats.extend(hidden.map(|doubt| Caveat::Untested { detail: format!("{}.", capitalized(doubt)) }));
    (finding, caveats)
}

/// `assertion-failed:total-is-unchanged`. Each assertion has a kind of its own, so that a known failure does not hide
/// the others, and `--shrink` keeps to one of them. A key or an id in its message becomes `#`.
pub fn anomaly_kind(id: &str) -> String {
    let general = without_ids(id);
    let has_ids = general != id;
    let id = &general;

    let is_kept = |c: char| c.is_ascii_alphanumeric() || has_ids && c == '#';
    let words = id.split(|c| !is_kept(c)).filter(|word| !word.is_empty());
    let mut name = joined(words, "-").to_ascii_lowercase();

    // `x < 0` and `x > 0` have the same words.
    let is_plain = id.chars().all(|c| is_kept(c) || " -_".contains(c));
    if !is_plain || name.is_empty() || name.len() > KIND_CHARS {
        name.truncate(KIND_CHARS);
        name = format!("{name}-{:08x}", fnv1a(id));
    }
    format!("{FAILED}:{}", name.trim_start_matches('-'))
}

/// Whether the kind that a user has named covers the kind of an anomaly. The part before the colon covers all
/// assertions, or all commands.
pub fn covers(named: &str, found: &str) -> bool {
    let is_family = named == FAILED || named == crate::commands::FAILED;
    named == found || is_family && found.split_once(':').is_some_and(|(first, _)| first == named)
}

/// Users write kinds into their files, so the hash must never change.
#[doc(hidden)]
pub fn fnv1a(text: &str) -> u32 {
    text.bytes().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

fn anomaly(assertion: &Assertion<'_>, events: Option<&[RunEvent]>) -> Anomaly {
    let Report { time, reporter, kind, id, message, location, details, .. } = assertion.report;

    let what = match kind {
        Kind::Unreachable => format!("The unreachable assertion \"{message}\" was reached"),
        _ => format!("The assertion \"{message}\" failed"),
    };
    let place = if location.is_empty() { String::new() } else { format!(" ({location})") };
    let mut explanation = format!("{what} in {reporter}{place}, reported at {}.", show(*time));
    if !details.is_empty() {
        explanation += &format!(" Details: {}.", shortened(details, DETAILS_CHARS));
    }
    explanation.extend(events.map(|events| format!(" {}", faults_before(*time, events))));

    let mut lines = Vec::new();
    for failure in [assertion.report].iter().chain(&assertion.later_failures) {
        lines.push(format!("{}: first failure in {}", show(failure.time), failure.reporter));
        lines.extend(in_lines(&failure.details));
    }

    Anomaly {
        kind: anomaly_kind(id),
        title: "failed assertion".to_owned(),
        explanation,
        details: lines,
        ..Anomaly::default()
    }
}

/// Reports shorten long lines.
fn in_lines(details: &str) -> Vec<String> {
    let characters = Vec::from_iter(details.chars());
    characters.chunks(DETAILS_CHARS).map(|line| format!("  {}", String::from_iter(line))).collect()
}

/// A sentence with the faults that were active at a time, or else with the last one before it.
fn faults_before(time: Nanos, events: &[RunEvent]) -> String {
    let mut active = Vec::new();
    let mut last_healed = None;

    for event in fault_events(events).filter(|event| event.time <= time) {
        match event.phase {
            FaultPhase::Injected => {
                let nodes = joined(event.nodes, ", ");
                let place = if nodes.is_empty() { nodes } else { format!(" of {nodes}") };
                active.push((event.fault, format!("`{}`{place}", event.kind), event.time));
            }
            FaultPhase::Healed => {
                let position = active.iter().position(|(fault, ..)| *fault == event.fault);
                last_healed = position.map(|at| (active.remove(at).1, event.time)).or(last_healed);
            }
            _ => {}
        }
    }

    let names =
        Vec::from_iter(active.iter().map(|(_, name, since)| format!("{name} since {}", show(*since))));
    match last_healed {
        _ if !names.is_empty() => format!("Active faults: {}.", first_few(&names)),
        Some((name, end)) => format!("No fault was active; the last one, {name}, ended at {}.", show(end)),
        None => "No fault had been injected.".to_owned(),
    }
}

fn first_few(names: &[String]) -> String {
    let named = joined(names.iter().take(MOST_NAMED), "; ");
    match names.len().saturating_sub(MOST_NAMED) {
        0 => named,
        more => format!("{named}; and {more} more"),
    }
}

fn never_hit(assertions: &[Assertion<'_>]) -> Option<String> {
    let reports = assertions.iter().map(|assertion| assertion.report);
    let untested = reports.filter(|report| report.kind == Kind::Always && report.state == State::Declared);
    let names = Vec::from_iter(untested.map(|report| format!("\"{}\"", report.message)));

    let number = count(names.len(), "`always` assertion");
    (!names.is_empty()).then(|| format!("Not tested, because never hit: {number} ({}).", first_few(&names)))
}

fn none_hit(declared: usize) -> String {
    if declared > 0 {
        let declared = count(declared, "declared assertion");
        return format!(
            "the run has hit none of {declared}; use a workload that reaches them, or a longer one"
        );
    }
    "no assertion was reported. Check that the build has not switched the SDK off (in Go with the tag \
     `no_antithesis_sdk` or a version `-default-no-op`, in Rust without the feature `full`), that launch scripts pass on \
     ANTITHESIS_SDK_LOCAL_OUTPUT, and that the workload reaches an assertion"
        .to_owned()
}

fn prevents_valid(gap: GapKind) -> bool {
    !matches!(gap, GapKind::UnreadableLine | GapKind::Overwritten | GapKind::TruncatingSdk)
}

/// A clause with the cause and the fix.
fn describe(Gap { time, reporter, kind, text }: &Gap) -> String {
    let time = show(*time);
    let sample = if text.is_empty() { String::new() } else { format!(": {text}") };

    match kind {
        GapKind::UnreadableLine => {
            format!(
                "unreadable lines in assertion files were ignored, the first from {reporter} at {time}{sample}"
            )
        }
        GapKind::UnreadableFailure => format!(
            "{reporter} wrote an unreadable line at {time} that may be a failed assertion{sample}; \
             write each report as one line of valid JSON"
        ),
        GapKind::Overwritten => {
            format!("{reporter} overwrote its assertion file at {time}, so assertions may be missing")
        }
        GapKind::TruncatingSdk => {
            let (sdk, cure) = sdk_and_cure(text);
            format!(
                "{reporter} uses {sdk}, which empties the assertion file: processes of one node or command that start \
                 within milliseconds can lose assertions{cure}"
            )
        }
        GapKind::BufferingSdk => {
            let (sdk, cure) = sdk_and_cure(text);
            format!(
                "{reporter} uses {sdk}, which buffers the assertion file: a signal loses the last assertions{cure}"
            )
        }
        GapKind::ForeignLibrary => {
            format!("this machine has {text}, which the SDKs use in place of the assertion file; remove it")
        }
        GapKind::LineTooLong => {
            format!("{reporter} wrote an assertion of more than {text} at {time}; shorten its details")
        }
        GapKind::FileTooLarge => format!(
            "the assertion file of {reporter} exceeded {text} at {time}, and the rest was not read; \
             report only the first success and the first failure of each assertion"
        ),
        GapKind::TooManyAssertions => format!(
            "{reporter} exceeded the limit of {text} different assertions at {time}; \
             move values from their messages to their details"
        ),
        GapKind::UnreadableFile => format!("the assertion file of {reporter} could not be read{sample}"),
    }
}

/// For `LANGUAGE VERSION`, where the version may be empty. Format 1 has only the version.
fn sdk_and_cure(text: &str) -> (String, String) {
    let (language, version) = text.split_once(' ').unwrap_or(("Go", text));
    let sdk = match version {
        "" => format!("what seems to be an old SDK for {language}"),
        _ => format!("version {version} of the SDK for {language}"),
    };

    let fixed_in = LossySdk::of(language).and_then(|sdk| sdk.fixed_in);
    (
        sdk,
        fixed_in
            .map(|version| format!(". Use version {} or later", joined(version, ".")))
            .unwrap_or_default(),
    )
}
