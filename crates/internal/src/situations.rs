//! How generated scenarios are named in schedules and in `nemesis.jsonl`. These names are a stored format.

/// What comes before the name of the situation in the kind of the fault. The two slashes keep it apart from the path
/// of a user's file.
pub const PREFIX: &str = "scenario:generated//";

/// The situation whose cases each wait for one file step, and go on without it.
pub const RECOVERY_STEP: &str = "recovery-step";

/// Whether a fault of this kind is a case of a situation.
pub fn is_case(kind: &str) -> bool {
    kind.starts_with(PREFIX)
}

/// Whether it is a case in which no node is removed or loses its data.
pub fn keeps_members(kind: &str) -> bool {
    kind.strip_prefix(PREFIX).is_some_and(|name| !name.starts_with("member-"))
}
