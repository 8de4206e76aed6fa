//! Why a script cannot start. The errors of the kernel and of shells do not name these causes.

use std::fs::File;
use std::io::Read;
use std::path::Path;

/// How much of a file Linux reads to find its interpreter.
const HEAD_BYTES: u64 = 256;
const BYTE_ORDER_MARKS: [&[u8]; 3] = [b"\xef\xbb\xbf", b"\xff\xfe", b"\xfe\xff"];
/// They take a carriage return for a part of a word. Most other interpreters do not.
const SHELLS: [&str; 6] = ["ash", "bash", "dash", "ksh", "sh", "zsh"];

/// What reads the first line of a script.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Starter {
    /// It ignores a carriage return at the end of that line.
    Harness,
    /// The kernel; and if that finds no interpreter, a shell runs the script itself.
    Shell,
    Kernel,
    /// Nothing: the script is the argument of a shell.
    Named,
}

pub(super) fn is_shell(program: &str) -> bool {
    program.rsplit('/').next().is_some_and(|name| SHELLS.contains(&name))
}

/// The cause and the fix. `exists` looks for a file where the script runs.
pub(super) fn obstacle(path: &Path, starter: Starter, exists: &dyn Fn(&Path) -> bool) -> Option<String> {
    let mut head = Vec::new();
    let file = path.is_file().then(|| File::open(path))?.ok()?;
    file.take(HEAD_BYTES).read_to_end(&mut head).ok()?;
    obstacle_in(&head, starter, exists)
}

fn obstacle_in(head: &[u8], starter: Starter, exists: &dyn Fn(&Path) -> bool) -> Option<String> {
    if BYTE_ORDER_MARKS.iter().any(|mark| head.starts_with(mark)) {
        return Some("its first line begins with a byte-order mark; save it as UTF-8 without one".to_owned());
    }
    if head.contains(&0) {
        return None;
    }

    let head = String::from_utf8_lossy(head);
    let line = head.split('\n').next().unwrap_or_default();
    let words = Vec::from_iter(line.strip_prefix("#!").unwrap_or_default().split_whitespace());
    if line.ends_with('\r') && (starter != Starter::Harness || words.iter().any(|word| is_shell(word))) {
        return Some("it has Windows line ends (CRLF); convert them, for example with `dos2unix`".to_owned());
    }

    match (words.first(), starter) {
        (_, Starter::Named) | (None, Starter::Shell) => None,
        (None, _) => {
            Some("its first line names no interpreter; begin it with a line such as `#!/bin/sh`".to_owned())
        }
        (Some(program), _) => (program.starts_with('/') && !exists(program.as_ref()))
            .then(|| format!("its first line names the interpreter {program}, which does not exist")),
    }
}

#[cfg(test)]
mod tests {
    use super::Starter::*;
    use super::*;

    #[test]
    fn only_a_script_that_cannot_work_has_an_obstacle() {
        for (head, starter, expected) in [
            ("#!/usr/bin/env bash\r\n", Harness, Some("line ends")),
            ("#!/usr/bin/python3\r\n", Harness, None),
            ("#!/usr/bin/python3\r\n", Kernel, Some("line ends")),
            ("set -e\r\n", Named, Some("line ends")),
            ("\u{feff}#!/bin/sh\n", Shell, Some("byte-order mark")),
            ("\n#!/bin/sh\n", Harness, Some("no interpreter")),
            ("true\n", Shell, None),
            ("#! /missing -e\n", Shell, Some("/missing, which")),
            ("#!/missing\n", Named, None),
            ("\x7fELF\0\r\n", Kernel, None),
        ] {
            let found = obstacle_in(head.as_bytes(), starter, &|path| path != "/missing");
            assert_eq!(found.is_some(), expected.is_some(), "{head:?}");
            assert!(found.unwrap_or_default().contains(expected.unwrap_or_default()), "{head:?}");
        }
    }
}
