//! `shakedown new`: writes the description of a system and a client program, both to be completed by the user.

use std::path::{Path, PathBuf};

use anyhow::Context;
use targets::shipped::{Shipped, write_file};
use targets::system::check_name;

use crate::exit::{self, usage};
use crate::{files, print, spelling};

/// The description; `NAME` stands for the name of the system.
const DESCRIPTION: &str = include_str!("new/system.toml");
const CLIENT: &str = include_str!("new/client.py");

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The name of your system: lower-case letters, digits and hyphens. The files are written to a folder of that name
    #[arg(required_unless_present = "from")]
    name: Option<String>,
    /// Copy the files of a system that comes with shakedown, such as `mongodb`, to change them
    #[arg(long, value_name = "SYSTEM")]
    from: Option<String>,
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    let name = args.name.as_ref().or(args.from.as_ref()).expect("invariant: clap requires one of them");
    check_name(name).map_err(usage)?;
    let folder = Path::new(name);
    let files = match &args.from {
        Some(from) => copied(from, name)?,
        None => vec![
            (format!("{name}.toml"), DESCRIPTION.replace("NAME", name).into_bytes()),
            ("client.py".to_owned(), CLIENT.into()),
        ],
    };
    let paths: Vec<PathBuf> = files.iter().map(|(file, _)| folder.join(file)).collect();
    if let Some(path) = paths.iter().find(|path| path.symlink_metadata().is_ok()) {
        return Err(usage(format!("{} exists and is not overwritten; choose another name", path.display())));
    }
    files::create_folder(folder)?;
    for (path, (_, text)) in paths.iter().zip(&files) {
        write_file(path, text).with_context(|| format!("cannot write {}", path.display()))?;
    }
    if args.from.is_some() {
        print::line("Created", &format!("the files in {name}/"));
        println!("{:>12} shakedown run {name}/{name}.toml", "Next");
        return Ok(exit::VALID);
    }
    let next = format!(
        "1. {name}/{name}.toml: change `command` and `port` so that they start a node of your system\n2. {name}/client.py: change \
         `read` and `write`, or use a client without code (see the end of {name}.toml)\n3. shakedown try {name}/{name}.toml: starts \
         the cluster and tests the client\n4. shakedown run {name}/{name}.toml: tests your system under faults"
    );
    print::line("Created", &format!("{name}/{name}.toml and {name}/client.py"));
    print::line("Next", &next);
    Ok(exit::VALID)
}

/// The files of a system that comes with shakedown, under another name.
fn copied(from: &str, name: &str) -> anyhow::Result<Vec<(String, Vec<u8>)>> {
    let all = Shipped::all();
    let names: Vec<&str> = all.iter().map(|shipped| shipped.name).collect();
    let shipped = Shipped::find(from)
        .ok_or_else(|| usage(format!("--from: {}", spelling::unknown("system", from, &names, None))))?;
    let description = format!("{from}.toml");
    let file = |(file, content): &(&str, &[u8])| {
        if *file != description {
            return ((*file).to_owned(), content.to_vec());
        }
        let is_name =
            |line: &str| line.strip_prefix("name").is_some_and(|rest| rest.trim_start().starts_with('='));
        let text = String::from_utf8_lossy(content);
        let renamed = text.lines().map(|line| match is_name(line) {
            true => format!("name = \"{name}\"\n"),
            false => format!("{line}\n"),
        });
        (format!("{name}.toml"), renamed.collect::<String>().into_bytes())
    };
    Ok(shipped.files.iter().map(file).collect())
}

#[cfg(test)]
mod tests {
    use targets::system::System;

    use super::*;

    /// Reads the description with all its optional lines, except for those that begin with one of `without`.
    fn read(dir: &Path, without: &[&str]) -> Result<System, String> {
        let is_line = |line: &&str| !without.iter().any(|start| line.starts_with(start));
        // Explanations have no `=` and do not begin with a bracket.
        let line = |line: &str| match line.strip_prefix("# ") {
            Some(optional) if optional.starts_with('[') || optional.contains(" = ") => optional.to_owned(),
            _ => line.to_owned(),
        };
        let text = DESCRIPTION.replace("NAME", "demo");
        let lines: Vec<String> = text.lines().map(line).collect();
        let lines: Vec<&str> = lines.iter().map(String::as_str).filter(is_line).collect();
        std::fs::write(dir.join("demo.toml"), lines.join("\n")).unwrap();
        System::read(&dir.join("demo.toml"), None)
    }

    #[test]
    fn optional_lines_of_the_description_are_valid() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("node.yaml.template"), "id: {index}").unwrap();
        let (http, redis) =
            (["read = {", "write = {", "[client.http]"], ["read = \"", "write = \"", "[client.redis]"]);
        for other in [http, redis] {
            let without = [other.as_slice(), &["client = "]].concat();
            let system = read(dir.path(), &without).unwrap();
            assert_eq!(targets::Target::offers(&system), [workloads::Feature::Registers]);
        }
    }
}
