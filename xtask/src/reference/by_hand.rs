//! The shapes of values that the program reads by code of its own, and not by a derived `Deserialize`.
//!
//! Only shapes are here. The names and comments of all keys come from the sources: the program reads such keys through
//! constants `Key<T>`, which are in one module for each table.

use anyhow::bail;
use checker::{Claim, Isolation};
use serde_json::{Value, json};

use super::comment::Comment;
use super::model::{Key, Shape, TOP, Table, child};
use super::reader::Reader;
use super::sources::Sources;

/// The function that reads a `Vec` from a list or from a single value.
pub(super) const ONE_OR_MANY: &str = "names";

const ROLE: &str = "role.NAME";
const EXISTING: &str = "existing";
const ACTION: &str = "ACTION";
const HTTP_REQUEST: &str = "client.http.FUNCTION";

/// The tables of a description.
pub(super) fn description(sources: &Sources) -> anyhow::Result<Vec<Table>> {
    let mut reader = Reader::new(sources);
    reader.named("Description", TOP)?;
    reader.add_module("top", TOP)?;
    reader.add_module("role_default", TOP)?;

    let top = Vec::from_iter(reader.table(TOP).keys.iter().map(|key| key.name.clone()));
    let of_system = sources.strings(&sources.constant("SYSTEM_KEYS")?.expr)?;

    let role = reader.table(ROLE);
    let is_inherited =
        |name: &&String| !of_system.contains(name) && role.keys.iter().all(|own| own.name != **name);
    role.inherited = top.iter().filter(is_inherited).cloned().collect();
    role.can_unset = true;

    reader.table(EXISTING).inherited = top.into_iter().filter(|name| name != EXISTING).collect();
    reader.finish()
}

/// The shape of a type; `None` if it follows from its definition.
pub(super) fn of_type(reader: &mut Reader<'_>, name: &str, path: &str) -> anyhow::Result<Option<Shape>> {
    let strings = Shape::String.list();
    Ok(Some(match name {
        // There are two types `Template`, and both are read from a string.
        "Template" | "FunctionName" => Shape::String,
        "Nodes" => Shape::Either(vec![Shape::Integer(0, None), strings]),
        "Question" | "Alternatives" => Shape::String.or_list(),
        "Answers" => {
            Shape::Either(vec![Shape::Integer(200, Some(599)), Shape::String]).or_list().called("responses")
        }
        "Action" => {
            let step = reader.named("StepTable", ACTION)?;
            reader.table(ACTION).title = Some("Actions");
            Shape::Either(vec![Shape::String, strings, step.clone(), step.list()]).called("action")
        }
        "Operations" => {
            let shape = reader.add_module("operations", path)?;
            let action = reader.named("Action", path)?;
            let comment = Comment::of(&reader.sources.module("operations")?.attrs)?;
            add_listed(reader, path, &comment, Vec::new(), &action)?;
            shape
        }
        "RoleTable" => reader.add_module("role", path)?,
        "ExistingTable" => reader.add_module("existing", path)?,
        "Client" => Shape::Either(vec![strings, reader.add_module("client", path)?]),
        "HttpTable" => client_table(reader, "http", path, ("HttpCall", HTTP_REQUEST))?,
        "RedisTable" => client_table(reader, "redis", path, ("Command", path))?,
        "VersionPlace" => Shape::Either(vec![Shape::String, reader.add_module("version", path)?]),
        _ => return Ok(None),
    }))
}

/// The shape of a field with `deserialize_with`.
pub(super) fn of_function(reader: &mut Reader<'_>, function: &str, path: &str) -> anyhow::Result<Shape> {
    Ok(match function {
        "time" | "optional_time" => Shape::String.called("duration"),
        "lag" => Shape::Integer(0, Some(10_000_000)),
        // Validators see a TOML date as a string.
        "date" => Shape::String.called("date"),
        "claim" => {
            let others = ["eventual", "message-order", "exclusive-locks", "fencing-tokens", "growing-ids"];
            let names = Claim::ALL.map(Claim::name).into_iter().chain(others);
            Shape::Names(names.map(str::to_owned).collect()).or_list()
        }
        "alone" => Shape::String.list(),
        "isolation" => Shape::Names(Isolation::ALL.map(|level| level.name().to_owned()).into()),
        "known" => reader.named("Fields", &format!("{path}[]"))?.list(),
        _ => bail!("the function `{function}` needs an entry in by_hand.rs"),
    })
}

/// `request` is the type of the request of a function, and its path.
fn client_table(
    reader: &mut Reader<'_>,
    module: &str,
    path: &str,
    request: (&str, &str),
) -> anyhow::Result<Shape> {
    let shape = reader.add_module(module, path)?;
    reader.add_module("any_protocol", path)?;

    let sources = reader.sources;
    let functions = sources.constant("FUNCTIONS")?;
    let request = reader.named(request.0, request.1)?;
    add_listed(reader, path, &Comment::of(&functions.attrs)?, sources.strings(&functions.expr)?, &request)?;
    Ok(shape)
}

/// Adds keys of one shape that the list of a comment explains: these names, and any other.
fn add_listed(
    reader: &mut Reader<'_>,
    path: &str,
    comment: &Comment,
    mut names: Vec<String>,
    shape: &Shape,
) -> anyhow::Result<()> {
    names.push(Key::OTHERS.to_owned());
    comment.check_names(&names).map_err(|error| error.context(format!("in [{path}]")))?;

    let keys = comment.named().map(|(name, help)| Key::optional(name, shape.clone(), help));
    reader.table(path).keys.extend(keys);
    Ok(())
}

/// Adds the rule that only a file with workloads can name functions freely. In others, `raed` is a misspelled key.
pub(super) fn with_function_names(mut schema: Value, tables: &[Table]) -> Value {
    // Tombi warns about all other keys of a table unless its schema allows them explicitly.
    let open = json!({ "additionalProperties": true });

    schema["if"] = json!({ "required": ["workload"], "additionalProperties": true });
    schema["else"] = open.clone();
    schema["else"]["properties"]["client"] = open;

    for protocol in ["http", "redis"] {
        let table = tables.iter().filter(|table| table.path == child("client", protocol));
        let names = table.flat_map(|table| &table.keys).map(|key| key.name.as_str());
        let names = Vec::from_iter(names.filter(|name| *name != Key::OTHERS));

        schema["else"]["properties"]["client"]["properties"][protocol] =
            json!({ "propertyNames": { "enum": names }, "additionalProperties": true });
    }
    schema
}
