//! Tells a Go server's own packages from dependencies and from the standard library, by what `go version -m` prints.

use gimli::{EndianSlice, LittleEndian, leb128};

use crate::elf::{Program, tail, word};
use crate::routine::Origin;

/// The layout of `.go.buildinfo`, from `debug/buildinfo`.
const FLAGS_POSITION: usize = 15;
const INLINE_FLAG: u8 = 2;
const POINTER_POSITION: u64 = 24;
const INLINE_POSITION: u64 = 32;
/// The list of modules stands between two markers of this length.
const MARKER_BYTES: usize = 16;

/// On these hosts a repository is `host/owner/name`. Elsewhere it is `host/name`.
const HOSTS_WITH_OWNERS: [&str; 6] =
    ["github.com", "gitlab.com", "bitbucket.org", "codeberg.org", "git.sr.ht", "golang.org"];

#[derive(Default)]
pub(super) struct Modules {
    /// The repository of the main module, which can have further modules, and the modules in local folders.
    own: Vec<String>,
    dependencies: Vec<String>,
}

impl Modules {
    pub(super) fn of(program: &Program) -> Modules {
        list(program).map(|list| Modules::parse(&String::from_utf8_lossy(list))).unwrap_or_default()
    }

    fn parse(list: &str) -> Modules {
        let mut modules = Modules::default();

        for line in list.lines() {
            match Vec::from_iter(line.split('\t'))[..] {
                ["path" | "mod", path, ..] => modules.own.push(repository(path)),
                ["dep", path, "(devel)", ..] => modules.own.push(path.to_owned()),
                ["dep", path, ..] => modules.dependencies.push(path.to_owned()),
                ["=>", folder, ..] if folder.starts_with('.') => {
                    modules.own.extend(modules.dependencies.pop())
                }
                _ => {}
            }
        }
        modules
    }

    pub(super) fn origin(&self, package: &str) -> Origin {
        let package = package.replace("%2e", ".");
        let is_in = |module: &String| {
            package.strip_prefix(module).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        let has_host = package.split('/').next().is_some_and(|first| first.contains('.'));

        if package == "main" || self.own.iter().any(is_in) {
            Origin::Own
        } else if has_host || self.dependencies.iter().any(is_in) {
            Origin::Dependency
        } else {
            Origin::Runtime
        }
    }
}

fn repository(path: &str) -> String {
    let elements = match path.split('/').next() {
        Some(host) if HOSTS_WITH_OWNERS.contains(&host) => 3,
        Some(host) if host.contains('.') => 2,
        _ => 1,
    };
    Vec::from_iter(path.split('/').take(elements)).join("/")
}

fn list<'a>(program: &Program<'a>) -> Option<&'a [u8]> {
    let section = program.section(".go.buildinfo")?;

    // Go 1.18 and later have the strings in the section, first the release and then the list.
    let marked = if section.bytes.get(FLAGS_POSITION)? & INLINE_FLAG != 0 {
        let (_release, rest) = string(tail(section.bytes, INLINE_POSITION)?)?;
        string(rest)?.0
    } else {
        let header = program.address_at(section.address.checked_add(POINTER_POSITION)?)?;
        let length = word(program.bytes_at(header)?, 8)?;
        program.bytes_at(program.address_at(header)?)?.get(..usize::try_from(length).ok()?)?
    };
    marked.get(MARKER_BYTES..marked.len().checked_sub(MARKER_BYTES)?)
}

/// A string after its length in LEB128, and the rest.
fn string(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut rest = EndianSlice::new(bytes, LittleEndian);
    let length = leb128::read::unsigned(&mut rest).ok()?;
    rest.slice().split_at_checked(usize::try_from(length).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_modules_of_the_main_repository_are_own() {
        let modules = Modules::parse(
            "mod\tgo.etcd.io/etcd/server/v3\t(devel)\ndep\tgo.etcd.io/bbolt\tv1.3.6\ndep\ttools\tv0.0.0\n=>\t../tools\t(devel)\n",
        );

        for package in ["main", "go.etcd.io/etcd/pkg/v3/wait", "tools/wal"] {
            assert_eq!(modules.origin(package), Origin::Own, "{package}");
        }
        for package in ["go.etcd.io/bbolt", "go.etcd.io/etcd-operator"] {
            assert_eq!(modules.origin(package), Origin::Dependency, "{package}");
        }
        for package in ["net/http", "vendor/golang.org/x/net/idna", ""] {
            assert_eq!(modules.origin(package), Origin::Runtime, "{package}");
        }
    }

    #[test]
    fn other_repository_of_the_same_owner_is_a_dependency() {
        let modules = Modules::parse("mod\tgithub.com/nats-io/nats-server/v2\t(devel)\n");

        assert_eq!(modules.origin("github.com/nats-io/nats-server/v2/server"), Origin::Own);
        assert_eq!(modules.origin("github.com/nats-io/nuid"), Origin::Dependency);
    }
}
