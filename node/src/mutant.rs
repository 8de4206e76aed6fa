//! Mutants: deliberately faulty variants of this server, which show that the test suite detects such bugs.
//!
//! Each mutant is a line or two next to the correct code, selected with `mutant!`. Without the feature
//! `mutants` the catalogue is empty, the macro is the constant `false`, and no faulty code is compiled. The
//! ids are those of a catalogue of real Raft bugs. *Controls* look faulty but are safe: no test may report
//! them.
//!
//! The catalogue lists the tests of this crate that detect each mutant. Those tests select their mutants from
//! it, and the table in `bench/mutants.md` is compared with it.

/// Whether the configuration selects a mutant: `mutant!(self.config, A9)`.
#[cfg(feature = "mutants")]
macro_rules! mutant {
    ($owner:expr, $id:ident) => {
        $owner.mutant == Some($crate::mutant::Mutant::$id)
    };
}

/// Always `false`: this build contains no mutants.
#[cfg(not(feature = "mutants"))]
macro_rules! mutant {
    ($owner:expr, $id:ident) => {{
        let _ = $owner.mutant;
        false
    }};
}

pub(crate) use mutant;

/// The ids and titles of the mutants in this build, controls included; empty in a normal build.
pub fn mutant_ids() -> &'static [(&'static str, &'static str)] {
    IDS
}

/// The ids of the controls in this build: variants that are as safe as the correct server.
pub fn control_ids() -> &'static [&'static str] {
    if cfg!(feature = "mutants") { &["A8", "B21"] } else { &[] }
}

/// The tests of this crate that detect mutants, without starting processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detector {
    /// Explores all states of small clusters: `tests/model`.
    ModelChecker,
    /// Runs whole clusters under seeded random faults: `tests/model/simulation`.
    Simulation,
    /// Runs a written scenario of inputs and expected effects: `tests/scenarios/mutants`.
    Scenario,
}

/// Generates the enum, the list and the parser from one table.
macro_rules! catalogue {
    ($($id:ident: $title:literal $(, $detector:ident)*;)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Mutant {
            $(#[doc = $title] $id,)*
        }

        const IDS: &[(&str, &str)] = &[$((stringify!($id), $title),)*];

        impl Mutant {
            /// All mutants, including controls.
            pub const ALL: &[Self] = &[$(Self::$id,)*];

            pub fn detected_by(self) -> &'static [Detector] {
                match self {
                    $(Self::$id => &[$(Detector::$detector,)*],)*
                }
            }

            /// The mutant with this catalogue id.
            pub fn parse(id: &str) -> Option<Self> {
                IDS.iter().position(|(known, _)| *known == id).map(|at| Self::ALL[at])
            }
        }
    };
}

#[cfg(not(feature = "mutants"))]
catalogue! {}

