//! `docs/systems.md`.

use std::path::Path;

use super::{All, DEFAULT, Results, System, results, systems};

pub(super) const PATH: &str = "docs/systems.md";

const HEAD: &str = "\
# Systems that come with shakedown

```
shakedown run kafka                          # must be valid
shakedown run kafka --setting acks-1         # must show lost messages
shakedown list settings kafka
shakedown run redpanda --binary ./redpanda   # your own build
shakedown new --from kafka                   # a copy to change
```

Each is a [description](your-system.md) and a client program with the official driver. If the server or the driver is not
installed, a run prints the lines that install it. Beside these, [etcd and PostgreSQL](targets.md) are part of shakedown.

A *known-bad setting* gives up a guarantee on purpose. It shows that the test would notice, and what an application would
meet.
";

const FOOT: &str = "
`cargo xtask systems NAME` runs a system again and writes this page. A twin is another server that speaks the same protocol: it
tests the client and the description, and says nothing about the system itself.
";

/// The page.
pub(super) fn text(root: &Path) -> anyhow::Result<String> {
    let results = results(root)?;
    let sections: String = systems(root)?.iter().map(|system| section(system, &results)).collect();
    Ok(format!("{HEAD}{sections}{FOOT}"))
}

fn section(system: &System, all: &All) -> String {
    let results = all.get(&system.name);
    let versions = results.into_iter().flat_map(|settings| settings.values());
    let last = versions.max_by_key(|results| &results.date);
    let verified = match last {
        Some(results) => format!("Run{} on {}.", with_version(&results.version), results.date),
        None if system.install.is_none() => {
            "Not run yet: its server is in no package registry that this project uses.".to_owned()
        }
        None => "Not run yet.".to_owned(),
    };
    let row = |setting: &str| {
        let about = system.settings.get(setting).map_or("", |setting| setting.about.as_str());
        let expected = system.expected(setting);
        let found = results.and_then(|results| results.get(setting));
        let seen = found.map_or("-".to_owned(), |results| seen(expected, results));
        let name = if setting == DEFAULT { "default".to_owned() } else { format!("`{setting}`: {about}") };
        format!("| {name} | {expected} | {seen} |\n")
    };
    let rows: String = system.settings().map(row).collect();
    format!(
        "\n## {}\n\n{}. {verified}\n\n| setting | must be | seen |\n|---|---|---|\n{rows}",
        system.name, system.description
    )
}

/// ` with NAME 1.2`: what comes after the number is about the build. Mocks have no number.
fn with_version(version: &str) -> String {
    let words: Vec<&str> = version.split_whitespace().collect();
    let number = words.iter().position(|word| word.contains(|c: char| c.is_ascii_digit()));
    number.map_or_else(String::new, |at| format!(" with {}", words[..=at].join(" ")))
}

/// `3 of 3 runs`, and for a violation what was reported.
fn seen(expected: &str, results: &Results) -> String {
    let right = results.outcomes.values().filter(|outcome| *outcome == expected).count();
    let counted = format!("in {right} of {} runs", results.outcomes.len());
    if expected == "valid" {
        return counted;
    }
    format!("{counted}: {}", results.reason.replace('|', "\\|"))
}
