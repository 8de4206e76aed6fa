//! Compares the states that power failures leave on simulated disks with those of real file systems.
//!
//! The ignored tests need root, and belong to `cargo xtask nightly`. They also show that the tables here are true.

mod real;
mod simulated;
mod steps;

use strum::VariantArray;

use self::real::Real;
use self::simulated::{can_leave, cut, draw_steps};
use self::steps::Step::{self, *};
use self::steps::changed;
use super::Promises::{self, Ordered, Strict};
use crate::rng::SeededRng;

/// A state that so many seeds do not produce counts as impossible.
const SEEDS: u64 = 100_000;

/// Each kind of loss of the ordered disk, with steps that show it on ext4, and the [`changed`] files then. A torn page is missing:
/// a loop device writes whole pages, but disks promise that only for sectors.
const LOSSES: &[(&str, &[Step], &str)] = &[
    ("a new file", &[Rewrite("t", 2)], ""),
    ("a new directory", &[MakeDirectory("e")], ""),
    ("a link", &[Link("a", "t")], ""),
    ("a rename", &[Rewrite("t", 2), Rename("t", "a")], ""),
    ("a rename of a synced file", &[Rewrite("t", 2), Fsync("t"), Rename("t", "a")], "t=2A"),
    ("a removal", &[Remove("a")], ""),
    ("a removal of a directory", &[Remove("d/c"), RemoveDirectory("d")], ""),
    ("a truncation with new data", &[Rewrite("a", 2)], ""),
    ("an extension", &[Truncate("a", 600), Allocate("b", 600)], ""),
    ("only the last changes", &[Remove("a"), Commit, Remove("b")], "-a"),
    ("an append", &[Append("a", 2)], ""),
    ("an overwrite", &[Write("a", 0, 2), Commit], ""),
    ("the data of an append", &[Append("a", 2), Commit], "a=3o2_"),
    ("an append after its first page", &[Append("b", 4093), Commit], "b=5000o3192_"),
    (
        "the data of an append, before a synced one",
        &[Append("a", 2), Append("b", 2), Fsync("b")],
        "a=3o2_ b=5000o2B",
    ),
    ("the data before an extension", &[Rewrite("t", 2), Truncate("t", 600), Commit], "t=600_"),
    ("the data after a truncation", &[Truncate("a", 0), Append("a", 2), Commit], "a="),
    ("the data of a file with a free name", &[Rewrite("t", 2), Rename("t", "d/t"), Commit], "d/t="),
    ("the data of a preallocated file", PREALLOCATED_REPLACEMENT, "a=600_"),
    ("an earlier page", &[Append("d/c", 5000), WriteBack("d/c", 8192), Commit], "d/c=4096o4096_904A"),
    ("an earlier file", &[Write("a", 0, 2), Write("b", 0, 2), WriteBack("b", 0)], "b=2B4998o"),
    ("a removal before an overwrite", &[Remove("a"), Write("b", 0, 2), Fdatasync("b")], "b=2B4998o"),
    ("a removal before an idle fsync", &[Remove("a"), Fsync("b")], ""),
    ("a truncation, but not its zeros", &[Truncate("b", 600), WriteBack("b", 0)], "b=600o3496_904o"),
    (
        "a write beside a synchronous one",
        &[Write("d/c", 0, 2), WriteSynced("d/c", 8192, 2)],
        "d/c=4096o4096_2B",
    ),
    (
        "a removal before an overwrite of zeros",
        &[Clear("b"), Fsync("b"), Remove("a"), Write("b", 0, 2), Fdatasync("b")],
        "b=2D4094_904o",
    ),
];

/// These leave zeros in `a` if the commit begins before ext4 has written the data.
const HASTY_REPLACEMENTS: [&[Step]; 2] =
    [&[Rewrite("t", 2), Rename("t", "a"), Fsync("d")], &[Rewrite("a", 2), Fsync("d")]];

const PREALLOCATED_REPLACEMENT: &[Step] =
    &[Rewrite("t", 0), Allocate("t", 600), Write("t", 0, 2), Rename("t", "a"), Commit];

