//! Workloads that users define in the description of a system: functions of their own, with arguments from the seed.
//!
//! As in every workload, the i-th operation of a worker depends on (seed, worker, i) alone, except for `{last.F}`: that is known when
//! the worker's last `F` has ended. What results mean is decided by a program of the user, which this crate does not start: a workload
//! gets a [`Judge`].
//!
//! An argument is any JSON value, and its texts can have placeholders: `{unique}`, `{1..9}`, `{red|green}`, `{process}`,
//! `{last.reserve}` and `{last.reserve.result}`. One that is alone in its text keeps its type.
//!
//! Start reading at [`Definition`].

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use checker::{Budget, CheckError, Finding, Requirements};
use history::History;
use internal::lists::distinct;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use crate::generator::{mix, unique};
use crate::keys::{Distribution, Keys};
use crate::old_data::Stored;
use crate::template::Latest;
use crate::workload::scaled;
use crate::{Feature, Properties, Request, Rng, Template, Workload};

/// The templates of a worker after which a key is replaced by a new one. It keeps the history of each key short, and a seat that is sold
/// to a client that never learned of it is not sold for the rest of the run.
const TEMPLATES_EACH: u64 = 20;
/// The most keys that are in use at the same time.
const KEYS_LIMIT: u64 = 1000;
/// The weights of all operations are added up.
const WEIGHT_LIMIT: u64 = 1_000_000_000;
/// The operations per second of all workers together.
const RATE: f64 = 400.0;
/// The successful operations that each function needs in 20 seconds of load.
const LEAST_OPERATIONS: u64 = 10;
/// Functions with a meaning for shakedown or for the client itself.
const RESERVED: [&str; 3] = ["leader", "text", "txn"];
/// Numbers an operation that belongs to no load, so that its unique number is not used by one.
const OUTSIDE: Draw = Draw { seed: 0, worker: 0, workers: 1, i: 2_000_000_000 };
/// Separates the random numbers of arguments from those of keys and functions.
const ARGUMENT_STREAM: u64 = 0x6172_6775;
/// The minimum number of results that a worker remembers.
const RESULTS_REMEMBERED: usize = 4096;

/// A text that lives as long as the process, like the names of all other workloads. Equal texts are kept once.
pub fn interned(text: &str) -> &'static str {
    static TEXTS: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let mut texts = TEXTS.lock().unwrap_or_else(PoisonError::into_inner);
    texts.get(text).copied().unwrap_or_else(|| {
        let text: &'static str = Box::leak(text.into());
        texts.insert(text);
        text
    })
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
struct FunctionName(&'static str);

impl<'de> Deserialize<'de> for FunctionName {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let name = String::deserialize(from)?;
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-".contains(c);
        if name.is_empty() || !name.chars().all(is_plain) {
            let rule = "use letters, digits, `-` and `_`";
            return Err(D::Error::custom(format!("`{name}` is not a valid function name: {rule}")));
        }
        if RESERVED.contains(&name.as_str()) {
            return Err(D::Error::custom(format!("`{name}` has a fixed meaning; choose another name")));
        }
        Ok(Self(interned(&name)))
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Operation {
    #[serde(rename = "f")]
    function: FunctionName,
    #[serde(default, rename = "value", skip_serializing_if = "Argument::is_absent")]
    argument: Argument,
    /// How often it is chosen, compared with the others.
    #[serde(default = "one")]
    weight: u64,
    /// Whether it is also performed through every node after the faults.
    #[serde(default, rename = "final", skip_serializing_if = "std::ops::Not::not")]
    is_final: bool,
    /// Whether it changes nothing, so that it fails without a response.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    reads: bool,
    /// Whether it takes what it returns, so that an early call would leave less for the final one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    consumes: bool,
}

fn one() -> u64 {
    1
}

impl Operation {
    pub fn function(&self) -> &'static str {
        self.function.0
    }

    pub fn has_argument(&self) -> bool {
        !self.argument.is_absent()
    }

    /// Whether its argument can be a list of two values. What `{last.F}` is, only a run shows.
    pub fn may_have_pair(&self) -> bool {
        let example = self.argument.value(OUTSIDE, |_, _| Some([0, 1].into()));
        matches!(example, Some(Value::Array(parts)) if parts.len() == 2)
    }

    /// Whether its argument certainly has no [part](part_of) with this path.
    pub fn lacks_part(&self, path: &str) -> bool {
        // What `{last.F}` is, only a run shows. A description has no `null`, so that can stand for it.
        let Some(example) = self.argument.value(OUTSIDE, |_, _| Some(Value::Null)) else { return false };
        let mut outer_parts = path.match_indices('.').filter_map(|(end, _)| part_of(&example, &path[..end]));
        let is_unknown = example.is_null() || outer_parts.any(Value::is_null);

        !self.has_argument() || !is_unknown && part_of(&example, path).is_none()
    }

    /// The request; `None` if its argument depends on an operation that the worker has not performed.
    fn request(&self, key: Option<&str>, draw: Draw, last: &LastResults) -> Option<Request> {
        let value = self.argument.value(draw, |name, part| last.get(name, key, part))?;
        Some(Request::Own {
            function: self.function(),
            key: key.map(str::to_owned),
            value,
            reads: self.reads,
        })
    }
}

/// The part of an argument at a path of fields and positions, such as `items.0.price`.
pub fn part_of<'a>(argument: &'a Value, path: &str) -> Option<&'a Value> {
    path.split('.').try_fold(argument, |value, step| match value {
        Value::Array(items) => items.get(step.parse::<usize>().ok()?),
        other => other.get(step),
    })
}

