//! `summary.md`, for job summaries and comments, and the text of each new bug for an issue tracker.
//!
//! GitHub drops a job summary of more than 1 MiB per step, and rejects a comment of more than 65,536 characters. The text fits
//! into both.

use campaign::{Gone, RunSymptom, Status, Summary, SymptomAge};
use judge::failure::MAX_LOG_LINES;

use super::entries::entries;
use super::finding::{Finding, PAGE, Topic, Words, age, needs, repeat, repro, title};
use super::known_entry::{KnownEntry, WITHOUT_FILE};
use super::{accepting, bisect};
use crate::instruction::Instruction;
use crate::text::{clip, commit, joined, prefixed, printable};
use crate::{code_spans, failure};

/// The maximum length of the text, in bytes.
const MAX_BYTES: usize = 65_000;
/// The maximum length of a sentence, in characters.
const MAX_CHARACTERS: usize = 600;
const PROOF_CHARACTERS: usize = 3000;
/// How many symptoms of a bug have a sentence.
pub(crate) const MAX_EXAMPLES: usize = 8;

pub(super) fn render(summary: &Summary) -> String {
    let mut text = answer(summary) + &format!("## {}\n\n", with_code(&super::headline(summary)));
    text.extend(super::limits(summary).iter().map(|limit| format!("**{}**\n\n", with_code(limit))));
    text.extend(super::tested(summary).map(|extent| format!("Tested: {extent}.\n\n")));
    for row in super::exploration::list_rows(summary) {
        text += &format!(
            "The list of {}, in all campaigns: {} completed, {} only tried, {} untried.\n\n",
            escaped(row.target),
            row.completed,
            row.only_tried.len(),
            row.untried
        );
    }
    text += &builds(summary);
    for (target, samples) in super::exploration::failed_samples(summary) {
        let table = printable(&samples.table().replace('`', " "));
        text += &format!(
            "Samples of varied data failed on {}. If these are its limits, add:\n\n```toml\n{table}\n```\n\n",
            escaped(target)
        );
    }

    let findings = entries(summary);

    // The entries share the lines of the server, and the explanation of each may quote one too.
    let records = findings.iter().filter(|finding| finding.has_evidence()).count();
    let max_lines = MAX_LOG_LINES.saturating_sub(records) / records.max(1);
    let entry = |finding: &Finding<'_>| entry(finding, max_lines);

    let listed = |is_meant: &dyn Fn(&Finding<'_>) -> bool| {
        Vec::from_iter(findings.iter().filter(|finding| is_meant(finding)).map(entry))
    };
    part(&mut text, "Failures", &listed(&|finding| finding.topic == Topic::Runs(Status::Failed)));
    part(&mut text, "Doubts", &listed(&|finding| finding.is_doubt()));
    for (title, topic) in [
        ("Not retested", Topic::Gone(Gone::NotRetested)),
        ("Fixed", Topic::Gone(Gone::Fixed)),
        ("Infrastructure", Topic::Runs(Status::Infrastructure)),
        ("Not run", Topic::Runs(Status::NotRun)),
        ("Unknown", Topic::Runs(Status::Unknown)),
        ("Known failures", Topic::Runs(Status::Known)),
        ("Flaky", Topic::Gone(Gone::Flaky)),
        ("Different results of one run", Topic::Ambiguous),
        ("Not seen this time", Topic::Gone(Gone::NotSeen)),
        ("No longer tested", Topic::Gone(Gone::Dropped)),
    ] {
        part(&mut text, title, &listed(&|finding| finding.topic == topic && !finding.is_doubt()));
    }
    text
}

