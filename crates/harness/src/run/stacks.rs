//! Tells whether nodes have printed their stacks at a signal. A JVM with `-Xrs` does not, nor a Go program that handles it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use history::NodeId;
use regex_lite::Regex;

/// How much of a log is read after the signal.
const READ_BYTES: u64 = 256 << 10;
/// A line of a dump of Go, a JVM or Python, or a numbered or named frame as most other programs print it.
const STACK_LINE: &str = concat!(
    r"(?m)goroutine \d+ .*\[|Full thread dump|most recent call (first|last)",
    r"|^\s*#\d+ +\S|^\s+at \S+.*[:(]|\[0x[0-9a-f]+\]\s*$",
);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Printed {
    Stacks,
    OtherLines,
    Nothing,
}

/// The lengths of a node's logs before its signal, in bytes.
pub(super) struct LogEnds(BTreeMap<PathBuf, u64>);

impl LogEnds {
    pub(super) fn of(logs: Vec<PathBuf>) -> Self {
        let with_length = |log: PathBuf| Some((log.clone(), log.metadata().ok()?.len()));
        Self(logs.into_iter().filter_map(with_length).collect())
    }

    fn printed(&self, logs: &[PathBuf], stack_line: &Regex) -> Printed {
        let of_log =
            |log: &PathBuf| match after(log, self.0.get(log).copied().unwrap_or(0)).unwrap_or_default() {
                text if stack_line.is_match(&text) => Printed::Stacks,
                text if text.trim().is_empty() => Printed::Nothing,
                _ => Printed::OtherLines,
            };
        logs.iter().map(of_log).min().unwrap_or(Printed::Nothing)
    }
}

fn after(log: &Path, offset: u64) -> std::io::Result<String> {
    let mut file = File::open(log)?;
    file.seek(SeekFrom::Start(offset))?;

    let mut bytes = Vec::new();
    file.take(READ_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Sentences on what the nodes have printed since their signal.
pub(super) fn remarks(asked: &[(NodeId, LogEnds)], logs: impl Fn(&NodeId) -> Vec<PathBuf>) -> Vec<String> {
    let stack_line = Regex::new(STACK_LINE).expect("invariant: it is valid");

    let mut nodes: BTreeMap<Printed, Vec<&str>> = BTreeMap::new();
    for (node, ends) in asked {
        nodes.entry(ends.printed(&logs(node), &stack_line)).or_default().push(&node.0);
    }

    let sentence = |(printed, names): (Printed, Vec<&str>)| {
        let names = names.join(", ");
        match printed {
            Printed::Stacks => format!("The logs of {names} end with their stacks."),
            Printed::OtherLines => {
                format!(
                    "The logs of {names} go on after the signal for stacks, but with no stack in a known format."
                )
            }
            Printed::Nothing => {
                format!(
                    "The signal for stacks made {names} log nothing; `stack_signal` in a description names another."
                )
            }
        }
    };
    nodes.into_iter().map(sentence).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_stack_after_the_signal_counts() {
        let dir = tempfile::tempdir().unwrap();
        let logs = vec![dir.path().join("stderr.log")];
        let before = "java.lang.IllegalStateException\n\tat Hang.main(Hang.java:5)\n";

        for (added, expected) in [
            ("", Printed::Nothing),
            ("got SIGQUIT, shutting down at 12:00\n", Printed::OtherLines),
            ("SIGQUIT: quit\n\ngoroutine 1 gp=0xc000002380 m=nil [select]:\n", Printed::Stacks),
            ("Full thread dump OpenJDK 64-Bit Server VM\n", Printed::Stacks),
            ("Thread 0x00007f (most recent call first):\n", Printed::Stacks),
        ] {
            std::fs::write(&logs[0], before).unwrap();
            let ends = LogEnds::of(logs.clone());
            std::fs::write(&logs[0], format!("{before}{added}")).unwrap();

            assert_eq!(ends.printed(&logs, &Regex::new(STACK_LINE).unwrap()), expected, "{added}");
        }
    }
}