/// The program that decides what the results mean, with its arguments.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum JudgedBy {
    /// A model, for which each key has to be linearizable.
    Model(Vec<String>),
    /// A check of the whole history.
    Check(Vec<String>),
}

/// A workload as a description has it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Definition {
    pub name: String,
    /// One line for `list workloads`.
    pub about: String,
    #[serde(flatten)]
    pub judged_by: JudgedBy,
    /// How many keys are in use at the same time; `None` if all operations concern one object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<u64>,
    /// What clients do.
    pub operations: Vec<Operation>,
}

impl Definition {
    /// Stands for `{state}` in the command of a model or a check. A stored run may be moved, and is checked where it is.
    pub const STATE: &str = "${SHAKEDOWN_STATE}";

    /// Checks what single values do not show.
    ///
    /// # Errors
    /// What is wrong.
    pub fn check(&self) -> Result<(), String> {
        if self.keys.is_some_and(|keys| !(1..=KEYS_LIMIT).contains(&keys)) {
            return Err(format!("keys: between 1 and {KEYS_LIMIT} can be in use at the same time"));
        }
        if self.operations.iter().all(|operation| operation.weight == 0) {
            return Err("operations: name at least one, with a weight above 0".to_owned());
        }
        if self.operations.iter().any(|operation| operation.weight > WEIGHT_LIMIT) {
            return Err(format!("operations: a weight can be at most {WEIGHT_LIMIT}"));
        }
        let functions = self.functions();
        for operation in &self.operations {
            operation
                .argument
                .check(operation.is_final, &functions)
                .map_err(|reason| format!("the value of `{}`: {reason}", operation.function()))?;
        }
        Ok(())
    }

    /// Whether a program may take the absence of a final result for a violation. A model judges only what it sees.
    pub fn relies_on_final_operations(&self) -> bool {
        matches!(self.judged_by, JudgedBy::Check(_)) && self.operations.iter().any(|one| one.is_final)
    }

    /// The names of its functions, each once.
    pub fn functions(&self) -> Vec<&'static str> {
        distinct(self.operations.iter().map(Operation::function))
    }

    /// One request for each operation that needs no earlier one, on a key of the caller; the final operations come first. There are none
    /// without keys, because they would change the object that the clients use. Each `attempt` has its own unique number.
    pub fn requests_on(&self, key: &str, attempt: u64) -> Vec<Request> {
        let draw = Draw { i: OUTSIDE.i + attempt, ..OUTSIDE };
        let request = |operation: &Operation| operation.request(Some(key), draw, &LastResults::default());
        let (last, others): (Vec<&Operation>, Vec<&Operation>) =
            self.operations.iter().filter(|_| self.keys.is_some()).partition(|operation| operation.is_final);
        last.into_iter().chain(others).filter_map(request).collect()
    }
}

/// An operation whose argument is not complete.
#[derive(Debug, Clone)]
pub struct OwnTemplate {
    operation: Arc<Operation>,
    pub(crate) key: Option<String>,
    draw: Draw,
}

