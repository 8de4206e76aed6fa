//! How a history without a run was checked: how the file was read, which consistency model was checked, and the operations that
//! prove the anomalies. The terminal, the report and the JSON output show it.

use std::path::PathBuf;

use checker::Verdict;
use history::import::{Choices, EventReader, Format, ReadOptions};
use reports::{HistoryInfo, Proof};
use serde::Serialize;

use super::{AlternativeVerdict, CheckReport, Reading};

/// How a history that is not part of a run was checked.
pub(crate) struct HowChecked {
    pub(crate) path: PathBuf,
    pub(crate) options: ReadOptions,
    pub(crate) choices: Choices,
    /// What the report says about the file and the claim, without the remarks.
    pub(crate) info: HistoryInfo,
    /// The operations, without their lines.
    pub(crate) proof: Proof,
}

impl HowChecked {
    /// The operations with their lines, for which the file is read again. A pipe has none.
    pub(crate) fn proof(&self) -> Proof {
        let mut proof = self.proof.clone();
        let is_readable_again = self.path.is_file() || self.path.is_dir();
        if is_readable_again
            && let Ok(reader) = EventReader::open_as(&self.path, self.options, None, self.choices)
        {
            // If the file has changed since, only the line numbers are missing.
            let _without_lines = proof.find_lines(&self.path, reader);
        }
        proof
    }
}

impl CheckReport {
    /// The verdict for a terminal, with prose that is wrapped to its width.
    pub(crate) fn summary(&self, width: Option<usize>) -> String {
        match &self.how_checked {
            Some(how_checked) => {
                reports::summary_with(&self.verdict, self.run.as_ref(), &how_checked.proof(), width)
            }
            None => reports::summary_within(&self.verdict, self.run.as_ref(), width),
        }
    }

    /// The verdict as JSON: that of a run, and for a history without a run also the operations of the proof.
    pub(crate) fn to_json(&self) -> serde_json::Result<String> {
        let how_checked = self.how_checked.as_ref().filter(|_| !self.verdict.anomalies.is_empty());
        serde_json::to_string_pretty(&JsonReport {
            verdict: &self.verdict,
            depends: self.depends.as_ref(),
            proof: how_checked.map(HowChecked::proof),
        })
    }
}

#[derive(Serialize)]
struct JsonReport<'a> {
    #[serde(flatten)]
    verdict: &'a Verdict,
    #[serde(skip_serializing_if = "Option::is_none")]
    depends: Option<&'a AlternativeVerdict>,
    #[serde(skip_serializing_if = "Option::is_none")]
    proof: Option<Proof>,
}

/// The source of the claim.
pub(crate) fn claimed_by(reading: &Reading, reader: &EventReader) -> &'static str {
    match reader.header() {
        _ if reading.consistency.is_some() => "named by --consistency",
        Some(header) if !header.claim.is_empty() && reader.format() == Format::Jsonl => {
            "named by the header of the file"
        }
        _ => "which is the default",
    }
}

/// The name of a file as it is typed in a shell.
pub(super) fn quoted(name: &str) -> String {
    crate::plan::quoted(&if name.starts_with('-') { format!("./{name}") } else { name.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_with_special_characters_are_quoted() {
        assert_eq!(quoted("history.edn.gz"), "history.edn.gz");
        assert_eq!(quoted("my history; it's"), r"'my history; it'\''s'");
        assert_eq!(quoted("-x"), "./-x");
    }
}
