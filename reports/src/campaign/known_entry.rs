//! The entry of `known` that tolerates a failure, to be copied into the file of the campaign.

use std::fmt::Write as _;

use formats::campaign::{PlanHeader, Status};
use internal::lists::distinct;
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
        let results = finding.rows.iter().filter_map(|row| row.result.as_ref());
        let mut kinds = distinct(results.flat_map(|result| &result.kinds).map(String::as_str));
        if finding.topic != Topic::Runs(Status::Failed) || kinds.is_empty() {
            return None;
        }
        // Otherwise a node did not start, and that finding stands for all anomalies of its runs.
        if kinds.contains(&finding.words.kind) {
            kinds = vec![finding.words.kind];
        }

        // Another night meets a bug of an exploration in other cells.
        let mut cell = &finding.cell.name;
        if !finding.bug_kinds.is_empty() && kinds == [finding.words.kind] {
            cell = &finding.cell.target;
            kinds.clone_from(&finding.bug_kinds);
        }

        let own = kinds.into_iter().map(|kind| (cell, kind));
        let others = finding.symptoms.iter().map(|(cell, kind)| (&cell.name, *kind));

        let mut entry = Self::default();
        for (cell, kind) in own.chain(others) {
            let fields = [
                "issue = \"link to the issue\"".to_owned(),
                format!("cell = {}", toml_string(cell)),
                format!("kind = {}", toml_string(kind)),
                format!("until = {}", plan.date.saturating_add(TOLERATED_DAYS.days())),
            ];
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
