//! `cargo xtask bench mistakes`: which mistakes of a server on hashicorp/raft a build detects, and with how much CPU time.
//!
//! Each run is saved when it ends, and a saved run is not repeated. The output never says what a mistake is, so that schedules
//! can be developed without that knowledge.

mod results;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::{fs, thread};

use anyhow::{Context, ensure};
use checker::{RunOutcome, Verdict};

use super::{system, work_folder};
use crate::{files, process};
use results::{CORRECT, Case, Effort, Results, Run};

pub(crate) const FOLDER: &str = "bench/mistakes";
const DESCRIPTION: &str = "bench/mistakes/mistakes.toml";
const NO_PANIC: &str = "invariant: jobs do not panic";

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Measure this build of shakedown instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// The name of that build in the results. Runs that it already has are not repeated
    #[arg(long, default_value = "current", value_parser = label)]
    label: String,
    /// The kinds of run. `long` and `crashes` are only for mistakes that the default runs of this label miss
    #[arg(long, value_delimiter = ',', default_value = "default")]
    effort: Vec<Effort>,
    /// The number of seeds for `default` and `all`
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    seeds: u32,
    /// Only these servers, such as `correct,m03`
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    only: Vec<String>,
    /// The number of runs at the same time
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    jobs: u32,
}

/// A label is also the name of a folder.
fn label(text: &str) -> Result<String, &'static str> {
    let is_plain = !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    is_plain.then(|| text.to_owned()).ok_or("expected letters, digits and hyphens")
}

pub(crate) fn run(root: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    let servers = servers(root, &arguments.only)?;
    let mut results = Results::load(root)?;

    let work = work_folder(root)?;
    let shakedown = match &arguments.binary {
        Some(binary) => binary.canonicalize().with_context(|| binary.display().to_string())?,
        None => crate::cargo::build(&work)?,
    };
    let build = ["build", "-buildvcs=false", "-o", "bin/mistakes"];
    process::execute(Command::new("go").args(build).current_dir(root.join(FOLDER)))?;

    let label = &arguments.label;
    results.machines.entry(label.clone()).or_insert_with(|| system::machine(root));
    let runner = Runner { root, shakedown, stores: work.join("mistakes").join(label) };

    // Default runs come first, because they decide which longer ones are needed.
    let mut efforts = arguments.effort.clone();
    efforts.sort();
    for effort in efforts {
        let cases = results.missing(label, effort, &servers, arguments.seeds)?;
        runner.run_all(cases, arguments.jobs, &mut results)?;
    }

    results.save(root)?;
    print!("\n{}", results.summary());
    ensure!(
        !results.has_violation_without_mistake(label),
        "the correct server has a violation; see its run in {}",
        runner.stores.display()
    );
    Ok(())
}

/// The correct server and the settings of the description, or the chosen ones.
fn servers(root: &Path, only: &[String]) -> anyhow::Result<Vec<String>> {
    let description: toml::Table = toml::from_str(&files::read(&root.join(DESCRIPTION))?)?;
    let settings = description.get("settings").and_then(toml::Value::as_table);

    let mut servers = vec![CORRECT.to_owned()];
    servers.extend(settings.with_context(|| format!("{DESCRIPTION} has no settings"))?.keys().cloned());
    for name in only {
        ensure!(
            servers.contains(name),
            "--only: `{name}` is unknown; expected one of {}",
            servers.join(", ")
        );
    }

    servers.retain(|name| only.is_empty() || only.contains(name));
    Ok(servers)
}

struct Runner<'a> {
    root: &'a Path,
    shakedown: PathBuf,
    stores: PathBuf,
}

impl Runner<'_> {
    fn run_all(&self, cases: Vec<Case>, jobs: u32, results: &mut Results) -> anyhow::Result<()> {
        let cases = Mutex::new(cases.into_iter());
        let results = Mutex::new(results);

        let next = || cases.lock().expect(NO_PANIC).next();
        let job = || -> anyhow::Result<()> {
            while let Some(case) = next() {
                let run = self.run(case)?;
                println!("{}: {}, {:.1} CPU s", run.case.name(), run.verdict, run.cpu_seconds);

                let mut results = results.lock().expect(NO_PANIC);
                results.add(run);
                results.save(self.root)?;
            }
            Ok(())
        };

        thread::scope(|scope| {
            let jobs: Vec<_> = (0..jobs).map(|_| scope.spawn(job)).collect();
            jobs.into_iter().try_for_each(|job| job.join().expect(NO_PANIC))
        })
    }

    fn run(&self, case: Case) -> anyhow::Result<Run> {
        let store = self.stores.join(case.name());
        let log = store.join("output.log");
        files::empty_folder(&store)?;

        let mut command = Command::new(&self.shakedown);
        command.args(case.effort.arguments()).arg(self.root.join(DESCRIPTION));
        command.args(["--fail-fast", "--seed", &case.seed.to_string(), "--out"]).arg(&store);
        if case.server != CORRECT {
            command.args(["--setting", &case.server]);
        }

        let (status, cpu_time) = system::wait_with_cpu_time(process::spawn(&mut command, &log)?)?;
        let verdict: Verdict = files::read_json(&store.join("latest/verdict.json")).with_context(|| {
            format!("shakedown ended with {status} and no verdict; see {}", log.display())
        })?;
        if verdict.outcome == RunOutcome::Valid {
            fs::remove_dir_all(&store)?;
        }

        let anomaly = verdict.anomalies.into_iter().next().map(|anomaly| anomaly.kind);
        let cpu_seconds = cpu_time.as_millis() as f64 / 1000.0;
        Ok(Run { case, verdict: verdict.outcome, anomaly, cpu_seconds })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_are_the_correct_one_and_the_settings() {
        assert_eq!(servers(files::root(), &[]).unwrap().len(), 22);
        assert_eq!(servers(files::root(), &["m03".to_owned()]).unwrap(), ["m03"]);
        assert!(servers(files::root(), &["m99".to_owned()]).is_err());
    }

    #[test]
    fn label_cannot_be_a_path() {
        assert_eq!(["try-2", "..", "a/b", ""].map(|text| label(text).is_ok()), [true, false, false, false]);
    }
}
