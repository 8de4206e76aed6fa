//! A file beside the combinations of the command line.

use super::*;

const ENTRY: &str = "[[known]]\nissue = 'a'\ncell = 'kv'\nkind = 'lost'\nuntil = 2027-03-01\n";

fn read(text: &str, targets: &[&str]) -> Result<Campaign, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();

    let target = targets.iter().map(|name| (*name).to_owned()).collect();
    Campaign::read_beside(file.path(), Block { target, ..Block::default() })
        .map_err(|error| error.to_string())
}

#[test]
fn file_of_known_entries_applies_to_a_typed_target() {
    let Campaign { cells, known, name, .. } = read(ENTRY, &["kv.toml"]).unwrap();

    assert_eq!(Vec::from_iter(cells.iter().flat_map(|block| &block.target)), ["kv.toml"]);
    assert_eq!(known[0].kind, "lost");
    assert_eq!(name, None, "another name would start a new record of bugs");
}

#[test]
fn combinations_come_from_exactly_one_place() {
    assert!(read(ENTRY, &[]).unwrap_err().ends_with("add them, or name the system with --target"));
    assert!(read("[[cells]]", &["kv.toml"]).unwrap_err().contains("cannot be used with --target"));
}
