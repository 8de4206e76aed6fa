//! A copy of a recording, judged and reported by the functions that `shakedown report` calls.

use std::collections::BTreeSet;
use std::fs::{self, File};

use checker::{Budget, RunOutcome};
use flate2::read::GzDecoder;
use harness::judge::{self, RunVerdict, Unrecorded};
use harness::perform;
use history::RunPaths;
use reports::Layout;
use serde_json::Value;
use tempfile::TempDir;

pub(crate) const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/recordings");

pub(crate) struct Judged {
    paths: RunPaths,
    run: RunVerdict,
    /// `verdict.json`, as other programs read it.
    stored: Value,
    _copy: TempDir,
}

impl Judged {
    pub(crate) fn recording(name: &str) -> Self {
        let copy = tempfile::tempdir().unwrap();
        let archive = File::open(format!("{FOLDER}/runs/{name}.tar.gz")).expect(name);
        tar::Archive::new(GzDecoder::new(archive)).unpack(copy.path()).unwrap();
        let paths = RunPaths::new(copy.path().canonicalize().unwrap());

        let (mut run, _) =
            judge::run_as(&paths, None, &Budget::default(), &Unrecorded::default()).expect(name);

        // These are measured while the history is checked.
        for check in &mut run.verdict.checks {
            check.duration_ms = 0;
            check.peak_memory_bytes = 0;
        }

        judge::write_verdict(&paths, &run).unwrap();
        let stored = serde_json::from_slice(&fs::read(paths.verdict()).unwrap()).unwrap();
        Self { paths, run, stored, _copy: copy }
    }

    pub(crate) fn outcome(&self) -> RunOutcome {
        self.run.verdict.outcome
    }

    /// The kind of each incident, with each standing that one of its occurrences has.
    pub(crate) fn failures(&self) -> BTreeSet<String> {
        let mut failures = BTreeSet::new();
        for incident in list(&self.stored["incidents"]) {
            for one in list(&incident["occurrences"]).iter().chain([incident]) {
                failures.insert(format!("{} {}", text(&incident["kind"]), standing(one)));
            }
        }
        failures
    }

    /// Why each open entry of the ledger is open.
    pub(crate) fn lacks(&self) -> BTreeSet<String> {
        let reasons = list(&self.stored["ledger"]).iter().filter_map(|entry| entry.get("because"));

        // A reason with fields is an object with one key.
        let name = |reason: &Value| match reason.as_object() {
            Some(tagged) => tagged.keys().cloned().collect(),
            None => text(reason).to_owned(),
        };
        reasons.map(name).collect()
    }

    /// The reason of the verdict, and a line for each incident and for each entry of the ledger that is not shown.
    pub(crate) fn reasons(&self) -> String {
        let mut lines = vec![format!("{}: {}", self.outcome(), self.run.verdict.reason)];
        for incident in list(&self.stored["incidents"]) {
            let words = ["kind", "title", "name", "node"].map(|field| text(&incident[field]));
            let symptom = Vec::from_iter(words.into_iter().filter(|word| !word.is_empty())).join(" | ");
            lines.push(format!("  {} ({}): {symptom}", standing(incident), incident["count"]));
        }

        for entry in list(&self.stored["ledger"]).iter().filter(|entry| entry["state"] != "shown") {
            let mut entry = entry.clone();
            entry.as_object_mut().unwrap().remove("explanation");
            lines.push(format!("  {entry}"));
        }
        self.without_folder(&(lines.join("\n") + "\n"))
    }

    pub(crate) fn outputs(&self) -> String {
        assert_eq!(perform::render_first_report(&self.paths, None).unwrap(), [""; 0]);

        let RunVerdict { verdict, reason, .. } = &self.run;
        let terminal =
            reports::summary_with(verdict, Some(reason), Some(&self.paths), None, &Layout::default());
        let junit = fs::read_to_string(self.paths.junit()).unwrap();

        // A run without a failure has no such file.
        let failure = fs::read_to_string(self.paths.dir.join("failure.md")).unwrap_or_default();

        self.without_folder(&format!(
            "== terminal\n{terminal}\n== junit.xml\n{junit}\n== failure.md\n{failure}"
        ))
    }

    fn without_folder(&self, text: &str) -> String {
        text.replace(self.paths.dir.to_str().unwrap(), "RUN")
    }
}

fn standing(failure: &Value) -> &str {
    text(failure.get("because").unwrap_or(&failure["standing"]))
}

/// `verdict.json` leaves out empty lists and strings.
fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
