//! `shakedown new --ci`: a campaign and a CI job for the user's repository.
//!
//! The templates are the files of `deploy/`. The job files only call the steps of one script, so that both services do the
//! same, and so that no text of the user ends up in YAML, where the service would expand it.

use std::path::{Component, Path};

use anyhow::ensure;
use harness::exit::usage;
use harness::plan::Named;
use targets::Target;
use targets::system::is_path;

use super::{Draft, Schema};

const SCRIPT_PATH: &str = "ci/shakedown.sh";
const CAMPAIGN_PATH: &str = "campaign.toml";
const GITHUB_PATH: &str = ".github/workflows/shakedown.yml";
const GITLAB_PATH: &str = ".gitlab-ci.yml";
/// For a repository that has other jobs.
const GITLAB_INCLUDED_PATH: &str = "ci/shakedown.yml";

const SCRIPT: &str = include_str!("shakedown.sh");
const CAMPAIGN: &str = include_str!("campaign.toml");
const GITHUB: &str = include_str!("github.yml");
const GITLAB: &str = include_str!("gitlab-ci.yml");

/// The budget of the step `nightly` in the script.
const NIGHTLY_MINUTES: u32 = 20;
const EMPTY_BUILD: &str = "  : # for example: make";

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "A job for your repository")]
pub(super) struct JobArgs {
    /// Write campaign.toml, and a job that runs it every night and briefly for pull requests
    #[arg(long, value_name = "SERVICE")]
    ci: Option<Service>,
    /// Write only the job, for a description that you have or a system that comes with shakedown
    #[arg(long, requires = "ci", conflicts_with_all = ["name", "from"])]
    pub(super) target: Option<String>,
    /// The release archive from which the job gets shakedown: a URL, or a file in the repository
    #[arg(long, value_name = "URL", requires_all = ["ci", "sha256"], value_parser = address)]
    archive: Option<String>,
    /// The checksum of that archive
    #[arg(long, value_name = "SUM", requires = "archive", value_parser = hexadecimal::<64>)]
    sha256: Option<String>,
    /// The git repository from which the job builds shakedown, instead of an archive
    #[arg(long, value_name = "URL", requires_all = ["ci", "commit"], value_parser = address)]
    #[arg(conflicts_with_all = ["archive", "sha256"])]
    git: Option<String>,
    /// The full hash of a commit in that repository
    #[arg(long, value_name = "HASH", requires = "git", conflicts_with = "archive", value_parser = hexadecimal::<40>)]
    commit: Option<String>,
    /// The shell command with which the job builds your system
    #[arg(long, value_name = "COMMAND", requires = "ci")]
    build: Option<String>,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Service {
    Github,
    Gitlab,
}

impl JobArgs {
    /// Does nothing without `--ci`.
    pub(super) fn add_to(&self, draft: &mut Draft, target: &str) -> anyhow::Result<()> {
        let Some(service) = self.ci else { return Ok(()) };
        self.check()?;

        // A second service uses the script of the first.
        let has_address = self.archive.is_some() || self.git.is_some();
        if has_address || self.build.is_some() || !Path::new(SCRIPT_PATH).exists() {
            draft.add(SCRIPT_PATH, self.script(target)?);
            if !has_address {
                draft.steps.push(format!("{SCRIPT_PATH}: set the address from which the job gets shakedown"));
            }
            if !is_path(target) {
                draft.steps.push(format!(
                    "{SCRIPT_PATH}: set `server`, so that a tag can be compared with the last release"
                ));
            }
            if self.build.is_none() && is_path(target) {
                draft.steps.push(format!("{SCRIPT_PATH}: make `build` build or install your system"));
            }
        }

        if Path::new(CAMPAIGN_PATH).exists() {
            draft.steps.push(format!("{CAMPAIGN_PATH} is unchanged: see that it tests {target}"));
        } else {
            draft.add_with_schema(CAMPAIGN_PATH, &campaign(target), Schema::CAMPAIGN);
        }
        draft.steps.push(format!("sh {SCRIPT_PATH} short: tries the campaign on this machine"));

        match service {
            Service::Github => draft.add(GITHUB_PATH, GITHUB),
            Service::Gitlab => Self::add_gitlab(draft),
        }
        draft.steps.push(format!(
            "commit the files to the default branch. The job explores for {NIGHTLY_MINUTES} minutes a night: {} minutes \
             a month, besides builds and pull requests",
            NIGHTLY_MINUTES * 30
        ));
        Ok(())
    }