impl OwnTemplate {
    pub fn function(&self) -> &'static str {
        self.operation.function()
    }

    /// The same operation on a key, with the arguments of the first worker's `i`-th template.
    #[must_use]
    pub fn again(&self, key: Option<String>, i: u64) -> Self {
        Self { operation: self.operation.clone(), key, draw: Draw { worker: 0, i, ..self.draw } }
    }

    /// The other functions that its argument refers to with `{last.F}`.
    pub fn needs(&self) -> Vec<String> {
        let names = RefCell::new(Vec::new());
        self.operation.argument.value(self.draw, |name, _| {
            names.borrow_mut().push(name.to_owned());
            Some(Value::Null)
        });
        distinct(names.into_inner().into_iter().filter(|name| name != self.function()))
    }

    pub(crate) fn request(&self, last: &LastResults) -> Option<Request> {
        self.operation.request(self.key.as_deref(), self.draw, last)
    }
}

/// Decides whether a history has only possible results.
pub type Judge = Box<dyn Fn(&History, &Budget) -> Result<Finding, CheckError> + Send + Sync>;

/// A workload of the user.
pub struct OwnWorkload {
    name: &'static str,
    about: &'static str,
    needs: Vec<Feature>,
    keys: Option<Keys>,
    operations: Vec<Arc<Operation>>,
    has_model: bool,
    judge: Judge,
}

impl OwnWorkload {
    /// The workload of a definition that was checked.
    pub fn new(definition: &Definition, judge: Judge) -> Self {
        let keys = definition.keys.map(|busy| Keys {
            prefix: "k",
            busy,
            templates_each: TEMPLATES_EACH,
            distribution: Distribution::Uniform,
        });
        Self {
            name: interned(&definition.name),
            about: interned(&definition.about),
            needs: definition.functions().into_iter().map(Feature::Function).collect(),
            keys,
            operations: definition.operations.iter().cloned().map(Arc::new).collect(),
            has_model: matches!(definition.judged_by, JudgedBy::Model(_)),
            judge,
        }
    }

    /// Some operations outside the load, on every key that so many templates can have used.
    fn on_each_key(&self, used: u64, is_wanted: impl Fn(&Operation) -> bool) -> Vec<Template> {
        let keys: Vec<Option<String>> = match self.keys {
            Some(keys) => keys.used(used).map(Some).collect(),
            None => vec![None],
        };
        let wanted = || self.operations.iter().filter(|operation| is_wanted(operation)).cloned();
        let of_key = |key: Option<String>| {
            wanted().map(move |operation| {
                Template::Own(OwnTemplate { operation, key: key.clone(), draw: OUTSIDE })
            })
        };
        keys.into_iter().flat_map(of_key).collect()
    }
}

impl Workload for OwnWorkload {
    fn properties(&self) -> Properties {
        Properties {
            name: self.name,
            description: self.about,
            default_rate: RATE,
            stored: Stored::States,
            key_lifetime: self.keys.map_or(0, |keys| keys.lifetime()),
            ..Properties::default()
        }
    }

    fn needs(&self) -> &[Feature] {
        &self.needs
    }

    fn template(&self, seed: u64, worker: u32, workers: u32, i: u64) -> Template {
        let mut rng = Rng::of(seed, worker, i);
        let key = self.keys.map(|keys| keys.name(keys.draw(&mut rng, i)));
        let choices: Vec<(u64, &Arc<Operation>)> =
            self.operations.iter().map(|operation| (operation.weight, operation)).collect();
        let operation = mix(&mut rng, &choices).clone();
        Template::Own(OwnTemplate { operation, key, draw: Draw { seed, worker, workers, i } })
    }

    fn final_templates(&self, used: u64) -> Vec<Template> {
        self.on_each_key(used, |operation| operation.is_final)
    }

    /// A model accepts any operation at any time. A check may expect that the final ones change nothing.
    fn old_data_templates(&self) -> Vec<Template> {
        if self.operations.iter().any(|operation| operation.is_final) {
            return Vec::new();
        }
        self.on_each_key(0, |operation| operation.reads || self.has_model && !operation.has_argument())
    }

    /// A model cannot excuse a missing effect. So it gets early reads only of functions that the load calls
    /// too, which have to be right at any time.
    fn early_templates(&self, used: u64) -> Vec<Template> {
        let is_early =
            |operation: &Operation| !operation.consumes && (operation.weight > 0 || !self.has_model);

        let mut templates = self.final_templates(used);
        templates.retain(|template| matches!(template, Template::Own(own) if is_early(&own.operation)));
        templates
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Vec<Finding>, CheckError> {
        (self.judge)(history, budget).map(|finding| vec![finding])
    }

    fn own_readers(&self) -> Vec<&'static str> {
        self.operations
            .iter()
            .filter(|operation| operation.reads)
            .map(|operation| operation.function())
            .collect()
    }

