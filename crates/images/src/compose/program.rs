//! Asks Docker Compose to resolve a file. That needs no engine, and pulls nothing.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::sync::Mutex;

use internal::lists::distinct;

/// The ways in which Compose is installed.
const PROGRAMS: [&[&str]; 2] = [&["docker", "compose"], &["docker-compose"]];
/// How Compose begins a warning.
const WARNING_PREFIXES: [&str; 2] = ["time=", "WARN"];

/// A process reads its description several times, and has to find the same services each time.
static RESOLVED: Mutex<BTreeMap<Vec<PathBuf>, Resolved>> = Mutex::new(BTreeMap::new());

#[derive(Clone)]
pub(super) struct Resolved {
    pub(super) json: String,
    pub(super) unset_variables: Vec<String>,
}

pub(super) fn resolve(files: &[PathBuf]) -> Result<Resolved, String> {
    let mut known = RESOLVED.lock().expect("invariant: no holder of the lock panics");
    if !known.contains_key(files) {
        known.insert(files.to_vec(), ask(files)?);
    }
    Ok(known[files].clone())
}

fn ask(files: &[PathBuf]) -> Result<Resolved, String> {
    for program in PROGRAMS {
        let mut config = command(program);
        for file in files {
            config.arg("--file").arg(file);
        }
        config.args(["config", "--format", "json"]);
        let Ok(Output { status, stdout, stderr }) = config.output() else { continue };

        let messages = String::from_utf8_lossy(&stderr);
        if status.success() {
            let json = String::from_utf8_lossy(&stdout).into_owned();
            return Ok(Resolved { json, unset_variables: unset_variables(&messages) });
        }

        // Docker's client also fails if it lacks the plugin.
        if command(program).arg("version").output().is_ok_and(|output| output.status.success()) {
            return Err(format!(
                "`{} config --format json` failed with this file; run it for the whole message, with version 2 \
                 or later. It begins: {}",
                program.join(" "),
                first_error(&messages)
            ));
        }
    }

    Err("neither `docker compose` nor `docker-compose` is installed. Install Docker Compose, which needs no \
         engine for this; or run `docker compose config --format json > compose.json` on another machine, and \
         name that file"
        .to_owned())
}

fn command(program: &[&str]) -> Command {
    let mut command = Command::new(program[0]);
    command.args(&program[1..]).stdin(Stdio::null());
    command
}

/// The first line of an error. Compose quotes a variable that it cannot parse, so such a line ends before that.
fn first_error(messages: &str) -> &str {
    let is_error = |line: &&str| !WARNING_PREFIXES.iter().any(|prefix| line.starts_with(prefix));
    let line = messages.lines().find(is_error).unwrap_or_default();

    let may_have_value = ["env", "failed to read", "interpolat"].iter().any(|word| line.contains(word));
    let end = line.find(['"', '\'', '`']).filter(|_| may_have_value);
    line[..end.unwrap_or(line.len())].trim_end()
}

/// The names in warnings such as `The \"TAG\" variable is not set`.
fn unset_variables(messages: &str) -> Vec<String> {
    let name = |line: &str| {
        let (before, _) = line.split_once(" variable is not set")?;
        Some(before.rsplit(' ').next()?.trim_matches(['\\', '"']).to_owned())
    };
    distinct(messages.lines().filter_map(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    const WARNING: &str = r#"time="2026-01-01T00:00:00Z" level=warning msg="The \"TAG\" variable is not set. Defaulting to a blank string.""#;

    #[test]
    fn error_has_no_value_of_a_variable() {
        for (message, expected) in [
            (
                "failed to read /a/b: line 2: unterminated quoted value \"hunter2",
                "failed to read /a/b: line 2: unterminated quoted value",
            ),
            (
                "invalid interpolation format for services.a.environment.X.\nhunter2${",
                "invalid interpolation format for services.a.environment.X.",
            ),
            (
                "service \"a\" depends on undefined service \"b\"",
                "service \"a\" depends on undefined service \"b\"",
            ),
        ] {
            assert_eq!(first_error(&format!("{WARNING}\n{message}")), expected);
        }
    }

    #[test]
    fn warnings_name_the_unset_variables() {
        assert_eq!(unset_variables(&format!("{WARNING}\n{WARNING}\nother")), ["TAG"]);
    }
}
