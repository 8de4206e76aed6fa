//! What verdicts and reports have to know about a kind of fault. Each fault declares it, and each run stores it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FaultProperties {
    /// What a sentence calls it, unless that is its name: `power failure`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phrase: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shape: Option<Shape>,
    /// Whether it keeps clients from the system on purpose, or takes the quorum in some of its steps.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stops_service: bool,
}

/// How the links of a fault are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Shape {
    /// `n1 | n2 n3`.
    Groups,
    /// `api1 -> db1 db2`.
    Requests,
}

/// The properties of the faults of a run, by the names of their kinds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeclaredFaults(pub BTreeMap<String, FaultProperties>);

impl DeclaredFaults {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Those of a fault as a run names it: `kill db`, `kill@acked`.
    pub fn of(&self, fault: &str) -> FaultProperties {
        let kind = fault.split([':', '@', ' ']).next().unwrap_or_default();
        self.0.get(kind).cloned().unwrap_or_else(|| by_name(kind))
    }
}

/// Imported histories, the steps of an upgrade and `nemesis.jsonl` by itself have only the names. A new fault needs no line here.
fn by_name(kind: &str) -> FaultProperties {
    let phrase = match kind {
        "clock" => Some("clock fault"),
        "term" => Some("clean shutdown"),
        "power" => Some("power failure"),
        "lost-reply" => Some("loss of replies"),
        "late-reply" => Some("delay of replies"),
        _ => None,
    };
    let shape = match kind {
        "partition" | "black-hole" => Some(Shape::Groups),
        "lost-reply" | "late-reply" => Some(Shape::Requests),
        _ => None,
    };

    let stops_service = ["idle", "lost-reply", "late-reply", "scenario"].contains(&kind);
    FaultProperties { phrase: phrase.map(str::to_owned), shape, stops_service }
}