#[cfg(feature = "mutants")]
catalogue! {
    A1: "does not persist its vote", ModelChecker;
    A2: "loses its term at a restart", Simulation;
    A5: "counts vote replies instead of voters", Simulation;
    A7: "votes twice in a term", ModelChecker;
    A8: "a candidate that finds a leader clears its vote (safe)";
    A9: "votes without comparing logs", ModelChecker, Simulation;
    A10: "compares only the length of logs when voting", ModelChecker;
    A11: "compares only the last term of logs when voting", ModelChecker;
    A12: "rejects candidates with a shorter log, even if its last term is later", Simulation;
    A15: "campaigns without a pre-vote, and deposes active leaders", Simulation;
    B1: "commits entries of earlier terms by counting replicas", ModelChecker;
    B2: "commits entries that were not compared with the leader's log", Simulation;
    B3: "truncates its log at every append", Simulation;
    B4: "keeps the entries after a conflicting one", Simulation;
    B5: "appends without checking the previous term", ModelChecker, Simulation;
    B6: "acknowledges writes before they are committed", Simulation;
    B7: "finds the client of an entry by its index, without the term", Simulation;
    B8: "acknowledges appends before they are durable", Simulation;
    B9: "writes without fsync", Simulation;
    B11: "a leader counts itself before its own copy is durable", Simulation;
    B12: "acknowledges entries that the leader did not send", Simulation;
    B14: "commits with half of the voters", Simulation;
    B17: "takes a replaced entry's write for that of the new entry", Simulation;
    B21: "stale rejections reset replication (safe)";
    B22: "starts its term without a no-op entry", Simulation;
    C1: "answers reads without confirming its leadership", ModelChecker, Simulation;
    C3: "answers reads before an entry of its term is committed", Simulation;
    C4: "confirms reads by responses to earlier heartbeats", Scenario;
    C5: "answers reads before their index is applied", Simulation;
    C6: "measures leases with the wall clock", Scenario;
    C10: "answers reads after a restart before it has caught up", Simulation;
    D1: "applies repeated writes again", Simulation;
    D2: "only the node that proposed a write recognizes its repetition", Simulation;
    D3: "snapshots lack the sessions", Simulation;
    D4: "checks for repeated writes only before proposing them", Simulation;
    D8: "takes every number below the highest for applied", Simulation;
    E1: "snapshots name the entry before their last one", Simulation;
    E4: "keeps a log that conflicts with an installed snapshot", Simulation;
    E5: "installs snapshots that are older than its state", Simulation;
    E11: "applies entries again after installing a snapshot", Simulation;
    E12: "stores the state of a snapshot before its index", Simulation;
    F1: "changes one voter without a joint configuration, before an entry of its term is committed", Scenario;
    F2: "commits a membership change with the new voters alone", ModelChecker;
    F5: "keeps the members of truncated entries", Simulation;
    F6: "counts learners for commits", Simulation;
    F7: "starts a membership change during another one", Simulation, Scenario;
    F10: "restarts without its log, under its old name", Simulation;
    G2: "appends after the remains of a torn batch", Simulation;
    G4: "ignores checksums", Simulation;
    G5: "takes damage in the middle of the log for its end", Simulation;
    G6: "does not sync the names of new segments", Simulation;
    G7: "does not persist truncations", Simulation;
}

#[cfg(feature = "mutants")]
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_id_parses_to_its_mutant() {
        for (id, _) in IDS {
            let mutant = Mutant::parse(id).expect("a catalogued id");
            assert_eq!(format!("{mutant:?}"), *id);
        }
        assert_eq!(Mutant::parse("Z1"), None);
    }

    #[test]
    fn controls_are_in_the_catalogue_and_expect_no_detection() {
        for id in control_ids() {
            assert_eq!(Mutant::parse(id).map(Mutant::detected_by), Some(&[][..]), "{id}");
        }
    }

    /// The table of mutants in `bench/mutants.md`.
    fn table() -> String {
        let mut table = "| mutant | what is wrong | model checker | simulation | scripted test |\n\
                         |---|---|:-:|:-:|:-:|\n"
            .to_owned();
        for (mutant, (id, title)) in Mutant::ALL.iter().zip(IDS) {
            if !control_ids().contains(id) {
                let mark = |detector| if mutant.detected_by().contains(&detector) { "x" } else { "" };
                let marks = [Detector::ModelChecker, Detector::Simulation, Detector::Scenario].map(mark);
                table.push_str(&format!("| {id} | {title} | {} |\n", marks.join(" | ")));
            }
        }
        table
    }

    /// `UPDATE_EXPECT=1` writes the table.
    #[test]
    fn documented_table_matches_the_catalogue() {
        const BEGIN: &str = "<!-- mutants: begin -->\n";
        const END: &str = "<!-- mutants: end -->\n";
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../bench/mutants.md");
        let page = std::fs::read_to_string(path).expect("bench/mutants.md");
        let (before, rest) = page.split_once(BEGIN).expect("the beginning of the table is marked");
        let (_, after) = rest.split_once(END).expect("the end of the table is marked");
        expect_test::expect_file![path].assert_eq(&[before, BEGIN, &table(), END, after].concat());
    }
}
