//! The systems that come with shakedown. Each is run as its description says, which must be valid, and with its known-bad settings,
//! which must show their violation. All runs are one campaign. The results are `bench/systems.json`, and `docs/systems.md` is made of them.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::campaigns::Row;
use crate::{bounded, campaigns};

const FOLDER: &str = "targets/systems";
const PAGE: &str = "docs/systems.md";
const RESULTS: &str = "bench/systems.json";
/// The name of the setting that a description has without `--setting`.
const DEFAULT: &str = "default";
/// A stand-in for a server that cannot be had here, with the same client.
const TWIN: &str = "twin.toml";
/// Servers of Maven are a hundred megabytes.
const INSTALL_LIMIT: Duration = Duration::from_secs(900);
/// What continuous integration runs: a system that need not be compiled, also with a known-bad setting.
const SAMPLE: [&str; 2] = ["redis-sentinel/default", "redis-sentinel/isolated-master"];

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The systems, as `kafka` or `kafka/acks-1` [default: all whose server can be installed]
    pub(crate) names: Vec<String>,
    /// The runs of each setting, with the seeds of the day; 0 only writes the page
    #[arg(long, default_value_t = 1)]
    pub(crate) seeds: u64,
    /// The runs at once
    #[arg(long, default_value_t = 1)]
    pub(crate) jobs: u32,
    /// The build of shakedown to use [default: a new one]
    #[arg(long, value_name = "PATH")]
    pub(crate) binary: Option<PathBuf>,
}

/// A description of a folder, and what is read of it.
#[derive(Debug, Deserialize)]
struct System {
    /// That of the folder; with ` (twin)` for a stand-in.
    #[serde(skip)]
    name: String,
    #[serde(skip)]
    file: PathBuf,
    #[serde(default)]
    description: String,
    install: Option<String>,
    #[serde(default)]
    settings: BTreeMap<String, Setting>,
}

#[derive(Debug, Deserialize)]
struct Setting {
    about: String,
    expect: Option<String>,
}

/// The results of one setting.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Results {
    version: String,
    /// The day of the last run.
    date: String,
    /// The outcomes by seed, such as `valid`.
    outcomes: BTreeMap<u64, String>,
    /// The first sentence of the last report.
    reason: String,
}

/// By system and setting.
type All = BTreeMap<String, BTreeMap<String, Results>>;

/// Runs systems, and writes their results and the page. Fails if one ends otherwise than it must.
pub(crate) fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    let Options { names, seeds, jobs, binary } = options;
    let (work, all) = (root.join("target/systems"), systems(root)?);
    let mut rows = Vec::new();
    if *seeds > 0 {
        let shakedown = binary.clone().map_or_else(|| crate::build(&work), Ok)?;
        let cells = installed(&shakedown, &all, names)?;
        rows = carry_out(&shakedown, &cells, *seeds, &["--jobs", &jobs.to_string()], &work)?;
        record(root, &cells, &rows)?;
    }
    fs::write(root.join(PAGE), page(root)?)?;
    campaigns::require(&rows, Row::has_passed)
}

/// The part for continuous integration, with a binary that is built already.
pub(crate) fn sample(root: &Path, shakedown: &Path, work: &Path) -> anyhow::Result<()> {
    let all = systems(root)?;
    let cells = installed(shakedown, &all, &SAMPLE.map(str::to_owned))?;
    campaigns::require(&carry_out(shakedown, &cells, 1, &["--seed=1", "--jobs=1"], work)?, Row::has_passed)
}

/// Checks that the page is that of the results and descriptions.
pub(crate) fn check_page(root: &Path) -> anyhow::Result<()> {
    let is_current = fs::read_to_string(root.join(PAGE))? == page(root)?;
    ensure!(is_current, "{} is out of date: `cargo xtask systems NAME` writes it", PAGE);
    Ok(())
}

/// All descriptions, in the order of names.
fn systems(root: &Path) -> anyhow::Result<Vec<System>> {
    let mut systems = Vec::new();
    for folder in crate::entries(&root.join(FOLDER))? {
        let name = folder.file_name().unwrap_or_default().to_string_lossy().into_owned();
        for (file, name) in
            [(format!("{name}.toml"), name.clone()), (TWIN.to_owned(), format!("{name} (twin)"))]
        {
            let file = folder.join(file);
            if file.is_file() {
                let text = fs::read_to_string(&file)?;
                let description = toml::from_str(&text).with_context(|| file.display().to_string())?;
                systems.push(System { name, file, ..description });
            }
        }
    }
    systems.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(systems)
}

