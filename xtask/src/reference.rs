//! `cargo xtask reference`: the manual's pages and the JSON Schemas for the keys of descriptions and campaigns.
//!
//! Their only source is the code that parses these files, with its doc comments. It is read with `syn`, because a
//! derived schema would make every build slower. What the reader does not understand is an error, and so is a key
//! without a comment.
//!
//! [`sources`] finds the items, [`reader`] and [`by_hand`] make the [`model`] of them, and [`page`] and [`schema`]
//! write it. [`comment`] says how to write the comment of a key. `validate.py` checks the repository's files against
//! the schemas, as a part of `cargo xtask lints`.

mod attributes;
mod by_hand;
mod comment;
mod model;
mod page;
mod placeholders;
mod reader;
mod schema;
mod sources;

use std::fs;
use std::path::Path;

use anyhow::Context;

use self::reader::Reader;
use self::sources::Sources;

const DESCRIPTION_SOURCES: [&str; 10] = [
    "targets/src/system",
    "targets/src/declared",
    "targets/src/declared.rs",
    "targets/src/template.rs",
    "targets/src/access/tls.rs",
    "targets/src/target/control.rs",
    "targets/src/target/crash_policy.rs",
    "targets/src/target/server.rs",
    "workloads/src/bytes/limits.rs",
    "workloads/src/own.rs",
];
const CAMPAIGN_SOURCES: [&str; 1] = ["crates/harness/src/campaign/blocks.rs"];

/// Rewrites the generated files.
pub(crate) fn write(root: &Path) -> anyhow::Result<()> {
    for (path, text) in files(root)? {
        fs::write(root.join(path), text).with_context(|| format!("cannot write {path}"))?;
        println!("reference: {path}");
    }
    Ok(())
}

/// The path and the text of each generated file.
fn files(root: &Path) -> anyhow::Result<[(&'static str, String); 4]> {
    let sources = Sources::read(root, &DESCRIPTION_SOURCES)?;
    let description = by_hand::description(&sources)?;
    let description_page = page::of_tables(
        "Keys and placeholders of a description",
        "targets/src/system and targets/src/declared",
        &description,
    ) + &placeholders::section(&sources)?;

    let sources = Sources::read(root, &CAMPAIGN_SOURCES)?;
    let mut reader = Reader::new(&sources);
    reader.named("Campaign", model::TOP)?;
    let campaign = reader.finish()?;
    let campaign_page = page::of_tables("Keys of a campaign", CAMPAIGN_SOURCES[0], &campaign);

    let description_schema =
        by_hand::with_function_names(schema::of("shakedown description", &description), &description);
    Ok([
        ("docs/reference/description.md", description_page),
        ("docs/reference/campaign.md", campaign_page),
        ("crates/cli/src/new/description.schema.json", schema::text(description_schema)),
        (
            "crates/cli/src/new/campaign.schema.json",
            schema::text(schema::of("shakedown campaign", &campaign)),
        ),
    ])
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;

    use crate::files::root;

    /// `cargo xtask reference` or `UPDATE_EXPECT=1` rewrites them.
    #[test]
    fn generated_files_are_up_to_date() {
        for (path, text) in super::files(root()).unwrap() {
            expect_file![root().join(path)].assert_eq(&text);
        }
    }
}
