//! `cargo xtask package`: an archive for machines without Rust, with the program, completions, manual pages and licences.
//!
//! A program needs at least the glibc that it was linked with. So Zig links it, which has stubs of old versions for every
//! architecture. A static build with musl would have a slower allocator, and would ignore the name services of the machine.

use std::collections::BTreeSet;
use std::env::consts::ARCH;
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use serde_json::Value;

use crate::bounded::printed;
use crate::process::execute;
use crate::python::{LINKER, Tools};

/// The symbol versions of the C library begin with this.
const GLIBC: &str = "GLIBC_2.";
/// The minor version of the oldest one that Rust supports.
const OLDEST_GLIBC: u32 = 17;
/// What the files of a crate are called that state its licence.
const LICENCES: [&str; 4] = ["LICENSE", "LICENCE", "COPYING", "NOTICE"];

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Also pack the program for another architecture; needs `rustup target add ARCH-unknown-linux-gnu`
    #[arg(long, value_name = "ARCH", value_parser = ["x86_64", "aarch64"])]
    also: Option<String>,
}

pub(crate) fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    let tools = Tools::install(root, LINKER)?;
    let native = build(root, &tools, ARCH)?;
    pack(root, ARCH, &native, &native)?;

    let Some(other) = &options.also else { return Ok(()) };
    pack(root, other, &build(root, &tools, other)?, &native)
}

fn triple(architecture: &str) -> String {
    format!("{architecture}-unknown-linux-gnu")
}

fn build(root: &Path, tools: &Tools, architecture: &str) -> anyhow::Result<PathBuf> {
    let triple = triple(architecture);
    let mut cargo = tools.command("cargo-zigbuild");
    cargo.args(["zigbuild", "--release", "--locked", "--target-dir=target", "--package=shakedown"]);
    execute(cargo.arg(format!("--target={triple}.2.{OLDEST_GLIBC}")))?;

    let program = root.join(format!("target/{triple}/release/shakedown"));
    let needed = oldest_glibc(&fs::read(&program)?).context("the program names no version of glibc")?;
    ensure!(needed <= OLDEST_GLIBC, "{} needs glibc 2.{needed}", program.display());
    Ok(program)
}

/// Writes `target/package/shakedown-VERSION-ARCH-linux.tar.gz` and its checksum. `native` is the program for this machine.
fn pack(root: &Path, architecture: &str, program: &Path, native: &Path) -> anyhow::Result<()> {
    let work = root.join("target/package");
    let name = format!("shakedown-{}-{architecture}-linux", env!("CARGO_PKG_VERSION"));
    let folder = work.join(&name);
    crate::files::empty_folder(&folder)?;
    fs::copy(program, folder.join("shakedown"))?;

    fs::create_dir_all(folder.join("completions"))?;
    for shell in ["bash", "zsh", "fish"] {
        // The script calls the program by the name by which this one was called.
        let script = printed(Command::new(native).arg0("shakedown").args(["completions", shell]))?;
        fs::write(folder.join("completions").join(shell), script)?;
    }
    printed(Command::new(native).arg("manual-pages").arg(folder.join("man1")))?;

    fs::write(folder.join("README"), readme(architecture))?;
    printed(Command::new("cp").arg("-R").arg(root.join("docs")).arg(&folder))?;
    for licence in ["LICENSE-APACHE", "LICENSE-MIT"] {
        fs::copy(root.join(licence), folder.join(licence))?;
    }
    fs::write(folder.join("LICENSES-OF-DEPENDENCIES"), licences(architecture)?)?;

    let archive = format!("{name}.tar.gz");
    let options = ["--sort=name", "--owner=0", "--group=0", "--numeric-owner", "-czf"];
    printed(Command::new("tar").args(options).args([&archive, &name]).current_dir(&work))?;

    let checksum = printed(Command::new("sha256sum").arg(&archive).current_dir(&work))?;
    fs::write(work.join(format!("{archive}.sha256")), format!("{}\n", checksum.trim()))?;
    println!("written: {}", work.join(archive).display());
    Ok(())
}

