//! The doc comment of a key, a table or a list of names.
//!
//! A comment is Markdown for users. The comment of a key can end with a sentence that begins with `Default:`. It needs
//! none if the default is `false` or `seconds::<N>`, or if an absent key means nothing.
//!
//! Items such as ``* `a`, `b`: Meaning.`` explain names that cannot have comments of their own, such as the strings of
//! an array. On a key whose value is a table, they explain the keys of that table, in place of its field comments.

use anyhow::Context;
use syn::{Attribute, Expr, ExprLit, Lit, Meta};

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Help {
    pub(super) meaning: String,
    pub(super) default: Option<String>,
}

impl Help {
    pub(super) fn of(text: &str) -> Self {
        match text.rsplit_once(" Default: ") {
            Some((meaning, default)) => {
                let default = default.strip_suffix('.').unwrap_or(default);
                Self { meaning: meaning.to_owned(), default: Some(default.to_owned()) }
            }
            None => Self { meaning: text.to_owned(), default: None },
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Comment {
    /// Each on one line.
    pub(super) paragraphs: Vec<String>,
    /// The names in each item of its list, and their meaning.
    pub(super) items: Vec<(Vec<String>, String)>,
}

impl Comment {
    pub(super) fn of(attributes: &[Attribute]) -> anyhow::Result<Self> {
        let mut blocks = vec![String::new()];
        for line in attributes.iter().filter_map(doc_line) {
            let line = line.trim();
            if line.is_empty() || line.starts_with("* ") {
                blocks.push(String::new());
            }

            let block = blocks.last_mut().expect("invariant: it begins with one");
            *block = format!("{block} {line}").trim().to_owned();
        }

        let mut comment = Self::default();
        for block in blocks.into_iter().filter(|block| !block.is_empty()) {
            let Some(item) = block.strip_prefix("* ") else {
                comment.paragraphs.push(block);
                continue;
            };

            let (names, meaning) =
                item.split_once("`: ").with_context(|| format!("write `NAME`: before {item}"))?;
            let names = names.split(", ").map(|name| name.trim_matches('`').to_owned());
            comment.items.push((names.collect(), meaning.to_owned()));
        }
        Ok(comment)
    }

    pub(super) fn help(&self) -> Help {
        Help::of(&self.paragraphs.join(" "))
    }

    pub(super) fn about(&self) -> String {
        self.paragraphs.join("\n\n")
    }

    /// Each name in its list, with its help.
    pub(super) fn named(&self) -> impl Iterator<Item = (&str, Help)> {
        self.items
            .iter()
            .flat_map(|(names, meaning)| names.iter().map(|name| (name.as_str(), Help::of(meaning))))
    }

    /// Checks that its list explains exactly these names.
    pub(super) fn check_names(&self, names: &[String]) -> anyhow::Result<()> {
        let explained = Vec::from_iter(self.named().map(|(name, _)| name.to_owned()));

        if let Some(name) = names.iter().find(|name| !explained.contains(name)) {
            anyhow::bail!("the comment does not explain `{name}`");
        }
        if let Some(name) = explained.iter().find(|name| !names.contains(name)) {
            anyhow::bail!("the comment explains `{name}`, which does not exist");
        }
        Ok(())
    }
}

fn doc_line(attribute: &Attribute) -> Option<String> {
    let Meta::NameValue(pair) = &attribute.meta else { return None };
    match &pair.value {
        Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) if pair.path.is_ident("doc") => Some(text.value()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn comment(lines: &str) -> Comment {
        let item: syn::ItemStruct = syn::parse_str(&format!("{lines}\nstruct A;")).unwrap();
        Comment::of(&item.attrs).unwrap()
    }

    #[test]
    fn default_is_the_last_sentence() {
        let help = comment("/// The number\n/// of nodes. Default:\n/// `3`.").help();
        assert_eq!(help, Help { meaning: "The number of nodes.".into(), default: Some("`3`".into()) });
    }

    #[test]
    fn list_must_explain_exactly_the_names() {
        let comment = comment("/// Title.\n///\n/// * `a`, `b`: Two\n///   names.\n/// * `c`: One.");
        let check =
            |names: &[&str]| comment.check_names(&Vec::from_iter(names.iter().map(ToString::to_string)));

        check(&["c", "b", "a"]).unwrap();
        assert!(check(&["a", "b"]).unwrap_err().to_string().contains("`c`, which does not exist"));
        assert!(check(&["a", "b", "c", "d"]).unwrap_err().to_string().contains("does not explain `d`"));
    }
}
