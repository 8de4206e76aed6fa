//! Publishes `history.jsonl`. A check compares keys and values, so these cannot be hidden. Errors and the output of test commands can.

use std::fs::File;
use std::io::{BufRead, BufWriter, Write};
use std::path::Path;

use flate2::Compression;
use flate2::write::GzEncoder;
use reports::published::change_json;
use serde_json::{Map, Value};

use crate::files;
use crate::perform::private_values::PrivateValues;
use crate::store::redact::records::tag_length;

/// The fields with numbers that shakedown has counted or measured.
const MEASURED: [&str; 5] = ["index", "intended", "process", "time", "wall_origin_ms"];

type Line = Map<String, Value>;

pub(super) fn is_file(path: &Path) -> bool {
    files::name(path).trim_end_matches(".gz") == "history.jsonl"
}

/// Calls `visit` with each line, and with the names of the fields that have free text.
fn each_line(path: &Path, mut visit: impl FnMut(&[u8], &[&str]) -> anyhow::Result<()>) -> anyhow::Result<()> {
    let mut lines = history::open_input(path)?.split(b'\n');
    let Some(header) = lines.next().transpose()? else { return Ok(()) };
    visit(&header, &[])?;

    let has_commands =
        serde_json::from_slice::<Value>(&header).is_ok_and(|header| header["claim"] == "commands");
    let free: &[&str] = if has_commands { &["error", "value"] } else { &["error"] };
    lines.try_for_each(|line| visit(&line?, free))
}

/// The private values that a copy would have to keep.
pub(super) fn compared_values(path: &Path, private: &PrivateValues) -> anyhow::Result<Vec<String>> {
    let mut found = std::collections::BTreeSet::new();
    each_line(path, |line, free| {
        if !private.occurs_in(line) {
            return Ok(());
        }

        // A killed run may end in the middle of a line.
        let Ok(fields) = serde_json::from_slice::<Line>(line) else {
            found.extend(private.parts_in(line));
            return Ok(());
        };
        for (name, value) in fields.iter().filter(|(name, _)| !MEASURED.contains(&name.as_str())) {
            let mut kept = value.clone();
            if free.contains(&name.as_str()) {
                change_json(&mut kept, &|_, text| text.clear());
            }
            found.extend(private.parts_in(kept.to_string().as_bytes()));
        }
        Ok(())
    })?;
    Ok(Vec::from_iter(found))
}

/// Copies a history without the private values in its free text.
pub(super) fn copy(from: &Path, to: &Path, private: &PrivateValues) -> anyhow::Result<()> {
    let mut file = BufWriter::new(File::create_new(to)?);
    if to.extension().is_some_and(|end| end == "gz") {
        let mut packed = BufWriter::new(GzEncoder::new(&mut file, Compression::fast()));
        write_hidden(from, &mut packed, private)?;
        packed.into_inner().map_err(std::io::IntoInnerError::into_error)?.finish()?;
    } else {
        write_hidden(from, &mut file, private)?;
    }
    Ok(file.flush()?)
}

fn write_hidden(from: &Path, output: &mut dyn Write, private: &PrivateValues) -> anyhow::Result<()> {
    each_line(from, |line, free| {
        let parsed = private.occurs_in(line).then(|| serde_json::from_slice::<Line>(line).ok());
        let original = parsed.flatten().unwrap_or_default();

        let mut fields = original.clone();
        for name in free {
            let Some(value) = fields.get_mut(*name) else { continue };
            change_json(value, &|_, text| {
                let tag_bytes = if *name == "error" { tag_length(text) } else { 0 };
                let mut rest = text.split_off(tag_bytes);
                private.hide(&mut rest);
                text.push_str(&rest);
            });
        }

        if fields == original {
            output.write_all(line)?;
        } else {
            serde_json::to_writer(&mut *output, &fields)?;
        }
        Ok(output.write_all(b"\n")?)
    })
}

/// Whether a field of an operation has what a server or a client has written. It is named as `/value`.
pub(super) fn is_response(field: &str) -> bool {
    field.starts_with("/value") || field.starts_with("/error")
}

/// These texts of one line.
pub(super) fn responses(line: &[u8]) -> Vec<String> {
    let fields: Line = serde_json::from_slice(line).unwrap_or_default();
    reports::published::texts(&[fields.get("value"), fields.get("error")])
}
