//! The failures of a run that are no violations: its doubts, and what the judge has excused.

use checker::assertions::covers;
use checker::commands::FAILED;
use internal::lists::distinct;
use judge::incident::{Incident, Standing};

use crate::text::{joined, moment, plural};

/// The rows of each table.
pub(crate) const MAX_ROWS: usize = 200;

/// The doubts, and then the excused failures.
#[derive(Default)]
pub(crate) struct Listed {
    /// The violations and the doubts.
    pub(crate) counted: Vec<Incident>,
    pub(crate) doubts: Vec<Incident>,
    pub(crate) excused: Vec<Incident>,
    /// The failures of commands, also the violations.
    of_commands: Vec<Incident>,
}

impl Listed {
    pub(crate) fn of(mut incidents: Vec<Incident>) -> Self {
        let is_of_command = |incident: &&Incident| covers(FAILED, &incident.symptom.kind);
        let of_commands = incidents.iter().filter(is_of_command).cloned().collect();
        let counted = incidents.iter().filter(|incident| !incident.standing.is_excused()).cloned().collect();

        incidents.retain(|incident| incident.standing != Standing::Violation);
        let (doubts, excused) = incidents.into_iter().partition(|incident| incident.standing.is_doubt());
        Self { counted, doubts, excused, of_commands }
    }

    /// Rows for the first screen, each with a test that has failed, or with a command if its runner is not known.
    pub(crate) fn failed_tests(&self) -> Vec<(&'static str, String)> {
        const MAX_TESTS: usize = 5;

        // The first screen has the output of a violation.
        let is_news = |incident: &&Incident| {
            incident.standing != Standing::Violation || !incident.symptom.name.is_empty()
        };
        let all = Vec::from_iter(self.of_commands.iter().filter(is_news));

        let row = |incident: &&Incident| {
            let standing = match incident.standing {
                Standing::Violation => "a violation",
                Standing::Doubt(_) => "in doubt",
                Standing::Excused(_) => "excused",
            };
            let evidence = &incident.explanation;
            let command = incident.symptom.kind.split_once(':').map_or("a command", |(_, name)| name);
            (
                "failed",
                format!(
                    "{} of `{command}`, {standing}. {evidence}",
                    plural(incident.count as usize, "execution")
                ),
            )
        };
        let mut rows = Vec::from_iter(all.iter().take(MAX_TESTS).map(row));
        if all.len() > MAX_TESTS {
            rows.push((
                "failed",
                format!("{}; see the tables below.", plural(all.len() - MAX_TESTS, "more test")),
            ));
        }
        rows
    }

    /// Each table that has rows, with its anchor, its heading and its caption.
    pub(crate) fn tables(&self) -> Vec<(&'static str, &'static str, &'static str, &[Incident])> {
        let doubts = "These could be neither excused nor proven. They prevent a valid verdict.";
        let excused = "These do not change the verdict, because each occurrence has an excuse.";

        let mut tables = vec![
            ("doubts", "Doubts", doubts, &self.doubts[..]),
            ("excused", "Excused failures", excused, &self.excused),
        ];
        tables.retain(|(.., incidents)| !incidents.is_empty());
        tables
    }
}

/// `3 occurrences of 2 symptoms: exit, forbidden log`.
pub(crate) fn line(incidents: &[Incident]) -> String {
    const MAX_KINDS: usize = 4;

    let failures: u64 = incidents.iter().map(|incident| incident.count).sum();
    let symptoms = distinct(incidents.iter().map(|incident| &incident.symptom)).len();
    let mut titles = distinct(incidents.iter().map(|incident| incident.symptom.title.as_str()));
    titles.truncate(MAX_KINDS);
    format!(
        "{} of {}: {}",
        plural(failures as usize, "occurrence"),
        plural(symptoms, "symptom"),
        joined(&titles, ", ")
    )
}

/// The reasons of its occurrences, as clauses.
pub(crate) fn reasons(incident: &Incident) -> String {
    let standings = incident.occurrences.iter().map(|one| one.standing).chain([incident.standing]);
    let clauses = distinct(standings).into_iter().filter_map(|standing| match standing {
        Standing::Doubt(doubt) => Some(doubt.to_string()),
        Standing::Excused(excuse) => incident.standing.is_excused().then(|| excuse.to_string()),
        Standing::Violation => None,
    });
    Vec::from_iter(clauses).join("; ")
}

/// `12 times, at 1.2 s, 3.4 s, …`.
pub(crate) fn times(incident: &Incident) -> String {
    const MAX_TIMES: usize = 4;

    let listed = Vec::from_iter(incident.occurrences.iter().take(MAX_TIMES).map(|one| moment(one.to, 1)));
    let rest = if incident.count as usize > listed.len() { ", …" } else { "" };
    match incident.count {
        1 if listed.is_empty() => "once".to_owned(),
        1 => format!("at {}", listed[0]),
        count if listed.is_empty() => format!("{count} times"),
        count => format!("{count} times, at {}{rest}", listed.join(", ")),
    }
}
