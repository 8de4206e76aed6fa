//! The file operations around a cut as rows, each with a bar that shows what the crash left of it.
//!
//! The page and the text draw the same rows. A pattern and a word tell them apart, so colour is not needed.

use std::ops::Range;

use internal::crash::{Call, FileOperation, Survival};
use internal::lists::{Order, best_places};
use internal::text::count;
use judge::crash_test::Cut;

use crate::text::{abridged, grouped, joined, plural, prefixed};

/// How many operations the page and `README.txt` show.
pub(crate) const MAX_ROWS: usize = 40;
/// The maximum length of a path, in characters.
const PATH_CHARACTERS: usize = 100;
/// How many lost parts of a write are named.
const MAX_PARTS: usize = 4;
/// The width of a bar in text, in characters.
const TEXT_CELLS: usize = 8;

pub(crate) enum Row<'a> {
    Operation(&'a FileOperation),
    /// So many operations are not shown.
    Gap(usize),
    Crash,
}

/// At most `limit` operations in their order, with the crash and the gaps between them.
pub(crate) fn rows(cut: &Cut, limit: usize) -> Vec<Row<'_>> {
    let all = &cut.operations;
    let reached = all.iter().take_while(|operation| operation.survival != Survival::NotReached).count();

    // The neighbours of the cut say what the server was doing. One operation for each damaged file comes next, however
    // old, and then the other unsynced ones.
    let rank = |at: usize| {
        let distance = if at < reached { reached - at } else { (at - reached + 1) * 2 };
        let survival = all[at].survival;
        let damage = cut.damaged.iter().position(|file| file.node == cut.node && file.operation == all[at]);
        (
            distance > 2,
            damage.unwrap_or(usize::MAX),
            survival != Survival::Torn,
            survival != Survival::Lost,
            survival != Survival::Kept,
            distance,
        )
    };
    let shown = best_places(all.len(), limit, rank);
    let (before, after) = shown.split_at(shown.partition_point(|at| *at < reached));

    let with_gaps = |places: &[usize]| {
        let mut rows = Vec::new();
        for operation in places.iter().map(|at| &all[*at]) {
            if let Some(&Row::Operation(last)) = rows.last()
                && let step @ 2.. = operation.number.saturating_sub(last.number)
            {
                rows.push(Row::Gap(step - 1));
            }
            rows.push(Row::Operation(operation));
        }
        rows
    };
    with_gaps(before).into_iter().chain([Row::Crash]).chain(with_gaps(after)).collect()
}

/// For each of so many equal parts of an operation, whether some of it is lost. A torn write has both kinds.
pub(crate) fn lost_cells(operation: &FileOperation, cells: usize) -> Vec<bool> {
    if operation.survival != Survival::Torn {
        return vec![operation.survival == Survival::Lost; cells];
    }

    let offset = operation.offset.unwrap_or_default() as f64;
    let cell_bytes = operation.bytes.unwrap_or_default() as f64 / cells as f64;
    let lost_bytes = |cell: usize| {
        let start = offset + cell as f64 * cell_bytes;
        let overlap =
            |part: &Range<u64>| (part.end as f64).min(start + cell_bytes) - (part.start as f64).max(start);
        operation.lost.iter().map(|part| overlap(part).max(0.0)).sum::<f64>()
    };

    // Rounding must hide neither one lost sector of a long write, nor one that is kept.
    let mut lost = Vec::from_iter((0..cells).map(|cell| lost_bytes(cell) > 0.0));
    if let Some(least) = (0..cells).min_by(|one, other| lost_bytes(*one).total_cmp(&lost_bytes(*other))) {
        lost[least] = false;
    }
    lost
}

/// The word for what became of an operation, and its meaning.
pub(crate) fn term(operation: &FileOperation) -> (&'static str, &'static str) {
    match operation.survival {
        Survival::Synced => {
            ("synced", "safe from a crash, by an fsync or by the assumed rules of the file system")
        }
        Survival::Kept => ("kept", "not synced, but it survived this crash"),
        Survival::Torn => ("torn", "not synced, and only a part survived"),
        Survival::Lost => ("lost", "not synced, and undone by the crash"),
        Survival::Unfinished => ("unfinished", "the call had not returned"),
        Survival::NotReached => ("not reached", "what the server would have done next"),
    }
}

/// The terms that the operations of a cut need.
pub(crate) fn legend(cut: &Cut) -> Vec<(&'static str, &'static str)> {
    let mut examples = Vec::from_iter(&cut.operations);
    examples.order_by_key(|operation| operation.survival as u8);
    examples.dedup_by_key(|operation| operation.survival);

    examples.into_iter().map(term).collect()
}

