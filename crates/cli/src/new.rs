//! `shakedown new`: writes the description of a system and a client program, both to be completed by the user,
//! and a CI [`job`].

mod compose;
mod gitlab;
mod job;
mod schema;

use std::path::{Path, PathBuf};

use anyhow::Context;
use harness::exit::{self, usage};
use harness::{files, print};
use targets::shipped::{Shipped, write_file};
use targets::system::check_name;

use self::schema::Schema;

/// The description; `NAME` stands for the name of the system.
const DESCRIPTION: &str = include_str!("new/system.toml");
/// The same with a workload of commands; `TEST` stands for its line.
const WITH_COMMANDS: &str = include_str!("new/commands.toml");
const CLIENT: &str = include_str!("new/client.py");

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The name of your system: lower-case letters, digits and hyphens. The files are written to a folder of that name
    #[arg(required_unless_present_any = ["from", "target"])]
    name: Option<String>,
    /// Begin with a Compose file, or with a system that comes with shakedown. The description refers to a file such as
    /// `compose.yaml`; the files of a system such as `mongodb` are copied, to be changed
    #[arg(long, value_name = "SYSTEM")]
    from: Option<String>,
    /// Write a description without a client, whose workload is this line for `sh -c`, such as 'pytest -q'
    #[arg(long, value_name = "COMMAND", requires = "name", conflicts_with = "from")]
    test: Option<String>,
    #[command(flatten)]
    job: job::JobArgs,
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    let compose_file = args.from.as_deref().map(Path::new).filter(|path| images::compose::is_file_name(path));
    let (mut draft, target) = match (compose_file, args.name.as_ref().or(args.from.as_ref())) {
        (Some(file), _) => compose::draft(file, args.name.as_deref())?,
        (None, Some(name)) => (system(name, args)?, format!("{name}/{name}.toml")),
        (None, None) => {
            (Draft::default(), args.job.target.clone().expect("invariant: clap requires one of them"))
        }
    };
    args.job.add_to(&mut draft, &target)?;
    draft.write()?;

    if compose_file.is_some() {
        compose::check(&target)?;
    }
    draft.print_steps();
    Ok(exit::VALID)
}

#[derive(Default)]
struct Draft {
    files: Vec<(PathBuf, Vec<u8>)>,
    /// What the user still has to do.
    steps: Vec<String>,
}

impl Draft {
    fn add(&mut self, path: &str, text: impl Into<Vec<u8>>) {
        self.files.push((path.into(), text.into()));
    }

    /// Adds a TOML file that refers to its schema, and the schema beside it.
    fn add_with_schema(&mut self, path: &str, text: &str, schema: Schema) {
        self.add(path, schema.referred_to_by(text));

        // A schema that exists is kept, because other files may refer to it.
        let beside = Path::new(path).with_file_name(schema.name);
        if beside.symlink_metadata().is_err() {
            self.files.push((beside, schema.text.into()));
        }
    }

    /// Writes nothing if one of the files exists.
    fn write(&self) -> anyhow::Result<()> {
        if let Some((path, _)) = self.files.iter().find(|(path, _)| path.symlink_metadata().is_ok()) {
            return Err(usage(format!(
                "{} exists and is not overwritten; edit it, or move it away",
                path.display()
            )));
        }
        for (path, text) in &self.files {
            files::create_folder(path.parent().unwrap_or(Path::new(".")))?;
            write_file(path, text).with_context(|| format!("cannot write {}", path.display()))?;
        }

        let paths = self.files.iter().map(|(path, _)| path.display().to_string());
        print::line("Created", &Vec::from_iter(paths).join(", "));
        Ok(())
    }

    fn print_steps(&self) {
        let steps = (1..).zip(&self.steps).map(|(number, step)| format!("{number}. {step}"));
        print::line("Next", &Vec::from_iter(steps).join("\n"));
    }
}

fn system(name: &str, args: &Args) -> anyhow::Result<Draft> {
    check_name(name).map_err(usage)?;
    let description = format!("{name}/{name}.toml");
    let mut draft = Draft::default();

    if let Some(from) = &args.from {
        for (file, text) in copied(from, name)? {
            let path = format!("{name}/{file}");
            if path == description {
                draft.add_with_schema(&path, &String::from_utf8_lossy(&text), Schema::DESCRIPTION);
            } else {
                draft.add(&path, text);
            }
        }
    } else if let Some(line) = &args.test {
        draft.add_with_schema(&description, &with_commands(name, line), Schema::DESCRIPTION);
        draft.steps = vec![
            format!("{description}: change `command` and `port` so that they start a node of your system"),
            "let your test connect to the addresses in SHAKEDOWN_ADDRESSES".to_owned(),
            format!("shakedown try {description}: starts the cluster and runs the test once"),
        ];
    } else {
        draft.add_with_schema(&description, &DESCRIPTION.replace("NAME", name), Schema::DESCRIPTION);
        draft.add(&format!("{name}/client.py"), CLIENT);
        draft.steps = vec![
            format!("{description}: change `command` and `port` so that they start a node of your system"),
            format!(
                "{name}/client.py: change `read` and `write`, or use a client without code (see the end of {name}.toml)"
            ),
            format!("shakedown try {description}: starts the cluster and tests the client"),
        ];
    }
    draft.steps.push(format!("shakedown run {description}: tests your system under faults"));
    Ok(draft)
}

/// The description of a system that is tested by a line for the shell, as it would run in the current folder.
fn with_commands(name: &str, line: &str) -> String {
    // Most braces belong to the shell, as in `${HOME}`, and a description has to double those.
    let braces = regex_lite::Regex::new(r"(\$?)(\{[A-Za-z_][\w.-]*\})").expect("invariant: it is valid");
    let escaped = braces.replace_all(line, |found: &regex_lite::Captures<'_>| {
        let is_placeholder =
            ["{addresses}", "{ip}", "{host}", "{port}", "{seed}", "{state}"].contains(&&found[0]);
        if is_placeholder { found[0].to_owned() } else { format!("{}{{{}}}", &found[1], &found[2]) }
    });

    // A string of JSON is also one of TOML.
    let line = format!("cd .. && {escaped}");
    WITH_COMMANDS.replace("NAME", name).replace("TEST", &serde_json::Value::from(line).to_string())
}

/// The files of a system that comes with shakedown, under another name.
fn copied(from: &str, name: &str) -> anyhow::Result<Vec<(String, Vec<u8>)>> {
    let all = Shipped::all();
    let names: Vec<&str> = all.iter().map(|shipped| shipped.name).collect();
    let shipped = Shipped::find(from)
        .ok_or_else(|| usage(format!("--from: {}", harness::unknown_name("system", from, &names, None))))?;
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
    fn line_of_a_test_reaches_the_shell_unchanged() {
        let dir = tempfile::tempdir().unwrap();
        let line = r#"NAME="${HOME}" ./test 'a\b' {print} {addresses}"#;
        let text = with_commands("demo", line);
        let optional = |line: &'_ str| {
            line.strip_prefix("# ").filter(|line| line.contains(" = ")).unwrap_or(line).to_owned()
        };
        std::fs::write(dir.path().join("demo.toml"), Vec::from_iter(text.lines().map(optional)).join("\n"))
            .unwrap();

        let system = System::read(&dir.path().join("demo.toml"), None).unwrap();
        let step = ("suite", workloads::commands::Step::Run);
        let words = targets::Configuration::step_words(&system, step, &[], &[].into());
        assert_eq!(words, ["sh", "-c", &format!("cd .. && {line}")]);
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
