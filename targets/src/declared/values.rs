//! The values of the placeholders in one request, and how they are written into paths, JSON and forms.
//!
//! An argument stays data: it cannot end a JSON string, add a field to a form, or add a segment to a path.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use percent_encoding::utf8_percent_encode;
use serde_json::Value;
use workloads::Completion;

use crate::http::RESERVED;
use crate::template::{RUN, Secrets, Template, own_value, variable};

/// The suffix of placeholders whose value is encoded.
const IN_BASE64: &str = ".base64";

pub(super) const KEY_NUMBER: &str = "key.number";
pub(super) const VERSION: &str = "version";
pub(super) const NEXT_VERSION: &str = "version.next";

pub(super) struct Values<'a> {
    pub(super) constants: &'a Secrets,
    pub(super) arguments: Vec<(&'static str, Value)>,
}

/// Why the values of an operation make no request.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Unsendable {
    #[error("the argument has no part for {{{0}}}")]
    MissingPart(String),
    #[error("the value of the header `{0}` has a line break or another control character")]
    Header(String),
    #[error("`.` and `..` cannot be a segment of a path")]
    DotSegment,
}

impl From<Unsendable> for Completion {
    fn from(reason: Unsendable) -> Self {
        Self::Fail(format!("not sent: {reason}"))
    }
}

impl Values<'_> {
    pub(super) fn argument(&self, name: &str) -> Option<&Value> {
        match part(name) {
            Some(path) => workloads::own::part_of(self.argument("value")?, path),
            None => self.arguments.iter().find(|(known, _)| *known == name).map(|(_, value)| value),
        }
    }

    /// Checks the parts of an argument. One that is the result of an earlier operation can have any shape.
    pub(super) fn check_parts<'n>(&self, names: impl IntoIterator<Item = &'n str>) -> Result<(), Unsendable> {
        let missing = names.into_iter().find(|name| part(name).is_some() && self.argument(name).is_none());
        missing.map_or(Ok(()), |name| Err(Unsendable::MissingPart(name.to_owned())))
    }

    fn text(&self, placeholder: &str) -> Option<String> {
        let name = without_suffix(placeholder);
        let text = self.constants.0.get(name).cloned().or_else(|| self.argument(name).map(as_text))?;
        Some(if name == placeholder { text } else { BASE64.encode(text) })
    }

    /// A text with these values, which pass through `escape`.
    pub(super) fn fill(&self, template: &Template, escape: fn(&str) -> String) -> String {
        template.fill(|placeholder| self.text(placeholder).as_deref().map(escape))
    }

    /// The body of a form. An entry of `values` is not encoded, so that a setting can add fields.
    pub(super) fn fill_form(&self, template: &Template) -> String {
        template.fill(|placeholder| {
            let text = self.text(placeholder)?;
            Some(if own_value(without_suffix(placeholder)).is_some() { text } else { percent_encoded(&text) })
        })
    }

    /// JSON with these values: as characters inside a string, and as a JSON value elsewhere.
    pub(super) fn fill_json(&self, template: &Template) -> String {
        template.fill_in_context(|before, placeholder| {
            let text = self.text(placeholder)?;
            if ends_in_string(before) {
                return Some(json_escaped(&text));
            }

            let name = without_suffix(placeholder);
            let is_json = match part(name) {
                _ if name != placeholder => false,
                Some(_) => !self.argument(name)?.is_string(),
                // A description can compose JSON as a string, such as the price `{1..9}.5`.
                None => is_constant(name) || serde_json::from_str::<Value>(&text).is_ok(),
            };
            Some(if is_json { text } else { Value::from(text).to_string() })
        })
    }
}

/// Whether the beginning of a JSON text has a string that is not closed.
fn ends_in_string(json: &str) -> bool {
    let mut is_inside = false;
    let mut bytes = json.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_inside = !is_inside,
            b'\\' => _ = bytes.next(),
            _ => {}
        }
    }
    is_inside
}

/// A string without its quotes; any other value as JSON.
pub(super) fn as_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

pub(super) fn json_escaped(text: &str) -> String {
    let quoted = Value::from(text).to_string();
    quoted[1..quoted.len() - 1].to_owned()
}

pub(super) fn percent_encoded(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

/// The names of the placeholders in a text, without their suffix. One that is derived from another has the name of that.
pub(super) fn names(template: &Template) -> impl Iterator<Item = &str> {
    template.names().map(|placeholder| match without_suffix(placeholder) {
        KEY_NUMBER => "key",
        NEXT_VERSION => VERSION,
        name => name,
    })
}

fn without_suffix(placeholder: &str) -> &str {
    placeholder.strip_suffix(IN_BASE64).unwrap_or(placeholder)
}

pub(super) fn is_constant(name: &str) -> bool {
    name == RUN || variable(name).or(own_value(name)).is_some()
}

/// The path in the argument that a placeholder such as `{arg.items.0}` names.
pub(super) fn part(name: &str) -> Option<&str> {
    name.strip_prefix("arg.")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn filled(template: &str, argument: Value) -> Value {
        let values = Values { constants: &Secrets::default(), arguments: vec![("value", argument)] };
        serde_json::from_str(&values.fill_json(&template.to_owned().into())).unwrap()
    }

    proptest! {
        #[test]
        fn string_stays_a_string_in_json(text in r#"(["\\,:{}\n1é]|true|\{value\}){0,6}"#) {
            let template = r#"{"a\"": "<{arg.text}>", "b\\": {arg.text}, "c": {arg.list.1}, "d": {value}}"#;
            let argument = json!({"text": text, "list": [1, 2]});

            let expected = json!({"a\"": format!("<{text}>"), "b\\": text, "c": 2, "d": argument});
            prop_assert_eq!(filled(template, argument), expected);
        }
    }

    #[test]
    fn whole_argument_gets_quotes_unless_it_is_json() {
        assert_eq!(filled("[{value}]", json!("3.5")), json!([3.5]));
        assert_eq!(filled("[{value}]", json!("3, 5")), json!(["3, 5"]));
        assert_eq!(filled("[{value.base64}]", json!(5)), json!(["NQ=="]));
    }
}
