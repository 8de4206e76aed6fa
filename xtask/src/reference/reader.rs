//! Follows the types of a file from its top level, as serde does, and collects the tables.

use std::collections::BTreeMap;

use anyhow::{Context, bail, ensure};
use syn::{Field, Fields, GenericArgument, Item, ItemConst, ItemEnum, ItemStruct, PathArguments, Type};

use super::attributes::Serde;
use super::by_hand;
use super::comment::Comment;
use super::model::{Key, Shape, Table, child};
use super::sources::{Sources, constants};

pub(super) struct Reader<'a> {
    pub(super) sources: &'a Sources,
    /// In the order in which they first occur.
    tables: Vec<Table>,
    /// The path of the table of each struct that was read.
    paths: BTreeMap<String, String>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(sources: &'a Sources) -> Self {
        Self { sources, tables: Vec::new(), paths: BTreeMap::new() }
    }

    /// The tables, if all keys are explained.
    pub(super) fn finish(self) -> anyhow::Result<Vec<Table>> {
        for table in &self.tables {
            if let Some(key) = table.keys.iter().find(|key| key.help.meaning.is_empty()) {
                bail!("the key `{}` needs a doc comment", child(&table.path, &key.name));
            }
        }
        Ok(self.tables)
    }

    /// The table with this path; a new one if there is none.
    pub(super) fn table(&mut self, path: &str) -> &mut Table {
        let known = self.tables.iter().position(|table| table.path == path);
        let position = known.unwrap_or_else(|| {
            self.tables.push(Table { path: path.to_owned(), ..Table::default() });
            self.tables.len() - 1
        });
        &mut self.tables[position]
    }

    /// The shape of a type at this path of the file.
    fn shape(&mut self, of: &Type, path: &str) -> anyhow::Result<Shape> {
        let (name, arguments) = name_and_arguments(of)?;
        match (name.as_str(), &arguments[..]) {
            ("Option" | "Spanned" | "Box", [inner]) => self.shape(inner, path),
            ("Vec", [item]) => Ok(self.shape(item, &format!("{path}[]"))?.list()),
            ("BTreeMap", [_, value]) => {
                Ok(Shape::Map(Box::new(self.shape(value, &child(path, Key::OTHERS))?)))
            }
            (_, []) => self.named(&name, path),
            _ => bail!("the generic type `{name}` is not supported"),
        }
    }

    /// The same for a type without arguments.
    pub(super) fn named(&mut self, name: &str, path: &str) -> anyhow::Result<Shape> {
        match name {
            "String" => return Ok(Shape::String),
            "bool" => return Ok(Shape::Boolean),
            "u8" => return Ok(Shape::Integer(0, Some(u8::MAX.into()))),
            "u16" => return Ok(Shape::Integer(0, Some(u16::MAX.into()))),
            "u32" | "u64" | "usize" => return Ok(Shape::Integer(0, None)),
            "Value" => return Ok(Shape::Any),
            _ => {}
        }
        if let Some(shape) = by_hand::of_type(self, name, path)? {
            return Ok(shape);
        }

        let sources = self.sources;
        let shape = match sources.readable_type(name)? {
            Item::Type(alias) => self.shape(&alias.ty, path),
            Item::Struct(item) => self.of_struct(item, path),
            Item::Enum(item) => self.of_enum(item, path),
            _ => unreachable!("invariant: other items are not types"),
        };
        shape.with_context(|| format!("in `{name}`"))
    }

    fn of_struct(&mut self, item: &ItemStruct, path: &str) -> anyhow::Result<Shape> {
        let serde = Serde::of(&item.attrs)?;
        if let Some(from) = &serde.from {
            return self.shape(&syn::parse_str(from)?, path);
        }
        let Fields::Named(fields) = &item.fields else { return self.of_newtype(&item.fields, path) };

        ensure!(serde.denies_unknown_fields, "a misspelled key would be ignored; add `deny_unknown_fields`");
        if let Some(first) = self.paths.get(&item.ident.to_string()) {
            return Ok(Shape::Table(first.clone()));
        }
        self.paths.insert(item.ident.to_string(), path.to_owned());
        self.table(path).about = Comment::of(&item.attrs)?.about();

        for field in &fields.named {
            let identifier = field.ident.as_ref().expect("invariant: the fields are named");
            self.add_field(field, identifier, &serde, path).with_context(|| format!("in `{identifier}`"))?;
        }
        Ok(Shape::Table(path.to_owned()))
    }

    fn add_field(
        &mut self,
        field: &Field,
        identifier: &syn::Ident,
        container: &Serde,
        path: &str,
    ) -> anyhow::Result<()> {
        let serde = Serde::of(&field.attrs)?;
        if serde.is_skipped {
            return Ok(());
        }

        let name = serde.name(identifier, container)?;
        let shape = self.of_field(field, &child(path, &name))?;
        let comment = Comment::of(&field.attrs)?;
        self.explain_inner_keys(&shape, &comment)?;

        // With `deserialize_with`, serde requires even an `Option`.
        let (type_name, _) = name_and_arguments(&field.ty)?;
        let is_option = type_name == "Option" && serde.with.is_none();
        let is_required = !is_option && serde.default.is_none() && container.default.is_none();

        let mut help = comment.help();
        if help.default.is_none() && !is_required {
            help.default = plain_default(&type_name, serde.default.as_deref().unwrap_or_default());
        }
        self.table(path).keys.push(Key { name, aliases: serde.aliases, shape, help, is_required });
        Ok(())
    }

    /// Applies the list in the comment of a key to the keys of its table.
    fn explain_inner_keys(&mut self, shape: &Shape, comment: &Comment) -> anyhow::Result<()> {
        if comment.items.is_empty() {
            return Ok(());
        }
        let keys =
            &mut self.table(shape.table().context("only a table can have a list in its comment")?).keys;
        comment.check_names(&Vec::from_iter(keys.iter().map(|key| key.name.clone())))?;

        for (name, help) in comment.named() {
            let key = keys.iter_mut().find(|key| key.name == name).expect("invariant: it was checked");
            key.help.meaning = help.meaning;
            key.help.default = help.default.or(key.help.default.take());
        }
        Ok(())
    }

    fn of_field(&mut self, field: &Field, path: &str) -> anyhow::Result<Shape> {
        match Serde::of(&field.attrs)?.with.as_deref() {
            None => self.shape(&field.ty, path),
            Some(by_hand::ONE_OR_MANY) => match self.shape(&field.ty, path)? {
                Shape::List(item) => Ok(item.or_list()),
                _ => bail!("expected a `Vec`"),
            },
            Some(function) => by_hand::of_function(self, function, path),
        }
    }

    fn of_newtype(&mut self, fields: &Fields, path: &str) -> anyhow::Result<Shape> {
        match fields {
            Fields::Unnamed(fields) if fields.unnamed.len() == 1 => self.of_field(&fields.unnamed[0], path),
            _ => bail!("expected one unnamed field"),
        }
    }

    fn of_enum(&mut self, item: &ItemEnum, path: &str) -> anyhow::Result<Shape> {
        let serde = Serde::of(&item.attrs)?;
        if let Some(from) = &serde.from {
            return self.shape(&syn::parse_str(from)?, path);
        }

        let mut shapes = Vec::new();
        let mut names = Vec::new();
        for variant in &item.variants {
            let own = Serde::of(&variant.attrs)?;
            if own.is_skipped {
                continue;
            }

            if serde.is_untagged {
                shapes.push(self.of_newtype(&variant.fields, path)?);
            } else {
                ensure!(variant.fields.is_empty(), "a tagged variant with fields is not supported");
                names.push(own.name(&variant.ident, &serde)?);
                names.extend(own.aliases);
            }
        }
        Ok(if serde.is_untagged { Shape::Either(shapes) } else { Shape::Names(names) })
    }

    /// Adds the constants `Key<T>` of a module to a table. The first module's comment explains the table.
    pub(super) fn add_module(&mut self, name: &str, path: &str) -> anyhow::Result<Shape> {
        let sources = self.sources;
        let module = sources.module(name)?;

        let about = Comment::of(&module.attrs)?.about();
        let table = self.table(path);
        if table.about.is_empty() {
            table.about = about;
        }

        for constant in constants(module.content.iter().flat_map(|(_, items)| items)) {
            let key = self.of_constant(constant, path).with_context(|| format!("in `{}`", constant.ident))?;
            self.table(path).keys.push(key);
        }
        Ok(Shape::Table(path.to_owned()))
    }

    fn of_constant(&mut self, constant: &ItemConst, path: &str) -> anyhow::Result<Key> {
        let (wrapper, arguments) = name_and_arguments(&constant.ty)?;
        let ("Key", [value]) = (wrapper.as_str(), &arguments[..]) else { bail!("expected a `Key<T>`") };

        let name = self.sources.strings(&constant.expr)?.concat();
        let shape = self.shape(value, &child(path, &name))?;

        let mut help = Comment::of(&constant.attrs)?.help();
        help.default = help.default.or(plain_default(&name_and_arguments(value)?.0, ""));
        Ok(Key::optional(&name, shape, help))
    }
}

