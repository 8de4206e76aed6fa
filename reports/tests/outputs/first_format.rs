//! Summaries as the door reads them from format 1.

use campaign::{Summary, stored};

/// Opens a summary as one of format 1, in which a name without a `short_name` beside it is a shortened one.
pub(crate) fn as_released(summary: &Summary, change: impl FnOnce(&mut serde_json::Value)) -> Summary {
    let mut file = serde_json::json!(summary);
    file["schema"] = 1.into();
    change(&mut file);
    stored::open_summary(&file.to_string()).unwrap()
}
