//! The entry of `known` that tolerates a failure, to be copied into the file of the campaign.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use campaign::{IncidentSummary, Known, PlanHeader, RunSymptom, Status, Summary, Symptom};
use checker::assertions::covers;
use checker::symptom::can_have_name;
use jiff::ToSpan;

use super::accepting;
use super::finding::Finding;
use crate::text::is_unprintable;

/// For how long a copied entry tolerates its failure.
const TOLERATED_DAYS: i64 = 30;

/// Where the entries go if the campaign has no file.
pub(crate) const WITHOUT_FILE: &str = "A campaign that was started with `--target` has no file. Paste this into `known.toml`, and \
    add `--config known.toml` before `--target`.";

/// An entry in both notations of TOML, because one file cannot mix them.
#[derive(Default)]
pub(crate) struct KnownEntry {
    /// For the end of the file.
    pub(crate) table: String,
    /// For the list `known = [ … ]`.
    pub(crate) item: String,
    /// Whether it tolerates every failure of a command.
    pub(crate) covers_all_tests: bool,
}

impl KnownEntry {
    /// One block for each bug. None unless the finding is a violation that fails the campaign, or a doubt with a symptom.
    pub(crate) fn of(finding: &Finding<'_>, summary: &Summary) -> Vec<Self> {
        let whole =
            summary.plan.past.bugs.iter().find(|bug| finding.bug.is_some_and(|part| part.id == bug.id));
        let (crashes, others) =
            finding.occurrences.iter().partition(|one| whole.is_some_and(|bug| bug.has_apart(&one.symptom)));

        [others, crashes].into_iter().filter_map(|alike| Self::of_occurrences(alike, summary)).collect()
    }

    fn of_occurrences(occurrences: Vec<&RunSymptom<'_>>, summary: &Summary) -> Option<Self> {
        let plan = &summary.plan;
        let mut offered = Vec::new();
        for one in occurrences {
            let has_entry = plan.known_in(one.cell()).any(|known| known.covers(&one.symptom));
            let is_doubt = one.is_doubt() && one.incident.is_some_and(IncidentSummary::has_symptom);
            if (one.status == Status::Failed || is_doubt) && !has_entry {
                offered.extend(tolerating(one, plan));
            }
            offered.extend(accepting::entries(summary, one));
        }
        (!offered.is_empty()).then(|| Self::of_entries(offered))
    }

    /// Each of them once, without those that an entry for more combinations covers.
    pub(super) fn of_entries(all: impl IntoIterator<Item = Known>) -> Self {
        let mut entry = Self::default();
        let mut listed = BTreeSet::new();
        let all = Vec::from_iter(all);
        let is_covered = |known: &Known| {
            let mut wider = known
                .cell
                .match_indices('/')
                .map(|(end, _)| Known { cell: known.cell[..end].to_owned(), ..known.clone() });
            wider.any(|wider| all.contains(&wider))
        };

        for known in all.iter().filter(|known| !is_covered(known)) {
            entry.covers_all_tests |= known.name.is_none() && is_of_command(known.anomaly_kind());
            let fields = fields(known);
            if listed.insert(fields.clone()) {
                let _ = writeln!(entry.table, "[[known]]\n{}", fields.join("\n"));
                let _ = writeln!(entry.item, "{{ {} }},", fields.join(", "));
            }
        }
        entry
    }
}

/// The entries for a symptom that is not known.
fn tolerating(one: &RunSymptom<'_>, plan: &PlanHeader) -> Vec<Known> {
    // Another night meets a bug of an exploration in other cells.
    let cell = if one.row.planned.step.is_some() { &one.cell().target } else { &one.cell().name };

    // A node that did not start stands for all anomalies of its run.
    let symptoms = match &one.row.result {
        Some(result) if !one.is_anomaly() && !one.is_doubt() => result.symptoms(),
        _ => vec![one.symptom.clone()],
    };
    symptoms
        .iter()
        .filter(|symptom| !symptom.is_unlisted())
        .map(|symptom| entry_for(symptom, cell, plan))
        .collect()
}

/// A new entry that covers as little as possible besides the symptom.
pub(super) fn entry_for(symptom: &Symptom, cell: &str, plan: &PlanHeader) -> Known {
    // An empty name keeps a crash without a message from covering every panic. It does not cover tests without names.
    let has_name = !symptom.name.is_empty() || can_have_name(&symptom.kind) && !is_of_command(&symptom.kind);
    Known {
        issue: "link to the issue".to_owned(),
        cell: cell.to_owned(),
        kind: symptom.kind.clone(),
        title: Some(symptom.title.clone()).filter(|title| !title.is_empty()),
        name: has_name.then(|| symptom.name.clone()),
        until: plan.date.saturating_add(TOLERATED_DAYS.days()),
        absent: 0,
    }
}

fn is_of_command(kind: &str) -> bool {
    covers(checker::commands::FAILED, kind)
}

fn fields(known: &Known) -> Vec<String> {
    let field = |key: &str, text: &String| format!("{key} = {}", toml_string(text));

    let mut fields =
        vec![field("issue", &known.issue), field("cell", &known.cell), field("kind", &known.kind)];
    fields.extend(known.title.iter().map(|title| field("title", title)));
    fields.extend(known.name.iter().map(|name| field("name", name)));
    fields.push(format!("until = {}", known.until));
    fields
}

/// Escapes more than TOML libraries do: also the characters that a page, Markdown or a clipboard would change.
fn toml_string(text: &str) -> String {
    let mut out = String::from('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => out.extend(['\\', c]),
            ' ' => out.push(c),
            _ if c == '`' || c.is_whitespace() || is_unprintable(c) => {
                _ = write!(out, "\\U{:08X}", u32::from(c))
            }
            _ => out.push(c),
        }
    }
    out + "\""
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::text::printable;

    #[test]
    fn entry_of_an_outage_covers_no_function_that_keeps_failing() {
        let outage = Symptom::of_kind("not-recovered");
        let function = Symptom { name: "delete: no tombstone".to_owned(), ..outage.clone() };

        let entry = entry_for(&outage, "kv", &PlanHeader::default());
        assert_eq!([outage, function].map(|symptom| entry.covers(&symptom)), [true, false]);
    }

    proptest! {
        #[test]
        fn any_text_on_a_page_is_read_back_by_toml(characters: Vec<char>) {
            let text = String::from_iter(characters);
            let shown = printable(&format!("kind = {}", toml_string(&text)));
            let read: toml::Table = toml::from_str(&shown).unwrap();
            prop_assert_eq!(read["kind"].as_str(), Some(text.as_str()));
        }
    }
}
