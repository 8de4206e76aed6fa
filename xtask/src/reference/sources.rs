//! The items of some source files, by their names.
//!
//! Imports are not resolved, so a name that is asked for must be unique among these files.

use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use syn::{Attribute, Expr, ExprLit, Item, ItemConst, ItemMod, Lit, Meta, Stmt};

use crate::files::{entries, read};

#[derive(Default)]
pub(super) struct Sources {
    files: Vec<(PathBuf, syn::File)>,
}

impl Sources {
    /// Reads files, and folders with everything in them.
    pub(super) fn read(root: &Path, paths: &[&str]) -> anyhow::Result<Self> {
        let mut sources = Self::default();
        for path in paths {
            sources.add_path(&root.join(path))?;
        }
        Ok(sources)
    }

    fn add_path(&mut self, path: &Path) -> anyhow::Result<()> {
        if path.is_dir() {
            entries(path)?.iter().try_for_each(|entry| self.add_path(entry))?;
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            self.add(path, &read(path)?)?;
        }
        Ok(())
    }

    pub(super) fn add(&mut self, path: &Path, text: &str) -> anyhow::Result<()> {
        let file = syn::parse_file(text).with_context(|| path.display().to_string())?;
        self.files.push((path.to_owned(), file));
        Ok(())
    }

    pub(super) fn file(&self, ending: &str) -> anyhow::Result<&syn::File> {
        let found = self.files.iter().filter(|(path, _)| path.ends_with(ending));
        only(ending, found.map(|(_, file)| file))
    }

    /// The items of the files, and those directly in their functions.
    fn items(&self) -> Vec<&Item> {
        let mut items = Vec::new();
        for item in self.files.iter().flat_map(|(_, file)| &file.items) {
            items.push(item);

            let Item::Fn(function) = item else { continue };
            for statement in &function.block.stmts {
                if let Stmt::Item(inner) = statement {
                    items.push(inner);
                }
            }
        }
        items
    }

    /// A type alias, or a struct or enum that derives `Deserialize`.
    pub(super) fn readable_type(&self, name: &str) -> anyhow::Result<&Item> {
        let found = self.items().into_iter().filter(|item| match item {
            Item::Type(alias) => alias.ident == name,
            Item::Struct(item) => item.ident == name && derives_deserialize(&item.attrs),
            Item::Enum(item) => item.ident == name && derives_deserialize(&item.attrs),
            _ => false,
        });
        only(name, found).context("a type that does not derive Deserialize needs an entry in by_hand.rs")
    }

    /// A module that is written inside its file.
    pub(super) fn module(&self, name: &str) -> anyhow::Result<&ItemMod> {
        let found = self.items().into_iter().filter_map(|item| match item {
            Item::Mod(module) if module.ident == name && module.content.is_some() => Some(module),
            _ => None,
        });
        only(name, found)
    }

    pub(super) fn constant(&self, name: &str) -> anyhow::Result<&ItemConst> {
        only(name, constants(self.items()).filter(|constant| constant.ident == name))
    }

    /// The strings that an expression stands for. Of a call, such as `Key::new("port")`, the first argument counts.
    pub(super) fn strings(&self, expression: &Expr) -> anyhow::Result<Vec<String>> {
        match expression {
            Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) => Ok(vec![text.value()]),
            Expr::Reference(reference) => self.strings(&reference.expr),
            Expr::Call(call) => self.strings(call.args.first().context("the call has no argument")?),
            Expr::Path(path) => self.strings(&self.constant(&path.path.require_ident()?.to_string())?.expr),
            Expr::Array(array) => {
                let each = array.elems.iter().map(|element| self.strings(element));
                Ok(each.collect::<anyhow::Result<Vec<_>>>()?.concat())
            }
            _ => bail!("expected a string, a constant, a call or an array"),
        }
    }
}

pub(super) fn constants<'a>(
    items: impl IntoIterator<Item = &'a Item>,
) -> impl Iterator<Item = &'a ItemConst> {
    items.into_iter().filter_map(|item| if let Item::Const(constant) = item { Some(constant) } else { None })
}

fn only<T>(name: &str, mut found: impl Iterator<Item = T>) -> anyhow::Result<T> {
    match (found.next(), found.next()) {
        (Some(one), None) => Ok(one),
        (None, _) => bail!("`{name}` is not in the sources that xtask/src/reference.rs lists"),
        _ => bail!("the sources define `{name}` twice"),
    }
}

fn derives_deserialize(attributes: &[Attribute]) -> bool {
    attributes.iter().any(|attribute| match &attribute.meta {
        Meta::List(list) if list.path.is_ident("derive") => {
            list.tokens.clone().into_iter().any(|token| token.to_string() == "Deserialize")
        }
        _ => false,
    })
}
