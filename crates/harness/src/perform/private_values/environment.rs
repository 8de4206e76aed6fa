//! Which values of the environment are private.
//!
//! A name says little about a value. So each long value that a program has got is private, unless a fact shows that it is public.
//! Names only add to that: short values, and long ones that a job may have written into a file.

use std::collections::BTreeMap;
use std::path::Path;

use history::RunPaths;
use internal::lists::distinct;
use serde::{Deserialize, Serialize};
use targets::passwords::{self, is_long, is_paths};

use super::services;
use crate::digest;
use crate::store::Record;
use crate::store::redact::names::is_distinctive;

/// The variables that the programs of a run have got.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Passed {
    /// The run has not recorded them.
    #[default]
    Any,
    /// Those with private values, each with the digest of its value. Another process can have other values under these names.
    Only(BTreeMap<String, String>),
}

impl Passed {
    pub(crate) const NONE: Self = Self::Only(BTreeMap::new());

    pub(crate) fn only<'a>(variables: impl IntoIterator<Item = &'a Variable>) -> Self {
        Self::Only(
            variables.into_iter().map(|one| (one.name.clone(), digest::of_texts([&*one.value]))).collect(),
        )
    }

    pub(crate) fn has(&self, variable: &Variable) -> bool {
        match self {
            Self::Any => true,
            Self::Only(digests) => digests.get(&variable.name) == Some(&digest::of_texts([&*variable.value])),
        }
    }

    /// Whether the programs have got a variable of this name with another value.
    pub(crate) fn differs(&self, variable: &Variable) -> bool {
        matches!(self, Self::Only(digests) if digests.contains_key(&variable.name)) && !self.has(variable)
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Variable {
    pub(crate) name: String,
    pub(crate) value: String,
}

/// The variables of this process.
pub(crate) fn variables() -> Vec<Variable> {
    let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    std::env::vars_os().map(|(name, value)| Variable { name: text(name), value: text(value) }).collect()
}

/// Variables, and the facts that show which of their values are public.
#[derive(Default)]
pub(crate) struct Environment {
    variables: Vec<Variable>,
    /// `public_env` of the description.
    declared_public: Vec<String>,
    /// The description as git has it, and the names of the machine and of the folders of the run.
    shown: Vec<String>,
    /// The other files of the description as git has them.
    tracked: Vec<String>,
}

impl Environment {
    pub(crate) fn of_process() -> Self {
        let folder = std::env::current_dir().unwrap_or_default().display().to_string();
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        Self { variables: variables(), shown: vec![folder, host], ..Self::default() }
    }

    /// The description is not loaded, because that needs its variables.
    pub(crate) fn of_run(paths: &RunPaths) -> Self {
        let mut environment = Self::of_process();
        let Some(files) = Record::read(paths).ok().and_then(|record| record.files()) else {
            return environment;
        };

        let description = std::fs::read_to_string(files.again(&paths.dir)).unwrap_or_default();
        let table: toml::Table = description.parse().unwrap_or_default();
        let public = table.get("public_env").cloned().and_then(|names| names.try_into().ok());
        environment.declared_public = public.unwrap_or_default();

        // A job may have written a secret into its own copy of a tracked file.
        environment.shown.push(files.here().display().to_string());
        for (file, text) in files.in_git() {
            if file == files.description() {
                environment.shown.push(text)
            } else {
                environment.tracked.push(text)
            }
        }
        environment
    }

    /// The variables that have private values, each with these.
    pub(crate) fn private(&self, passed: &Passed) -> Vec<(&Variable, Vec<String>)> {
        let with_values = self.variables.iter().map(|one| (one, self.values(one, passed.has(one))));
        with_values.filter(|(_, values)| !values.is_empty()).collect()
    }

    pub(crate) fn private_values(&self, passed: &Passed) -> Vec<String> {
        self.private(passed).into_iter().flat_map(|(_, values)| values).collect()
    }

    /// The variables that `public_env` does not name.
    pub(crate) fn undeclared(&self) -> impl Iterator<Item = &Variable> {
        self.variables.iter().filter(|one| !self.declared_public.contains(&one.name))
    }

    fn values(&self, Variable { name, value }: &Variable, is_passed: bool) -> Vec<String> {
        // A token can look like a list of paths.
        let is_list = is_paths(value) && (Path::new(value).exists() || !marked(name, value).contains(value));
        if self.declared_public.contains(name) || is_list {
            return Vec::new();
        }

        // The address of a repository can have a login.
        let is_public = services::is_public(name);
        let mut marked = if is_public { passwords::in_urls(value) } else { marked(name, value) };
        marked.retain(|one| is_passed || is_long(one));

        let is_whole = !is_public && is_passed && is_long(value) && !self.is_shown(value);
        if !is_whole && !marked.contains(value) {
            return marked;
        }

        let parts = passwords::parts(value).into_iter().filter(|part| !self.has_public(part));
        distinct(marked.into_iter().chain([value.clone()]).chain(parts).chain(lines(value)))
    }

    fn is_shown(&self, value: &str) -> bool {
        self.shown.iter().any(|text| text.contains(value))
            || self.public_values().any(|public| public == value)
    }

    /// Whether a part of a value is also a part of something public, as the name of a project is in the address of its repository.
    fn has_public(&self, part: &str) -> bool {
        let files = self.shown.iter().chain(&self.tracked).map(String::as_str);
        files.chain(self.public_values()).any(|text| text.contains(part))
    }

    fn public_values(&self) -> impl Iterator<Item = &str> {
        let is_public = |one: &&Variable| {
            is_long(&one.value)
                && (self.declared_public.contains(&one.name) || services::is_public(&one.name))
        };
        self.variables.iter().filter(is_public).map(|one| one.value.as_str())
    }
}

/// The lines of a value that has several. A record quotes each by itself.
fn lines(value: &str) -> impl Iterator<Item = String> {
    let lines = value.lines().map(str::trim).filter(|line| is_distinctive(line.as_bytes()) && !is_long(line));
    lines.map(str::to_owned)
}

/// What the name of a variable, or a name inside its value, marks as a secret. `PWD` and `GIT_AUTHOR_NAME` only look like such names.
pub(super) fn marked(name: &str, value: &str) -> Vec<String> {
    let is_path = value.starts_with('/') && Path::new(value).exists();
    let name = name.replace("AUTHOR_", "");
    if is_path { Vec::new() } else { passwords::in_typed(&[format!("--value={name}={value}")]) }
}

#[cfg(test)]
mod tests {
    use super::super::PrivateValues;
    use super::*;

    fn environment(variables: &[(&str, &str)]) -> Environment {
        let variable =
            |(name, value): &(&str, &str)| Variable { name: (*name).into(), value: (*value).into() };
        Environment {
            variables: variables.iter().map(variable).collect(),
            declared_public: vec!["PUBLIC_KEY".into()],
            shown: vec!["mode = 'replicated-log-v2'".into(), "/builds/name-of-the-project".into()],
            tracked: vec!["if kind == 'service_account':".into()],
        }
    }

    fn shown(environment: &Environment, passed: &Passed, text: &str) -> String {
        let mut text = text.to_owned();
        PrivateValues::of_variables(environment.private_values(passed)).hide(&mut text);
        text
    }

    #[test]
    fn long_value_that_a_program_got_is_hidden_unless_it_is_public() {
        for (name, value, is_hidden) in [
            ("SHOP_PAT", "onlylettersherein", true),
            ("SHOP_CARD", "481516234248", true),
            ("SHOP_B64", "/Xk9fQ+0123456789", true),
            ("SHOP_LOGIN", "anna\nSesame42", true),
            ("SIGNING_KEY", "48151623", true),
            ("DB_PASS", "Tr0ub,&3", true),
            ("AUTH_HEADER", "Bearer abc", true),
            ("MODE_KEY", "replicated-log-v2", true),
            ("CI_JOB_TOKEN", "glcbt-0123456789", true),
            ("CI_MY_OWN", "Kq7zvw0123456789", true),
            ("SHOP_PW", "elevenchars", false),
            ("MAX_KEYS", "1000000", false),
            ("GIT_AUTHOR_NAME", "Anna", false),
            ("PUBLIC_KEY", "Kq7zvw0123456789", false),
            ("MODE", "replicated-log-v2", false),
            ("PROJECT", "name-of-the-project", false),
            ("CLASSPATH", "/usr/bin:/does/not/exist/any-longer", false),
            ("GITHUB_SHA", "83a20ec058e2fb00e7fa", false),
            ("BUILDKITE_STEP_KEY", "tests", false),
            ("CI_COMMIT_MESSAGE", "auth: fix token: refresh", false),
        ] {
            let text = shown(&environment(&[(name, value)]), &Passed::Any, value);
            assert_eq!(text, if is_hidden { "[removed]" } else { value }, "{name}");
        }
    }

    #[test]
    fn value_that_no_program_got_needs_a_secret_name_and_its_length() {
        let variables =
            [("AUTH_SCOPE", "read"), ("SHOP_PAT", "Kq7zvw0123456789"), ("API_TOKEN", "Kq7zvw9876543210")];
        let text = shown(&environment(&variables), &Passed::NONE, "read Kq7zvw0123456789 Kq7zvw9876543210");
        assert_eq!(text, "read Kq7zvw0123456789 [removed]");
    }

    #[test]
    fn items_are_hidden_unless_something_public_has_them() {
        let environment = environment(&[
            ("CI_SERVER_URL", "https://gitlab.example.org"),
            ("CI_REGISTRY_USER", "gitlab-ci-token"),
            (
                "CI_REPOSITORY_URL",
                "https://gitlab-ci-token:Sesame@gitlab.example.org/name-of-the-project.git",
            ),
            ("BUILDKITE_REPO", "https://Kq7zvw0123456789@example.org/another-project.git"),
            ("ACCOUNT", r#"{"type": "service_account", "id": "Kq7zvw9876543210"}"#),
        ]);

        let public = "gitlab.example.org name-of-the-project another-project service_account";
        assert_eq!(shown(&environment, &Passed::Any, public), public);

        let secret = "Sesame Kq7zvw0123456789 Kq7zvw9876543210";
        assert_eq!(shown(&environment, &Passed::Any, secret), "[removed] [removed] [removed]");
    }

    #[test]
    fn key_is_hidden_if_a_program_has_cut_it() {
        let environment = environment(&[("SHOP_PAT", "pat_Kq7zvw0123456789abcdefghijklmnop")]);
        let text = shown(&environment, &Passed::Any, "'Kq7zvw012345...efghijklmnop' …\nklmnop");
        assert_eq!(text, "'[removed]...[removed]' …\n[removed]");
    }
}
