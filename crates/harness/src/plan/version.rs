//! The version that a build reports.

use std::path::Path;
use std::time::Duration;

use history::RunInfo;
use targets::Target;

use crate::logs;

const VERSION_LIMIT: Duration = Duration::from_secs(5);

/// What the target prints about its version: nothing if it fails, and `None` if it does not end in time.
pub(crate) async fn printed(target: &dyn Target, executable: &Path) -> Option<String> {
    let Some(command) = target.version_command(executable) else {
        return Some(format!("shakedown {}", env!("CARGO_PKG_VERSION")));
    };
    output(&command).await
}

/// The same for a command line.
pub(crate) async fn output(command: &[String]) -> Option<String> {
    let Some((program, arguments)) = command.split_first() else {
        return Some(RunInfo::UNKNOWN_VERSION.to_owned());
    };
    let mut program = tokio::process::Command::new(program);
    program.args(arguments);
    // The executable may be another program, which never answers.
    let output = tokio::time::timeout(VERSION_LIMIT, targets::output::of(&mut program)).await.ok()?.ok()?;
    // Java prints its version as an error.
    let printed = if output.status.success() { [output.stdout, output.stderr].concat() } else { Vec::new() };
    Some(String::from_utf8_lossy(&printed).into_owned())
}

/// The same for a caller without a runtime.
pub(super) fn output_blocking(command: &[String]) -> Option<String> {
    tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?.block_on(output(command))
}

/// The line with the version, without a label before it: `3.4.23` of `etcd Version: 3.4.23`.
///
/// A banner or a warning may come first, so this is the first line that names a version or has a number such as `3.4`, or else the first
/// with a digit.
pub(crate) fn shown(printed: &str) -> String {
    let printed = logs::plain(printed.as_bytes());
    let lines = printed.lines().map(str::trim).filter(|line| !line.is_empty());

    let own = lines.clone().filter(|line| !is_remark(line));
    let names_version = |line: &str| line.to_lowercase().contains("version") && has_digit(line);
    let line = own.clone().find(|line| has_dotted_number(line) || names_version(line));
    let line = line.or_else(|| own.clone().find(|line| has_digit(line))).or_else(|| lines.clone().next());
    let Some(line) = line else { return RunInfo::UNKNOWN_VERSION.to_owned() };

    match line.split_once(": ") {
        Some((label, rest)) if !has_digit(label) && !label.contains(['(', '[', '{']) => {
            rest.trim().to_owned()
        }
        _ => line.to_owned(),
    }
}

/// Whether a runtime has printed the line, before the program has started.
fn is_remark(line: &str) -> bool {
    line.to_lowercase().contains("warning") || line.contains("Picked up ")
}

fn has_digit(text: &str) -> bool {
    text.contains(|c: char| c.is_ascii_digit())
}

fn has_dotted_number(text: &str) -> bool {
    text.as_bytes().windows(3).any(|bytes| matches!(bytes, [b'0'..=b'9', b'.', b'0'..=b'9']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_with_a_version_stays_whole() {
        for line in [
            "stuck 2.2.0 [features: tls, metrics]",
            "kv 7 (commit: 1a2b3c)",
            "Redis server v=7.0.15 sha=00000000:0 malloc=jemalloc-5.3.0 bits=64 build=ae4d7c971a948f0",
            "postgres (PostgreSQL) 15.18 (Debian 15.18-0+deb12u1)",
            "OpenSSL 3.0.19 27 Jan 2026 (Library: OpenSSL 3.0.19 27 Jan 2026)",
            "GNU bash, version 5.2.15(1)-release (x86_64-pc-linux-gnu)",
            "go version go1.26.8 linux/amd64",
            "jq-1.6",
            r#"{"name": "kv", "version": "1.2.3", "commit": "abc"}"#,
            "development build",
        ] {
            assert_eq!(shown(&format!("{line}\nCopyright by its authors\n")), line);
        }
    }

    #[test]
    fn version_is_found_among_other_lines() {
        for (printed, expected) in [
            ("etcd Version: 3.4.23\nGit SHA: Not provided\nGo Version: go1.19.8\n", "3.4.23"),
            ("nats-server: v2.10.4\n", "v2.10.4"),
            ("Version: 1.2.3, commit: abc\n", "1.2.3, commit: abc"),
            ("Build Tag:        v23.1.11\nBuild Time:       2023/09/27 01:53:43\n", "v23.1.11"),
            ("\nThis is perl 5, version 36 (v5.36.0)\n", "This is perl 5, version 36 (v5.36.0)"),
            ("\x1b[1mApache Maven 3.8.7\x1b[m\nMaven home: /usr/share/maven\n", "Apache Maven 3.8.7"),
            ("TiKV \nRelease Version:   7.5.0\nEdition:           Community\n", "7.5.0"),
            (
                "Picked up JAVA_TOOL_OPTIONS: -Dx=1.5\nopenjdk version \"17.0.15\"\n",
                "openjdk version \"17.0.15\"",
            ),
            ("OpenJDK 64-Bit Server VM warning: removed in 14.0\n4.1.3\n", "4.1.3"),
            ("minio version RELEASE.2025-01-20\nRuntime: go1.23.5\n", "minio version RELEASE.2025-01-20"),
            ("kv\nbuild 252\n", "build 252"),
            (" \n", RunInfo::UNKNOWN_VERSION),
        ] {
            assert_eq!(shown(printed), expected);
        }
    }
}