fn answer(summary: &Summary) -> String {
    let lines = super::answer(summary);
    let Some(((_, answer), reasons)) = lines.split_first() else { return String::new() };

    let reasons: String =
        reasons.iter().map(|(label, text)| format!("- **{label}:** {}\n", with_code(text))).collect();
    let mut text = format!("## Answer: {}\n\n{reasons}\n", escaped(answer));

    let tables = KnownEntry::of_entries(accepting::of_known(summary)).table;
    if !tables.is_empty() {
        text += &format!(
            "If the campaign file has no such list, add this at its end:\n\n{}\n\n{WITHOUT_FILE}\n\n",
            block(tables.trim_end())
        );
    }
    text
}

/// The tested commit, its branch and the last one that passed.
fn builds(summary: &Summary) -> String {
    let about = &summary.plan.about;
    let commit = about.get("commit").map(|text| format!("Commit {}", escaped(commit(text))));
    let branch = about.get("branch").map(|branch| format!("branch {}", escaped(branch)));
    let last = super::last_pass(summary).map(|last| format!("last passing campaign: {}", escaped(&last)));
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

impl Finding<'_> {
    /// Whether the job summary shows its proof and its commands.
    fn has_evidence(&self) -> bool {
        self.topic == Topic::Runs(Status::Failed) || self.is_doubt()
    }
}

fn entry(finding: &Finding<'_>, max_lines: usize) -> String {
    let Words { title, place, since, seen, last_pass, of_build, .. } = &finding.words;
    let (head, place) = if title.is_empty() { (place, "") } else { (title, place.as_str()) };
    let facts = joined(&[since, seen, last_pass], ", ");
    let record = finding.has_evidence().then(|| record(&finding.occurrences[0], max_lines)).flatten();

    let message = match finding.topic {
        Topic::Runs(Status::NotRun) => String::new(),
        _ if record.is_some() => of_build.clone().unwrap_or_default(),
        _ => finding.message(MAX_CHARACTERS),
    };
    let mut entry = format!("- **{}**{}", escaped(head), prefixed(", ", &escaped(&facts)));
    entry += &prefixed(": ", &with_code(&message));
    entry.push('\n');

    if !finding.words.proofs.is_empty() {
        entry += &format!("  - {}\n", with_code(&finding.words.proofs));
    }
    for one in finding.examples().iter().skip(1).take(MAX_EXAMPLES) {
        entry += &format!("  - {}\n", example(one, MAX_CHARACTERS));
    }

    let origin = joined(&[place, &finding.history()], "; ");
    if !origin.is_empty() {
        entry += &format!("  - {}\n", escaped(&origin));
    }
    if finding.has_evidence() {
        let evidence =
            record.map_or_else(|| command(&repeat(finding.rows[0])), |record| format!("\n{record}"));
        entry.extend(evidence.lines().map(|line| prefixed("  ", line) + "\n"));
    }
    entry
}

/// The path of its run in the campaign, and the text of its record. `None` if the result has no record.
fn record(one: &RunSymptom<'_>, max_lines: usize) -> Option<String> {
    let mut record = one.record()?.clone();
    record.commands.repeat = repro(one.row);
    record.commands.needs = needs(one.row).cloned();

    let directory = one.row.result.as_ref()?.directory.as_ref();
    let run = directory.map(|path| format!("**Run:** {}\n\n", with_code(&format!("`{path}`"))));
    let body = failure::markdown::body(&record, max_lines, directory.map_or("", String::as_str), PAGE);
    Some(run.unwrap_or_default() + &body)
}

