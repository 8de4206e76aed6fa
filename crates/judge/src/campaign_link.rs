//! What a run knows of its campaign: `campaign` in `run.json`.

use checker::assertions::covers;
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::build::{Build, Change};
use crate::scenarios::SiteHits;

/// A build of which nodes started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Started {
    /// The date of the campaign.
    pub date: Date,
    pub build: Build,
}

/// The campaign of a run, as `run.json` names it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CampaignLink {
    pub name: String,
    /// Its page, relative to the report of the run.
    pub page: String,
    /// The last build of the run's target of which nodes started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started: Option<Started>,
    /// The kinds of anomalies that it tolerates in the cell of the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub known: Vec<String>,
    /// The kinds of which it tolerates only some titles or names there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub partly_known: Vec<String>,
    /// Whether an exploration has chosen the faults of the run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub explores: bool,
    /// Whether it has chosen varied data, which the user has not asked for.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_chosen_data: bool,
    /// Whether the run measures speed. It then makes no final checks, and counts only for the failures that it sees.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub measures_speed: bool,
    /// What was left of the budget of the campaign when the run began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_left_ms: Option<u64>,
    /// What was left of the part of that budget which crash tests may take.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share_left_ms: Option<u64>,
    /// Those of earlier runs and nights, so that this run goes on elsewhere. It does not store them.
    #[serde(default, skip_serializing_if = "SiteHits::is_empty")]
    pub site_hits: SiteHits,
    /// Those of the run that it repeats. It does not store these either.
    #[serde(default, skip_serializing_if = "SiteHits::is_empty")]
    pub site_aims: SiteHits,
}

impl CampaignLink {
    #[must_use]
    pub fn without_site_hits(self) -> Self {
        Self { site_hits: SiteHits::new(), site_aims: SiteHits::new(), ..self }
    }

    /// Whether it tolerates every anomaly of this kind.
    pub fn tolerates(&self, kind: &str) -> bool {
        self.known.iter().any(|known| covers(known, kind))
    }

    pub fn has_entries(&self) -> bool {
        !self.known.is_empty() || !self.partly_known.is_empty()
    }

    /// The name of a symptom is certain only after the run, so no anomaly of such a kind ends it early.
    pub fn has_entry_for(&self, kind: &str) -> bool {
        self.known.iter().chain(&self.partly_known).any(|known| covers(known, kind))
    }
}

impl Started {
    /// Whether a build that did not start is the one that had started. `today` is the date of the campaign.
    pub fn compared_with(&self, build: &Build, today: Option<Date>) -> String {
        let when = match today == Some(self.date) {
            true => "in other runs of this campaign".to_owned(),
            false => format!("on {}", self.date),
        };
        match (self.build.change_of_build(build), self.build.name()) {
            (Change::Nothing, _) => format!("Same build {when}: started."),
            (Change::Build, Some(name)) => format!("Build {name} {when}: started."),
            (Change::Build, None) => format!("Another build {when}: started."),
            (Change::Unknown(why), _) => format!("Nodes started {when}, but {why}."),
        }
    }
}
