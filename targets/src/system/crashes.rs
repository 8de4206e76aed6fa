//! The table `[crashes]`: what is different in `shakedown crashes`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use toml::de::DeTable;

use super::System;
use super::file::{TextError, Words, optional_time};
use crate::CrashPolicy;

/// What differs in a [crash test](../crashes.md). A role with `from` does not inherit this table from its system.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Crashes {
    /// Options that override those of the description; a setting overrides them in turn. A crash test takes the
    /// options for size and timing, such as `--time-limit` and `--nodes`, only from here and from the command line.
    pub(super) options: Words,
    /// Replacements for entries of the description's `values`, such as a lower threshold for compaction. A setting
    /// overrides them.
    pub(super) values: BTreeMap<String, String>,
    /// Whether the server may refuse to start after a torn write that it had not acknowledged. `torn-write-refusal`
    /// is then listed but is not a violation, unless it comes with a signal or a forbidden log line.
    allow_torn_write_refusal: bool,
    /// A shorter time limit for starts, for crash tests with one node of each role. Default: the `start_timeout` of
    /// the description.
    #[serde(deserialize_with = "optional_time")]
    start_timeout: Option<Duration>,
    /// How many writes a node must miss until it needs a snapshot. Default: `600`.
    #[serde(deserialize_with = "lag")]
    snapshot_lag: Option<u32>,
}

/// The usual message about an unknown key would list only the keys of this table.
pub(super) fn refuse_scratch(top: &DeTable<'_>) -> Result<(), TextError> {
    let Some(patterns) = top.get("crashes").and_then(|table| table.get_ref().get("scratch")) else {
        return Ok(());
    };
    let reason = "[crashes] has no key `scratch`; write the top-level `scratch`, above the first table, or that of a role";
    Err(TextError::at(patterns.span(), reason))
}

fn lag<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<u32>, D::Error> {
    const MOST_WRITES: u32 = 10_000_000;

    let writes = u32::deserialize(from)?;
    if writes > MOST_WRITES {
        return Err(serde::de::Error::custom(format!("must be at most {MOST_WRITES}")));
    }
    Ok(Some(writes))
}

impl System {
    /// The table, if this is a sweep.
    pub(super) fn crashes(&self) -> Option<&Crashes> {
        self.choice.is_sweep.then_some(&self.description.crashes)
    }

    pub(super) fn described_crash_policy(&self) -> CrashPolicy {
        let table = &self.description.crashes;
        let built_in = self.each_role().filter_map(|role| role.description.role.built_in);
        let scratch = built_in.flat_map(|server| server.target().crash_policy("").scratch).collect();

        CrashPolicy {
            scratch,
            allows_torn_write_refusal: table.allow_torn_write_refusal,
            has_fragile_first_start: false,
            start_timeout: table.start_timeout,
            snapshot_lag: table.snapshot_lag,
        }
    }
}