/// The id of a new bug or a regression, and its text for an issue tracker.
pub(crate) fn issue<'a>(summary: &Summary, finding: &Finding<'a>) -> Option<(&'a str, String)> {
    let age = age(summary, &finding.occurrences);
    let is_regression = age.is_some_and(SymptomAge::is_failing_regression);
    let bug = finding
        .bug
        .filter(|bug| is_regression || bug.is_new && finding.topic == Topic::Runs(Status::Failed))?;
    let Words { title, place, seen, proofs, last_pass, .. } = &finding.words;

    let build = prefixed(" with ", bug.build.name().unwrap_or_default());
    let found = format!("Found on {}{build}, in {seen}. The smallest run is of {place}.", summary.plan.date);
    let passed = bug.last_pass.as_ref().map(|pass| format!(" That last passed on {}.", pass.name()));
    let compared = age.map(|age| {
        let subject = if age.symptom == finding.occurrences[0].symptom { "It is" } else { "Its symptom" };
        format!(" {subject} {last_pass}.")
    });
    let found = found + &compared.or(passed).unwrap_or_default();

    let mut text = format!("# {} (bug {})\n\n{}\n\n", escaped(title), bug.id, escaped(&found));
    if !proofs.is_empty() {
        text += &format!("{}\n\n", with_code(proofs));
    }

    // Each explanation may quote a line of the server.
    let mut examples = finding.examples();
    examples.truncate(MAX_EXAMPLES);
    let record = record(examples[0], MAX_LOG_LINES - examples.len());

    let listed = examples.iter().skip(usize::from(record.is_some()));
    let listed = String::from_iter(listed.map(|one| format!("- {}\n", example(one, PROOF_CHARACTERS))));
    text += &match record {
        Some(record) => record + &prefixed("\n**Further symptoms:**\n\n", &listed),
        None => format!("{listed}\n**To repeat the test:** {}\n", command(&repeat(finding.rows[0]))),
    };

    text +=
        &format!("\n**To find the commit:** {}\n", command(&bisect::commands(summary, bug, &finding.rows)));
    Some((&bug.id, text))
}

fn example(one: &RunSymptom<'_>, limit: usize) -> String {
    let sentence = with_code(&clip(&one.sentence(), limit));
    format!("**{}**, seed {}: {sentence}", escaped(&title(&one.symptom)), one.row.planned.seed)
}

fn command(Instruction { command, advice }: &Instruction) -> String {
    format!("{}\n\n{}", with_code(advice), block(command))
}

/// A code block. Its fence is longer than every run of backticks in the code.
pub(crate) fn block(code: &str) -> String {
    let longest = code.split(|c| c != '`').map(str::len).max().unwrap_or_default();
    let fence = "`".repeat(longest.max(2) + 1);
    format!("{fence}\n{code}\n{fence}")
}

/// A sentence in one line, whose only markup is code.
pub(crate) fn with_code(sentence: &str) -> String {
    let mut out = String::new();
    for (text, code) in code_spans::split(sentence) {
        out += &escaped(text);
        out.extend(code.map(|code| match code.contains(['<', '@', '\\']) || code.contains("](") {
            // Markdown has no escapes in code, and these must stay text even if a renderer misses the span.
            true => escaped(&format!("`{code}`")),
            false => format!("`{}`", printable(code)),
        }));
    }
    out
}

/// A text in one line, of which nothing becomes markup. Addresses are code, because no escape keeps every renderer from linking them.
fn escaped(text: &str) -> String {
    let ends_address = |c: char| c.is_whitespace() || "`<>[]\\".contains(c);

    let mut out = String::new();
    for word in printable(text).split_inclusive(ends_address) {
        let rest = word.trim_start_matches(|c: char| !c.is_alphanumeric() && !"._+-".contains(c));
        let inner = rest.trim_end_matches(|c: char| !c.is_alphanumeric() && c != '/');
        if is_address(inner) {
            out += &with_escapes(&word[..word.len() - rest.len()]);
            out += &format!("`{inner}`{}", with_escapes(&rest[inner.len()..]));
        } else {
            out += &with_escapes(word);
        }
    }
    out
}

/// Whether the autolink extension of GitHub Flavored Markdown may find a URL or a mail address in a word.
fn is_address(word: &str) -> bool {
    let has_domain = word.split_once('@').is_some_and(|(_, domain)| domain.contains('.'));
    has_domain || word.contains("://") || word.to_ascii_lowercase().contains("www.")
}

fn with_escapes(text: &str) -> String {
    let mut out = String::new();
    for c in text.chars() {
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