/// What ext4 guarantees: steps, and all states that they can leave.
const GUARANTEES: &[(&[Step], &[&str])] = &[
    (&[Remove("a"), Append("b", 2), Fsync("b")], &["-a b=5000o2B"]),
    (&[Remove("a"), Write("b", 0, 2), Fsync("b")], &["-a b=2B4998o"]),
    (&[Remove("a"), Append("b", 2), Fdatasync("b")], &["-a b=5000o2B"]),
    (&[Remove("a"), Fsync("d")], &["-a"]),
    (HASTY_REPLACEMENTS[0], &["a=2_", "a=2A"]),
    (HASTY_REPLACEMENTS[1], &["a=2_", "a=2A"]),
    (&[Rewrite("t", 2), Rename("t", "a"), Fsync("d"), Remove("b"), Fsync("d")], &["a=2A -b"]),
    (&[Rewrite("a", 600), Truncate("a", 2), Fsync("d"), Remove("b"), Fsync("d")], &["a=2A -b"]),
    (&[Rewrite("t", 2), Fsync("t"), Rename("t", "a"), Fsync("d")], &["a=2A"]),
    (&[Append("a", 2), WriteSynced("a", 5, 2)], &["a=3o2A2B"]),
    (&[Truncate("a", 0), WriteSynced("a", 0, 2)], &["a=2B"]),
    (&[WriteDirect("a"), Fsync("d")], &["a=4096A"]),
    (&[Rewrite("a", 2)], &["", "a=", "a=2_", "a=2A"]),
    (&[Rewrite("t", 2), Rename("t", "a")], &["", "t=", "t=2_", "t=2A", "a=2_", "a=2A"]),
    (&[Remove("a"), Remove("b")], &["", "-a", "-a -b"]),
    (&[Remove("a"), Append("b", 2)], &["", "-a", "-a b=5000o2_", "-a b=5000o2B"]),
];

/// What Btrfs can leave, and ext4 cannot.
const STRICT_LOSSES: &[(&str, &[Step], &str)] = &[
    ("an earlier name", &[Remove("a"), Rewrite("d/t", 2), Fsync("d/t")], "d/t=2B"),
    ("a replaced name", &[Rename("a", "t"), Fsync("t"), Rename("d/c", "t"), Commit], "-a"),
    (
        "a replacement, although a later file had the old name",
        &[Rename("a", "b"), Rewrite("a", 2), Fsync("a"), Remove("b"), Commit],
        "a=2B",
    ),
    (
        "a move to a name that a later file has taken",
        &[Rename("a", "b"), Rewrite("d/t", 2), Rename("d/t", "b"), Fsync("b")],
        "b=2B",
    ),
    ("the first of two moves", &[Rename("d/c", "d/t"), Rename("d/t", "t"), Fsync(".")], "t=4096o"),
    ("half of a move", &[Rename("a", "d/t"), Fsync("d")], "d/t=3o"),
    (
        "a removal, but not the next file",
        &[Remove("a"), Rewrite("a", 2), Rename("a", "t"), Fsync("t")],
        "t=2B",
    ),
    ("a truncation, but not the size", &[Rename("b", "t"), Rewrite("t", 600), Fsync(".")], "-b t=600o"),
];

#[test]
fn each_loss_of_ext4_is_possible_on_both_disks() {
    for (name, steps, left) in LOSSES {
        for &promises in Promises::VARIANTS {
            assert!(can_leave(promises, steps, &changed(left), SEEDS), "{promises}: {name}");
        }
    }
}

#[test]
fn ordered_disk_keeps_what_ext4_guarantees() {
    for (steps, possible) in GUARANTEES {
        let seen = internal::lists::distinct((0..300).map(|seed| cut(Ordered, steps, seed).1));
        let possible = internal::lists::distinct(possible.iter().map(|left| changed(left)));
        assert_eq!(seen, possible, "{steps:?}");
    }
}

#[test]
fn only_the_strict_disk_reorders_changes() {
    // As on XFS.
    let steps = [Truncate("a", 2), Append("a", 5000)];
    assert!(can_leave(Strict, &steps, &changed("a=3o4093_906B"), SEEDS));

    for (name, steps, left) in STRICT_LOSSES {
        assert!(can_leave(Strict, steps, &changed(left), SEEDS), "{name}");
        assert!(!can_leave(Ordered, steps, &changed(left), 100), "{name}");
    }
    assert!(can_leave(Strict, &[Remove("a"), Remove("b")], &changed("-b"), SEEDS));
}

