//! Interned strings: functions, keys, nodes and errors of operations.

use crate::lookup::{Lookup, hash_text};

/// The id of an interned string.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct NameId(pub u32);

impl NameId {
    /// No string.
    pub const NONE: Self = Self(0);
}

/// Interned strings, in the order in which they were added.
#[derive(Debug, Clone, Default)]
pub struct Names {
    text: String,
    ends: Vec<u64>,
    lookup: Lookup,
}

impl Names {
    /// Interns a string.
    pub fn intern(&mut self, name: &str) -> NameId {
        let hash = hash_text(name);
        self.find_hashed(name, hash).unwrap_or_else(|free| {
            self.text.push_str(name);
            self.ends.push(self.text.len() as u64);
            NameId(self.lookup.push(hash, free) + 1)
        })
    }

    /// Interns a string, if there is one.
    pub(crate) fn optional(&mut self, name: Option<&str>) -> NameId {
        name.map_or(NameId::NONE, |name| self.intern(name))
    }

    /// Interns all strings of `part`; returns their ids here, by their ids there.
    pub(crate) fn absorb(&mut self, part: &Self) -> Vec<NameId> {
        (0..=part.last().0).map(|id| self.optional(part.get(NameId(id)))).collect()
    }

    pub(crate) fn clear(&mut self) {
        self.text.clear();
        self.ends.clear();
        self.lookup.clear();
    }

    /// The id of a string, if it is interned.
    pub fn find(&self, name: &str) -> Option<NameId> {
        self.find_hashed(name, hash_text(name)).ok()
    }

    fn find_hashed(&self, name: &str, hash: u32) -> Result<NameId, usize> {
        self.lookup.find(hash, |at| self.get(NameId(at + 1)) == Some(name)).map(|at| NameId(at + 1))
    }

    /// The string; `None` for [`NameId::NONE`].
    #[inline]
    pub fn get(&self, id: NameId) -> Option<&str> {
        let at = (id.0 as usize).checked_sub(1)?;
        let start = at.checked_sub(1).map_or(Some(&0), |before| self.ends.get(before))?;
        self.text.get(*start as usize..*self.ends.get(at)? as usize)
    }

    /// The largest id.
    pub fn last(&self) -> NameId {
        NameId(self.ends.len() as u32)
    }

    /// The used memory, in bytes.
    pub fn bytes(&self) -> u64 {
        (self.text.capacity() + self.ends.capacity() * size_of::<u64>() + self.lookup.bytes()) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_strings_have_the_same_id() {
        let mut names = Names::default();
        let (read, empty) = (names.intern("read"), names.intern(""));
        assert_eq!(names.intern("read"), read);
        assert_ne!(read, empty);
        assert_eq!(
            (names.get(read), names.get(empty), names.get(NameId::NONE)),
            (Some("read"), Some(""), None)
        );
        assert_eq!((names.find("read"), names.find("write")), (Some(read), None));
        for i in 0..1000 {
            names.intern(&i.to_string());
        }
        assert_eq!(names.get(names.find("777").unwrap()), Some("777"));
    }
}
