//! Registers that only scenarios use: written before a situation, changed during it, and read after it.
//!
//! The load writes its keys many times a second, which repairs a node that has missed a change. Nothing repairs these.

use crate::register::KEYS;
use crate::{Request, Template};

/// The first key and the first value. No load gets this far, and both fit into the 32 bits of a user's column.
const FIRST: u32 = 1_000_000_000;

/// The keys of a batch, by their last change. The spare ones are for the questions that are changes themselves.
#[derive(Clone, Copy)]
enum Key {
    Overwritten,
    Deleted,
    Swapped,
    Created,
    SpareOverwritten,
    SpareDeleted,
}

const BATCH_SIZE: u32 = Key::SpareDeleted as u32 + 1;
/// Those that stay as the situation has left them, the one with the newest change first.
const KEPT: [Key; 4] = [Key::Overwritten, Key::Deleted, Key::Swapped, Key::Created];

/// Generates the operations. Every value is unique, so a step can be repeated after an unknown outcome.
#[derive(Debug, Default)]
pub struct ColdKeys {
    deletes: bool,
    batch: u32,
    /// Whether the present batch has got past its first step.
    is_used: bool,
    values: u32,
}

impl ColdKeys {
    /// Without `deletes`, a key is overwritten instead, so that none of its states occurs twice.
    pub fn new(deletes: bool) -> Self {
        Self { deletes, ..Self::default() }
    }

    /// Begins a batch. Its reads put the old values into any cache that the node has.
    pub fn write(&mut self) -> Vec<Template> {
        self.batch += u32::from(std::mem::take(&mut self.is_used));

        let existing =
            [Key::Overwritten, Key::Deleted, Key::Swapped, Key::SpareOverwritten, Key::SpareDeleted];
        existing.map(|key| self.overwrite(key)).into_iter().chain(reads(self.batch)).collect()
    }

    /// A fault may interrupt the first changes, and may hide that the last one is committed. So both are of kept keys.
    pub fn change(&mut self) -> Vec<Template> {
        self.is_used = true;
        vec![
            self.overwrite(Key::Created),
            self.swap(Key::Swapped),
            self.delete(Key::Deleted),
            self.delete(Key::SpareDeleted),
            self.overwrite(Key::SpareOverwritten),
            self.overwrite(Key::Overwritten),
        ]
    }

    /// Reads for a second client, to be sent at the same time as [`Self::ask`]. A node may be wrong only until its first
    /// commit, or may be unable to commit, so neither reads nor changes can wait for the others.
    pub fn ask_by_reads(&self) -> Vec<Template> {
        reads(self.batch).into()
    }

    /// Its reads include the batch before, which is more likely to be in a snapshot.
    pub fn ask(&mut self) -> Vec<Template> {
        self.is_used = true;
        let mut templates = vec![
            self.swap(Key::SpareOverwritten),
            self.swap(Key::SpareDeleted),
            self.delete(Key::SpareOverwritten),
            self.overwrite(Key::SpareDeleted),
        ];

        templates.extend((self.batch.saturating_sub(1)..=self.batch).rev().flat_map(reads));
        templates.extend([Key::SpareOverwritten, Key::SpareDeleted].map(|key| read(self.batch, key)));
        templates
    }

    /// Reads of all batches.
    pub fn final_templates(&self) -> Vec<Template> {
        (0..=self.batch).filter(|_| self.values > 0).flat_map(reads).collect()
    }

    fn overwrite(&mut self, key: Key) -> Template {
        Request::Write { key: name(self.batch, key), value: self.value() }.into()
    }

    fn swap(&mut self, key: Key) -> Template {
        Template::CasFromLastObserved { key: name(self.batch, key), new: self.value() }
    }

    fn delete(&mut self, key: Key) -> Template {
        if self.deletes { Request::Delete { key: name(self.batch, key) }.into() } else { self.overwrite(key) }
    }

    fn value(&mut self) -> i64 {
        self.values += 1;
        i64::from(FIRST + self.values)
    }
}

fn name(batch: u32, key: Key) -> String {
    KEYS.name(u64::from(FIRST + batch * BATCH_SIZE + key as u32))
}

fn read(batch: u32, key: Key) -> Template {
    Request::Read { key: name(batch, key) }.into()
}

fn reads(batch: u32) -> [Template; 4] {
    KEPT.map(|key| read(batch, key))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn keys(templates: &[Template], reads: bool) -> BTreeSet<String> {
        let is_read = |template: &Template| matches!(template, Template::Known(known) if known.is_read());
        let wanted = templates.iter().filter(|template| is_read(template) == reads);
        wanted.flat_map(Template::keys).map(str::to_owned).collect()
    }

    #[test]
    fn keys_of_the_final_reads_were_last_changed_during_their_situation() {
        let mut cold = ColdKeys::new(true);
        assert!(cold.final_templates().is_empty());

        assert_eq!(keys(&cold.write(), false), keys(&cold.write(), false), "a repeated step");
        let changed = keys(&cold.change(), false);
        let kept = keys(&cold.final_templates(), true);
        let later = [cold.ask(), cold.write(), cold.change(), cold.ask()].concat();

        assert!(kept.is_subset(&changed) && kept.is_subset(&keys(&later, true)));
        assert!(kept.is_disjoint(&keys(&later, false)));
        assert_eq!(cold.final_templates().len(), 8);
    }
}
