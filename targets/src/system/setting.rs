//! Settings: other values and options of a run, which the description of a system names.

use std::collections::BTreeMap;

use super::System;
use super::file::{Setting, Words};
use crate::spelling;

const NODE_ARG: &str = "--node-arg";

/// What a run chooses of a system.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Choice {
    /// One of the settings of its description.
    pub setting: Option<String>,
    /// The server in place of the one that the description names.
    pub server: Option<std::path::PathBuf>,
}

impl System {
    /// The names of its settings, and what they are about.
    pub fn settings(&self) -> impl Iterator<Item = (&str, &str)> {
        self.description.settings.iter().map(|(name, setting)| (name.as_str(), setting.about.as_str()))
    }

    /// Checks that the chosen setting exists, and that settings change known values.
    pub(super) fn check_settings(&self) -> Result<(), String> {
        let settings = &self.description.settings;
        for (name, setting) in settings {
            let is_unknown = |key: &&String| !self.description.values.contains_key(*key);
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

    /// The name of the chosen setting.
    pub fn chosen_setting(&self) -> Option<&str> {
        self.choice.setting.as_deref()
    }

    pub(super) fn setting(&self) -> Option<&Setting> {
        self.description.settings.get(self.chosen_setting()?)
    }

    /// The values of its own placeholders.
    pub fn values(&self) -> BTreeMap<String, String> {
        let mut values = self.description.values.clone();
        values.extend(self.setting().into_iter().flat_map(|setting| setting.values.clone()));
        values
    }

    /// The words of a command line with the options of the description and of the chosen setting. What was typed replaces those of
    /// the setting, and these replace those of the description.
    pub fn with_options(&self, typed: &[String]) -> Vec<String> {
        let mut values = self.common();
        // The arguments of nodes are stored and printed, so they get their secrets only when a node starts.
        values.texts.retain(|name, _| !self.secrets.0.contains_key(name));
        let complete =
            |word: String| if word.starts_with(NODE_ARG) { word } else { self.with_secrets(&word) };
        let filled =
            |words: &Words| joined(&values.words(words)).into_iter().map(complete).collect::<Vec<_>>();
        let setting = self.setting();
        let mut chosen = setting.map(|setting| filled(&setting.options)).unwrap_or_default();
        let expect = setting.and_then(|setting| setting.expect.as_ref());
        chosen.extend(expect.map(|outcome| format!("--expect={outcome}")));
        over(&filled(&self.description.options), &over(&chosen, typed))
    }

    /// A word with the values of the environment variables that the description names.
    pub fn with_secrets(&self, word: &str) -> String {
        let secrets = self.secrets.0.iter();
        secrets.fold(word.to_owned(), |word, (name, value)| word.replace(&format!("{{{name}}}"), value))
    }
}

/// The words with each `--node-arg` joined to its value, which may look like an option.
fn joined(words: &[String]) -> Vec<String> {
    let mut all: Vec<String> = Vec::new();
    for word in words {
        match all.last_mut().filter(|last| *last == NODE_ARG) {
            Some(last) => *last = format!("{NODE_ARG}={word}"),
            None => all.push(word.clone()),
        }
    }
    all
}

/// The words `base`, without the options that are also in `more`, and then `more`.
pub fn over(base: &[String], more: &[String]) -> Vec<String> {
    let option = |word: &String| word.starts_with("--").then(|| word.split('=').next().map(str::to_owned))?;
    let given: Vec<String> = joined(more).iter().filter_map(option).collect();
    let mut is_kept = true;
    let kept = joined(base).into_iter().filter(|word| {
        if let Some(option) = option(word) {
            is_kept = !given.contains(&option);
        }
        is_kept
    });
    kept.chain(more.iter().cloned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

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
