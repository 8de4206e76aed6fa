//! The house rule for the shell scripts that start and prepare servers: they fail when one of their commands does.
//!
//! A script that goes on can skip a step which is seldom needed, such as a repair, and a correct server then fails by chance.

use std::fs;
use std::path::Path;

use crate::files::entries;

const FOLDERS: [&str; 3] = ["targets", "examples", "crates/cli/src/reproduce"];

pub(super) fn check(root: &Path) -> anyhow::Result<Vec<String>> {
    let mut complaints = Vec::new();
    let mut pending = Vec::from(FOLDERS.map(|folder| root.join(folder)));

    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(entries(&path)?);
        } else if may_be_script(&path) && ignores_failures(&path, &fs::read(&path)?) {
            let shown = path.strip_prefix(root)?.display();
            complaints
                .push(format!("{shown}: the first command of a shell script must be `set -e` or `set -eu`"));
        }
    }
    Ok(complaints)
}

/// The folders of examples can also hold built images and stored runs, with links that lead nowhere.
fn may_be_script(path: &Path) -> bool {
    path.is_file() && path.extension().is_none_or(|extension| extension == "sh")
}

fn ignores_failures(path: &Path, content: &[u8]) -> bool {
    let Ok(text) = str::from_utf8(content) else { return false };
    let names_a_shell =
        text.lines().next().is_some_and(|line| line.starts_with("#!") && line.ends_with("sh"));
    let is_script = names_a_shell || path.extension().is_some();

    let first_command = text.lines().find(|line| !line.is_empty() && !line.starts_with('#'));
    is_script && first_command.is_some_and(|line| !line.starts_with("set -e"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shell_script_has_to_begin_with_set_e() {
        for (name, text, is_reported) in [
            ("node.sh", "#!/bin/bash\n# Starts it.\nset -u\nexec server", true),
            ("node.sh", "mkdir data\nset -e", true),
            ("transfer", "#!/usr/bin/env bash\nsleep 1", true),
            ("node.sh", "#!/bin/sh\n# Starts it.\n\nset -eu\nexec server", false),
            ("client", "#!/usr/bin/env python3\nmain()", false),
            ("LICENSE", "Permission is granted", false),
        ] {
            assert_eq!(ignores_failures(Path::new(name), text.as_bytes()), is_reported, "{text}");
        }
    }
}