/// `rename meta.tmp -> meta`.
pub(crate) fn call(operation: &FileOperation) -> String {
    let path = |path: &str| abridged(path, PATH_CHARACTERS).replace('\n', "\\n");
    let to = operation.to.as_deref().map(path).unwrap_or_default();

    format!("{} {}{}", operation.call, path(&operation.path), prefixed(" -> ", &to))
}

/// `1,500 bytes at 4,096; lost 988 at 4,608`.
pub(crate) fn extent(operation: &FileOperation) -> String {
    let Some(bytes) = operation.bytes.map(|bytes| plural(bytes as usize, "byte")) else {
        return String::new();
    };
    let whole = match operation.offset {
        _ if operation.call == Call::Truncate => format!("to {bytes}"),
        Some(offset) => format!("{bytes} at {}", grouped(offset)),
        None => bytes,
    };

    let part = |part: &Range<u64>| {
        format!("{} at {}", grouped(part.end.saturating_sub(part.start)), grouped(part.start))
    };
    let mut parts = Vec::from_iter(operation.lost.iter().take(MAX_PARTS).map(part));
    if operation.lost.len() > MAX_PARTS {
        parts.push(format!("and {}", count(operation.lost.len() - MAX_PARTS, "more part")));
    }
    whole + &prefixed("; lost ", &parts.join(", "))
}

/// The rows as lines of text, each after `indent`.
pub(crate) fn text(cut: &Cut, limit: usize, indent: &str) -> String {
    let digits = cut.operations.last().map_or(0, |last| last.number.to_string().len());

    let line = |row| match row {
        Row::Operation(operation) => {
            let (word, _) = term(operation);
            let what = joined(&[&call(operation), &extent(operation)], ", ");
            format!("{indent}{:>digits$} [{}] {word:11} {what}\n", operation.number, bar(operation))
        }
        Row::Gap(omitted) => format!("{indent}{:digits$} … {} more\n", "", grouped(omitted as u64)),
        Row::Crash => {
            format!("{indent}{} CRASH: {}\n", "=".repeat(digits + TEXT_CELLS + 3), cut.crash.description())
        }
    };
    rows(cut, limit).into_iter().map(line).collect()
}

fn bar(operation: &FileOperation) -> String {
    let cell = |is_lost| match operation.survival {
        _ if is_lost => '.',
        Survival::Synced => '#',
        Survival::Unfinished | Survival::NotReached => ' ',
        _ => '/',
    };
    lost_cells(operation, TEXT_CELLS).into_iter().map(cell).collect()
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use history::{Nanos, NodeId};
    use internal::crash::Crash;

    use super::*;

    fn write(number: usize, survival: Survival) -> FileOperation {
        FileOperation {
            number,
            time_ns: 0,
            call: Call::Write,
            path: "wal".into(),
            to: None,
            offset: Some(1000),
            bytes: Some(80_000),
            survival,
            lost: Vec::new(),
        }
    }

    #[test]
    fn torn_write_shows_both_parts_however_small_one_is() {
        let torn = |part| bar(&FileOperation { lost: vec![part], ..write(1, Survival::Torn) });

        assert_eq!(torn(41_000..81_000), "////....");
        assert_eq!(torn(22_000..22_512), "//./////");
        assert_eq!(torn(1000..80_999), "......./");

        let lost = vec![11_000..11_512, 51_000..51_512];
        assert_eq!(bar(&FileOperation { lost, ..write(1, Survival::Torn) }), "/.///.//");
    }

    #[test]
    fn short_form_keeps_old_damage_and_both_sides_of_the_cut() {
        let survival = |number| match number {
            3 => Survival::Lost,
            ..=50 => Survival::Synced,
            _ => Survival::NotReached,
        };
        let cut = Cut {
            crash: Crash::Lost,
            time: Nanos(0),
            step: "load".into(),
            node: NodeId::numbered(1),
            majority: Vec::new(),
            operations: (1..60).map(|number| write(number, survival(number))).collect(),
            damaged: Vec::new(),
        };

        expect![[r#"
             3 [........] lost        write wal, 80,000 bytes at 1,000
               … 45 more
            49 [########] synced      write wal, 80,000 bytes at 1,000
            50 [########] synced      write wal, 80,000 bytes at 1,000
            ============= CRASH: a power failure that loses unsynced data
            51 [        ] not reached write wal, 80,000 bytes at 1,000
        "#]]
        .assert_eq(&text(&cut, 4, ""));
    }
}
