//! Workflow commands of GitHub Actions, which show failures at the top of a workflow run.
//!
//! GitHub shows 10 errors, 10 warnings and 10 notices of a step, and 50 annotations of a job, and drops the others without a
//! message.

use campaign::{Gone, Status, Summary};

use super::entries::entries;
use super::finding::{Finding, Topic, Words};
use crate::text::{joined, printable};

/// Annotations of one level per step.
const MAX_PER_LEVEL: usize = 10;
/// The maximum length of a message, in characters.
const MAX_CHARACTERS: usize = 500;
const LEVELS: [(&str, [Status; 2]); 2] =
    [("error", [Status::Failed, Status::Infrastructure]), ("warning", [Status::NotRun, Status::Unknown])];

/// The commands, one per line.
pub fn annotations(summary: &Summary) -> String {
    let findings = entries(summary);
    let mut lines = String::new();
    for (level, statuses) in LEVELS {
        let found = findings.iter().filter(|finding| statuses.map(Topic::Runs).contains(&finding.topic));
        for finding in found.take(MAX_PER_LEVEL) {
            let Words { title, place, since, seen, .. } = &finding.words;
            let title = joined(&[title, since, seen, place], ", ");
            lines += &command(level, &title, &finding.message(MAX_CHARACTERS));
        }
    }
    for gap in summary.gaps() {
        lines += &command("warning", "coverage", &gap.sentence());
    }
    let fixed = findings.iter().filter(|finding| finding.topic == Topic::Gone(Gone::Fixed));
    for Finding { words, .. } in fixed.take(MAX_PER_LEVEL - 1) {
        lines += &command("notice", &format!("{}, fixed, {}", words.title, words.place), &words.sentence);
    }
    lines + &command("notice", &summary.plan.campaign, &super::Answer::of(summary).text)
}

fn command(level: &str, title: &str, message: &str) -> String {
    let title = data(title).replace(':', "%3A").replace(',', "%2C");
    format!("::{level} title={title}::{}\n", data(message))
}

fn data(text: &str) -> String {
    crate::defused(&printable(text)).replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A")
}
