//! `summary.md`, for job summaries and comments.
//!
//! GitHub drops a job summary of more than 1 MiB per step, and rejects a comment of more than 65,536 characters. The text fits
//! into both.

use formats::campaign::{Gone, Status, Summary};

use super::entries::entries;
use super::finding::{Finding, Topic, Words, repro};
use crate::code_spans;
use crate::text::{commit, joined, printable, span};

/// The maximum length of the text, in bytes.
const MAX_BYTES: usize = 65_000;
/// The maximum length of a sentence, in characters.
const MAX_CHARACTERS: usize = 300;

pub(super) fn render(summary: &Summary) -> String {
    let mut text = format!("## {}\n\n", escaped(&super::headline(summary)));
    text.extend(super::limits(summary).iter().map(|limit| format!("**{}**\n\n", with_code(limit))));
    if summary.plan.explores() {
        text += &format!("Tested: {}.\n\n", super::extent(&summary.tried));
    }
    text += &builds(summary);

    let findings = entries(summary);
    for (title, topic) in [
        ("Failures", Topic::Runs(Status::Failed)),
        ("Fixed", Topic::Gone(Gone::Fixed)),
        ("Infrastructure", Topic::Runs(Status::Infrastructure)),
        ("Not run", Topic::Runs(Status::NotRun)),
        ("Unknown", Topic::Runs(Status::Unknown)),
        ("Known failures", Topic::Runs(Status::Known)),
        ("Flaky", Topic::Gone(Gone::Flaky)),
        ("Different results of one run", Topic::Ambiguous),
        ("Not seen this time", Topic::Gone(Gone::NotSeen)),
    ] {
        let entries: Vec<_> = findings.iter().filter(|finding| finding.topic == topic).map(entry).collect();
        part(&mut text, title, &entries);
    }
    text
}

/// The tested commit, its branch and the last one that passed.
fn builds(summary: &Summary) -> String {
    let about = &summary.plan.about;
    let commit = about.get("commit").map(|text| format!("Commit {}", escaped(commit(text))));
    let branch = about.get("branch").map(|branch| format!("branch {}", escaped(branch)));
    let last = super::last_pass(summary).map(|last| format!("last passing night: {}", escaped(&last)));
    let known: Vec<String> = commit.into_iter().chain(branch).chain(last).collect();
    if known.is_empty() { String::new() } else { known.join(", ") + "\n\n" }
}

fn part(text: &mut String, title: &str, entries: &[String]) {
    if entries.is_empty() || text.len() + title.len() + 200 > MAX_BYTES {
        return;
    }
    *text += &format!("### {title}\n\n");
    for (position, entry) in entries.iter().enumerate() {
        // The last line needs space too.
        if text.len() + entry.len() + 100 > MAX_BYTES {
            *text += &format!("- … and {} more, see index.html\n", entries.len() - position);
            break;
        }
        *text += entry;
    }
    text.push('\n');
}

fn entry(finding: &Finding<'_>) -> String {
    let Words { kind, title, since, seen, last_pass, sentence, .. } = &finding.words;
    let (cell, title) = (escaped(&finding.cell.title()), escaped(title));
    let Topic::Runs(status) = finding.topic else {
        let said = format!("({})", escaped(sentence));
        return format!("- **{cell}** {}\n", joined(&[&joined(&[&title, seen], ", "), &said], " "));
    };
    let title = if *kind == status.name() { "" } else { &title };
    let since = if since.is_empty() { "" } else { &format!("**{since}**") };
    let mut entry = format!("- **{cell}** {}", joined(&[title, since, seen, &escaped(last_pass)], ", "));
    if status != Status::NotRun {
        entry += &format!(": {}", with_code(&finding.message(MAX_CHARACTERS)));
    }
    entry.push('\n');
    if status == Status::Failed {
        let row = finding.rows[0];
        if let Some(seconds) = row.result.as_ref().and_then(|result| result.detected_s_of(kind)) {
            let after = history::Nanos((seconds.max(0.0) * 1e9) as u64);
            entry += &format!("  Seed {}, detected after {}:\n", row.planned.seed, span(after));
        }
        entry += &format!("  ```\n  {}\n  ```\n", printable(&repro(row).replace(['\n', '`'], " ")));
    }
    entry
}

/// A sentence in one line, whose only markup is code.
fn with_code(sentence: &str) -> String {
    let mut out = String::new();
    for (text, code) in code_spans::split(sentence) {
        out += &escaped(text);
        out.extend(code.map(|code| match code.contains(['<', '[', '@', '\\']) {
            // Markdown has no escapes in code, and these must stay text even if a renderer misses the span.
            true => escaped(&format!("`{code}`")),
            false => format!("`{}`", printable(code)),
        }));
    }
    out
}

/// A text without markup, in one line.
fn escaped(text: &str) -> String {
    let mut out = String::new();
    for c in printable(text).chars() {
        match c {
            '\n' | '\t' => out.push(' '),
            '\\' | '`' | '*' | '_' | '[' | ']' | '<' | '>' | '#' | '|' | '~' | '@' | '&' | '$' => {
                out.extend(['\\', c])
            }
            _ => out.push(c),
        }
    }
    out
}
