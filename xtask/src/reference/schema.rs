//! The JSON Schema of a file, in draft 7, which TOML editors read.
//!
//! It checks names and types. Rules that involve several keys, and placeholders, are left to the program.

use serde_json::{Value, json};

use super::model::{Key, Shape, TOP, Table};

pub(super) fn of(title: &str, tables: &[Table]) -> Value {
    let (top, others) = tables.split_first().expect("invariant: a file has a top level");
    assert_eq!(top.path, TOP);

    let mut schema = of_table(top, top);
    schema["$schema"] = "http://json-schema.org/draft-07/schema#".into();
    schema["$comment"] = "Generated from the source code of shakedown. Do not edit.".into();
    schema["title"] = title.into();

    for table in others {
        schema["definitions"][definition(&table.path)] = of_table(table, top);
    }
    schema
}

pub(super) fn text(mut schema: Value) -> String {
    // The order of keys would otherwise depend on a feature of serde_json, which any dependency can switch on.
    schema.sort_all_objects();
    format!("{schema:#}\n")
}

/// Brackets are not allowed in a reference.
fn definition(path: &str) -> String {
    path.replace("[]", "")
}

fn of_table(table: &Table, top: &Table) -> Value {
    let mut schema = json!({ "type": "object", "additionalProperties": false });

    for key in &table.keys {
        if key.name == Key::OTHERS {
            schema["additionalProperties"] = of_key(key);
            continue;
        }
        for name in key.aliases.iter().chain([&key.name]) {
            schema["properties"][name] = of_key(key);
        }
    }

    for key in top.keys.iter().filter(|key| table.inherited.contains(&key.name)) {
        let same = json!({ "$ref": format!("#/properties/{}", key.name) });
        let is_removable = table.can_unset && key.shape != Shape::Boolean;
        for name in key.aliases.iter().chain([&key.name]) {
            schema["properties"][name] =
                if is_removable { json!({ "anyOf": [same, { "const": false }] }) } else { same.clone() };
        }
    }

    let required = table.keys.iter().filter(|key| key.is_required && key.aliases.is_empty());
    let required = Vec::from_iter(required.map(|key| key.name.as_str()));
    if !required.is_empty() {
        schema["required"] = required.into();
    }
    schema
}

fn of_key(key: &Key) -> Value {
    let mut schema = of_shape(&key.shape);

    // In draft 7, everything beside a reference is ignored.
    if let Shape::Table(_) = key.shape {
        schema = json!({ "allOf": [schema] });
    }

    let default = key.help.default.as_ref().map(|default| format!(" Default: {default}."));
    schema["description"] = format!("{}{}", key.help.meaning, default.unwrap_or_default()).into();
    schema
}

fn of_shape(shape: &Shape) -> Value {
    match shape {
        Shape::Any => json!({}),
        Shape::Boolean => json!({ "type": "boolean" }),
        Shape::Integer(least, None) => json!({ "type": "integer", "minimum": least }),
        Shape::Integer(least, Some(most)) => json!({ "type": "integer", "minimum": least, "maximum": most }),
        Shape::String => json!({ "type": "string" }),
        Shape::Names(names) => json!({ "type": "string", "enum": names }),
        Shape::List(item) => json!({ "type": "array", "items": of_shape(item) }),
        Shape::Map(value) => json!({ "type": "object", "additionalProperties": of_shape(value) }),
        Shape::Table(path) => json!({ "$ref": format!("#/definitions/{}", definition(path)) }),
        Shape::Either(shapes) => json!({ "anyOf": Vec::from_iter(shapes.iter().map(of_shape)) }),
        Shape::Called(_, shape) => of_shape(shape),
    }
}
