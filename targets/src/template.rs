//! Texts of a user with placeholders, such as `--listen={ip}:8001`.
//!
//! A placeholder is a name between braces, without blanks. All other braces are text, so that JSON needs no escapes. `{{name}}` is
//! the text `{name}`. The names depend on the place, except for `{env.NAME}` and `{value.NAME}`: environment variables, and the
//! table `values` of a system's description.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex_lite::Regex;
use serde::Deserialize;

/// A name in double braces, or a placeholder.
static PLACEHOLDER: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\{\{([A-Za-z_][\w.-]*)\}\}|\{([A-Za-z_][\w.-]*)\}").expect("invariant: it is valid")
});

/// A text with placeholders.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(from = "String")]
pub(crate) struct Template(Vec<Part>);

#[derive(Debug, Clone)]
enum Part {
    Text(String),
    /// The name of a placeholder.
    Name(String),
}

impl From<String> for Template {
    fn from(text: String) -> Self {
        let (mut parts, mut end) = (Vec::new(), 0);
        for found in PLACEHOLDER.captures_iter(&text) {
            let whole = found.get(0).expect("invariant: it is the match").range();
            parts.push(Part::Text(text[end..whole.start].to_owned()));
            end = whole.end;
            parts.push(match found.get(2) {
                Some(name) => Part::Name(name.as_str().to_owned()),
                None => Part::Text(text[whole.start + 1..whole.end - 1].to_owned()),
            });
        }
        parts.push(Part::Text(text[end..].to_owned()));
        parts.retain(|part| !matches!(part, Part::Text(text) if text.is_empty()));
        Self(parts)
    }
}

impl Template {
    /// The names of its placeholders.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|part| match part {
            Part::Name(name) => Some(name.as_str()),
            Part::Text(_) => None,
        })
    }

    /// The text, if it has no placeholders.
    pub(crate) fn as_text(&self) -> Option<&str> {
        if let [Part::Text(text)] = &self.0[..] { Some(text) } else { None }
    }

    /// The name, if it is nothing but a placeholder.
    pub(crate) fn as_name(&self) -> Option<&str> {
        if let [Part::Name(name)] = &self.0[..] { Some(name) } else { None }
    }

    /// Whether its first part is a placeholder, and whether its last part is one.
    pub(crate) fn placeholders_at_ends(&self) -> [bool; 2] {
        [self.0.first(), self.0.last()].map(|part| matches!(part, Some(Part::Name(_))))
    }

    /// Whether it begins with one of these characters, after any white space.
    pub(crate) fn starts_with(&self, characters: &[char]) -> bool {
        matches!(self.0.first(), Some(Part::Text(first)) if first.trim_start().starts_with(characters))
    }

    /// The same with brackets around these placeholders where they are the host of a URL or precede a port.
    pub(crate) fn with_brackets(&self, is_ipv6: impl Fn(&str) -> bool) -> Self {
        let text = |at: usize| if let Some(Part::Text(text)) = self.0.get(at) { text.as_str() } else { "" };

        let mut parts = Vec::new();
        for (at, part) in self.0.iter().cloned().enumerate() {
            let is_host = text(at + 1).starts_with(':') || at > 0 && text(at - 1).ends_with("://");
            if is_host && matches!(&part, Part::Name(name) if is_ipv6(name)) {
                parts.extend([Part::Text("[".to_owned()), part, Part::Text("]".to_owned())]);
            } else {
                parts.push(part);
            }
        }
        Self(parts)
    }

    /// The text with these values. A placeholder without a value keeps its name.
    pub(crate) fn fill(&self, value: impl Fn(&str) -> Option<String>) -> String {
        self.fill_in_context(|_, name| value(name))
    }

    /// The same for values that depend on the text before them, which is the first argument of `value`.
    pub(crate) fn fill_in_context(&self, value: impl Fn(&str, &str) -> Option<String>) -> String {
        let mut filled = String::new();
        for part in &self.0 {
            match part {
                Part::Text(text) => filled += text,
                Part::Name(name) => filled += &value(&filled, name).unwrap_or_else(|| format!("{{{name}}}")),
            }
        }
        filled
    }
}

/// Replaces some placeholders of a text that is read as a template later, and so keeps its double braces.
pub(crate) fn replace(text: &str, value: impl Fn(&str) -> Option<String>) -> String {
    let replaced = |found: &regex_lite::Captures<'_>| {
        found.get(2).and_then(|name| value(name.as_str())).unwrap_or_else(|| found[0].to_owned())
    };
    PLACEHOLDER.replace_all(text, replaced).into_owned()
}

/// The placeholder for the name of the run, in the names that a client gives to data of its own.
pub(crate) const RUN: &str = "run";

/// The environment variable of a placeholder, if it has one.
pub(crate) fn variable(name: &str) -> Option<&str> {
    name.strip_prefix("env.")
}

/// The key in the table `values` of a placeholder, if it has one.
pub(crate) fn own_value(name: &str) -> Option<&str> {
    name.strip_prefix("value.")
}

/// The message about `{env.NAME}` or `{value.NAME}` without a value.
pub(crate) fn missing(name: &str) -> String {
    match variable(name) {
        Some(variable) => format!("the environment variable {variable} is not set"),
        None => format!("`{{{name}}}` needs the key `{}` in [values]", own_value(name).unwrap_or(name)),
    }
}

/// Values of environment variables and others, by the names of their placeholders. They are never shown.
#[derive(Clone, Default, derive_more::Debug)]
#[debug("{:?}", _0.keys())]
pub(crate) struct Secrets(pub(crate) BTreeMap<String, String>);

impl Secrets {
    /// Adds the private keys in a file that nodes get a copy of.
    pub(crate) fn add_private_keys(&mut self, file: &str, text: &str) {
        let keys: String = internal::pem::private_keys(text).collect();
        if !keys.is_empty() {
            self.0.insert(format!("keys in {file}"), keys);
        }
    }

    /// Adds the environment variables that a text names, as far as they are set.
    pub(crate) fn add_set_variables(&mut self, text: &Template) {
        let value = |name: &str| Some((name.to_owned(), std::env::var(variable(name)?).ok()?));
        self.0.extend(text.names().filter_map(value));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_names_in_braces_are_placeholders() {
        for (text, names, filled) in [
            ("{ip}:80{index}", &["ip", "index"][..], "<ip>:80<index>"),
            (r#"{"a":{"b":{key}}}"#, &["key"], r#"{"a":{"b":<key>}}"#),
            ("{} { key } {0} {key", &[], "{} { key } {0} {key"),
            ("{{tag}}", &[], "{tag}"),
            ("", &[], ""),
        ] {
            let template = Template::from(text.to_owned());
            assert_eq!(template.names().collect::<Vec<_>>(), names, "{text}");
            assert_eq!(template.fill(|name| Some(format!("<{name}>"))), filled, "{text}");
        }
    }

    proptest! {
        #[test]
        fn nothing_is_lost(text in "[{}a. é\"]{0,12}") {
            // Only double braces around a name are shortened.
            let shortened = Regex::new(r"\{(\{[A-Za-z_][\w.-]*\})\}").unwrap().replace_all(&text, "$1").into_owned();
            prop_assert_eq!(Template::from(text).fill(|_| None), shortened);
        }
    }
}
