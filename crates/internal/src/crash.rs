//! Kinds of crashes, and what one did to the file operations before it. `nemesis` produces them, and
//! `crashes.json` stores them for `reports`.

use serde::{Deserialize, Serialize};
use strum::VariantArray;

/// What a crash leaves on a disk, from the weakest to the strongest. All but the first are power failures.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    strum::Display,
    VariantArray,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Crash {
    Kill,
    /// Stands in for a kill where the disk has not seen everything that a kill keeps.
    Kept,
    Lost,
    Reordered,
    Torn,
    Zeros,
    Scattered,
    /// This one and the next undo changes of the journal.
    Names,
    SomeNames,
    /// This one and the next two need `--disk strict`.
    StrictData,
    StrictNames,
    StrictSomeNames,
}

impl Crash {
    pub fn is_power_failure(self) -> bool {
        self != Self::Kill
    }

    pub fn is_strict(self) -> bool {
        self >= Self::StrictData
    }

    /// Whether a seed selects what survives.
    pub fn is_drawn(self) -> bool {
        matches!(self, Self::Torn | Self::Scattered | Self::SomeNames | Self::StrictSomeNames)
    }

    /// A noun with its article.
    pub fn description(self) -> &'static str {
        match self {
            Self::Kill => "a kill",
            Self::Kept => "a power failure that keeps all that had reached the file system",
            Self::Lost => "a power failure that loses unsynced data",
            Self::Reordered => "a power failure that keeps unsynced data only in the file written last",
            Self::Torn => "a power failure that keeps the first sectors of unsynced data",
            Self::Zeros => "a power failure that leaves zeros in place of unsynced appends",
            Self::Scattered => "a power failure that keeps some pages of unsynced data",
            Self::Names => "a power failure that loses unsynced data and names",
            Self::SomeNames => "a power failure that loses unsynced data and the last unsynced names",
            Self::StrictData => "a power failure of a strict disk that loses unsynced data",
            Self::StrictNames => "a power failure of a strict disk that loses unsynced data and names",
            Self::StrictSomeNames => {
                "a power failure of a strict disk that loses unsynced data and some names"
            }
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Call {
    Create,
    Mkdir,
    Link,
    Write,
    /// The kernel writes pages of a shared mapping.
    WriteBack,
    Truncate,
    Fallocate,
    Rename,
    Remove,
    /// A change of mode, owner, times or extended attributes.
    Setattr,
    /// Recorded only for a file that was truncated, which ext4 then writes.
    Close,
    Fsync,
    Fdatasync,
}

/// What a crash has made of a file operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Survival {
    /// No crash could undo it any more. Of an fsync: it had returned.
    Synced,
    /// It was not synced, but is in the state.
    Kept,
    /// A part of it is in the state.
    Torn,
    Lost,
    /// An fsync that had not returned.
    Unfinished,
    /// It comes after the cut, and so never happened.
    NotReached,
}

/// One of the file operations around a cut.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileOperation {
    /// Its position among the operations of its node, from 1.
    pub number: usize,
    /// On the clock of the history.
    pub time_ns: u64,
    pub call: Call,
    /// From the data directory, which is `.`.
    pub path: String,
    /// The new path of a renamed file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset: Option<u64>,
    /// The bytes that were written or allocated, or the new length of a truncated file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    pub survival: Survival,
    /// The parts of a torn write that are lost, as offsets in the file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<std::ops::Range<u64>>,
}
