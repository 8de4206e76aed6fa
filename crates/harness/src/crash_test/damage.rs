//! The files that a crash has damaged, and the file operations that a finding keeps.

use std::collections::{BTreeMap, HashSet};

use history::{Nanos, NodeId};
use internal::crash::{Call, FileOperation, Survival};
use internal::lists::Order;
use judge::crash_test::{Cut, FileDamage};
use machine::disk::recording::CrashState;

use super::failure::Failure;
use super::job::Job;
use super::recording::Recorded;
use super::trial::Evidence;
use crate::logs::cause::{Level, level};

/// How many operations are kept from right before the cut.
const LAST_OPERATIONS: usize = 12;
/// How many of the earlier ones that were not synced are kept.
const EARLIER_OPERATIONS: usize = 12;

impl Job<'_> {
    pub(super) fn cut(
        &self,
        recorded: &Recorded,
        state: CrashState,
        evidence: &Evidence,
        failure: &Failure,
    ) -> anyhow::Result<Cut> {
        let disks = &recorded.disks;
        let scratch = self.paths.dir.join("replay");
        let operations = disks.excerpt(state, disks.node(state), &scratch)?;

        // A wrong response can come from the data of any node. An exit comes from the node's own data.
        let suspects =
            self.cluster.nodes.iter().filter(|node| failure.node.as_ref().is_none_or(|own| own == *node));

        let mut damaged = Vec::new();
        for node in suspects.filter(|_| state.crash.is_power_failure()) {
            let of_node = if node == disks.node(state) {
                &operations
            } else {
                &disks.excerpt(state, node, &scratch)?
            };
            let errors = self.errors(node, evidence, failure);
            damaged.extend(self.damaged_files(recorded, node, of_node, &errors));
        }
        damaged.order_by_key(|file| {
            (!file.is_named, file.operation.survival != Survival::Torn, file.operation.time_ns)
        });

        let time = disks.time(state.point);
        let node = disks.node(state).clone();
        let own =
            Vec::from_iter(damaged.iter().filter(|file| file.node == node).map(|file| file.operation.number));
        Ok(Cut {
            crash: state.crash,
            time,
            step: recorded.step_at(time).to_owned(),
            node,
            majority: evidence.majority.clone(),
            operations: most_telling(operations, &own),
            damaged,
        })
    }

    /// The message of a failure, and the errors in the logs of a node.
    fn errors<'e>(&self, node: &NodeId, evidence: &'e Evidence, failure: &'e Failure) -> Vec<&'e str> {
        let directory = self.paths.node(node);
        let logs = evidence.logs.iter().filter(|(path, _)| self.paths.dir.join(path).starts_with(&directory));

        let lines = logs.flat_map(|(_, text)| text.lines()).filter(|line| level(line) == Some(Level::Severe));

        // The last words of a process can have a harmless level.
        let quote = Some(&*failure.quote).filter(|quote| level(quote) != Some(Level::Harmless));
        lines.chain(quote).collect()
    }

    fn damaged_files(
        &self,
        recorded: &Recorded,
        node: &NodeId,
        operations: &[FileOperation],
        errors: &[&str],
    ) -> Vec<FileDamage> {
        let has_no_data = self.cluster.without_data();
        let serving = recorded.opened..recorded.all_stopped.unwrap_or(Nanos(u64::MAX));

        let file = |(path, operation): (String, &FileOperation)| FileDamage {
            node: node.clone(),
            is_named: errors.iter().any(|error| names(error, &path)),
            is_never_synced: recorded.disks.never_synced(operation, &serving).is_some(),
            operation: operation.clone(),
            path,
        };
        worst_by_path(operations).into_iter().filter(|(path, _)| !has_no_data(path)).map(file).collect()
    }
}

/// For the last name of each damaged file, the operation that has done the most damage.
fn worst_by_path(operations: &[FileOperation]) -> BTreeMap<String, &FileOperation> {
    let mut worst: BTreeMap<String, &FileOperation> = BTreeMap::new();

    for operation in operations.iter().filter(|one| one.survival != Survival::NotReached) {
        let path = operation.to.as_ref().unwrap_or(&operation.path);
        if operation.call == Call::Rename {
            worst.remove(path);
            worst = worst
                .into_iter()
                .map(|(old, damage)| (renamed(old, &operation.path, path), damage))
                .collect();
        }

        // A file that was to be removed is harmless, unless it has come back.
        if operation.call == Call::Remove {
            let earlier = worst.remove(path);
            if earlier.is_some_and(|earlier| matches!(earlier.call, Call::Create | Call::Mkdir | Call::Link))
            {
                continue;
            }
        }

        let is_damage = matches!(operation.survival, Survival::Lost | Survival::Torn);
        if is_damage && worst.get(path).is_none_or(|earlier| severity(earlier) < severity(operation)) {
            worst.insert(path.clone(), operation);
        }
    }
    worst
}

