//! What a TOML file can contain: tables, their keys, and the shapes of values.

use super::comment::Help;

/// The path of the top level of a file.
pub(super) const TOP: &str = "";

/// What a value can be.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Shape {
    Any,
    Boolean,
    /// Within these limits, both included.
    Integer(u64, Option<u64>),
    String,
    /// One of these strings.
    Names(Vec<String>),
    List(Box<Shape>),
    /// A table whose keys the user chooses.
    Map(Box<Shape>),
    /// The table with this path.
    Table(String),
    Either(Vec<Shape>),
    /// A shape for which the manual has a word, such as `duration`.
    Called(&'static str, Box<Shape>),
}

impl Shape {
    pub(super) fn list(self) -> Self {
        Self::List(Box::new(self))
    }

    pub(super) fn called(self, word: &'static str) -> Self {
        Self::Called(word, Box::new(self))
    }

    pub(super) fn or_list(self) -> Self {
        Self::Either(vec![self.clone(), self.list()])
    }

    /// The path of the first table in it.
    pub(super) fn table(&self) -> Option<&str> {
        match self {
            Self::Table(path) => Some(path),
            Self::List(inner) | Self::Map(inner) | Self::Called(_, inner) => inner.table(),
            Self::Either(shapes) => shapes.iter().find_map(Self::table),
            _ => None,
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct Key {
    pub(super) name: String,
    pub(super) aliases: Vec<String>,
    pub(super) shape: Shape,
    pub(super) help: Help,
    pub(super) is_required: bool,
}

impl Key {
    /// The name of the entry that stands for all keys that the user chooses.
    pub(super) const OTHERS: &str = "NAME";

    pub(super) fn optional(name: &str, shape: Shape, help: Help) -> Self {
        Self { name: name.to_owned(), aliases: Vec::new(), shape, help, is_required: false }
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Table {
    /// Where it first occurs, such as `status`, `role.NAME`, or `cells[]` for the items of a list.
    pub(super) path: String,
    /// For a table that has no single place in a file.
    pub(super) title: Option<&'static str>,
    pub(super) about: String,
    pub(super) keys: Vec<Key>,
    /// The keys of the top level that it takes too.
    pub(super) inherited: Vec<String>,
    /// Whether each of those can be `false` instead.
    pub(super) can_unset: bool,
}

pub(super) fn child(path: &str, key: &str) -> String {
    if path == TOP { key.to_owned() } else { format!("{path}.{key}") }
}
