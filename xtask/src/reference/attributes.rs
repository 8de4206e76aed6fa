//! The attributes `#[serde(…)]`. One that is not known here is an error, because it may change what a file can contain.

use anyhow::bail;
use syn::{Attribute, LitStr, Token};

#[derive(Debug, Default)]
pub(super) struct Serde {
    pub(super) rename: Option<String>,
    pub(super) rename_all: Option<String>,
    pub(super) aliases: Vec<String>,
    /// The function that makes the default; empty for that of the type.
    pub(super) default: Option<String>,
    /// The type that is read in its place.
    pub(super) from: Option<String>,
    /// The function that reads it.
    pub(super) with: Option<String>,
    pub(super) is_untagged: bool,
    pub(super) is_skipped: bool,
    pub(super) denies_unknown_fields: bool,
}

impl Serde {
    pub(super) fn of(attributes: &[Attribute]) -> anyhow::Result<Self> {
        let mut serde = Self::default();
        for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident("serde")) {
            attribute.parse_nested_meta(|meta| {
                let name = meta.path.get_ident().map(ToString::to_string).unwrap_or_default();
                let has_value = meta.input.peek(Token![=]);
                let value = if has_value { meta.value()?.parse::<LitStr>()?.value() } else { String::new() };

                match name.as_str() {
                    "rename" => serde.rename = Some(value),
                    "rename_all" => serde.rename_all = Some(value),
                    "alias" => serde.aliases.push(value),
                    "default" => serde.default = Some(value),
                    "from" | "try_from" => serde.from = Some(value),
                    "deserialize_with" => serde.with = Some(value),
                    "untagged" => serde.is_untagged = true,
                    "skip" => serde.is_skipped = true,
                    "deny_unknown_fields" => serde.denies_unknown_fields = true,
                    // These do not change what is accepted. `transparent` is used only on newtypes.
                    "expecting" | "remote" | "skip_serializing_if" | "transparent" => {}
                    _ => return Err(meta.error(format!("the attribute `serde({name})` is not supported"))),
                }
                Ok(())
            })?;
        }
        Ok(serde)
    }

    /// The name in a file of a field or variant with these attributes.
    pub(super) fn name(&self, identifier: &syn::Ident, container: &Self) -> anyhow::Result<String> {
        if let Some(name) = &self.rename {
            return Ok(name.clone());
        }

        let name = identifier.to_string();
        Ok(match container.rename_all.as_deref() {
            None => name,
            Some("lowercase") => name.to_lowercase(),
            Some("UPPERCASE") => name.to_uppercase(),
            Some("kebab-case") => kebab_case(&name),
            Some(other) => bail!("`rename_all = \"{other}\"` is not supported"),
        })
    }
}

fn kebab_case(name: &str) -> String {
    let mut kebab = String::new();
    for letter in name.replace('_', "-").chars() {
        if letter.is_uppercase() && !kebab.is_empty() {
            kebab.push('-');
        }
        kebab.push(letter.to_ascii_lowercase());
    }
    kebab
}