    fn add_gitlab(draft: &mut Draft) {
        match internal::files::read_text(GITLAB_PATH.as_ref(), internal::files::TEXT_LIMIT_MIB) {
            Ok(others) if !others.contains(SCRIPT_PATH) => {
                let (text, notes) = super::gitlab::fitted(GITLAB, &others);
                draft.add(GITLAB_INCLUDED_PATH, text);
                draft.steps.push(format!("{GITLAB_PATH}: add `include: {GITLAB_INCLUDED_PATH}`"));
                draft.steps.extend(notes);
            }
            _ => draft.add(GITLAB_PATH, GITLAB),
        }
        draft.steps.push("add a schedule in GitLab, under Build > Pipeline schedules".to_owned());
    }

    /// Refuses what would fail only in the first night.
    fn check(&self) -> anyhow::Result<()> {
        let here = std::env::current_dir()?;
        let root = here.ancestors().find(|folder| folder.join(".git").exists()).unwrap_or(&here);
        ensure!(
            root == here,
            usage(format!("--ci: run this in the root of the repository, {}", root.display()))
        );

        let Some(target) = &self.target else { return Ok(()) };
        let stays_inside = |part: Component<'_>| matches!(part, Component::Normal(_) | Component::CurDir);
        ensure!(
            Path::new(target).components().all(stays_inside),
            usage("--target: the job has only the repository, so use a relative path inside it")
        );
        target.parse::<Named<dyn Target>>().map_err(|reason| usage(format!("--target: {reason}")))?;
        Ok(())
    }

    fn script(&self, target: &str) -> anyhow::Result<String> {
        let system = (!is_path(target)).then(|| target.to_owned());
        let description = is_path(target).then(|| target.to_owned());

        let mut script = String::new();
        for line in SCRIPT.lines() {
            let (start, value) = match line {
                "archive=''" => ("archive=", &self.archive),
                "sha256=''" => ("sha256=", &self.sha256),
                "repository=''" => ("repository=", &self.git),
                "commit=''" => ("commit=", &self.commit),
                "systems=''" => ("systems=", &system),
                "description=''" => ("description=", &description),
                // In a shell of its own, so that its syntax cannot break the other steps.
                EMPTY_BUILD => ("  sh -ec ", &self.build),
                _ => ("", &None),
            };
            match value {
                Some(value) => script += &format!("{start}{}\n", shlex::try_quote(value)?),
                None => script += &format!("{line}\n"),
            }
        }
        Ok(script)
    }
}

fn campaign(target: &str) -> String {
    // A string in JSON is one in TOML, too.
    CAMPAIGN.replace("\"raft\"", &serde_json::Value::from(target).to_string())
}

fn address(text: &str) -> Result<String, &'static str> {
    let after_scheme = text.strip_prefix("https://").or(text.strip_prefix("http://"));
    let authority = after_scheme.and_then(|rest| rest.split('/').next());

    if text.is_empty() {
        Err("it is empty")
    } else if authority.is_some_and(|authority| authority.contains('@')) {
        Err("its credentials would be committed; let the job write them to ~/.netrc")
    } else {
        Ok(text.to_owned())
    }
}

fn hexadecimal<const DIGITS: usize>(text: &str) -> Result<String, String> {
    let is_valid = text.len() == DIGITS && text.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_valid.then(|| text.to_ascii_lowercase()).ok_or_else(|| format!("expected {DIGITS} hexadecimal digits"))
}
