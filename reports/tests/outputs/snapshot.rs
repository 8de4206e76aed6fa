//! Snapshots of outputs and of their parts. `UPDATE_EXPECT=1` rewrites them.

use std::path::Path;

/// Compares a text with `tests/rendered/NAME.txt`.
pub(crate) fn assert_stored(name: &str, text: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/rendered/{name}.txt"));
    expect_test::expect_file![file].assert_eq(text);
}

/// The lines that have one of these parts.
pub(crate) fn lines_with(text: &str, parts: &[&str]) -> String {
    let lines = text.lines().filter(|line| parts.iter().any(|part| line.contains(part)));
    lines.map(str::trim).collect::<Vec<_>>().join("\n")
}
