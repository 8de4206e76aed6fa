//! Arguments with placeholders: `{unique}`, `{1..9}`, `{red|green}`, `{process}`, `{last.reserve}` and `{last.reserve.result}`.
//!
//! An argument is any JSON value, and its texts can have placeholders. One that is alone in its text keeps its type.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Rng;
use crate::generator::unique;
use crate::template::Latest;

/// Separates the random numbers of arguments from those of keys and functions.
const ARGUMENT_STREAM: u64 = 0x6172_6775;
/// The minimum number of results that a worker remembers.
const RESULTS_REMEMBERED: usize = 4096;

/// The argument of an operation as the description has it.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(try_from = "Value")]
pub(super) struct Argument(Value);

impl TryFrom<Value> for Argument {
    type Error = String;

    fn try_from(written: Value) -> Result<Self, String> {
        fill(&mut written.clone(), &mut |_| Ok(Value::Null)).map(|()| Self(written))
    }
}

/// What determines the arguments of one operation.
#[derive(Debug, Clone, Copy)]
pub(super) struct Draw {
    pub(super) seed: u64,
    pub(super) worker: u32,
    pub(super) workers: u32,
    pub(super) i: u64,
}

/// What `{last.F}` means of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    Argument,
    Result,
}

#[derive(Debug, PartialEq)]
enum Placeholder<'a> {
    /// A number that no other operation has.
    Unique,
    /// The number of the client.
    Process,
    /// An integer from the first to the second, both included.
    Range(i64, i64),
    /// One of these.
    Choice(Vec<&'a str>),
    /// Of the client's last operation with this function on the same key.
    Last(&'a str, Part),
}

impl<'a> Placeholder<'a> {
    fn parse(name: &'a str) -> Option<Self> {
        let last = || {
            let function = name.strip_prefix("last.")?;
            let of_result =
                function.strip_suffix(".result").map(|function| Self::Last(function, Part::Result));
            Some(of_result.unwrap_or(Self::Last(function, Part::Argument)))
        };
        let range = || {
            let (first, last) = name.split_once("..")?;
            let (first, last) = (first.parse().ok()?, last.parse().ok()?);
            (first <= last).then_some(Self::Range(first, last))
        };
        match name {
            "unique" => Some(Self::Unique),
            "process" => Some(Self::Process),
            _ if name.contains('|') => Some(Self::Choice(name.split('|').collect())),
            _ => last().or_else(range),
        }
    }
}

#[derive(Debug, PartialEq)]
enum Piece<'a> {
    Text(&'a str),
    Placeholder(Placeholder<'a>),
}

/// The pieces of a text. `{{name}}` stands for the text `{name}`.
fn pieces(text: &str) -> Result<Vec<Piece<'_>>, String> {
    let (mut pieces, mut rest) = (Vec::new(), text);
    while let Some((before, inner)) = rest.split_once('{') {
        pieces.push(Piece::Text(before));
        let end = if inner.starts_with('{') { "}}" } else { "}" };
        let Some((name, after)) = inner.split_once(end) else {
            return Err(format!(
                "a brace is not closed in `{text}`; write `{{{{` and `}}}}` for braces in a text"
            ));
        };
        let mut inside = name.split('{').skip(2).filter_map(|part| part.split('}').next());
        if end == "}}" && inside.any(|name| Placeholder::parse(name).is_some()) {
            return Err(format!(
                "placeholders between `{{{{` and `}}}}` are not filled in `{text}`; write a table instead"
            ));
        }
        pieces.push(if end == "}}" {
            Piece::Text(&rest[before.len() + 1..rest.len() - after.len() - 1])
        } else {
            Piece::Placeholder(Placeholder::parse(name).ok_or_else(|| {
                format!(
                    "unknown placeholder `{{{name}}}`; there are {{unique}}, {{process}}, ranges such as {{1..9}}, choices \
                     such as {{red|green}}, {{last.FUNCTION}} and {{last.FUNCTION.result}}"
                )
            })?)
        });
        rest = after;
    }
    pieces.push(Piece::Text(rest));
    pieces.retain(|piece| *piece != Piece::Text(""));
    Ok(pieces)
}

/// The value of a placeholder, or why it has none.
type Filler<'a> = dyn FnMut(&Placeholder<'_>) -> Result<Value, String> + 'a;

