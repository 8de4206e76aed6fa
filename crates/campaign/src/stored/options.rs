//! The options and versions of stored runs and builds.

use crate::PlannedRun;
use judge::build::Build;

pub(super) fn convert_run(run: &mut PlannedRun) {
    run.arguments = respelled(run.arguments.iter().map(String::as_str));
    if let Some(step) = &mut run.step {
        step.options = respelled(step.options.iter().map(String::as_str));
    }
}

/// `run` is the converted run that has tested it. Its words show where a value with blanks ends.
pub(super) fn convert_build(build: &mut Build, run: Option<&PlannedRun>) {
    build.version_end = version_end(&build.version);
    build.options = match run {
        Some(run) => Vec::from_iter(run.stored_options()).join(" "),
        None => respelled(build.options.split(' ')).join(" "),
    };
}

/// A command for a shell. Its option for the faults comes before any text of the user.
pub(super) fn command(stored: &str) -> String {
    let at = stored.find(" --faults ").unwrap_or(stored.len());
    let (options, rest) = stored.split_at(at);
    options.replacen(" --nemesis ", " --faults ", 1) + rest
}

/// Some releases stored only the end of the first line that a build prints: `tls]` of `kv 2.2.0 [features: tls]`. That line could
/// also be a banner or have colours, and then it says nothing about the version.
pub(super) fn version_end(version: &str) -> Option<String> {
    let is_telling = version.contains(|c: char| c.is_ascii_digit()) && !version.contains('\x1b');
    (!version.is_empty()).then(|| if is_telling { format!(" {version}") } else { String::new() })
}

/// The first releases stored options as they were typed. An argument of the nodes stays as it is, whatever it looks like.
fn respelled<'a>(mut words: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut all = Vec::new();
    while let Some(word) = words.next() {
        all.push(match (word, word.strip_prefix("--nemesis=")) {
            ("--node-arg", _) => format!("--node-arg={}", words.next().unwrap_or_default()),
            ("--nemesis", _) => format!("--faults={}", words.next().unwrap_or_default()),
            (_, Some(faults)) => format!("--faults={faults}"),
            ("-v", _) => "--verbose".to_owned(),
            _ => judge::run::stored::read_option(word),
        });
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use judge::build::Change;

    fn build(version: &str, options: &str) -> Build {
        Build { commit: "a".into(), version: version.into(), options: options.into(), ..Build::default() }
    }

    fn change(mut stored: Build, today: &Build) -> Change {
        convert_build(&mut stored, None);
        stored.change(today)
    }

    #[test]
    fn deleted_spellings_are_the_same_options() {
        let today = build("", "--faults=kill --node-arg=-v --verbose");
        for stored in ["-v --nemesis=kill --node-arg=-v", "--node-arg -v -v --nemesis kill"] {
            assert_eq!(change(build("", stored), &today), Change::Nothing, "{stored}");
        }
    }

    #[test]
    fn argument_of_the_nodes_keeps_its_spelling() {
        let stored = ["--node-arg", "--nemesis=a", "--node-arg=--nemesis=b"];
        assert_eq!(respelled(stored.into_iter()), ["--node-arg=--nemesis=a", "--node-arg=--nemesis=b"]);

        let today = "shakedown run kv --faults kill --test 'jepsen --nemesis kill'";
        assert_eq!(command(today), today);
        assert_eq!(command(&today.replace("--faults", "--nemesis")), today);
    }

    #[test]
    fn part_of_a_version_is_no_other_build() {
        for (stored, today, expected) in [
            ("1a2b)", "kv 7 (commit: 1a2b)", Change::Nothing),
            ("tls]", "kv 2.2.0 [features: tls]", Change::Nothing),
            ("TiKV", "7.5.0", Change::Nothing),
            ("\x1b[1m7.5.0", "7.5.0", Change::Nothing),
            ("7.5.0", "17.5.0", Change::Build),
        ] {
            assert_eq!(change(build(stored, ""), &build(today, "")), expected, "{stored}");
        }
    }
}
