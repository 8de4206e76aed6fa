//! The build that a run of a campaign has tested, and its options.

use judge::build::{Build, comparable};

use super::plan::{PlannedRun, RunResult};

/// Options that make no difference: the seed, and the place of a build.
const IGNORED: [&str; 5] = ["--seed=", "--binary=", "--image=", "--upgrade-to=", "--baseline="];

impl PlannedRun {
    /// The options that say how the system is tested, in a form that can be compared.
    pub fn options(&self) -> Vec<String> {
        comparable(self.stored_options())
    }

    pub(super) fn stored_options(&self) -> impl Iterator<Item = &str> {
        let counts = |option: &&str| !IGNORED.iter().any(|ignored| option.starts_with(ignored));
        self.arguments.iter().skip(1).map(String::as_str).filter(counts)
    }
}

impl RunResult {
    /// `commit` is that of its campaign.
    pub fn build(&self, planned: &PlannedRun, commit: &str) -> Build {
        let options = Vec::from_iter(planned.stored_options());
        Build {
            options: options.join(" "),
            seed_version: self.seed_version,
            wider_digest: self.wider_digest.clone(),
            version_end: self.version_end.clone(),
            ..Build::new(commit, &self.target_version, &self.build_digest, &self.target_digest)
        }
    }
}
