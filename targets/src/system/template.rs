//! The texts with placeholders of a system's description.
//!
//! The names are those of [`PLACES`], and others are mistakes.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use toml::Spanned;

use super::check::PLACES;
use crate::template::{self, own_value, variable};

/// A text with known placeholders.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Template(template::Template);

/// The values of placeholders in one place.
#[derive(Debug, Clone, Default)]
pub(super) struct Values {
    pub(super) texts: BTreeMap<String, String>,
    /// Those that can stand for several words.
    pub(super) lists: BTreeMap<String, Vec<String>>,
}

impl Values {
    pub(super) fn with(mut self, name: &str, value: impl ToString) -> Self {
        self.texts.insert(name.to_owned(), value.to_string());
        self
    }

    /// The words of a command with these values.
    pub(super) fn words(&self, words: &[Spanned<Template>]) -> Vec<String> {
        words.iter().flat_map(|word| word.get_ref().words(self)).collect()
    }
}

impl TryFrom<String> for Template {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let template = Self::of_file(text);
        let Some(name) = template.names().find(|name| !is_known(name)) else { return Ok(template) };
        Err(match crate::spelling::closest(name, &PLACES.concat()) {
            Some(closest) => format!("unknown placeholder `{{{name}}}`; did you mean `{{{closest}}}`?"),
            None => format!(
                "unknown placeholder `{{{name}}}`; there are {}; write `{{{{{name}}}}}` for this text itself",
                known_names().join(", ")
            ),
        })
    }
}

impl Template {
    /// A template of a file that other programs read: what is no placeholder is text.
    pub(super) fn of_file(text: String) -> Self {
        Self(text.into())
    }

    /// The names of its placeholders.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.names()
    }

    /// The text, if it is nothing else.
    pub(super) fn as_text(&self) -> Option<&str> {
        self.0.as_text()
    }

    /// The text with these values. A placeholder without a value keeps its name.
    pub(super) fn fill(&self, values: &Values) -> String {
        self.0.fill(|name| values.texts.get(name).cloned())
    }

    /// The words of a command. `{peers...}` alone stands for one word for each node.
    pub(super) fn words(&self, values: &Values) -> Vec<String> {
        let list = self.0.as_name().and_then(|name| values.lists.get(name));
        list.cloned().unwrap_or_else(|| vec![self.fill(values)])
    }
}

/// Every name once, in alphabetical order.
fn known_names() -> Vec<&'static str> {
    PLACES.concat().into_iter().collect::<BTreeSet<_>>().into_iter().collect()
}

fn is_known(name: &str) -> bool {
    PLACES.iter().any(|names| names.contains(&name))
        || [variable(name), own_value(name)].into_iter().flatten().any(|rest| !rest.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misspelled_placeholder_is_an_error_with_a_suggestion() {
        let error = Template::try_from("--id={indx}".to_owned()).unwrap_err();
        assert_eq!(error, "unknown placeholder `{indx}`; did you mean `{index}`?");
        let values = Values::default().with("ip", 1);
        assert_eq!(Template::of_file("{idx} {ip}".to_owned()).fill(&values), "{idx} 1");
    }

    #[test]
    fn list_alone_in_a_word_becomes_several_words() {
        let mut values = Values::default().with("peers...", "a b");
        values.lists.insert("peers...".to_owned(), vec!["a".to_owned(), "b".to_owned()]);
        let words = |text: &str| Template::try_from(text.to_owned()).unwrap().words(&values);
        assert_eq!(words("{peers...}"), ["a", "b"]);
        assert_eq!(words("x={peers...}"), ["x=a b"]);
    }
}
