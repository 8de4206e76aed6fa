//! What the output of a failed `final` says beyond its last message, which alone names the failure.
//!
//! That command runs once, so the number of its failures cannot tell a small loss from a large one.

use std::collections::BTreeSet;

use super::share::Share;
use super::symptom::{IncidentSummary, Symptom};

/// The last lines that a failed final check has printed.
pub(super) struct FinalOutput<'a> {
    /// Each with its form: the text without what differs from run to run.
    lines: Vec<(&'a str, String)>,
}

impl<'a> FinalOutput<'a> {
    pub(super) fn of(incident: &'a IncidentSummary) -> Option<Self> {
        let command = incident.symptom.kind.strip_prefix(checker::commands::FAILED)?.strip_prefix(':')?;
        let is_final = command == "final" || command.contains("finally_") || command.contains("eventually_");
        let log = incident.failure.as_ref().filter(|_| is_final)?.log.iter();

        // The lines of a traceback change with the code and the folder of each build.
        let texts = log.filter(|line| line.source == command).map(|line| line.text.as_str());
        let messages = texts.filter(|text| !text.starts_with(char::is_whitespace) && !text.contains('/'));
        Some(Self { lines: messages.map(|text| (text, Symptom::of_line(text).name)).collect() })
    }

    /// The numbers of a last message such as `lost 41 of 46 jobs`, or else how many lines are like that message.
    pub(super) fn extent(&self) -> Option<Share> {
        let (last, form) = self.lines.last()?;
        let number = |word: &str| {
            word.trim_matches(|sign: char| sign.is_ascii_punctuation()).replace(',', "").parse().ok()
        };
        let share = |[affected, between, total]: &[&str; 3]| {
            let share = Share { affected: number(affected)?, total: number(total)? };
            (*between == "of" && (1..=share.total).contains(&share.affected)).then_some(share)
        };

        let words = Vec::from_iter(last.split_whitespace().filter(|word| *word != "out"));
        let alike = self.lines.iter().filter(|(_, other)| other == form).count();
        Some(words.array_windows().find_map(share).unwrap_or(Share::times(alike as u64)))
    }

    /// The first line whose form none of the `earlier` outputs has.
    pub(super) fn new_line(&self, earlier: &[Self]) -> Option<&'a str> {
        let known =
            BTreeSet::from_iter(earlier.iter().flat_map(|output| &output.lines).map(|(_, form)| form));
        self.lines.iter().find(|(_, form)| !known.contains(form)).map(|(text, _)| *text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn output(text: &str) -> FinalOutput<'_> {
        FinalOutput { lines: text.lines().map(|line| (line, Symptom::of_line(line).name)).collect() }
    }

    #[test]
    fn extent_is_a_share_in_the_last_message_or_the_number_of_such_lines() {
        for (text, expected) in [
            ("lost 41 of 46 jobs", "41 of 46"),
            ("checking\nmissing: 1,200 out of 1,300.", "1,200 of 1,300"),
            ("lost: 7\nlost: 8\ndamaged: 3\nlost: 9", "3 times"),
            ("job 41 of user 7 is lost", "1 time"),
            ("part 9 of 3 is lost", "1 time"),
        ] {
            assert_eq!(output(text).extent().unwrap().to_string(), expected, "{text}");
        }
    }

    #[test]
    fn line_is_new_only_if_no_earlier_output_has_its_form() {
        let new = output("lost: 1\ndamaged: 41");
        assert_eq!(new.new_line(&[output("damaged: 7")]), Some("lost: 1"));
        assert_eq!(new.new_line(&[output("damaged: 7"), output("lost: 30")]), None);
    }
}
