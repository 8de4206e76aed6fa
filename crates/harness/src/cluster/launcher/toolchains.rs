//! The variables by which `cargo run` and `go run` find the toolchains and caches of the user, although a node has another `HOME`.
//!
//! Each value is a path that exists. Other settings of the user's shell are not passed on.

use std::env;
use std::path::{Path, PathBuf};

/// A variable, and where its tool looks without it.
struct Location {
    name: &'static str,
    default: Option<(Base, &'static str)>,
}

/// A folder of the user.
#[derive(Clone, Copy)]
enum Base {
    Home,
    Cache,
    Config,
}

/// The file that `go env -w` writes.
const GO_SETTINGS: Location = Location { name: "GOENV", default: Some((Base::Config, "go/env")) };
/// From the Cargo Book, the rustup book and `go help environment`.
const LOCATIONS: [Location; 8] = [
    Location { name: "CARGO_HOME", default: Some((Base::Home, ".cargo")) },
    Location { name: "CARGO_TARGET_DIR", default: None },
    Location { name: "RUSTUP_HOME", default: Some((Base::Home, ".rustup")) },
    Location { name: "GOCACHE", default: Some((Base::Cache, "go-build")) },
    GO_SETTINGS,
    Location { name: "GOMODCACHE", default: None },
    Location { name: "GOPATH", default: Some((Base::Home, "go")) },
    Location { name: "GOROOT", default: None },
];

/// Reads a variable of an environment. An empty one counts as not set, as it does for these tools.
type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The variables for the user of this process.
pub(super) fn of_user() -> Vec<(String, String)> {
    variables(&|name| env::var(name).ok().filter(|value| !value.is_empty()))
}

/// A word for `env` in a shell script that gives the reader's location in place of this one; `None` for any other variable.
pub(crate) fn of_reader(variable: &(String, String)) -> Option<String> {
    let Location { name, default } = LOCATIONS.iter().find(|location| location.name == variable.0)?;
    of_user().contains(variable).then(|| match default {
        Some((base, rest)) => format!(r#"{name}="${{{name}:-{}/{rest}}}""#, base.in_shell()),
        None => format!(r#"${{{name}:+"{name}=${name}"}}"#),
    })
}

fn variables(given: Lookup<'_>) -> Vec<(String, String)> {
    let go_settings = GO_SETTINGS.value(given).and_then(|file| std::fs::read_to_string(file).ok());

    // A variable would override that file.
    let is_left_to_go = |name: &str| {
        let mut settings = go_settings.iter().flat_map(|text| text.lines());
        given(name).is_none() && settings.any(|line| line.split('=').next() == Some(name))
    };

    let needed = LOCATIONS.iter().filter(|location| !is_left_to_go(location.name));
    needed.filter_map(|location| Some((location.name.to_owned(), location.value(given)?))).collect()
}

impl Location {
    fn value(&self, given: Lookup<'_>) -> Option<String> {
        let usual = || self.default.and_then(|(base, rest)| Some(base.path(given)?.join(rest)));
        let path = given(self.name).map(PathBuf::from).or_else(usual)?;

        // A node has another working directory, and `GOPATH` can be a list.
        let path = std::path::absolute(path).ok()?;
        env::split_paths(&path).any(|part| part.exists()).then(|| path.display().to_string())
    }
}

impl Base {
    /// The variable that names it, and else its place in the home directory.
    fn parts(self) -> Option<(&'static str, &'static str)> {
        match self {
            Self::Home => None,
            Self::Cache => Some(("XDG_CACHE_HOME", ".cache")),
            Self::Config => Some(("XDG_CONFIG_HOME", ".config")),
        }
    }

    fn path(self, given: Lookup<'_>) -> Option<PathBuf> {
        let Some((variable, folder)) = self.parts() else { return given("HOME").map(PathBuf::from) };
        given(variable).map(PathBuf::from).or_else(|| Some(Path::new(&given("HOME")?).join(folder)))
    }

    fn in_shell(self) -> String {
        const HOME: &str = "${HOME:-}";
        self.parts()
            .map_or_else(|| HOME.to_owned(), |(variable, folder)| format!("${{{variable}:-{HOME}/{folder}}}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files;

    /// What a node gets, if the user has these files and these variables. `~` is the home directory.
    fn passed(files: &[(&str, &str)], set: &[(&str, &str)]) -> Vec<String> {
        let dir = tempfile::tempdir().unwrap();
        let home = dir.path().to_str().unwrap();
        files.iter().for_each(|(name, text)| files::write(&dir.path().join(name), text).unwrap());

        let set = [set, &[("HOME", "~")]].concat();
        let given = |name: &str| Some(set.iter().find(|(own, _)| *own == name)?.1.replace('~', home));
        variables(&given).iter().map(|(name, value)| format!("{name}={}", value.replace(home, "~"))).collect()
    }

    #[test]
    fn only_locations_that_exist_are_passed() {
        let files = [(".cargo/bin", ""), (".cache/go-build/a", ""), ("other/go-build/a", "")];
        assert_eq!(passed(&[], &[("GOCACHE", "off"), ("CARGO_REGISTRY_TOKEN", "~")]), [""; 0]);
        assert_eq!(passed(&files, &[]), ["CARGO_HOME=~/.cargo", "GOCACHE=~/.cache/go-build"]);
        assert_eq!(
            passed(&files, &[("CARGO_HOME", "~/other"), ("XDG_CACHE_HOME", "~/other")]),
            ["CARGO_HOME=~/other", "GOCACHE=~/other/go-build"]
        );
    }

    #[test]
    fn default_does_not_override_the_settings_of_go() {
        let files = [(".config/go/env", "GOCACHE=/elsewhere\n"), (".cache/go-build/a", ""), ("go/pkg", "")];
        assert_eq!(passed(&files, &[]), ["GOENV=~/.config/go/env", "GOPATH=~/go"]);
    }
}
