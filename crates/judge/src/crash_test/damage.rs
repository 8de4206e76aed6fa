//! The files that the crash of a finding has damaged, and the sentences about them.
//!
//! A power failure damages every file with unsynced changes, and most of them do no harm. Only the server knows which one
//! it needs, so a file is pointed out only if an error message names it.

use history::NodeId;
use internal::crash::{Call, Crash, FileOperation, Survival};
use internal::text::count;
use serde::{Deserialize, Serialize};

use super::{CrashFinding, Cut};

/// How many files a sentence names.
const LISTED_FILES: usize = 5;

/// How a file differs from what the server had made of it before a crash.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileDamage {
    pub node: NodeId,
    /// From the data directory. It is the last name that the server gave the file.
    pub path: String,
    /// The lost or torn operation that has done the most damage.
    pub operation: FileOperation,
    /// Whether an error message of the server names the file.
    pub is_named: bool,
    /// Whether the fsync that would have saved the operation never came during the load.
    pub is_never_synced: bool,
}

impl FileDamage {
    /// A clause that follows the path.
    pub fn effect(&self) -> &'static str {
        match self.operation.call {
            _ if self.operation.survival == Survival::Torn => "kept only a part of a write",
            Call::Create | Call::Mkdir | Call::Link => "lost its creation",
            Call::Rename => "lost the rename that gave it this name",
            Call::Remove => "came back after its removal",
            Call::Truncate | Call::Fallocate => "lost a change of its size",
            Call::Setattr => "lost a change of its attributes",
            Call::Write | Call::WriteBack | Call::Close | Call::Fsync | Call::Fdatasync => {
                "lost written data"
            }
        }
    }
}

impl CrashFinding {
    /// The circumstances, the damaged files, and the notes on these.
    pub fn circumstances_and_damage(&self) -> String {
        let mut sentences = vec![self.circumstances.clone()];
        sentences.extend(self.cut.iter().flat_map(Cut::damaged_files));
        sentences.extend(self.notes_on_damage());
        sentences.join(" ")
    }

    /// Sentences that follow the list of damaged files.
    pub fn notes_on_damage(&self) -> Vec<String> {
        let mut notes = Vec::from_iter(self.cut.as_ref().and_then(Cut::missing_fsync));

        let has_list = self.cut.as_ref().is_some_and(|cut| !cut.damaged.is_empty());
        if has_list && self.second_crash.is_some_and(Crash::is_power_failure) {
            notes.push(
                "That is the damage of the first crash; that of the second is not recorded.".to_owned(),
            );
        }
        notes
    }
}

impl Cut {
    /// The damaged files that the server names, and the others.
    fn named_and_others(&self) -> (&[FileDamage], &[FileDamage]) {
        self.damaged.split_at(self.damaged.iter().take_while(|file| file.is_named).count())
    }

    fn damaged_files(&self) -> Vec<String> {
        let (named, others) = self.named_and_others();
        let of_others = if named.is_empty() { "Damaged" } else { "Also damaged" };

        let groups = [("Damaged, and named in the server's error", named), (of_others, others)];
        let sentence = |(words, files)| format!("{words}: {}.", self.listed(files, true));
        groups.into_iter().filter(|(_, files)| !files.is_empty()).map(sentence).collect()
    }

    /// A suspect that is synced at other times can explain the failure, so one is enough to leave this out.
    fn missing_fsync(&self) -> Option<String> {
        let (named, others) = self.named_and_others();
        let suspects = if named.is_empty() { others } else { named };

        let is_missing = !suspects.is_empty() && suspects.iter().all(|file| file.is_never_synced);
        let files = self.listed(suspects, false);
        is_missing.then(|| format!("The lost changes of {files} got no fsync during the load."))
    }

    /// `` `wal` (kept only a part of a write), `meta` (lost written data) and 3 more files ``.
    fn listed(&self, files: &[FileDamage], with_effects: bool) -> String {
        let has_other_nodes = self.damaged.iter().any(|file| file.node != self.node);
        let describe = |file: &FileDamage| {
            let node = if has_other_nodes { format!(" of {}", file.node) } else { String::new() };
            let effect = if with_effects { format!(" ({})", file.effect()) } else { String::new() };
            format!("`{}`{node}{effect}", file.path.escape_debug())
        };

        let named = Vec::from_iter(files.iter().take(LISTED_FILES).map(describe)).join(", ");
        match files.len().saturating_sub(LISTED_FILES) {
            0 => named,
            more => format!("{named} and {}", count(more, "more file")),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Each file has its survival, whether it is named, and whether it was never synced.
    fn cut(files: &[(&str, &str, bool, bool)]) -> Cut {
        let damage = |(path, survival, is_named, is_never_synced): &(&str, &str, bool, bool)| {
            let operation =
                json!({"number": 1, "time_ns": 0, "call": "write", "path": path, "survival": survival});
            json!({"node": "n1", "path": path, "operation": operation, "is_named": is_named, "is_never_synced": is_never_synced})
        };
        let damaged = Vec::from_iter(files.iter().map(damage));
        let cut = json!({"crash": "torn", "time": 0, "step": "", "node": "n1", "majority": [], "operations": [], "damaged": damaged});
        serde_json::from_value(cut).unwrap()
    }

    #[test]
    fn file_that_the_server_names_is_set_apart() {
        let cut = cut(&[("identity", "lost", true, true), ("hint", "lost", false, true)]);
        assert_eq!(
            cut.damaged_files().join(" "),
            "Damaged, and named in the server's error: `identity` (lost written data). Also damaged: `hint` (lost written data)."
        );
        assert!(cut.missing_fsync().unwrap().starts_with("The lost changes of `identity` got no fsync"));
    }

    #[test]
    fn torn_record_is_not_explained_by_another_file_without_an_fsync() {
        for is_named in [true, false] {
            assert_eq!(
                cut(&[("wal", "torn", is_named, false), ("hint", "lost", false, true)]).missing_fsync(),
                None
            );
        }
    }
}
