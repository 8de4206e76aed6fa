//! A piece of code with known bounds, whatever language it comes from.

use crate::Kind;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Own,
    Dependency,
    /// A runtime or a standard library. It has no sites, but a call to it can be one.
    Runtime,
}

#[derive(Debug)]
pub(crate) struct Routine {
    pub(crate) address: u64,
    pub(crate) size: u64,
    pub(crate) role: Role,
}

/// What the name of a routine says about it.
#[derive(Clone, Debug)]
pub(crate) struct Role {
    pub(crate) name: Option<String>,
    pub(crate) origin: Origin,
    /// Whether its first instruction is a site.
    pub(crate) has_entry: bool,
    /// The kind of a site that calls it.
    pub(crate) call: Option<Kind>,
}

impl Role {
    pub(crate) const UNNAMED: Role = Role { name: None, origin: Origin::Own, has_entry: false, call: None };

    /// Whether the name says that the routine releases a lock, so that its atomic instructions are unlocks.
    pub(crate) fn is_unlock(&self) -> bool {
        const ENDINGS: [&str; 5] = ["unlock", "Unlock", "unlock_shared", "LockRelease", "lock_release"];

        self.name.as_ref().is_some_and(|name| ENDINGS.iter().any(|ending| name.ends_with(ending)))
    }
}

pub(crate) fn starts_with_any(name: &str, prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| name.starts_with(prefix))
}
