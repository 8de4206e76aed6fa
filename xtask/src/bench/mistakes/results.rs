//! The runs in `bench/mistakes.json`: which are still missing, what they detected, and the page that shows it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use anyhow::{Context, ensure};
use checker::RunOutcome;
use serde::{Deserialize, Serialize};

use crate::bench::report::line;

/// The name of the server without a mistake.
pub(super) const CORRECT: &str = "correct";
const JSON: &str = "bench/mistakes.json";
const PAGE: &str = "bench/mistakes.md";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(super) enum Effort {
    Default,
    All,
    Long,
    Crashes,
}

impl Effort {
    pub(super) fn arguments(self) -> &'static [&'static str] {
        match self {
            Self::Default => &["run"],
            Self::All => &["run", "--nemesis=all"],
            Self::Long => &["run", "--time-limit=3m", "--extend=0"],
            Self::Crashes => &["crashes", "--jobs=1"],
        }
    }

    fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    fn is_for_misses(self) -> bool {
        matches!(self, Self::Long | Self::Crashes)
    }
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Case {
    label: String,
    pub(super) effort: Effort,
    /// A setting of the description, or [`CORRECT`].
    pub(super) server: String,
    pub(super) seed: u32,
}

impl Case {
    pub(super) fn name(&self) -> String {
        format!("{}-{}-{}", self.effort.name(), self.server, self.seed)
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Run {
    #[serde(flatten)]
    pub(super) case: Case,
    pub(super) verdict: RunOutcome,
    /// The kind of the first one.
    pub(super) anomaly: Option<String>,
    pub(super) cpu_seconds: f64,
}

#[derive(Debug, Default, PartialEq, Deserialize)]
pub(super) struct Results {
    /// By label.
    pub(super) machines: BTreeMap<String, String>,
    runs: Vec<Run>,
}

/// The runs of one label and effort, by server.
type Table<'a> = BTreeMap<&'a str, Vec<&'a Run>>;

impl Results {
    pub(super) fn load(root: &Path) -> anyhow::Result<Self> {
        let path = root.join(JSON);
        if path.exists() { crate::files::read_json(&path) } else { Ok(Self::default()) }
    }

    pub(super) fn save(&self, root: &Path) -> anyhow::Result<()> {
        for (name, text) in [(JSON, self.json()?), (PAGE, self.page())] {
            // An interruption must not destroy the earlier runs.
            let partial = root.join(name).with_extension("partial");
            fs::write(&partial, text).and_then(|()| fs::rename(&partial, root.join(name))).context(name)?;
        }
        Ok(())
    }

    pub(super) fn add(&mut self, run: Run) {
        self.runs.push(run);
        self.runs.sort_by(|a, b| a.case.cmp(&b.case));
    }

    /// The cases that have no run yet, seed by seed.
    pub(super) fn missing(
        &self,
        label: &str,
        effort: Effort,
        servers: &[String],
        seeds: u32,
    ) -> anyhow::Result<Vec<Case>> {
        let defaults = self.tables().remove(&(label, Effort::Default)).unwrap_or_default();
        let seeds = if effort.is_for_misses() { 1 } else { seeds };

        let mut cases = Vec::new();
        for server in servers {
            if effort.is_for_misses() && server != CORRECT {
                ensure!(
                    defaults.contains_key(server.as_str()),
                    "`{label}` has no default run of {server}; add `default` to --effort"
                );
                if is_detected(&defaults[server.as_str()]) {
                    continue;
                }
            }
            cases.extend((1..=seeds).map(|seed| Case {
                label: label.to_owned(),
                effort,
                server: server.clone(),
                seed,
            }));
        }

        cases.retain(|case| self.runs.iter().all(|run| run.case != *case));
        cases.sort_by_key(|case| case.seed);
        Ok(cases)
    }

    pub(super) fn has_violation_without_mistake(&self, label: &str) -> bool {
        let mut runs = self.runs.iter().filter(|run| run.case.label == label && run.case.server == CORRECT);
        runs.any(|run| run.verdict == RunOutcome::Violation)
    }

    fn tables(&self) -> BTreeMap<(&str, Effort), Table<'_>> {
        let mut tables = BTreeMap::<_, Table<'_>>::new();
        for run in &self.runs {
            let table = tables.entry((run.case.label.as_str(), run.case.effort)).or_default();
            table.entry(&run.case.server).or_default().push(run);
        }
        tables
    }

    /// One line for each run, so that measurements can be compared.
    fn json(&self) -> serde_json::Result<String> {
        let machines = serde_json::to_string(&self.machines)?;
        let runs = self.runs.iter().map(serde_json::to_string).collect::<Result<Vec<_>, _>>()?;
        Ok(format!("{{\n\"machines\": {machines},\n\"runs\": [\n{}\n]\n}}\n", runs.join(",\n")))
    }

    pub(super) fn summary(&self) -> String {
        let mut text = String::from(
            "| label | effort | mistakes detected | with the efforts above | runs with a violation | CPU s of these mistakes \
             | valid runs of the correct server |\n|---|---|--:|--:|--:|--:|--:|\n",
        );

        let mut detected_by_label = BTreeMap::<_, BTreeSet<&str>>::new();
        for ((label, effort), mut table) in self.tables() {
            let correct = table.remove(CORRECT).unwrap_or_default();
            let runs: Vec<&Run> = table.values().flatten().copied().collect();

            let detected: Vec<&str> =
                table.keys().copied().filter(|server| is_detected(&table[server])).collect();
            let so_far = detected_by_label.entry(label).or_default();
            so_far.extend(&detected);

            text += &line([
                label.to_owned(),
                effort.name(),
                format!("{} of {}", detected.len(), table.len()),
                so_far.len().to_string(),
                format!("{} of {}", count(&runs, RunOutcome::Violation), runs.len()),
                format!("{:.0}", cpu_seconds(&runs)),
                format!("{} of {}", count(&correct, RunOutcome::Valid), correct.len()),
            ]);
        }
        text
    }

    fn page(&self) -> String {
        let mut page = format!(
            "# Detected mistakes\n\nBy `cargo xtask bench mistakes`; [docs/mistakes.md](../docs/mistakes.md) has the method. \
             A mistake is detected if more than half of its runs end in a violation.\n\n{}",
            self.summary()
        );

        for ((label, effort), table) in self.tables() {
            let machine = self.machines.get(label).map_or("an unknown machine", String::as_str);
            page += &format!("\n## {label}: {}\n\nOn {machine}.\n\n", effort.name());
            page += "| server | violations | anomaly or verdict, by seed | mean CPU s |\n|---|--:|---|--:|\n";

            for (server, runs) in table {
                let outcome = |run: &&Run| run.anomaly.clone().unwrap_or_else(|| run.verdict.to_string());
                page += &line([
                    server.to_owned(),
                    format!("{} of {}", count(&runs, RunOutcome::Violation), runs.len()),
                    runs.iter().map(outcome).collect::<Vec<_>>().join(", "),
                    format!("{:.1}", cpu_seconds(&runs) / runs.len() as f64),
                ]);
            }
        }
        page
    }
}

fn count(runs: &[&Run], verdict: RunOutcome) -> usize {
    runs.iter().filter(|run| run.verdict == verdict).count()
}

/// Whether the median run is a violation. A tie is a miss.
fn is_detected(runs: &[&Run]) -> bool {
    2 * count(runs, RunOutcome::Violation) > runs.len()
}

fn cpu_seconds(runs: &[&Run]) -> f64 {
    // An empty `sum` is -0.
    runs.iter().fold(0.0, |sum, run| sum + run.cpu_seconds)
}

#[cfg(test)]
mod tests {
    use RunOutcome::{Unknown, Valid, Violation};