/// The path after the rename of the file, or of a directory above it.
fn renamed(path: String, from: &str, to: &str) -> String {
    match path.strip_prefix(from) {
        Some(rest) if rest.is_empty() || rest.starts_with('/') => format!("{to}{rest}"),
        _ => path,
    }
}

/// The contents of a file do not matter if its name is lost.
fn severity(operation: &FileOperation) -> u8 {
    match operation.call {
        Call::Rename | Call::Remove => 4,
        Call::Create | Call::Mkdir | Call::Link => 3,
        _ if operation.survival == Survival::Torn => 2,
        Call::Setattr => 0,
        _ => 1,
    }
}

/// Whether a message has the path of a file: as it is, below another directory, or only its last parts.
fn names(message: &str, path: &str) -> bool {
    let ends_with = |long: &str, end: &str| long.strip_suffix(end).is_some_and(|rest| rest.ends_with('/'));

    let words = message.split(|letter: char| letter.is_whitespace() || "\"'`\\:,;=()[]{}<>".contains(letter));
    let mut words = words.map(|word| word.trim_end_matches(['.', '!']));
    words.any(|word| word == path || ends_with(word, path) || ends_with(path, word))
}

/// The operations around the cut, and before them the first of each kind that was not synced. Those with these numbers
/// come first, in this order.
fn most_telling(mut operations: Vec<FileOperation>, numbers: &[usize]) -> Vec<FileOperation> {
    let reached = operations.partition_point(|one| one.survival != Survival::NotReached);
    let last = operations.split_off(reached.saturating_sub(LAST_OPERATIONS));

    let mut seen = HashSet::new();
    operations.retain(|one| {
        let is_first = seen.insert((one.path.clone(), one.call, one.survival as u8));
        numbers.contains(&one.number) || one.survival != Survival::Synced && is_first
    });
    operations.order_by_key(|one| {
        let place = numbers.iter().position(|number| *number == one.number);
        (place.unwrap_or(usize::MAX), one.survival != Survival::Torn, one.survival != Survival::Lost)
    });
    operations.truncate(EARLIER_OPERATIONS);
    operations.order_by_key(|one| one.number);

    [operations, last].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each is a survival, a call, a path, and for a rename the new path.
    fn operations(lines: &str) -> Vec<FileOperation> {
        let operation = |(number, line): (usize, &str)| {
            let words = Vec::from_iter(line.split_whitespace());
            let fields = serde_json::json!({
                "number": number, "time_ns": 0, "survival": words[0], "call": words[1], "path": words[2], "to": words.get(3),
            });
            serde_json::from_value(fields).unwrap()
        };
        (1..).zip(lines.split(';')).map(operation).collect()
    }

    #[test]
    fn damage_follows_a_file_to_its_last_name() {
        for (lines, expected) in [
            ("lost write wal; torn write wal; lost write wal; kept write index", "wal 2"),
            ("lost write meta.tmp; synced rename meta.tmp meta", "meta 1"),
            ("lost create meta.tmp; lost write meta.tmp; lost rename meta.tmp meta", "meta 3"),
            ("lost write meta; synced rename meta.tmp meta", ""),
            ("lost write new/a; lost write newer; kept rename new old", "newer 2, old/a 1"),
            ("lost write tmp; synced remove tmp", ""),
            ("lost create tmp; lost remove tmp", ""),
            ("lost write old; lost remove old", "old 2"),
            ("lost write tmp; not-reached rename tmp meta", "tmp 1"),
        ] {
            let operations = operations(lines);
            let found =
                worst_by_path(&operations).into_iter().map(|(path, one)| format!("{path} {}", one.number));
            assert_eq!(Vec::from_iter(found).join(", "), expected, "{lines}");
        }
    }

    #[test]
    fn message_names_a_file_only_by_whole_parts_of_its_path() {
        for (message, path, expected) in [
            ("error: the file identity is corrupt", "identity", true),
            ("cannot read identity.", "sys/identity", true),
            (r#"{"error":"open \"/srv/n1/data/wal/1.log\": EOF"}"#, "wal/1.log", true),
            ("open /srv/n1/data/wal/1.log: EOF", "index/1.log", false),
            ("open /srv/n1/data/wal/1.log: EOF", "data", false),
            ("open 11.log: EOF", "1.log", false),
            ("meta.tmp is empty", "meta", false),
        ] {
            assert_eq!(names(message, path), expected, "{path} in {message}");
        }
    }

    #[test]
    fn old_damage_of_a_named_file_is_kept_among_many_others() {
        let others = Vec::from_iter((0..40).map(|number| format!("torn write {number}")));
        let kept = most_telling(operations(&format!("lost write identity;{}", others.join(";"))), &[1]);
        assert_eq!(kept[0].path, "identity");
        assert_eq!(kept.len(), LAST_OPERATIONS + EARLIER_OPERATIONS);
    }
}