#[test]
fn strict_disk_never_loses_a_name_that_a_synced_file_has_taken() {
    let replace = [Rewrite("t", 2), Fsync("t"), Rename("t", "a")];
    let steps = [&replace[..], &replace, &[Fsync("d/c"), Rename("d/c", "b")]].concat();
    for seed in 0..300 {
        let (_, state) = cut(Strict, &steps, seed);
        assert!(state.contains_key("a") && state.contains_key("b"), "seed {seed}: {state:?}");
    }
}

#[test]
fn strict_disk_keeps_a_moved_file_under_exactly_one_name_of_its_directory() {
    let steps = [Rename("a", "t"), Rewrite("a", 2), Fsync("a"), Rename("t", "u"), Rename("u", "v")];
    for seed in 0..300 {
        let (_, state) = cut(Strict, &steps, seed);
        assert_eq!(state.values().filter(|contents| *contents == "3o").count(), 1, "seed {seed}: {state:?}");
    }
}

#[test]
fn power_failure_after_all_was_synced_changes_nothing() {
    let mut rng = SeededRng::new(1);
    for seed in 0..300 {
        let mut steps = draw_steps(&mut rng);
        // Any steps can be undone.
        cut(Strict, &steps, seed);
        cut(Ordered, &steps, seed);

        let present = simulated::present(&steps);
        let paths = ["a", "b", "t", "d/c", "d/t", "e/c", "e/t", "d", "e"];
        steps.extend(paths.into_iter().filter(|path| present.contains_key(*path)).chain(["."]).map(Fsync));
        for &promises in Promises::VARIANTS {
            assert_eq!(cut(promises, &steps, seed).1, present, "{promises}: {steps:?}");
        }
    }
}

#[test]
#[ignore = "needs root"]
fn kernel_shows_each_loss_and_keeps_each_guarantee() {
    let Some(ext4) = Real::new("ext4") else { return };
    for (name, steps, left) in LOSSES {
        assert_eq!(ext4.cut(steps), changed(left), "{name}");
    }
    for (steps, possible) in GUARANTEES {
        let state = ext4.cut(steps);
        assert!(possible.iter().any(|left| changed(left) == state), "{steps:?}: {state:?}");
    }

    let Some(btrfs) = Real::new("btrfs") else { return };
    for (name, steps, left) in STRICT_LOSSES {
        assert_eq!(btrfs.cut(steps), changed(left), "{name}");
    }
}

#[test]
#[ignore = "needs root"]
fn kernel_can_commit_a_replacement_without_its_data() {
    let Some(mut ext4) = Real::new("ext4") else { return };
    ext4.pauses = false;
    for steps in HASTY_REPLACEMENTS {
        assert!((0..1000).any(|_| ext4.cut(steps) == changed("a=2_")), "{steps:?}");
    }
}

#[test]
#[ignore = "needs root"]
fn kernel_leaves_on_ext4_what_both_disks_can() {
    compare_with("ext4", Promises::VARIANTS);
}

#[test]
#[ignore = "needs root"]
fn kernel_leaves_on_xfs_what_the_strict_disk_can() {
    compare_with("xfs", &[Strict]);
}

#[test]
#[ignore = "needs root"]
fn kernel_leaves_on_btrfs_what_the_strict_disk_can() {
    compare_with("btrfs", &[Strict]);
}

fn compare_with(system: &str, disks: &[Promises]) {
    let Some(mut real) = Real::new(system) else { return };
    let setting = |name, default| std::env::var(name).map_or(default, |number| number.parse().unwrap());
    let mut rng = SeededRng::new(setting("PROPTEST_RNG_SEED", 1));

    let mut impossible = Vec::new();
    for _ in 0..setting("SHAKEDOWN_CASES", 1000) {
        let steps = draw_steps(&mut rng);
        for pauses in [true, false] {
            real.pauses = pauses;
            let state = real.cut(&steps);

            let lacking = disks.iter().filter(|promises| !can_leave(**promises, &steps, &state, SEEDS));
            impossible.extend(lacking.map(|disk| format!("{disk}, pauses: {pauses}, {steps:?}: {state:?}")));
        }
    }
    assert!(impossible.is_empty(), "only {system} leaves these states:\n{}", impossible.join("\n"));
}
