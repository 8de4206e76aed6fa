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
    ensure!(is_current, "{} is out of date: `cargo xtask systems NAME` writes it", PAGE);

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

const HEAD: &str = "\
# Systems that come with shakedown

```
shakedown run kafka                          # must be valid
shakedown run kafka --setting acks-1         # must show lost messages
shakedown list settings kafka
shakedown run redpanda --binary ./redpanda   # your own build
shakedown new --from kafka                   # a copy to change
```

Each system is a [description](your-system.md) and a client, which usually uses the official driver. If the server
or the driver is missing, a run prints the commands that install it. [etcd and PostgreSQL](targets.md) are built in.

## Systems

A system marked **never run** has not been tested with its real server, which is in no package registry that this
project uses. Its *twin* is another server with the same protocol. A twin tests the client and the description, and
says nothing about the system itself. `list targets`, the start of a run and its report show the mark, too.

| system | default configuration | tested version | valid runs |
|---|---|---|---|
";

const SETTINGS: &str = "
## Settings

Most settings that expect a violation give up a guarantee on purpose. They show that the test detects the loss, and
what an application would see.

| system | `--setting` | effect | expected | runs as expected |
|---|---|---|---|---|
";

const FOOT: &str = "
`cargo xtask systems NAME` runs a system again and writes this page. [bench/systems.json](../bench/systems.json) has
the dates, seeds and verdicts.

## Without namespaces

Where a machine forbids namespaces, and with `--net links`, partitions need [proxies](your-system.md#without-a-switch).
Each node then advertises the address of its proxy, and listens on another. A connection between nodes that bypasses
the proxies ends the run as `infrastructure`; connections are listed every 2 s.

| system | partitions without namespaces |
|---|---|
| cassandra, dqlite, hazelcast, kafka, mongodb, nats, patroni, redis-cluster, redis-sentinel | yes; tried in at least one short run. The tables above count runs with namespaces |
| cockroachdb, redpanda, scylladb, tidb | configured, but never run |
| galera | no: a node takes the address of a peer from the source of its connection, and passes it on to the others |
| rabbitmq | no: all nodes would share one `epmd`, and a node refuses to start if its port for peers is in use at any address |
| zookeeper | no: a node listens on its own `server.N` address, and in elections tells the others to connect there |
| neo4j, redis | not needed: there is one node |

The three reasons come from the systems' source code. Runs of these systems report partitions as
[missing](verdicts.md#missing-faults), and are at best `unknown`.
";

fn page(root: &Path) -> anyhow::Result<String> {
    Ok(render(&systems(root)?, &results(root)?))
}

fn render(systems: &[System], all: &All) -> String {
    let mut system_rows = String::new();
    let mut setting_rows = String::new();

    for system in systems {
        let name = &system.name;
        let results = |setting: &str| all.get(name).and_then(|settings| settings.get(setting));
        let runs = |setting: &str| runs_as_expected(system.expected(setting), results(setting));

        let link = format!("[{name}](../{FOLDER}/{}/README.md)", system.folder);
        let version = results(DEFAULT).map_or("**never run**", |results| version_number(&results.version));
        system_rows += &table_row(&[&link, &system.description, version, &runs(DEFAULT)]);

        for (setting, Setting { about, .. }) in &system.settings {
            let option = format!("`{setting}`");
            setting_rows += &table_row(&[name, &option, about, system.expected(setting), &runs(setting)]);
        }
    }

    format!("{HEAD}{system_rows}{SETTINGS}{setting_rows}{FOOT}")
}

fn table_row(cells: &[&str]) -> String {
    let cells: Vec<String> = cells.iter().map(|cell| cell.replace('|', "\\|")).collect();
    format!("| {} |\n", cells.join(" | "))
}

/// The first number of three parts, or else all that the server printed. In `kafka_2.13-4.4.0.jar`, the
/// number of two parts is Scala's version.
fn version_number(printed: &str) -> &str {
    printed
        .split(|c: char| !c.is_ascii_digit() && c != '.')
        .map(|number| number.trim_matches('.'))
        .find(|number| number.split('.').count() >= 3)
        .unwrap_or(printed)
}

/// For example `2 of 3`.
fn runs_as_expected(expected: &str, results: Option<&Results>) -> String {
    let Some(results) = results else { return "-".to_owned() };

    let count = results.outcomes.values().filter(|outcome| *outcome == expected).count();
    format!("{count} of {}", results.outcomes.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaigns::Ended;
    use crate::campaigns::tests::row;

    #[test]
    fn page_admits_unexpected_outcomes_and_systems_that_never_ran() {
        let file = "description = 'a | b'\n[settings.fast]\nabout = 'no fsync'\nexpect = 'violation:lost'";
        let system = |is_twin| toml::from_str::<System>(file).unwrap().in_folder("kv", is_twin);
        let outcomes = json!({"1": "valid", "2": "violation", "3": "violation"});
        let results = json!({"version": "kv_2.13-4.4.0.jar", "date": "", "reason": "", "outcomes": outcomes});
        let all = json!({"kv (twin)": {"default": results, "fast": results}});

        let page = render(&[system(false), system(true)], &serde_json::from_value(all).unwrap());

        let rows: Vec<&str> = page.lines().filter(|line| line.contains("kv")).collect();
        let expected = [
            r"| [kv](../targets/systems/kv/README.md) | a \| b | **never run** | - |",
            r"| [kv (twin)](../targets/systems/kv/README.md) | a \| b | 4.4.0 | 1 of 3 |",
            "| kv | `fast` | no fsync | violation | - |",
            "| kv (twin) | `fast` | no fsync | violation | 2 of 3 |",
        ];
        assert_eq!(rows, expected);
    }

    #[test]
    fn results_add_up_until_the_server_has_another_version() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("bench")).unwrap();
        let system = toml::from_str::<System>("").unwrap().in_folder("kv", false);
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
