//! `README.txt` in the folder of a finding: a bug report for a maintainer of the server, who has neither
//! shakedown nor the rest of the run directory.

use judge::crash_test::{Cut, Program};
use judge::incident::{Doubt, Excuse, Standing};

use super::entry::Entry;
use super::file_operations;
use crate::instruction::Instruction;
use crate::load::Run;
use crate::summary;
use crate::text::{joined, printable, versioned, wall, wrapped};

pub(super) const NAME: &str = "README.txt";

/// The width of paragraphs, in characters.
const WIDTH: Option<usize> = Some(100);
const INDENT: &str = "   ";

pub(super) fn text(run: &Run, entry: &Entry<'_>) -> String {
    let server = versioned(&run.info.target, &run.info.target_version);
    let cut = entry.finding.cut.as_ref();
    let symptom = joined(&[entry.anomaly.name(), &entry.crashes()], " after ");

    let sections = [
        ("Expected", expected(run, entry)),
        ("Observed", observed(entry)),
        ("To reproduce", reproduction(run, entry)),
        ("File operations", cut.map(|cut| around_crash(entry, cut)).unwrap_or_default()),
        ("Client operations", client_operations(entry)),
        ("End of the logs", logs(entry)),
        ("How it was found", origin(run)),
    ];

    let mut out = wrapped("", "", &format!("{server}: {symptom}"), None) + "\n" + &facts(run, entry);
    for (heading, body) in sections.iter().filter(|(_, body)| !body.is_empty()) {
        out += &format!("\n{heading}\n{}\n{body}", "-".repeat(heading.len()));
    }
    printable(&out)
}

fn paragraph(text: &str) -> String {
    wrapped("", "", text, WIDTH)
}

fn facts(run: &Run, entry: &Entry<'_>) -> String {
    let info = &run.info;
    let (executable, digest) = match &entry.finding.program {
        Some(Program { role, path, sha256 }) => (format!("{path} (role {role})"), sha256),
        None => (info.target_binary.clone(), &info.target_digest),
    };

    let mut facts = vec![
        ("Executable", executable),
        ("SHA-256", digest.clone()),
        ("Nodes", info.nodes.len().to_string()),
        ("Date", wall(info.started_wall_ms)),
    ];
    facts.extend(run.setting.clone().map(|setting| ("Setting", setting)));
    facts.extend(run.origin.about.get("commit").map(|commit| ("Commit", commit.clone())));
    facts.extend(info.mutant.clone().map(|mutant| ("Mutant", mutant)));
    facts.extend(entry.facts());

    facts.iter().map(|(name, value)| wrapped(&format!("{name:15}"), "", value, None)).collect()
}

fn expected(run: &Run, entry: &Entry<'_>) -> String {
    let mut out = paragraph(match entry.finding.standing {
        _ if entry.finding.cut.is_none() => {
            "The server serves reads and writes, and keeps every acknowledged write, also when nodes are \
             killed or restarted."
        }
        Standing::Doubt(Doubt::FirstStart) | Standing::Excused(Excuse::FirstStart) => {
            "After the crash the server starts, and serves reads and writes. No write had been acknowledged \
             before it."
        }
        _ => "After the crash the server starts, serves reads and writes, and has every acknowledged write.",
    });

    if let Some(promise) = &run.origin.promise {
        out += &paragraph(&format!("The tested promise: {} {}", promise.text.trim(), promise.source));
    }
    out
}

fn observed(entry: &Entry<'_>) -> String {
    let mut out = paragraph(&entry.anomaly.explanation)
        + &paragraph(&joined(&[&entry.finding.circumstances_and_damage(), &entry.about_stops()], " "));
    out.extend(entry.anomaly.details.iter().map(|line| wrapped(INDENT, INDENT, line, None)));
    out
}

fn reproduction(run: &Run, entry: &Entry<'_>) -> String {
    let Some(Instruction { command, advice }) = entry.start(run, "", "this file") else {
        return String::new();
    };
    let about = paragraph(&format!(
        "{advice} The script has the server's command line. It starts the server on a temporary copy of nodes/*/data, \
         so this folder stays unchanged. {}",
        entry.about_data()
    ));

    format!("{INDENT}{command}\n\n{about}")
}

fn around_crash(entry: &Entry<'_>, cut: &Cut) -> String {
    let mut out = paragraph(&format!("{}, with paths from its data directory.", entry.caption(cut)));
    out += "\n";
    out += &file_operations::text(cut, file_operations::MAX_ROWS, INDENT);
    out += "\n";

    for (word, meaning) in file_operations::legend(cut) {
        out += &format!("{INDENT}{word}: {meaning}\n");
    }
    out
}

fn client_operations(entry: &Entry<'_>) -> String {
    if entry.anomaly.operations.is_empty() {
        return String::new();
    }

    let about = paragraph(
        "These operations contradict each other. A process is one client. history.jsonl has all requests \
         and responses, and # is the field `index` there.",
    );
    about + &summary::operations(&entry.anomaly, &entry.proof)
}

fn logs(entry: &Entry<'_>) -> String {
    let tails = entry.logs.iter().map(|log| {
        let lines: String = log.tail.iter().map(|line| format!("{INDENT}{line}\n")).collect();
        format!("nodes/{}/{}:\n{lines}", log.node, log.file)
    });
    Vec::from_iter(tails).join("\n")
}

fn origin(run: &Run) -> String {
    let about = paragraph(&format!(
        "shakedown {} recorded the server's file operations under load, built the data directories that a \
         crash could have left, and started the server on each. A kill (SIGKILL) keeps every completed call. \
         A power failure may lose what was not synced.",
        run.info.suite_version
    ));
    let Instruction { command, advice } = run.repeat("the whole run, two levels above this one");
    format!("{about}\n{INDENT}{command}\n\n{}", paragraph(&advice))
}
