//! Settings: other values and options of a run, which the description of a system names.

use internal::spelling;

use super::System;
use super::file::{Description, Setting};
use crate::Configuration;
use crate::access::AccessOptions;

/// The options whose values are passed on to the nodes.
pub(super) const NODE_OPTIONS: [&str; 2] = ["--node-arg", "--node-env"];

/// What a run chooses of a system.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Choice {
    /// One of the settings of its description.
    pub(super) setting: Option<String>,
    /// The server in place of the one that the description names.
    pub(super) server: Option<std::path::PathBuf>,
    pub(super) access: AccessOptions,
    /// Whether `[crashes]` applies.
    pub(super) is_sweep: bool,
    /// Set once its images are loaded.
    pub(super) images: Option<crate::ImageChoice>,
}

impl Description {
    /// The texts that `{value.NAME}` can stand for, with any setting.
    pub(super) fn all_values(&self) -> impl Iterator<Item = &String> {
        let of_settings = self.settings.values().flat_map(|setting| setting.values.values());
        self.values.values().chain(self.crashes.values.values()).chain(of_settings)
    }
}

impl System {
    /// Checks that the chosen setting exists, and that settings change known values.
    pub(super) fn check_settings(&self) -> Result<(), String> {
        let settings = &self.description.settings;
        let is_unknown = |key: &&String| !self.description.values.contains_key(*key);
        if let Some(unknown) = self.description.crashes.values.keys().find(is_unknown) {
            return Err(format!("crashes.values: `{unknown}` needs a value in [values]"));
        }
        for (name, setting) in settings {
            if let Some(unknown) = setting.values.keys().find(is_unknown) {
                return Err(format!("settings.{name}: `{unknown}` needs a value in [values]"));
            }
        }
        let Some(name) = self.choice.setting.as_deref().filter(|name| !settings.contains_key(*name)) else {
            return Ok(());
        };
        let known: Vec<&str> = settings.keys().map(String::as_str).collect();
        if known.is_empty() {
            return Err(format!("it has no settings, and so no `{name}`"));
        }
        Err(spelling::unknown("setting", name, &known, None))
    }

    pub(super) fn setting(&self) -> Option<&Setting> {
        self.description.settings.get(self.chosen_setting()?)
    }
}

/// The words with `--nemesis` for its alias `--faults`, so that an option is recognized by one name.
fn without_aliases(words: &[String]) -> Vec<String> {
    let mut all: Vec<String> = Vec::new();
    for word in words {
        let is_value = all.last().is_some_and(|last| NODE_OPTIONS.contains(&last.as_str()));
        let is_alias = !is_value && option_name(word) == Some("--faults");
        all.push(if is_alias { word.replacen("--faults", "--nemesis", 1) } else { word.clone() });
    }
    all
}

/// The words with each of [`NODE_OPTIONS`] joined to its value, which may look like an option.
pub(super) fn joined(words: &[String]) -> Vec<String> {
    let mut all: Vec<String> = Vec::new();
    for word in without_aliases(words) {
        match all.last_mut().filter(|last| NODE_OPTIONS.contains(&last.as_str())) {
            Some(last) => *last = format!("{last}={word}"),
            None => all.push(word),
        }
    }
    all
}

/// The words `base`, without the options that are also in `more`, and then `more`.
pub fn over(base: &[String], more: &[String]) -> Vec<String> {
    let later = joined(more);
    let given: Vec<&str> = later.iter().filter_map(|word| option_name(word)).collect();
    [without(base, &given), without_aliases(more)].concat()
}

/// The words without these options and their values.
pub fn without(words: &[String], options: &[&str]) -> Vec<String> {
    let mut is_kept = true;
    let kept = joined(words).into_iter().filter(|word| {
        if let Some(option) = option_name(word) {
            is_kept = !options.contains(&option);
        }
        is_kept
    });
    kept.collect()
}

fn option_name(word: &str) -> Option<&str> {
    word.split('=').next().filter(|name| name.starts_with("--"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_is_the_same_option_as_nemesis() {
        let words = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(over(&words("--nemesis kill"), &words("--faults pause")), words("--nemesis pause"));
        assert_eq!(over(&words("--faults=kill"), &words("--nemesis=pause")), words("--nemesis=pause"));

        let for_nodes = words("--node-arg --faults");
        assert_eq!(over(&[], &for_nodes), for_nodes);
    }

    #[test]
    fn typed_options_replace_those_of_the_description() {
        let words = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        let base = words("--workload log --node-arg=-a --node-arg -b --rate 5 --quiet");
        for (more, expected) in [
            ("--seed 1", "--workload log --node-arg=-a --node-arg=-b --rate 5 --quiet --seed 1"),
            ("kafka --workload=set", "--node-arg=-a --node-arg=-b --rate 5 --quiet kafka --workload=set"),
            ("--node-arg --rate", "--workload log --rate 5 --quiet --node-arg --rate"),
            ("--node-arg=-c --quiet", "--workload log --rate 5 --node-arg=-c --quiet"),
        ] {
            assert_eq!(over(&base, &words(more)), words(expected));
        }
    }
}