    /// Final operations need no answer, because followers may refuse them; except those that the load never calls.
    fn requirements(&self, load_seconds: f64) -> Requirements {
        let is_chosen =
            |name: &&str| self.operations.iter().any(|one| one.weight > 0 && one.function() == *name);
        let functions = self.needs.iter().map(|function| function.name()).filter(is_chosen);
        Requirements {
            functions: functions.map(|name| (name, scaled(LEAST_OPERATIONS, load_seconds))).collect(),
            final_reads: self.operations.iter().any(|one| one.is_final && !is_chosen(&one.function())),
            ..Requirements::default()
        }
    }
}

/// The argument of an operation as the description has it.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(try_from = "Value")]
struct Argument(Value);

impl TryFrom<Value> for Argument {
    type Error = String;

    fn try_from(written: Value) -> Result<Self, String> {
        fill(&mut written.clone(), &mut |_| Ok(Value::Null)).map(|()| Self(written))
    }
}

/// What determines the arguments of one operation.
#[derive(Debug, Clone, Copy)]
struct Draw {
    seed: u64,
    worker: u32,
    workers: u32,
    i: u64,
}

/// What `{last.F}` means of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    Argument,
    Result,
}

enum Placeholder<'a> {
    /// A number that no other operation has.
    Unique,
    /// The number of the client.
    Process,
    /// An integer from the first to the second, both included.
    Range(i64, i64),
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

/// The value of a placeholder, or why it has none.
type Filler<'a> = dyn FnMut(&Placeholder<'_>) -> Result<Value, String> + 'a;

/// Replaces all placeholders by their values.
fn fill(written: &mut Value, value: &mut Filler<'_>) -> Result<(), String> {
    match written {
        Value::String(text) => *written = filled(text, value)?,
        Value::Array(parts) => parts.iter_mut().try_for_each(|part| fill(part, value))?,
        Value::Object(parts) => parts.values_mut().try_for_each(|part| fill(part, value))?,
        _ => {}
    }
    Ok(())
}

/// A text with the values of its placeholders, or the value of one that is alone. `{{name}}` stands for the text `{name}`.
fn filled(text: &str, value: &mut Filler<'_>) -> Result<Value, String> {
    let (mut filled, mut rest) = (String::new(), text);
    while let Some((before, inner)) = rest.split_once('{') {
        filled += before;
        let end = if inner.starts_with('{') { "}}" } else { "}" };
        let Some((name, after)) = inner.split_once(end) else {
            return Err(format!(
                "a brace is not closed in `{text}`; write `{{{{` and `}}}}` for braces in a string"
            ));
        };
        rest = after;
        if end == "}}" {
            let mut inside = name.split('{').skip(2).filter_map(|part| part.split('}').next());
            if inside.any(|name| Placeholder::parse(name).is_some()) {
                return Err(format!(
                    "placeholders between `{{{{` and `}}}}` are not filled in `{text}`; write a table instead"
                ));
            }
            filled.extend([name, "}"]);
            continue;
        }
        let Some(placeholder) = Placeholder::parse(name) else {
            return Err(format!(
                "unknown placeholder `{{{name}}}`; there are {{unique}}, {{process}}, ranges such as {{1..9}}, choices \
                 such as {{red|green}}, {{last.FUNCTION}} and {{last.FUNCTION.result}}"
            ));
        };
        match value(&placeholder)? {
            alone if text.len() == name.len() + "{}".len() => return Ok(alone),
            Value::String(part) => filled += &part,
            other => filled += &other.to_string(),
        }
    }
    Ok(Value::String(filled + rest))
}

impl Argument {
    fn is_absent(&self) -> bool {
        self.0.is_null()
    }

    /// Checks placeholders that depend on other operations. Final operations are the same through every node, and come from no worker.
    fn check(&self, is_final: bool, functions: &[&str]) -> Result<(), String> {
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
    fn value(&self, draw: Draw, last: impl Fn(&str, Part) -> Option<Value>) -> Option<Value> {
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
    fn get(&self, function: &str, key: Option<&str>, part: Part) -> Option<Value> {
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

#[cfg(test)]
mod tests;