/// The default that a type and the function in `#[serde(default = …)]` show.
fn plain_default(type_name: &str, function: &str) -> Option<String> {
    if type_name == "bool" && function.is_empty() {
        return Some("`false`".to_owned());
    }
    let seconds = function.strip_prefix("seconds::<")?.strip_suffix('>')?;
    Some(format!("`{seconds}s`"))
}

fn name_and_arguments(of: &Type) -> anyhow::Result<(String, Vec<&Type>)> {
    let Type::Path(path) = of else { bail!("only named types are supported") };
    let last = path.path.segments.last().expect("invariant: a path has a segment");

    let mut types = Vec::new();
    if let PathArguments::AngleBracketed(arguments) = &last.arguments {
        for argument in &arguments.args {
            let GenericArgument::Type(argument) = argument else {
                bail!("only types are supported as arguments")
            };
            types.push(argument);
        }
    }
    Ok((last.ident.to_string(), types))
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;
    use crate::reference::model::TOP;
    use crate::reference::{page, schema};

    fn read(fields: &str, more: &str) -> anyhow::Result<Vec<Table>> {
        let text = format!(
            "/// A file.\n#[derive(Deserialize)] #[serde(deny_unknown_fields, rename_all = \"kebab-case\")]\n\
             struct File {{ {fields} }} {more}"
        );
        let mut sources = Sources::default();
        sources.add("file.rs".as_ref(), &text)?;

        let mut reader = Reader::new(&sources);
        reader.named("File", TOP)?;
        reader.finish()
    }

    #[test]
    fn attributes_decide_names_types_and_defaults() {
        let fields = r#"
            /// A port | number.
            client_port: u16,
            /// A limit.
            #[serde(default = "seconds::<5>", deserialize_with = "time", rename = "limit", alias = "bound")]
            timeout: Duration,
            /// A policy. Default: `no`.
            restart: Option<Policy>,
            /// Steps.
            #[serde(default)]
            steps: Vec<Step>,
            #[serde(skip)]
            cache: Unknown,
        "#;
        let more = r#"
            #[derive(Deserialize)] #[serde(rename_all = "kebab-case")]
            enum Policy { No, OnFailure }
            /// A step.
            #[derive(Deserialize)] #[serde(default, deny_unknown_fields)]
            struct Step { /** Whether it waits. */ waits: bool }
        "#;
        expect![[r#"
            <!-- Generated by `cargo xtask reference` from the doc comments in file.rs. Do not edit. -->

            # Keys

            A file.

            ## Top level

            | key | type | meaning | default |
            |---|---|---|---|
            | `client-port` | integer | A port \| number. | required |
            | `limit`, `bound` | duration | A limit. | `5s` |
            | `restart` | string | A policy. Values: `no`, `on-failure`. | `no` |
            | `steps` | [list of tables](#steps) | Steps. |  |

            ## `[[steps]]`

            A step.

            | key | type | meaning | default |
            |---|---|---|---|
            | `waits` | boolean | Whether it waits. | `false` |
        "#]]
        .assert_eq(&page::of_tables("Keys", "file.rs", &read(fields, more).unwrap()));
    }

    #[test]
    fn comment_of_a_key_reaches_page_and_schema() {
        let tables = read("/** The famous port. */ port: u16", "").unwrap();
        assert!(page::of_tables("Keys", "file.rs", &tables).contains("The famous port."));

        let schema = schema::of("file", &tables);
        assert_eq!(schema["properties"]["port"]["description"], "The famous port.");
        assert_eq!(schema["required"][0], "port");
        assert_eq!(schema["additionalProperties"], false);
    }

    #[test]
    fn what_is_not_understood_or_explained_is_an_error() {
        let open = "#[derive(Deserialize)] struct Open { /** A. */ a: u8 } struct Manual(u8);";
        for (field, message) in [
            ("port: u16", "the key `port` needs a doc comment"),
            ("/** A. */ #[serde(flatten)] a: u16", "`serde(flatten)` is not supported"),
            ("/** A. */ #[serde(deserialize_with = \"odd\")] a: u16", "`odd` needs an entry"),
            ("/** A. */ a: Manual", "`Manual` is not in the sources"),
            ("/** A. */ a: HashSet<u8>", "`HashSet` is not supported"),
            ("/** A. */ a: Open", "add `deny_unknown_fields`"),
        ] {
            let error = format!("{:#}", read(field, open).unwrap_err());
            assert!(error.contains(message), "{error}");
        }
    }
}
