//! Collects lines of a log by their symptom. The limits count symptoms, so a frequent line hides no rare one.

use std::collections::HashMap;

use checker::symptom::name_of_entry;
use history::Nanos;
use internal::lists::Order;

use crate::logs::kept;

/// The symptoms of one log. The lines of all further ones are kept as if they had one.
const MOST_SYMPTOMS: usize = 100;
/// After so many lines of a symptom, only the last one of each time is kept.
const FIRST_LINES: usize = 10;
/// After so many, only the very last one is.
const MOST_LINES: usize = 30;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Line {
    /// A time shortly after it was written.
    pub(super) time: Nanos,
    /// From 1.
    pub(super) number: u64,
    pub(super) text: String,
}

#[derive(Debug, Default)]
pub(super) struct Symptoms {
    /// No list is empty.
    lines: Vec<Vec<Line>>,
    positions: HashMap<String, usize>,
    last_number: u64,
    keeps_all_times: bool,
}

impl Symptoms {
    /// For lines whose meaning depends on their time. The length of the run limits their number.
    pub(super) fn with_all_times() -> Self {
        Self { keeps_all_times: true, ..Self::default() }
    }

    pub(super) fn add(&mut self, line: Line) {
        // A long line can match in several parts.
        if std::mem::replace(&mut self.last_number, line.number) == line.number {
            return;
        }

        let name = name_of_entry(&kept(&line.text));
        let position = match self.positions.len() {
            new @ ..MOST_SYMPTOMS => *self.positions.entry(name).or_insert(new),
            _ => self.positions.get(&name).copied().unwrap_or(MOST_SYMPTOMS),
        };
        if position == self.lines.len() {
            self.lines.push(Vec::new());
        }

        // The last line of a process explains its crash.
        let lines = &mut self.lines[position];
        let is_full = lines.len() >= MOST_LINES && !self.keeps_all_times;
        if lines.len() > FIRST_LINES {
            lines.pop_if(|last| is_full || last.time == line.time);
        }
        lines.push(line);
    }

    pub(super) fn has_unlisted(&self) -> bool {
        self.lines.len() > MOST_SYMPTOMS
    }

    /// The kept lines of each symptom.
    pub(super) fn each(&self) -> impl Iterator<Item = &Vec<Line>> {
        self.lines.iter()
    }

    /// Those of all symptoms, in the order of the log.
    pub(super) fn lines(&self) -> Vec<Line> {
        let mut all = self.lines.concat();
        all.order_by_key(|line| line.number);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(mut symptoms: Symptoms, texts: impl Iterator<Item = String>) -> Symptoms {
        for (number, text) in (1..).zip(texts) {
            symptoms.add(Line { time: Nanos(number / 2), number, text });
        }
        symptoms
    }

    #[test]
    fn first_and_last_lines_of_a_symptom_are_kept() {
        let texts = || (0..1000).map(|number| format!("panic: index {number}"));

        let lines = of(Symptoms::default(), texts()).lines();
        assert_eq!((lines.len(), lines[0].number, lines[MOST_LINES - 1].number), (MOST_LINES, 1, 1000));

        let mut times =
            Vec::from_iter(of(Symptoms::with_all_times(), texts()).lines().iter().map(|line| line.time));
        times.dedup();
        assert_eq!(times.len(), 501);
    }

    #[test]
    fn reaching_the_limit_of_symptoms_is_recorded() {
        let different = |count: usize| {
            (1..=count).map(|n| format!("panic: {} {}", "z".repeat(n % 20), "y".repeat(n / 20)))
        };

        assert!(!of(Symptoms::default(), different(MOST_SYMPTOMS)).has_unlisted());
        assert!(of(Symptoms::default(), different(MOST_SYMPTOMS + 1)).has_unlisted());
    }
}
