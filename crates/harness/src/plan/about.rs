//! Which build is tested, and where: the commit, its branch and the CI job.
//!
//! GitHub, GitLab, Jenkins and Buildkite say so in environment variables. `--about KEY=VALUE` adds to that, or replaces it.

use std::collections::BTreeMap;
use std::env;
use std::path::Path;

use judge::campaign_link::CampaignLink;

/// What a run is told about its build and its campaign.
#[derive(Debug, Clone, Default, PartialEq, clap::Args)]
pub struct Labels {
    /// What the report says about the build and the CI job. Can be repeated [default: commit, branch and job, from the variables of
    /// GitHub, GitLab, Jenkins and Buildkite]
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    pub(crate) about: Vec<(String, String)>,
    /// The campaign that the run belongs to, as JSON
    #[arg(long, hide = true, value_parser = campaign)]
    pub(crate) campaign: Option<CampaignLink>,
}

/// What is known, by `commit`, `branch`, `job` and the keys of the user.
pub(crate) type About = BTreeMap<String, String>;

/// The label of a run in which a release check tests the baseline.
pub(crate) const ON_BASELINE: (&str, &str) =
    ("Tested build", "the baseline, not that of the commit, whose files are in target/");

/// Parses `KEY=VALUE`.
pub fn pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() => Ok((key.trim().to_owned(), value.trim().to_owned())),
        _ => Err(format!("`{text}` has no key and value; write commit=4f1c22a")),
    }
}

fn campaign(json: &str) -> Result<CampaignLink, String> {
    serde_json::from_str(json).map_err(|error| error.to_string())
}

/// What the environment says, with what the user adds. An empty value removes a key.
pub fn with(given: &[(String, String)]) -> About {
    let variable = |name: &str| env::var(name).ok().filter(|value| !value.is_empty());
    let mut about = of_environment(variable);
    about.extend(given.iter().cloned());
    about.retain(|_, value| !value.is_empty());
    about
}

/// The variables of the CI system that runs this job.
fn of_environment(variable: impl Fn(&str) -> Option<String>) -> About {
    let first = |names: &[&str]| names.iter().find_map(|name| variable(name));
    let [commit, branch, job] = if variable("GITHUB_ACTIONS").is_some() {
        let job = || {
            let [server, repository, run] =
                ["GITHUB_SERVER_URL", "GITHUB_REPOSITORY", "GITHUB_RUN_ID"].map(&variable);
            Some(format!("{}/{}/actions/runs/{}", server?, repository?, run?))
        };
        // Pull requests have the name of their branch apart.
        [variable("GITHUB_SHA"), first(&["GITHUB_HEAD_REF", "GITHUB_REF_NAME"]), job()]
    } else if variable("GITLAB_CI").is_some() {
        let branch = first(&["CI_MERGE_REQUEST_SOURCE_BRANCH_NAME", "CI_COMMIT_REF_NAME"]);
        [variable("CI_COMMIT_SHA"), branch, variable("CI_JOB_URL")]
    } else if variable("BUILDKITE").is_some() {
        let step = variable("BUILDKITE_JOB_ID").map_or_else(String::new, |id| format!("#{id}"));
        let job = variable("BUILDKITE_BUILD_URL").map(|build| build + &step);
        [variable("BUILDKITE_COMMIT"), variable("BUILDKITE_BRANCH"), job]
    } else if variable("JENKINS_URL").is_some() {
        let branch = first(&["CHANGE_BRANCH", "BRANCH_NAME", "GIT_BRANCH"]);
        [variable("GIT_COMMIT"), branch, variable("BUILD_URL")]
    } else {
        return About::new();
    };
    let known = [("commit", commit), ("branch", branch), ("job", job)];
    known.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
}

/// A path as CI systems know it, for links in `junit.xml`: Jenkins wants absolute ones, and GitLab those below the project.
pub(crate) fn place(path: &Path) -> String {
    let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let base = match env::var_os("JENKINS_URL") {
        Some(_) => None,
        None => env::var_os("CI_PROJECT_DIR").map(Into::into).or_else(|| env::current_dir().ok()),
    };
    let below = base.and_then(|base| absolute.strip_prefix(base).ok());
    below.unwrap_or(&absolute).to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_ci_system_names_commit_branch_and_job() {
        let table: [(&str, &[&str]); 5] = [
            (
                "GITHUB_ACTIONS=true GITHUB_SHA=c0ffee GITHUB_REF_NAME=12/merge GITHUB_HEAD_REF=fix \
                 GITHUB_SERVER_URL=https://github.com GITHUB_REPOSITORY=o/r GITHUB_RUN_ID=9",
                &["fix", "c0ffee", "https://github.com/o/r/actions/runs/9"],
            ),
            (
                "GITLAB_CI=true CI_COMMIT_SHA=c0ffee CI_COMMIT_REF_NAME=main \
                 CI_JOB_URL=https://gitlab.example/o/r/-/jobs/9",
                &["main", "c0ffee", "https://gitlab.example/o/r/-/jobs/9"],
            ),
            (
                "BUILDKITE=true BUILDKITE_COMMIT=c0ffee BUILDKITE_JOB_ID=0190 \
                 BUILDKITE_BUILD_URL=https://buildkite.com/o/r/builds/9",
                &["c0ffee", "https://buildkite.com/o/r/builds/9#0190"],
            ),
            (
                "JENKINS_URL=https://ci.example/ GIT_COMMIT=c0ffee GIT_BRANCH=origin/main \
                 BUILD_URL=https://ci.example/job/r/9/",
                &["origin/main", "c0ffee", "https://ci.example/job/r/9/"],
            ),
            // It is no CI job.
            ("GIT_COMMIT=c0ffee", &[]),
        ];
        for (environment, expected) in table {
            let variables: About = environment.split(' ').map(|text| pair(text).unwrap()).collect();
            let about = of_environment(|name| variables.get(name).cloned());
            assert_eq!(Vec::from_iter(about.into_values()), expected, "{environment}");
        }
    }

    #[test]
    fn user_adds_to_the_environment() {
        let pairs = ["commit=4f1c22a", "ticket = KV-12 = a", "branch="].map(|text| pair(text).unwrap());
        let about = with(&pairs);
        assert_eq!((about["commit"].as_str(), about["ticket"].as_str()), ("4f1c22a", "KV-12 = a"));
        assert!(!about.contains_key("branch"));
        assert!(pair("4f1c22a").is_err() && pair("=x").is_err());
    }
}
