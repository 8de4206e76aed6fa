//! The systems that come with shakedown. Each is run as its description says, which must be valid, and with its known-bad settings,
//! which must show their violation. All runs are one campaign. The results are `bench/systems.json`, and `docs/systems.md` is made of them.

mod page;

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
/// What continuous integration runs: a system that need not be compiled. A known-bad setting would need a fault that happens to hit.
const SAMPLE: [&str; 1] = ["redis-sentinel/default"];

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
    folder: String,
    #[serde(skip)]
    is_twin: bool,
    #[serde(skip)]
    file: PathBuf,
    #[serde(default)]
    description: String,
    #[serde(default)]
    never_run: bool,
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
        let shakedown = binary.clone().map_or_else(|| crate::cargo::build(&work), Ok)?;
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
    ensure!(is_current, "{} is out of date: `cargo xtask systems --seeds 0` writes it", PAGE);

    let results = results(root)?;
    for System { name, never_run, .. } in systems(root)? {
        let has_run = results.contains_key(&name);
        ensure!(never_run != has_run, "{name}: `never_run` must be {}, according to {RESULTS}", !has_run);
    }
    Ok(())
}

/// All descriptions, in the order of names.
fn systems(root: &Path) -> anyhow::Result<Vec<System>> {
    let mut systems = Vec::new();
    for folder in crate::files::entries(&root.join(FOLDER))? {
        let name = folder.file_name().unwrap_or_default().to_string_lossy().into_owned();
        for (file, is_twin) in [(format!("{name}.toml"), false), (TWIN.to_owned(), true)] {
            let file = folder.join(file);
            if file.is_file() {
                let text = fs::read_to_string(&file)?;
                let description = toml::from_str(&text).with_context(|| file.display().to_string())?;
                systems.push(System { file, ..description }.in_folder(&name, is_twin));
            }
        }
    }
    systems.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(systems)
}

impl System {
    fn in_folder(self, folder: &str, is_twin: bool) -> Self {
        let name = if is_twin { format!("{folder} (twin)") } else { folder.to_owned() };
        Self { name, folder: folder.to_owned(), is_twin, ..self }
    }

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
    let twin = if system.is_twin { "-twin" } else { "" };
    format!("{}{twin}.{setting}", system.folder)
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
    if file.exists() { crate::files::read_json(&file) } else { Ok(All::new()) }
}

fn page(root: &Path) -> anyhow::Result<String> {
    Ok(page::render(&systems(root)?, &results(root)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaigns::Ended;
    use crate::campaigns::tests::row;

    /// With `UPDATE_EXPECT=1` it writes the page again.
    #[test]
    fn pages_show_the_descriptions_and_their_results() {
        let root = crate::files::root();

        expect_test::expect_file![root.join(PAGE)].assert_eq(&page(root).unwrap());
        check_page(root).unwrap();
    }

    #[test]
    fn results_add_up_until_the_server_has_another_version() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("bench")).unwrap();
        let system = toml::from_str::<System>("").unwrap().in_folder("kv", false);
        let after = |seed, status, outcome: &str, version: &str| {
            let (outcome, target_version) = (outcome.to_owned(), version.to_owned());
            let result = Some(Ended { outcome, target_version, reason: String::new() });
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
