//! The records of a run as Markdown, to be pasted into an issue. All that the system or the user wrote stays text.

use history::Nanos;
use internal::text::REMOVED;
use judge::failure::{Failure, MAX_LOG_LINES};

use super::plain;
use crate::campaign::markdown::{block, with_code};
use crate::instruction::Instruction;
use crate::text::{SENTENCE_CHARACTERS, clip, joined, plural, prefixed, printable};

/// The name of the file in the run directory.
pub(crate) const NAME: &str = "failure.md";

/// How many failures the file shows in full, and how many of the others it names.
const MAX_IN_FULL: usize = 3;
const MAX_NAMED: usize = 10;
/// The maximum length of a heading, in characters.
const HEADING_CHARACTERS: usize = 300;
/// Events of one node that are at most so far apart are shown together, such as a forbidden line and the exit after it.
const SAME_MOMENT: Nanos = Nanos::from_millis(500);

/// The text of a record, without a heading, with at most so many lines of the server. `run` is the directory of its run, from the folder of `page`.
pub(crate) fn body(failure: &Failure, max_lines: usize, run: &str, page: &str) -> String {
    [evidence(failure, max_lines), Vec::from_iter(about_removed([failure])), context(failure, run, page)]
        .concat()
        .join("\n\n")
        + "\n"
}

/// The content of [`NAME`]. The first failure takes its lines of the server first.
pub(crate) fn file(failures: &[Failure]) -> String {
    let failures = merged(failures);
    let (in_full, others) = failures.split_at(failures.len().min(MAX_IN_FULL));
    let mut lines_left = MAX_LOG_LINES - in_full.len();

    let mut parts = Vec::new();
    for (position, failure) in in_full.iter().enumerate() {
        parts.push(format!("{} {}", if position == 0 { "#" } else { "##" }, heading(failure)));

        let is_in_heading = clip(&failure.headline, HEADING_CHARACTERS) == failure.explanation;
        let explanation = if is_in_heading { String::new() } else { failure.explanation.clone() };
        parts.extend(evidence(&Failure { explanation, ..failure.clone() }, lines_left));
        lines_left = lines_left.saturating_sub(failure.log.len());

        if position == 0 {
            parts.extend(about_removed(in_full));
            parts.extend(context(failure, ".", "the run"));
        }
    }

    if !others.is_empty() {
        let mut named = Vec::from_iter(others.iter().take(MAX_NAMED).map(heading));
        named.extend((others.len() > MAX_NAMED).then(|| plural(others.len() - MAX_NAMED, "more failure")));
        parts.extend(["## Further failures".to_owned(), list(&named)]);
    }
    parts.join("\n\n") + "\n"
}

/// One record for each event. The first of its symptoms takes the events of the others, and names them in notes.
fn merged(failures: &[Failure]) -> Vec<Failure> {
    let mut merged: Vec<Failure> = Vec::new();
    for failure in failures {
        let mut shown = merged.iter_mut().take(MAX_IN_FULL);
        let Some(first) = shown.find(|first| is_same_event(first, failure)) else {
            merged.push(failure.clone());
            continue;
        };

        for event in &failure.events {
            if !first.events.contains(event) {
                first.events.push(event.clone());
            }
        }

        let symptom = &failure.symptom;
        let title = if symptom.title.is_empty() { &symptom.kind } else { &symptom.title };
        let name = joined(&[&joined(&[&failure.id, title], " "), &symptom.name], ": ");
        first.notes.push(format!("Reported with it: {name}"));
    }
    merged
}

/// Whether two records have the same operations as their proof, or are events of one node at one moment.
fn is_same_event(first: &Failure, second: &Failure) -> bool {
    let Some((one, other)) = first.period.zip(second.period) else { return false };
    let is_alike =
        first.standing == second.standing && first.node == second.node && first.proof == second.proof;

    let is_of_moment = first.node.is_some() && !one.lasts && !other.lasts;
    let is_near = one.seen.max(other.seen) - one.seen.min(other.seen) <= SAME_MOMENT;

    // Each finding of a crash test has a history of its own.
    let is_of_run = first.commands.start.is_none();
    is_alike && is_of_run && is_near && (is_of_moment || !first.proof.is_empty())
}

/// The paragraph that explains the gaps in quoted output.
fn about_removed<'a>(failures: impl IntoIterator<Item = &'a Failure>) -> Option<String> {
    let has_gap = |failure: &Failure| {
        failure.explanation.contains(REMOVED) || failure.log.iter().any(|line| line.text.contains(REMOVED))
    };
    failures.into_iter().any(has_gap).then(|| {
        format!(
            "`{REMOVED}` stands for text that is also in a file of `{{state}}`, which is never quoted here, or that looks like \
             a secret. To read the output, open `report.html` in the directory of the run."
        )
    })
}

