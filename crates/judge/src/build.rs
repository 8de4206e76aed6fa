//! Whether two runs tested the same build in the same way.

use std::collections::BTreeMap;

use history::RunInfo;
use serde::{Deserialize, Serialize};

use internal::is_zero;

pub const OTHER_OPTIONS: &str = "the runs have other options than before";

/// What is known of a tested build, and the options of the run. Unknown texts are empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Build {
    /// The commit of the CI job.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub commit: String,
    /// The version that the target reported.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub version: String,
    /// Set if `version` may be only a part of what the target reported. The whole ends with this text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version_end: Option<String>,
    /// The digest of all files that the command of a node names.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub digest: String,
    /// That of a run, with the files that its scripts only mention. A stored bug may have this one as its `digest`.
    #[serde(skip)]
    pub wider_digest: Option<String>,
    /// The digest of the executable alone, which may be an interpreter.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub executable: String,
    /// The options of `run`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub options: String,
    /// How the seed of the run became faults.
    #[serde(skip_serializing_if = "is_zero")]
    pub seed_version: u32,
}

/// What is different in a later run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// Neither the build nor the options.
    Nothing,
    Build,
    /// The two cannot be compared, for this reason.
    Unknown(&'static str),
}

/// Each option once, sorted by name, with all its values.
pub fn comparable<'a>(words: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut options: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for word in words.map(|word| word.trim_start_matches('-')) {
        let (name, value) = word.split_once('=').map_or((word, None), |(name, value)| (name, Some(value)));
        options.entry(name).or_default().extend(value);
    }

    let word = |(name, values): (&str, Vec<&str>)| match &values[..] {
        [] => format!("--{name}"),
        values => format!("--{name}={}", values.join(",")),
    };
    options.into_iter().map(word).collect()
}

impl Build {
    /// A build as a run recorded it, without options.
    pub fn new(commit: &str, version: &str, digest: &Option<String>, executable: &str) -> Self {
        Self {
            // A CI system that has not resolved the commit yet names the branch.
            commit: if commit == "HEAD" { String::new() } else { commit.to_owned() },
            version: if version == RunInfo::UNKNOWN_VERSION { String::new() } else { version.to_owned() },
            digest: digest.clone().unwrap_or_default(),
            executable: executable.to_owned(),
            ..Self::default()
        }
    }

    /// What is different in `later`, and in its options.
    pub fn change(&self, later: &Self) -> Change {
        let options = |build: &Self| comparable(build.options.split(" --"));
        match options(self) == options(later) {
            true => self.change_of_build(later),
            false => Change::Unknown(OTHER_OPTIONS),
        }
    }

    /// What is different in `later`, whatever its options. Equal commits with different files, and the reverse, decide nothing: a
    /// compiler may write other bytes each time, and a file may be missing in the digest.
    pub fn change_of_build(&self, later: &Self) -> Change {
        let same = |get: fn(&Self) -> &String| {
            let (before, after) = (get(self), get(later));
            (!before.is_empty() && !after.is_empty()).then_some(before == after)
        };
        let has_other_version = same(|build| &build.version) == Some(false)
            && self.version_end.as_ref().is_none_or(|end| !later.version.ends_with(end));

        let is_wider = later.wider_digest.as_ref() == Some(&self.digest);
        match (same(|build| &build.commit), same(|build| &build.digest).map(|is_same| is_same || is_wider)) {
            // The digest includes all that the build prints about its version.
            (_, None | Some(false)) if has_other_version => Change::Build,
            (Some(true), Some(false)) => {
                Change::Unknown("the commit is the same, but the tested files differ")
            }
            (Some(false), Some(true)) => {
                Change::Unknown("the commit is another one, but the tested files are the same")
            }
            (Some(true), _) | (None, Some(true)) => Change::Nothing,
            (Some(false), _) | (None, Some(false)) => Change::Build,
            (None, None) if same(|build| &build.executable) == Some(false) => Change::Build,
            (None, None) => Change::Unknown("it is not known which builds were tested"),
        }
    }

    /// What identifies the build for a reader: its commit, or else its version.
    pub fn name(&self) -> Option<&str> {
        [crate::text::commit(&self.commit), &self.version].into_iter().find(|name| !name.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build(commit: &str, version: &str, digest: &str) -> Build {
        let [commit, version, digest] = [commit, version, digest].map(str::to_owned);
        Build { commit, version, digest, executable: "python3".into(), ..Build::default() }
    }

    #[test]
    fn stored_digest_with_unloaded_files_is_the_same_build() {
        let later = Build { wider_digest: Some("with log".into()), ..build("", "", "without log") };
        assert_eq!(build("", "", "with log").change(&later), Change::Nothing);
        assert_eq!(build("", "", "other").change(&later), Change::Build);
    }

    #[test]
    fn order_of_options_makes_no_difference() {
        let with = |options: &str| Build { options: options.to_owned(), ..build("a", "", "1") };
        let today = with("--faults=kill --node-arg=-v --verbose");

        assert_eq!(with("--verbose --node-arg=-v --faults=kill").change(&today), Change::Nothing);
        assert!(matches!(with("--faults=kill --node-arg=-v").change(&today), Change::Unknown(_)));
    }

    #[test]
    fn builds_differ_only_if_everything_that_is_known_agrees() {
        use Change::{Build as Other, Nothing};
        let table = [
            (build("a", "", ""), build("a", "", ""), Some(Nothing)),
            (build("a", "", ""), build("b", "", ""), Some(Other)),
            (build("a", "", "1"), build("a", "", "2"), None),
            (build("a", "", "1"), build("b", "", "1"), None),
            (build("", "", "1"), build("", "", "1"), Some(Nothing)),
            (build("", "", "1"), build("b", "", "2"), Some(Other)),
            (build("a", "1.0", "1"), build("a", "1.1", "2"), Some(Other)),
            (build("a", "1.0", ""), build("a", "1.1", ""), Some(Other)),
            (build("", "-Dx=1.5", "1"), build("", "17.0.15", "1"), Some(Nothing)),
            (build("a", "dev", ""), build("a", "7.5.0", ""), Some(Other)),
            (build("", "1.0", ""), build("", "1.0", ""), None),
            (build("", "", ""), build("", "", "1"), None),
        ];
        for (before, after, expected) in table {
            let found = before.change(&after);
            let known = (!matches!(found, Change::Unknown(_))).then_some(found);
            assert_eq!(known, expected, "{before:?} {after:?}");
        }
        let other = Build { options: "--rate=5".into(), ..build("a", "", "1") };
        assert!(matches!(build("a", "", "1").change(&other), Change::Unknown(_)));
        let java = Build { executable: "java".into(), ..build("", "", "") };
        assert_eq!(build("", "", "").change(&java), Other);
    }
}