fn readme(architecture: &str) -> String {
    format!(
        "shakedown {} for Linux 5.11 or later on {architecture}, with glibc 2.{OLDEST_GLIBC} or later\n\n\
         ./shakedown run                        test the included Raft server: 5 nodes, 30 s of faults\n\
         ./shakedown new mykv                   begin the description of your own system\n\
         less docs/tutorial.md                  find and fix a first bug\n\
         less docs/README.md                    the manual; links out of docs/ refer to the source\n\
         man -l man1/shakedown.1                the manual page\n\
         source <(./shakedown completions bash) completion; also for zsh and fish\n",
        env!("CARGO_PKG_VERSION")
    )
}

/// The minor version of the oldest C library that a program runs with: the newest that its symbols need.
fn oldest_glibc(program: &[u8]) -> Option<u32> {
    let minor = |rest: &str| rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok();
    String::from_utf8_lossy(program).split(GLIBC).skip(1).filter_map(minor).max()
}

/// The licences of all crates that are part of the program, with their texts. Equal texts are printed once.
fn licences(architecture: &str) -> anyhow::Result<String> {
    let tree = ["tree", "--package", "shakedown", "--edges", "normal", "--prefix", "none", "--format", "{p}"];
    let tree = printed(crate::cargo::command().args(tree).args(["--target", &triple(architecture)]))?;
    // `serde v1.0.0`, and the path of crates that are no dependencies of others but parts of this workspace.
    let linked: BTreeSet<String> = tree
        .lines()
        .filter(|line| !line.contains('/'))
        .filter_map(|line| line.split_once(" v"))
        .map(|(name, version)| format!("{name} {}", version.split(' ').next().unwrap_or(version)))
        .collect();
    let metadata = printed(crate::cargo::command().args(["metadata", "--format-version", "1", "--locked"]))?;
    let metadata: Value = serde_json::from_str(&metadata)?;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let (mut list, mut texts) = (String::new(), BTreeSet::new());
    for package in metadata["packages"].as_array().context("no packages")? {
        let name = format!("{} {}", text(&package["name"]), text(&package["version"]));
        if linked.contains(&name) {
            list += &format!("{name}: {}\n", text(&package["license"]));
            texts.extend(licence_texts(Path::new(&text(&package["manifest_path"])))?);
        }
    }
    ensure!(list.lines().count() == linked.len(), "{} crates, but not all have a licence", linked.len());
    let line = "-".repeat(80);
    Ok(texts.into_iter().fold(list, |all, text| format!("{all}\n{line}\n\n{}\n", text.trim())))
}

/// The files that state the licence of the crate with this manifest.
fn licence_texts(manifest: &Path) -> anyhow::Result<Vec<String>> {
    let files = crate::files::entries(manifest.parent().context("a manifest without a folder")?)?;
    let is_licence = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_uppercase();
        path.is_file() && LICENCES.iter().any(|licence| name.starts_with(licence))
    };
    files.iter().filter(|path| is_licence(path)).map(|path| crate::files::read(path)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_symbol_decides_which_library_is_needed() {
        let program = b"\0GLIBC_2.2.5\0GLIBC_2.34\0GLIBC_PRIVATE\0GLIBC_2.17\0";
        assert_eq!(oldest_glibc(program), Some(34));
        assert_eq!(oldest_glibc(b"GLIBC_2."), None);
    }

    #[test]
    fn every_dependency_has_its_licence() {
        let licences = licences(ARCH).unwrap();
        let serde = licences.lines().find(|line| line.starts_with("serde 1.")).unwrap();
        assert!(serde.ends_with(": MIT OR Apache-2.0"));
        assert!(licences.contains("Permission is hereby granted") && !licences.contains("harness"));
    }
}