fn heading(failure: &Failure) -> String {
    let standing = if failure.standing.is_doubt() { "Doubt" } else { "Violation" };
    let headline = clip(&failure.headline, HEADING_CHARACTERS);
    with_code(&format!("{}: {headline}", joined(&[standing, &failure.id], " ")))
}

/// Paragraphs that say what happened.
fn evidence(failure: &Failure, max_lines: usize) -> Vec<String> {
    let mut parts = vec![labelled("What was seen", &failure.explanation)];

    let steps = plain::timed(&plain::steps(failure));
    parts.extend((!steps.is_empty()).then(|| block(&printable(&steps.join("\n")))));

    let files = Vec::from_iter(plain::damaged_files(failure).iter().map(|file| with_code(file)));
    if !files.is_empty() {
        parts.extend(["**Damaged files:**".to_owned(), list(&files)]);
    }
    parts.push(labelled("Extent", &plain::extent(failure)));
    parts.extend(failure.notes.iter().map(|note| labelled("Note", note)));

    let lines = &failure.log[failure.log.len().saturating_sub(max_lines)..];
    if lines.iter().any(|line| line.text != REMOVED) {
        parts.push(format!("**{}:**", with_code(&plain::log_title(lines))));
        parts.push(block(&printable(&plain::log(lines))));
    }

    parts.retain(|part| !part.is_empty());
    parts
}

/// Paragraphs that say what was tested, and how to go on.
fn context(failure: &Failure, run: &str, page: &str) -> Vec<String> {
    let promise = failure.promise.as_ref().map(|promise| {
        format!("\"{}\"{}", promise.text.trim(), prefixed(" Source: ", promise.source.trim()))
    });
    let mut parts = vec![
        labelled("System", &failure.system),
        labelled("Promise, in the words of the description's author", &promise.unwrap_or_default()),
    ];

    let commands = &failure.commands;
    let needs = commands.needs.as_ref();
    let repeat = Some(&commands.repeat).filter(|command| !command.is_empty());
    for (title, instruction) in [
        ("To repeat the test", repeat.map(|command| Instruction::repeat(command, needs, run, page))),
        ("To see more", commands.logs.as_ref().map(|command| Instruction::beside(command, "the run"))),
        (
            "To start the server on this data",
            commands.start.as_ref().map(|command| Instruction::start(command, needs, "the run")),
        ),
    ] {
        if let Some(Instruction { command, advice }) = instruction {
            parts.extend([labelled(title, &advice), block(&printable(&command))]);
        }
    }

    parts.retain(|part| !part.is_empty());
    parts
}

/// The label also keeps the beginning of the text from becoming a list or a heading. It is empty without a text.
fn labelled(label: &str, text: &str) -> String {
    prefixed(&format!("**{label}:** "), &with_code(&clip(text, SENTENCE_CHARACTERS)))
}

fn list(items: &[String]) -> String {
    Vec::from_iter(items.iter().map(|item| format!("* {item}"))).join("\n")
}

#[cfg(test)]
mod tests {
    use history::NodeId;
    use judge::failure::{LogLine, Period};

    use super::*;

    #[test]
    fn symptoms_of_one_node_at_one_moment_have_one_heading() {
        let at = |id: &str, node, millis| {
            let time = Nanos::from_millis(millis);
            let period = Some(Period { began: time, seen: time, lasts: false });
            Failure { id: id.into(), node: Some(NodeId::numbered(node)), period, ..Failure::default() }
        };

        let text = file(&[at("A1", 1, 100), at("A2", 1, 130), at("A3", 2, 130), at("A4", 1, 5000)]);
        assert_eq!(text.matches("# Violation").count(), 3, "{text}");
        assert!(text.contains("Reported with it: A2"), "{text}");
    }

    #[test]
    fn hidden_output_is_explained_once() {
        let line = LogLine { source: "final".into(), place: String::new(), time: None, text: REMOVED.into() };
        let text = file(&vec![Failure { log: vec![line; 4], ..Failure::default() }; 2]);
        assert_eq!(text.matches(REMOVED).count(), 1, "{text}");
        assert!(text.contains("`{state}`"), "{text}");
    }

    #[test]
    fn file_has_at_most_twenty_lines_of_the_server_and_they_stay_in_their_block() {
        let text = "```\n# LINE <b>".to_owned();
        let line = LogLine { source: "n1".into(), place: "stderr.log:1".into(), time: None, text };
        let failure = Failure { log: vec![line; 12], explanation: "<b>".into(), ..Failure::default() };

        let text = file(&vec![failure; 5]);
        assert_eq!(text.matches("LINE").count(), MAX_LOG_LINES - MAX_IN_FULL);
        assert_eq!(text.lines().filter(|line| *line == "````").count(), 4, "{text}");
        assert!(
            text.lines().filter(|line| line.contains("<b>")).all(|line| line.starts_with("n1/")),
            "{text}"
        );
    }
}
