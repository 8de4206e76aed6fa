//! Finds the paths in a source file, for the rules about which module may use which.

use anyhow::anyhow;
use proc_macro2::{Delimiter, TokenStream, TokenTree};

/// The paths that one file names outside of its tests.
pub(super) struct SourcePaths<'a> {
    /// The module below the crate's root that the file belongs to.
    pub(super) module: &'a str,
    /// The segments of each path.
    pub(super) paths: Vec<Vec<String>>,
    /// How many steps up lead from the file to the crate's root.
    depth: usize,
}

impl<'a> SourcePaths<'a> {
    /// `file` is relative to the folder `src` of its crate.
    pub(super) fn parse(file: &'a str, text: &str) -> anyhow::Result<Self> {
        let modules: Vec<&str> = file.trim_end_matches(".rs").trim_end_matches("/mod").split('/').collect();
        let tokens = text.parse().map_err(|error| anyhow!("{file}: {error}"))?;
        Ok(Self { module: modules[0], paths: paths(tokens, &[]), depth: modules.len() })
    }

    /// The module or item in the crate's root that a path leads to.
    pub(super) fn root_item<'p>(&self, path: &'p [String]) -> Option<&'p String> {
        if path[0] == "crate" {
            return path.get(1);
        }

        let steps_up = path.iter().take_while(|segment| *segment == "super").count();
        path.get(self.depth).filter(|_| steps_up == self.depth)
    }
}

/// The paths with at least two segments, outside of tests. `a::{b, c}` gives `a::b` and `a::c`.
///
/// Tokens include the arguments of macros, which a syntax tree would leave unparsed.
fn paths(tokens: TokenStream, prefix: &[String]) -> Vec<Vec<String>> {
    let mut found: Vec<Vec<String>> = Vec::new();
    let mut path = Vec::new();
    let mut colons = 0;

    let mut tokens = tokens.into_iter();
    while let Some(token) = tokens.next() {
        if is_punct(&token, ':') {
            colons += 1;
            continue;
        }
        if std::mem::take(&mut colons) != 2 {
            found.push(std::mem::replace(&mut path, prefix.to_vec()));
        }

        match token {
            TokenTree::Ident(segment) => path.push(segment.to_string()),
            TokenTree::Group(group) if group.to_string().replace(' ', "") == "[cfg(test)]" => {
                let _end = tokens.find(ends_item);
            }
            TokenTree::Group(group) => found.extend(paths(group.stream(), &path)),
            TokenTree::Punct(_) | TokenTree::Literal(_) => {}
        }
    }

    found.push(path);
    found.retain(|path| path.len() > 1);
    found
}

fn is_punct(token: &TokenTree, wanted: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == wanted)
}

fn ends_item(token: &TokenTree) -> bool {
    is_punct(token, ';') || matches!(token, TokenTree::Group(group) if group.delimiter() == Delimiter::Brace)
}
