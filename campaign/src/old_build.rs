//! The last good build of a target, as the plan of a campaign has it.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::differences::Differences;
use super::plan::{PlanHeader, PlannedRun};

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Baseline {
    /// As it was typed.
    pub name: String,
    /// The options that make a run test it: `--binary=…` or `--image=…`.
    pub options: Vec<String>,
    /// The SHA-256 digest of its files.
    pub digest: String,
    /// Whether `--accept-missing` leaves the upgrade out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skips_upgrade: bool,
    /// How its roles differ from those of the tested build.
    #[serde(default, skip_serializing_if = "Differences::is_unknown")]
    pub differences: Differences,
}

/// The id of a plan is a digest of this text. It leaves out the differences, which follow from the two builds.
impl fmt::Debug for Baseline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, options, digest, skips_upgrade, differences: _ } = self;
        let mut fields = f.debug_struct("Baseline");
        fields.field("name", name).field("options", options).field("digest", digest);
        fields.field("skips_upgrade", skips_upgrade).finish()
    }
}

impl PlanHeader {
    /// The same run with the baseline in place of the tested build. An upgrade then goes from the baseline to itself.
    pub fn on_baseline(&self, run: &PlannedRun) -> Option<PlannedRun> {
        let baseline = self.baselines.get(&run.cell.target)?;
        let mut arguments = run.arguments.clone();
        arguments.retain(|word| !word.starts_with("--binary=") && !word.starts_with("--image="));
        arguments.extend_from_slice(&baseline.options);
        Some(PlannedRun { arguments, on_baseline: true, ..run.clone() })
    }
}
