//! The key `leader_hint`: where a refusal names the node that serves.
//!
//! This only finds the text. The client never connects to it: the run looks it up among the nodes of its
//! cluster, and gives that node to the client of the next operation.

use reqwest::header::HeaderName;
use serde::Deserialize;

use super::place::Place;
use crate::declared::values::{Values, as_text};
use crate::http::Answer;
use crate::template::{Secrets, Template};

/// What ends a name or an address in a sentence, in JSON or in HTML, beside white space.
const DELIMITERS: &str = "\"'`\\,;(){}<>";

#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "Keys")]
pub(in crate::declared) struct LeaderHint(Keys);

/// Where a refusal names the node that serves: write at least one of `header`, `value` and `after`. A hint is a name,
/// an index, an address or a URL. Hints to addresses outside the cluster are ignored.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `header`, `value` or `after`")]
struct Keys {
    /// A header that names the node, such as `Location`.
    header: Option<String>,
    /// A place in a JSON body, such as `/leader/id`.
    value: Option<Place>,
    /// The string before the node in the body, such as `the leader is`.
    after: Option<String>,
    /// What the system calls its nodes: a string with `{index}` or `{index0}`, such as `"node-{index}"`, or a list
    /// with a name for each node. Default: `{name}` and `{index}`.
    names: Option<Names>,
}

/// What the system calls its nodes.
#[derive(Debug, Clone, Deserialize)]
#[serde(untagged, expecting = "`names` must be a string, or a list with a string for each node")]
enum Names {
    Numbered(Template),
    Listed(Vec<String>),
}

impl TryFrom<Keys> for LeaderHint {
    type Error = String;

    fn try_from(keys: Keys) -> Result<Self, String> {
        if keys.header.is_none() && keys.value.is_none() && keys.after.is_none() {
            return Err("say where a response names the leader, with `header`, `value` or `after`".into());
        }
        if let Some(name) = keys.header.as_ref().filter(|name| HeaderName::try_from(*name).is_err()) {
            return Err(format!("`{name}` is not the name of a header"));
        }

        let after = keys.after.clone().map(Template::from);
        let places = keys.value.iter().flat_map(Place::templates).chain(&after);
        if let Some(name) = places.flat_map(Template::names).next() {
            return Err(format!("unknown placeholder {{{name}}}: `value` and `after` of a hint have none"));
        }

        if let Some(Names::Numbered(template)) = &keys.names {
            let are_indexes = template.names().all(|name| index(name, 0).is_some());
            if !are_indexes || template.names().next().is_none() {
                return Err("`names` must contain {index} or {index0}, and no other placeholder".into());
            }
        }
        Ok(Self(keys))
    }
}

impl LeaderHint {
    /// The first hint of a response. A node that knows no leader often leaves it empty.
    pub(super) fn find(&self, answer: &Answer) -> Option<String> {
        let Keys { header, value, after, .. } = &self.0;
        let no_values = Values { constants: &Secrets::default(), arguments: Vec::new() };

        let in_header = header.as_ref().and_then(|name| answer.header(name)).map(str::to_owned);
        let in_json = value.as_ref().and_then(|place| place.find(&answer.body, &no_values));
        let in_json = in_json.filter(|found| !found.is_null()).as_ref().map(as_text);
        let in_text =
            after.as_ref().and_then(|text| word_after(text, &String::from_utf8_lossy(&answer.body)));

        [in_header, in_json, in_text].into_iter().flatten().find(|hint| !hint.is_empty())
    }

    pub(in crate::declared) fn name(&self, position: usize) -> Option<String> {
        match self.0.names.as_ref()? {
            Names::Numbered(template) => Some(template.fill(|name| index(name, position))),
            Names::Listed(names) => names.get(position).cloned(),
        }
    }
}

fn index(placeholder: &str, position: usize) -> Option<String> {
    match placeholder {
        "index" => Some((position + 1).to_string()),
        "index0" => Some(position.to_string()),
        _ => None,
    }
}

fn word_after(text: &str, body: &str) -> Option<String> {
    // In a JSON string, quotes are escaped, and some encoders escape the slashes of a URL too.
    let rest = body.split_once(text)?.1.replace("\\/", "/").replace("\\\"", "\"");
    let rest = rest.trim_start();
    let rest = rest.strip_prefix(['"', '\'', '`']).unwrap_or(rest);

    let word = rest.split(|c: char| c.is_whitespace() || DELIMITERS.contains(c)).next()?;
    Some(word.trim_end_matches(['.', ':', '!']).to_owned())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn hint_is_found_in_a_header_in_json_or_in_a_sentence() {
        for (keys, body, expected) in [
            ("header = 'Location'", "", Some("http://n2/k")),
            ("header = 'X-Leader'", "n3", None),
            ("header = 'X-Leader'\nvalue = 'body'", "n3\n", Some("n3")),
            ("value = '/leader/id'", r#"{"leader": {"id": 0}}"#, Some("0")),
            ("value = '/leader'", r#"{"leader": null}"#, None),
            ("value = '/leader'", r#"{"leader": ""}"#, None),
            ("after = 'try'", "n1 follows; try [::1]:80.", Some("[::1]:80")),
            ("after = 'try'", r#"{"error": "try \"http:\/\/a:1\""}"#, Some("http://a:1")),
            ("after = '\"leader\":'", r#"{"leader": "", "id": "n1"}"#, None),
        ] {
            let mut answer = Answer::new(307, body);
            answer.headers.insert("location", "http://n2/k".parse().unwrap());

            let hint: LeaderHint = toml::from_str(keys).unwrap();
            assert_eq!(hint.find(&answer).as_deref(), expected, "{keys} {body}");
        }
    }

    proptest! {
        #[test]
        fn word_is_found_whatever_follows_it(word in "[a-z0-9é.:/-]{0,9}[0-9]", rest in "([ \",;)].*)?") {
            prop_assert_eq!(word_after("is", &format!("leader is {word}{rest}")), Some(word));
        }
    }
}
