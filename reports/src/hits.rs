//! The tables of the roles and links that faults have hit.

use judge::hits::{HitRow, Hits};
use judge::text::fault_name;

/// The heading, the caption and the rows of each table.
pub(crate) fn tables(hits: &Hits, has_roles: bool) -> [(&str, &str, &[HitRow]); 2] {
    [
        (if has_roles { "Role" } else { "Node" }, "Verified process, disk and clock faults.", &hits.roles),
        ("Link", "Links with traffic, and the faults that disturbed it.", &hits.links),
    ]
}

/// `2 kill, 1 pause`.
pub(crate) fn counts(row: &HitRow) -> String {
    let counts = row.faults.iter().map(|(kind, count)| format!("{count}\u{a0}{}", fault_name(kind)));
    counts.collect::<Vec<_>>().join(", ")
}
