//! What a file leaves open. Every possible reading is checked; if the verdicts differ, the result is `unknown` and names the option that
//! settles it.

use checker::RunOutcome;
use history::import::{CasResult, Omission, Unsuccessful};
use history::timeline::Found;
use history::{Order, Topic};
use internal::text::count;

use super::alternatives::NilReadMeaning;
use super::input::Input;
use super::{AlternativeVerdict, Draft, Reading, omissions};

/// Two readings of a file.
pub(super) struct Question {
    /// What the result depends on.
    what: String,
    /// The reading that applies by default, and the other one: when each is right, with its option.
    cases: [(String, &'static str); 2],
    pub(super) other: Reading,
    /// The outcomes of the default reading that the other one cannot change, because it is weaker or stricter.
    pub(super) settled_by: &'static [RunOutcome],
}

/// All questions about the files, unless an option has answered them.
pub(super) fn of(input: &Input, reading: &Reading) -> Vec<Question> {
    let mut questions = Vec::new();
    for reader in &input.readers {
        let doubts = reader.doubts();
        if let Found::Joined { line, is_near_zero: false } = reader.found()
            && reading.order.is_none()
            && input.readers.len() == 1
        {
            questions.push(Question {
                what: format!("the step back in time at line {line}"),
                cases: [
                    ("if another log starts there".into(), "--order times"),
                    ("if the clock was set back".into(), "--order lines"),
                ],
                other: Reading { order: Some(Order::Lines), ..reading.clone() },
                settled_by: &[],
            });
        }
        if reader.may_be_newest_first() && input.readers.len() == 1 {
            questions.push(Question {
                what: "the direction of the lines".to_owned(),
                cases: [
                    ("if the file is a part of a longer log".into(), "--order lines"),
                    ("if the newest lines are first".into(), "reverse the lines"),
                ],
                other: Reading { is_newest_first: true, ..reading.clone() },
                settled_by: &[],
            });
        }
        if doubts.unsuccessful > 0 && reading.unsuccessful.is_none() {
            let (operations, they) = match doubts.unsuccessful {
                1 => ("1 operation that was".to_owned(), "it"),
                several => (format!("{several} operations that were"), "they"),
            };
            questions.push(Question {
                what: format!("{operations} not successful"),
                cases: [
                    (format!("if {they} may have happened"), "--unsuccessful info"),
                    (format!("if {they} certainly failed"), "--unsuccessful fail"),
                ],
                other: Reading { unsuccessful: Some(Unsuccessful::Fail), ..reading.clone() },
                settled_by: &[RunOutcome::Violation],
            });
        }
        if let [first, rest @ ..] = &doubts.cas_results[..]
            && reading.cas_result.is_none()
        {
            questions.extend(rest.iter().map(|second| Question {
                what: "the results of compare-and-sets".to_owned(),
                cases: [*first, *second].map(meaning),
                other: Reading { cas_result: Some(*second), ..reading.clone() },
                settled_by: &[],
            }));
        }
        if doubts.nil_reads > 0 && reading.nil.is_none() {
            questions.push(of_nil(doubts.nil_reads, reading));
        }
        questions.extend(of_omissions(&doubts.omissions, reading));
        if let Some(line) = doubts.cut {
            questions.push(Question {
                what: format!("the last value in line {line}, which has no line break after it"),
                cases: [
                    ("if it is complete".into(), "end the file with a line break"),
                    ("if digits are missing".into(), "record the file again"),
                ],
                other: Reading { is_cut: true, ..reading.clone() },
                settled_by: &[RunOutcome::Valid],
            });
        }
    }
    questions
}

/// What so many reads of `nil` have returned. Knossos takes that for unknown, and many clients for no value.
pub(super) fn of_nil(reads: u64, reading: &Reading) -> Question {
    Question {
        what: format!("{} of nil", count(reads as usize, "read")),
        cases: [
            ("if nil is an unknown result".into(), "--nil unknown"),
            ("if it means that there was no value".into(), "--nil absent"),
        ],
        other: Reading { nil: Some(NilReadMeaning::Absent), ..reading.clone() },
        settled_by: &[RunOutcome::Violation],
    }
}

/// One other reading takes all rows at their word.
fn of_omissions(all: &[Omission], reading: &Reading) -> Option<Question> {
    let open = all.iter().filter(|omission| omissions::cases(omission.what).is_some());
    let cases = match Vec::from_iter(open.clone())[..] {
        [] => return None,
        [only] => omissions::cases(only.what)?,
        _ => [
            ("if they have no results", "record them as `info`"),
            ("if they mean what they say", "record them as `ok`, with ends and results"),
        ],
    };

    Some(Question {
        what: Vec::from_iter(open.map(omissions::subject)).join(" and "),
        cases: cases.map(|(when, fix)| (when.to_owned(), fix)),
        other: Reading { is_literal: true, ..reading.clone() },
        settled_by: &[RunOutcome::Violation, RunOutcome::Unknown],
    })
}

fn meaning(result: CasResult) -> (String, &'static str) {
    let (when, option) = match result {
        CasResult::Matched => ("if they say whether it matched", "--cas-result matched"),
        CasResult::Old => ("if they are the value before it", "--cas-result old"),
        CasResult::New => ("if they are the value after it", "--cas-result new"),
    };
    (when.to_owned(), option)
}

impl Question {
    /// The verdict from those of both readings.
    pub(super) fn settle(self, mut checked: Draft, other: Draft) -> Draft {
        let outcomes = [checked.verdict.outcome, other.verdict.outcome];
        if outcomes[0] == outcomes[1] {
            checked.remarks.push(format!("the result does not depend on {}", self.what));
            return checked;
        }
        let case = |at: usize| {
            let (when, option) = &self.cases[at];
            let word = match outcomes[at] {
                RunOutcome::Valid => "valid",
                RunOutcome::Violation => "a violation",
                _ => "undecided",
            };
            format!("{word} {when} ({option})")
        };
        let violation =
            [&checked, &other].into_iter().find(|checked| checked.verdict.outcome == RunOutcome::Violation);
        let why = violation.map(|checked| checked.verdict.reason());
        let reason = format!("this depends on {}: {}, {}.", self.what, case(0), case(1));
        let outcome = other.verdict.outcome;
        let of_other = other.verdict.reason();
        checked.verdict.withdraw(reason, "the file can be read in two ways");
        checked.verdict.remarks.extend(why.map(|why| Topic::Remark.note(why)));
        checked.depends = Some(AlternativeVerdict { option: self.cases[1].1, outcome, reason: of_other });
        checked
    }
}