impl System {
    fn settings(&self) -> impl Iterator<Item = &str> {
        [DEFAULT].into_iter().chain(self.settings.keys().map(String::as_str))
    }

    /// The outcome that a setting must have.
    fn expected(&self, setting: &str) -> &str {
        let expect = self.settings.get(setting).and_then(|setting| setting.expect.as_deref());
        expect.and_then(|expect| expect.split(':').next()).unwrap_or("valid")
    }
}

/// A system with one of its settings.
type Cell<'a> = (&'a System, &'a str);

/// The name of its runs in a campaign.
fn label((system, setting): Cell<'_>) -> String {
    format!("{}.{setting}", system.name.replace(" (twin)", "-twin"))
}

/// Installs the named systems. Without names, those are left out that cannot be installed.
fn installed<'a>(shakedown: &Path, all: &'a [System], names: &[String]) -> anyhow::Result<Vec<Cell<'a>>> {
    let is_named = |name: &String, (system, setting): Cell<'_>| {
        *name == system.name || *name == format!("{}/{setting}", system.name)
    };
    let mut cells = Vec::new();
    for system in all {
        let mut chosen: Vec<Cell<'_>> = system.settings().map(|setting| (system, setting)).collect();
        chosen.retain(|cell| names.is_empty() || names.iter().any(|name| is_named(name, *cell)));
        if chosen.is_empty() {
            continue;
        }
        let mut command = Command::new(shakedown);
        let output = bounded::output(command.args(["install", "--yes"]).arg(&system.file), INSTALL_LIMIT)?;
        if output.status.success() {
            cells.extend(chosen);
            continue;
        }
        let printed = output.stdout + &output.stderr;
        let missing = format!("{}: {}", system.name, printed.lines().last().unwrap_or_default().trim());
        ensure!(names.is_empty(), missing);
        println!("   not run: {missing}");
    }
    for name in names {
        ensure!(cells.iter().any(|cell| is_named(name, *cell)), "there is no system or setting `{name}`");
    }
    Ok(cells)
}

