//! The parts of a record as lines of text, which the terminal, the page, JUnit and Markdown share.

use history::{Nanos, Outcome};
use internal::lists::{Order, distinct};
use judge::failure::{DamagedFile, Failure, LogLine, NamedFault, ProofOperation};

use super::NAME_CHARACTERS;
use crate::text::{decimals, joined, moment, plural, prefixed, shortened};

/// How many damaged files are listed.
const MAX_FILES: usize = 6;

/// The operations, events and faults in the order of time. An operation stands at its invocation.
pub(crate) fn steps(failure: &Failure) -> Vec<(Nanos, String)> {
    let times =
        distinct(failure.proof.iter().flat_map(|operation| [operation.call, operation.end]).flatten());
    let decimals = decimals(&times);

    let mut steps = Vec::from_iter(
        failure.proof.iter().map(|one| (one.call.unwrap_or_default(), operation(one, decimals))),
    );
    steps.extend(failure.events.iter().map(|event| (event.time, event.text.clone())));
    steps.extend(failure.faults.iter().map(|one| (one.began, fault(one))));
    steps.order_by_key(|(time, _)| *time);
    steps
}

/// Each step after its time. The times are aligned, and as precise as is needed to tell them apart.
pub(crate) fn timed(steps: &[(Nanos, String)]) -> Vec<String> {
    let times = distinct(steps.iter().map(|(time, _)| *time));
    let shown = Vec::from_iter(steps.iter().map(|(time, _)| moment(*time, decimals(&times))));
    let size = shown.iter().map(String::len).max().unwrap_or_default();

    shown.iter().zip(steps).map(|(time, (_, what))| format!("{time:>size$}  {what}")).collect()
}

/// `#12 k7: write 15 (via n4, ok at 19.007 s)`.
fn operation(operation: &ProofOperation, decimals: usize) -> String {
    if operation.call.is_none() {
        return operation.text.clone();
    }

    let node = operation.node.as_ref().map(|node| format!("via {}", shortened(&node.0, NAME_CHARACTERS)));
    let ended = if operation.outcome == Outcome::Ok { "ok at" } else { "until" };
    let end = operation
        .end
        .map_or_else(|| "not ended".to_owned(), |end| format!("{ended} {}", moment(end, decimals)));
    format!("#{} {} ({})", operation.index, operation.text, joined(&[&node.unwrap_or_default(), &end], ", "))
}

fn fault(fault: &NamedFault) -> String {
    let until = fault.healed.map_or_else(|| "not healed".to_owned(), |healed| format!("until {healed}"));
    format!("{}, {until}{}", fault.text, prefixed(": ", &fault.steps.join("; ")))
}

/// The explanation, unless it is the headline too.
pub(crate) fn explanation(failure: &Failure) -> &str {
    if failure.explanation == failure.headline { "" } else { &failure.explanation }
}

/// What the steps leave out, and how much is affected.
pub(crate) fn extent(failure: &Failure) -> String {
    let omitted = match failure.omitted_operations {
        0 => String::new(),
        count => format!("The proof has {}.", plural(count, "more operation")),
    };
    joined(&[&omitted, &failure.extent], " ")
}

/// One line for each of the first damaged files, and one for the rest.
pub(crate) fn damaged_files(failure: &Failure) -> Vec<String> {
    let line = |file: &DamagedFile| {
        let named = if file.is_named_by_server { "; the server names it" } else { "" };
        format!("`{}` of {} {}{named}", file.path, file.node, file.damage)
    };
    let mut lines = Vec::from_iter(failure.damaged_files.iter().take(MAX_FILES).map(line));

    let more = failure.damaged_files.len() - lines.len();
    lines.extend((more > 0).then(|| plural(more, "more file")));
    lines
}

/// The heading of [`log`].
pub(crate) fn log_title(lines: &[LogLine]) -> String {
    match lines.first() {
        Some(first) if first.place.is_empty() => format!("The last lines of `{}`", first.source),
        _ => "Lines of the server at that time".to_owned(),
    }
}

/// The lines of the server after their times and places, or the output of a command as it is.
pub(crate) fn log(lines: &[LogLine]) -> String {
    let line = |line: &LogLine| {
        let time = line.time.map(|time| time.to_string()).unwrap_or_default();
        let place =
            if line.place.is_empty() { String::new() } else { format!("{}/{}", line.source, line.place) };
        joined(&[&time, &place, &line.text.replace(['\n', '\r'], " ")], "  ")
    };
    Vec::from_iter(lines.iter().map(line)).join("\n")
}

/// The whole record without its commands. It ends with a line feed.
pub(crate) fn text(failure: &Failure) -> String {
    let kind = if failure.standing.is_doubt() { "doubt" } else { &failure.symptom.kind };
    let mut lines = vec![format!("{}: {}", joined(&[&failure.id, kind], " "), failure.headline)];

    lines.push(explanation(failure).to_owned());
    lines.extend(timed(&steps(failure)).iter().map(|step| format!("  {step}")));
    lines.extend(damaged_files(failure).iter().map(|file| format!("damaged: {file}")));
    lines.push(extent(failure));
    lines.extend_from_slice(&failure.notes);
    lines.extend(log(&failure.log).lines().map(|line| format!("  | {line}")));

    lines.iter().filter(|line| !line.is_empty()).flat_map(|line| [line, "\n"]).collect()
}
