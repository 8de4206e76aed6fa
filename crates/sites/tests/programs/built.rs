//! A program that a test has compiled.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use sites::{Kind, Sites};
use tempfile::TempDir;

pub(crate) struct Built {
    pub(crate) folder: TempDir,
    pub(crate) path: PathBuf,
}

impl Built {
    /// Compiles a file of `sources`, or returns `None` if the compiler is missing.
    pub(crate) fn new(command: &str, source: &str) -> Option<Built> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("server");

        let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/programs/sources");
        run(command, &["-o".as_ref(), &path, &sources.join(source)])?;
        Some(Built { folder, path })
    }

    pub(crate) fn bytes(&self) -> Vec<u8> {
        fs::read(&self.path).unwrap()
    }

    pub(crate) fn sites(&self) -> Sites {
        let bytes = self.bytes();
        let sites = Sites::find(&bytes).unwrap();

        assert_well_formed(&sites, &bytes);
        sites
    }

    /// Compares the sites with the instructions that another decoder finds.
    pub(crate) fn assert_sites_begin_instructions(&self) {
        let Some(listing) = run("objdump -d -F --no-show-raw-insn", &[&self.path]) else { return };
        let hex = |digits: &str| u64::from_str_radix(digits.trim(), 16).ok();

        // The heading of a function has its address and its offset, and an instruction only its address.
        let mut shift = 0;
        let mut starts = HashSet::new();
        for line in listing.lines() {
            if let Some((heading, offset)) = line.strip_suffix("):").and_then(|line| line.rsplit_once("0x")) {
                shift = hex(&heading[..16]).unwrap() - hex(offset).unwrap();
            } else if let Some(address) = line.split_once(":\t").and_then(|(address, _)| hex(address)) {
                starts.insert(address - shift);
            }
        }

        for site in self.sites().sites {
            assert!(starts.contains(&site.offset), "{site:?}");
        }
    }
}

/// What holds for the sites of any file.
pub(crate) fn assert_well_formed(sites: &Sites, program: &[u8]) {
    assert!(sites.sites.is_sorted_by(|one, next| one.offset < next.offset));

    for site in &sites.sites {
        assert_eq!(site.byte, program[site.offset as usize]);
        assert_ne!(site.byte, 0xcc);
        assert!((site.function as usize) < sites.functions.len());
    }
}

/// The kinds of the sites that have exactly this name. Compilers are free to choose their order, so they are sorted.
pub(crate) fn kinds(sites: &Sites, name: &str) -> Vec<Kind> {
    let named = sites.sites.iter().filter(|site| sites.name(site) == name);
    let mut kinds = Vec::from_iter(named.map(|site| site.kind));
    kinds.sort();
    kinds
}

pub(crate) fn names(sites: &Sites) -> Vec<&str> {
    internal::lists::distinct(sites.functions.iter().map(|function| function.name.as_str()))
}

fn run(command: &str, paths: &[&Path]) -> Option<String> {
    let mut words = command.split(' ');
    let program = words.next().unwrap();

    let output = Command::new(program).args(words).args(paths).output();
    if !internal::skip::is_available(output.is_ok(), &format!("{program} is not installed")) {
        return None;
    }

    let output = output.unwrap();
    assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}
