//! The entry of `known` that tolerates a failure, to be copied into the file of the campaign.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use formats::campaign::{PlanHeader, Status};
use jiff::ToSpan;

use super::finding::{Finding, Topic};
use crate::text::is_unprintable;

/// For how long a copied entry tolerates its failure.
const TOLERATED_DAYS: i64 = 30;

/// An entry in both notations of TOML, because one file cannot mix them.
#[derive(Default)]
pub(crate) struct KnownEntry {
    /// For the end of the file.
    pub(crate) table: String,
    /// For the list `known = [ … ]`.
    pub(crate) item: String,
}

impl KnownEntry {
    /// `None` unless the finding is a violation that fails the campaign.
    pub(crate) fn of(finding: &Finding<'_>, plan: &PlanHeader) -> Option<Self> {
        let mut tolerated = BTreeSet::new();
        for one in &finding.occurrences {
            // Another night meets a bug of an exploration in other cells.
            let cell = if one.row.planned.step.is_some() { &one.cell().target } else { &one.cell().name };

            // A node that did not start stands for all anomalies of its run.
            let of_run = one.row.result.iter().flat_map(|result| result.symptoms());
            let own = of_run.filter(|symptom| *symptom == one.symptom || !one.is_anomaly());
            tolerated.extend(own.map(|symptom| (cell, symptom)));
        }
        if finding.topic != Topic::Runs(Status::Failed) || tolerated.is_empty() {
            return None;
        }

        let mut entry = Self::default();
        for (cell, symptom) in tolerated {
            let mut fields = vec![
                "issue = \"link to the issue\"".to_owned(),
                format!("cell = {}", toml_string(cell)),
                format!("kind = {}", toml_string(&symptom.kind)),
            ];
            if !symptom.title.is_empty() {
                fields.push(format!("title = {}", toml_string(&symptom.title)));
            }

            // An empty name keeps a crash without a message from covering every panic.
            if checker::symptom::can_have_name(&symptom.kind) {
                fields.push(format!("name = {}", toml_string(&symptom.name)));
            }
            fields.push(format!("until = {}", plan.date.saturating_add(TOLERATED_DAYS.days())));

            let _ = writeln!(entry.table, "[[known]]\n{}", fields.join("\n"));
            let _ = writeln!(entry.item, "{{ {} }},", fields.join(", "));
        }
        Some(entry)
    }
}

/// Escapes more than TOML libraries do: also the characters that a page or a clipboard would change.
fn toml_string(text: &str) -> String {
    let mut out = String::from('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => out.extend(['\\', c]),
            ' ' => out.push(c),
            _ if c.is_whitespace() || is_unprintable(c) => _ = write!(out, "\\U{:08X}", u32::from(c)),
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