/// Replaces all placeholders by their values.
fn fill(written: &mut Value, value: &mut Filler<'_>) -> Result<(), String> {
    let text = match written {
        Value::String(text) => text,
        Value::Array(parts) => return parts.iter_mut().try_for_each(|part| fill(part, value)),
        Value::Object(parts) => return parts.values_mut().try_for_each(|part| fill(part, value)),
        _ => return Ok(()),
    };
    let shown = |value: Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    *written = match &pieces(text)?[..] {
        [Piece::Placeholder(alone)] => value(alone)?,
        pieces => {
            let texts = pieces.iter().map(|piece| match piece {
                Piece::Text(text) => Ok((*text).to_owned()),
                Piece::Placeholder(placeholder) => value(placeholder).map(shown),
            });
            Value::String(texts.collect::<Result<_, _>>()?)
        }
    };
    Ok(())
}

impl Argument {
    pub(super) fn is_absent(&self) -> bool {
        self.0.is_null()
    }

    /// Checks placeholders that depend on other operations. Final operations are the same through every node, and come from no worker.
    pub(super) fn check(&self, is_final: bool, functions: &[&str]) -> Result<(), String> {
        fill(&mut self.0.clone(), &mut |placeholder| match placeholder {
            Placeholder::Last(function, _) if !functions.contains(function) => {
                Err(format!("{{last.{function}}} needs an operation `{function}`"))
            }
            Placeholder::Range(..) | Placeholder::Choice(_) => Ok(Value::Null),
            _ if is_final => Err("with `final = true` it can have only ranges and choices".to_owned()),
            _ => Ok(Value::Null),
        })
    }

    /// The value for one operation; `None` if `last` has not what it needs.
    pub(super) fn value(&self, draw: Draw, last: impl Fn(&str, Part) -> Option<Value>) -> Option<Value> {
        let mut rng = Rng::of(draw.seed ^ ARGUMENT_STREAM, draw.worker, draw.i);
        let mut argument = self.0.clone();
        let filled = fill(&mut argument, &mut |placeholder| match placeholder {
            Placeholder::Unique => Ok(unique(draw.worker, draw.workers, draw.i).into()),
            Placeholder::Process => Ok(draw.worker.into()),
            Placeholder::Range(first, last) => {
                Ok(first.saturating_add_unsigned(rng.below(last.abs_diff(*first).saturating_add(1))).into())
            }
            Placeholder::Choice(all) => {
                let chosen = all[rng.below(all.len() as u64) as usize];
                Ok(serde_json::from_str(chosen).unwrap_or_else(|_| chosen.into()))
            }
            Placeholder::Last(function, part) => last(function, *part).ok_or_else(String::new),
        });
        filled.ok().map(|()| argument)
    }
}

/// The arguments and results of a worker's last operations.
#[derive(Debug, Default)]
pub(crate) struct LastResults(Latest<(Value, Value), RESULTS_REMEMBERED>);

impl LastResults {
    /// Of the last operation with this function on this key that was not refused.
    pub(super) fn get(&self, function: &str, key: Option<&str>, part: Part) -> Option<Value> {
        let (argument, result) = self.0.get(&place(function, key))?;
        match part {
            Part::Argument => Some(argument.clone()),
            Part::Result => Some(result.clone()).filter(|result| !result.is_null()),
        }
    }

    /// Remembers an operation, unless the system refused it.
    pub(crate) fn learn(&mut self, function: &str, key: Option<&str>, argument: &Value, result: &Value) {
        if *result != false {
            self.0.insert(&place(function, key), (argument.clone(), result.clone()));
        }
    }
}

/// What an operation is remembered by.
fn place(function: &str, key: Option<&str>) -> String {
    format!("{function} {}", key.unwrap_or_default())
}
