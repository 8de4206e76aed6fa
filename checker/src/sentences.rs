//! Writes the sentences of checks, with real values, into one snapshot: `tests/sentences.txt`. Read its changes as a new user would.
//!
//! `UPDATE_EXPECT=1 cargo test -p checker --lib sentences` rewrites it. Sentences that differ only in numbers stand once.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use crate::checks::{assertions, availability, commands, durability, etcd, raft_trace, wrong_bytes};
use crate::{Anomaly, Finding, glossary};

/// Anomalies that the judge of a run, or `shakedown crashes`, names itself.
const OF_THE_HARNESS: &[&str] = &[
    "crash",
    "forbidden log",
    "member missing",
    "migration failed",
    "not recovered",
    "protocol",
    "refused function",
    "replica stuck",
    "replicas diverged",
    "restart failed",
    "torn write refusal",
    "unhealthy",
    "unlisted failures",
    "unreadable",
    "unresponsive",
];

/// Sentences by their heading, and by their letters.
#[derive(Default)]
struct Sentences(BTreeMap<String, BTreeMap<String, String>>);

impl Sentences {
    fn add(&mut self, heading: &str, sentence: &str) {
        let letters = sentence.chars().filter(|c| c.is_alphabetic()).collect();
        self.0.entry(heading.to_owned()).or_default().entry(letters).or_insert_with(|| sentence.to_owned());
    }

    fn add_anomaly(&mut self, anomaly: &Anomaly) {
        let name = anomaly.name();
        assert!(glossary::explains(name, &anomaly.kind), "the glossary lacks `{name}` ({})", anomaly.kind);
        self.add(name, &anomaly.explanation);
    }

    fn add_finding(&mut self, Finding { result, anomalies, .. }: &Finding) {
        anomalies.iter().for_each(|anomaly| self.add_anomaly(anomaly));
        result.note.iter().for_each(|note| self.add("(notes of checks)", note));
    }

    /// The test `histories` keeps the ends of these files equal to what the checks return.
    fn add_drawings(&mut self) {
        let paths = fs::read_dir("tests/histories").unwrap().map(|entry| entry.unwrap().path());
        for path in BTreeSet::from_iter(paths) {
            let text = fs::read_to_string(path).unwrap();
            for part in text.rsplit_once("\n---\n").unwrap().1.split("\n\n") {
                let mut lines = part.lines();
                let (start, rest) = lines.next().and_then(|line| line.split_once(" (")).unwrap_or_default();
                match start {
                    "" => {}
                    "valid" | "violation" | "unknown" => {
                        self.add("(notes of checks)", &rest[..rest.len() - 1])
                    }
                    title => self.add(title, lines.next().unwrap()),
                }
            }
        }
    }
}

#[test]
fn sentences_are_as_stored_and_every_anomaly_has_one() {
    let mut sentences = Sentences::default();
    sentences.add_drawings();

    let findings = [
        assertions::tests::examples(),
        availability::tests::examples(),
        commands::tests::examples(),
        durability::tests::examples(),
        etcd::tests::examples(),
        raft_trace::tests::examples(),
        wrong_bytes::tests::examples(),
    ];
    findings.iter().flatten().for_each(|finding| sentences.add_finding(finding));

    let section = |(heading, sentences): (&String, &BTreeMap<String, String>)| {
        format!("## {heading}\n{}\n", Vec::from_iter(sentences.values().map(String::as_str)).join("\n"))
    };
    expect_test::expect_file!["../tests/sentences.txt"]
        .assert_eq(&Vec::from_iter(sentences.0.iter().map(section)).join("\n"));

    let has_example = |name: &&str| sentences.0.contains_key(*name) || OF_THE_HARNESS.contains(name);
    let explained = glossary::anomalies().map(|entry| entry.name);
    let missing = Vec::from_iter(explained.filter(|name| !has_example(name)));
    assert!(missing.is_empty(), "no example has a sentence for {missing:?}");
}