    use super::*;

    fn add(results: &mut Results, effort: Effort, server: &str, verdicts: &[RunOutcome]) {
        for (seed, &verdict) in (1..).zip(verdicts) {
            let case = Case { label: "a".to_owned(), effort, server: server.to_owned(), seed };
            results.add(Run { case, verdict, anomaly: None, cpu_seconds: 2.0 });
        }
    }

    fn sample() -> Results {
        let mut results = Results::default();
        add(&mut results, Effort::Default, CORRECT, &[Valid, Valid, Unknown]);
        add(&mut results, Effort::Default, "m01", &[Violation, Valid, Violation]);
        add(&mut results, Effort::Default, "m02", &[Violation, Unknown]);
        results
    }

    fn missing(label: &str, effort: Effort) -> anyhow::Result<Vec<String>> {
        let servers = [CORRECT, "m01", "m02"].map(str::to_owned);
        Ok(sample().missing(label, effort, &servers, 3)?.iter().map(Case::name).collect())
    }

    #[test]
    fn runs_of_the_same_label_and_effort_are_not_repeated() {
        assert_eq!(missing("a", Effort::Default).unwrap(), ["default-m02-3"]);
        assert_eq!(missing("a", Effort::All).unwrap().len(), 9);
        assert_eq!(missing("b", Effort::Default).unwrap().len(), 9);
    }

    #[test]
    fn longer_efforts_have_one_seed_and_skip_detected_mistakes() {
        assert_eq!(missing("a", Effort::Long).unwrap(), ["long-correct-1", "long-m02-1"]);
        assert_eq!(missing("a", Effort::Crashes).unwrap(), ["crashes-correct-1", "crashes-m02-1"]);
        assert!(missing("b", Effort::Long).is_err());
    }

    #[test]
    fn violation_of_the_correct_server_is_not_a_detected_mistake() {
        let mut results = sample();
        assert!(!results.has_violation_without_mistake("a"));

        add(&mut results, Effort::Long, CORRECT, &[Violation]);
        add(&mut results, Effort::Long, "m02", &[Violation]);
        assert!(results.has_violation_without_mistake("a"));
        assert_eq!(
            results.summary().lines().skip(2).collect::<Vec<_>>(),
            [
                "| a | default | 1 of 2 | 1 | 3 of 5 | 10 | 2 of 3 |",
                "| a | long | 1 of 1 | 2 | 1 of 1 | 2 | 0 of 1 |"
            ]
        );
    }

    #[test]
    fn saved_runs_can_be_loaded() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("bench")).unwrap();

        sample().save(root.path()).unwrap();
        assert_eq!(Results::load(root.path()).unwrap(), sample());
    }

    /// With `UPDATE_EXPECT=1` it writes the page again.
    #[test]
    fn pages_show_the_saved_runs() {
        let root = crate::files::root();
        expect_test::expect_file![root.join(PAGE)].assert_eq(&Results::load(root).unwrap().page());
    }
}