/// Runs a campaign of these cells, in place of the last one.
fn carry_out(
    shakedown: &Path,
    cells: &[Cell<'_>],
    seeds: u64,
    more: &[&str],
    work: &Path,
) -> anyhow::Result<Vec<Row>> {
    let mut plan = format!("name = 'systems'\nseeds = {seeds}\n");
    for &(system, setting) in cells {
        // A text in JSON is one in TOML, too.
        let (target, label) = (json!(system.file), json!(label((system, setting))));
        plan += &format!("[[cells]]\ntarget = {target}\nlabel = {label}\n");
        if setting != DEFAULT {
            plan += &format!("options.setting = {}\n", json!(setting));
        }
    }
    campaigns::rows_of_text(shakedown, &plan, more, work)
}

/// Adds runs to the results. Those of another version are replaced.
fn record(root: &Path, cells: &[Cell<'_>], rows: &[Row]) -> anyhow::Result<()> {
    let (mut all, date) = (results(root)?, bounded::printed(Command::new("date").args(["-u", "+%F"]))?);
    for &(system, setting) in cells {
        for row in rows.iter().filter(|row| row.label() == label((system, setting))) {
            // A run that failed by itself says nothing about the system.
            let Some(run) = row.result.as_ref().filter(|run| run.outcome != "infrastructure") else {
                continue;
            };
            let known = all.entry(system.name.clone()).or_default().entry(setting.to_owned()).or_default();
            // A server may not tell its version in time.
            if known.version != run.target_version && run.target_version != "unknown" {
                *known = Results { version: run.target_version.clone(), ..Results::default() };
            }
            let is_other = run.outcome == "violation" && !row.has_passed();
            known
                .outcomes
                .insert(row.seed, if is_other { "other violation" } else { &run.outcome }.to_owned());
            (known.date, known.reason) = (date.trim().to_owned(), run.reason.clone());
        }
    }
    Ok(fs::write(root.join(RESULTS), serde_json::to_string_pretty(&all)? + "\n")?)
}

fn results(root: &Path) -> anyhow::Result<All> {
    let file = root.join(RESULTS);
    if file.exists() { crate::read_json(&file) } else { Ok(All::new()) }
}

const HEAD: &str = "\
# Systems that come with shakedown

```
shakedown run kafka                          # must be valid
shakedown run kafka --setting acks-1         # must show lost messages
shakedown list settings kafka
shakedown run redpanda --binary ./redpanda   # your own build
shakedown new --from kafka                   # a copy to change
```

Each is a [description](your-system.md) and a client program with the official driver. If the server or the driver is not
installed, a run prints the lines that install it. Beside these, [etcd and PostgreSQL](targets.md) are part of shakedown.

A *known-bad setting* gives up a guarantee on purpose. It shows that the test would notice, and what an application would
meet.
";

const FOOT: &str = "
`cargo xtask systems NAME` runs a system again and writes this page. A twin is another server that speaks the same protocol: it
tests the client and the description, and says nothing about the system itself.
";

fn page(root: &Path) -> anyhow::Result<String> {
    let results = results(root)?;
    let sections: String = systems(root)?.iter().map(|system| section(system, &results)).collect();
    Ok(format!("{HEAD}{sections}{FOOT}"))
}

fn section(system: &System, all: &All) -> String {
    let results = all.get(&system.name);
    let versions = results.into_iter().flat_map(|settings| settings.values());
    let last = versions.max_by_key(|results| &results.date);
    let verified = match last {
        Some(results) => format!("Run{} on {}.", with_version(&results.version), results.date),
        None if system.install.is_none() => {
            "Not run yet: its server is in no package registry that this project uses.".to_owned()
        }
        None => "Not run yet.".to_owned(),
    };
    let row = |setting: &str| {
        let about = system.settings.get(setting).map_or("", |setting| setting.about.as_str());
        let expected = system.expected(setting);
        let found = results.and_then(|results| results.get(setting));
        let seen = found.map_or("-".to_owned(), |results| seen(expected, results));
        let name = if setting == DEFAULT { "default".to_owned() } else { format!("`{setting}`: {about}") };
        format!("| {name} | {expected} | {seen} |\n")
    };
    let rows: String = system.settings().map(row).collect();
    format!(
        "\n## {}\n\n{}. {verified}\n\n| setting | must be | seen |\n|---|---|---|\n{rows}",
        system.name, system.description
    )
}

/// ` with NAME 1.2`: what comes after the number is about the build. Mocks have no number.
fn with_version(version: &str) -> String {
    let words: Vec<&str> = version.split_whitespace().collect();
    let number = words.iter().position(|word| word.contains(|c: char| c.is_ascii_digit()));
    number.map_or_else(String::new, |at| format!(" with {}", words[..=at].join(" ")))
}

/// `3 of 3 runs`, and for a violation what was reported.
fn seen(expected: &str, results: &Results) -> String {
    let right = results.outcomes.values().filter(|outcome| *outcome == expected).count();
    let counted = format!("in {right} of {} runs", results.outcomes.len());
    if expected == "valid" {
        return counted;
    }
    format!("{counted}: {}", results.reason.replace('|', "\\|"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaigns::Ended;
    use crate::campaigns::tests::row;

    #[test]
    fn results_add_up_until_the_server_has_another_version() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("bench")).unwrap();
        let system = System { name: "kv".to_owned(), ..toml::from_str("").unwrap() };
        let after = |seed, status, outcome: &str, version: &str| {
            let (outcome, target_version) = (outcome.to_owned(), version.to_owned());
            let result = Some(Ended { outcome, target_version, reason: String::new(), directory: None });
            let rows = [Row { seed, result, ..row("kv.default/set", status) }];
            record(root.path(), &[(&system, DEFAULT)], &rows).unwrap();
            let Results { version, outcomes, .. } = &results(root.path()).unwrap()["kv"][DEFAULT];
            format!("{version} {outcomes:?}")
        };
        assert_eq!(after(1, "passed", "valid", "1.0"), r#"1.0 {1: "valid"}"#);
        assert_eq!(after(1, "error", "infrastructure", "2.0"), r#"1.0 {1: "valid"}"#);
        assert_eq!(after(2, "failed", "violation", "unknown"), r#"1.0 {1: "valid", 2: "other violation"}"#);
        assert_eq!(after(3, "passed", "violation", "2.0"), r#"2.0 {3: "violation"}"#);
    }
}
