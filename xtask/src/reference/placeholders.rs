//! The section about placeholders, from the lists that the program checks descriptions against.

use anyhow::Context;
use syn::{ItemConst, Type};

use super::comment::Comment;
use super::page::{row, wrapped};
use super::sources::{Sources, constants};

pub(super) fn section(sources: &Sources) -> anyhow::Result<String> {
    let file = sources.file("system/placeholders.rs")?;
    let mut text = format!("\n## Placeholders\n\n{}\n", wrapped(&Comment::of(&file.attrs)?.about()));

    // The array of all lists has no names of its own.
    for list in constants(&file.items).filter(|constant| matches!(*constant.ty, Type::Reference(_))) {
        text += &of_list(sources, list).with_context(|| format!("in `{}`", list.ident))?;
    }
    Ok(text)
}

fn of_list(sources: &Sources, list: &ItemConst) -> anyhow::Result<String> {
    let comment = Comment::of(&list.attrs)?;
    let names = sources.strings(&list.expr)?;
    comment.check_names(&Vec::from_iter(names.iter().map(|name| format!("{{{name}}}"))))?;

    let (heading, paragraphs) = comment.paragraphs.split_first().context("the comment needs a heading")?;
    let mut text = format!("\n### {}\n\n", heading.trim_end_matches('.'));
    for paragraph in paragraphs {
        text += &format!("{}\n\n", wrapped(paragraph));
    }

    text += "| placeholder | value |\n|---|---|\n";
    for (names, meaning) in &comment.items {
        text += &row(&[&format!("`{}`", names.join("`, `")), meaning]);
    }
    Ok(text)
}
