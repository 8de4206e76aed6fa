//! The page of a single history: the verdict, the checked claim, and the operations that prove the anomalies, with their line
//! numbers in the file. Without a run there are no faults, logs and plots.

use askama::Template;
use checker::{RunOutcome, Verdict};

use super::context::Fact;
use super::{NoResult, Page, WHY_UNKNOWN, anomaly, missing, present};
use crate::proof::Proof;
use crate::text::{self, clip, grouped, printable};

/// How a single history was checked.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HistoryInfo {
    /// The name of the file, without its directory.
    pub name: String,
    /// The format of the file.
    pub format: String,
    /// The model, or the workload that recorded the history.
    pub model: String,
    /// The claim that was checked, such as `linearizable`.
    pub claim: String,
    /// Where the claim comes from, such as `named by --consistency`.
    pub claimed_by: String,
    /// Whether the events have timestamps.
    pub has_times: bool,
    /// Notes from reading the file.
    pub remarks: Vec<String>,
    /// The command that repeats the check.
    pub command: String,
}

#[derive(Template)]
#[template(path = "history.html")]
struct HistoryPage<'a> {
    page: Page<'a>,
    remarks: &'a [String],
}

/// The page of a history.
pub(crate) fn render(verdict: &Verdict, info: &HistoryInfo, proof: &Proof) -> Result<String, askama::Error> {
    let why = (verdict.outcome == RunOutcome::Unknown).then(|| NoResult {
        title: WHY_UNKNOWN,
        reasons: missing(verdict),
        next:
            "If a check ran out of its budget, increase it with --check-time-limit or --check-memory-limit."
                .to_owned(),
    });
    let sections = [
        ("why", "Why", why.is_some()),
        ("anomalies", "Anomalies", !verdict.anomalies.is_empty()),
        ("checks", "Checks", true),
    ];
    let page = Page::new(verdict, anomaly::of_history(verdict, proof));
    let page = Page {
        title: format!("{}: {}", page.outcome, clip(&info.name, 100)),
        facts: facts(verdict, info),
        repeat: "Repeat this check",
        repro: &info.command,
        sections: present(&sections),
        why,
        ..page
    };
    Ok(printable(&HistoryPage { page, remarks: &info.remarks }.render()?))
}

fn facts(verdict: &Verdict, info: &HistoryInfo) -> Vec<Fact> {
    let counts = &verdict.operations;
    let times =
        if info.has_times { "timestamps of the file" } else { "none; the order of the lines is used" };
    vec![
        Fact::new("History", &info.name),
        Fact::new("Format", &info.format),
        Fact::new("Model", &info.model),
        Fact::new("Claim", format!("{}, {}", info.claim, info.claimed_by)),
        Fact::new(
            "Operations",
            format!(
                "{} ok, {} fail, {} info",
                grouped(counts.ok),
                grouped(counts.fail),
                grouped(counts.info)
            ),
        ),
        Fact::new("Times", times),
    ]
}
