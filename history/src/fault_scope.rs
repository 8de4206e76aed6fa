//! What a fault acted on, as data. The `detail` of its events says the same for people, and may be reworded.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Nanos, NodeId, RunEvent};

/// A line of `nemesis.jsonl` with all its fields.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RunEntry {
    /// The event.
    #[serde(flatten)]
    pub event: RunEvent,
    /// Set when a fault is injected or skipped instead after its choice, and for the steps of a scenario.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<FaultScope>,
    /// The role that a leader or a replica belongs to, unless it is the *followed* role: the one nearest to the
    /// clients that reports a leader. Terms and log indexes of different roles cannot be compared, so a list of
    /// [`RunEvent`]s has those of one role only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_role: Option<String>,
    /// For an exit that a restart policy excuses: the position of the fault in the schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub excused_by: Option<u32>,
    /// Marks an exit with status 0 that the restart policy `always` tolerates. It needs no fault.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_restarted: bool,
    /// For an exit that was expected, although the node has failed by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_at: Option<Occasion>,
    /// Marks the exit of a node that was killed because it had outlasted the time limit after its stop signal. The status is that
    /// of its main process, and a launch script may have obeyed the signal.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ignored_stop_signal: bool,
    /// Marks an exit that was not requested, of a node that was traced for sites then or just before.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_traced: bool,
    /// For a start: the time of the node's last call of `sync` or `syncfs` from before which a power failure has undone changes.
    /// A real disk would have kept them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undone_sync: Option<Nanos>,
    /// For the start of a node that has two builds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<NodeBuild>,
    /// Marks an `infrastructure` event from whose time on shakedown itself may have made nodes and requests fail, such as a
    /// shortage of its descriptors.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub explains_failures: bool,
}

/// The build with which a node was started, in a run with an upgrade.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeBuild {
    /// Whether it is the one that nodes are upgraded to.
    pub is_new: bool,
    /// Its version, or its path if the versions of both builds are the same.
    pub name: String,
}

impl NodeBuild {
    /// A build with its name.
    pub fn new(is_new: bool, name: String) -> Self {
        Self { is_new, name }
    }
}

/// What was being done to a node when it failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Occasion {
    /// A fault that it need not survive, or a first start that is retried.
    Fault,
    /// It had got its stop signal.
    StopSignal,
    /// An outage of a role that it needs, whose length the user had not chosen.
    LongOutage,
    /// It has a restart policy, and a role that it needs had answered it nothing since a fault cut their connection.
    LostConnection,
}

impl RunEntry {
    /// An event with its scope.
    pub fn new(event: RunEvent, scope: Option<FaultScope>) -> Self {
        Self {
            event,
            scope,
            other_role: None,
            excused_by: None,
            is_restarted: false,
            failed_at: None,
            ignored_stop_signal: false,
            was_traced: false,
            undone_sync: None,
            build: None,
            explains_failures: false,
        }
    }

    /// Copies the events of some entries, with the leaders and replicas of the followed role.
    pub fn events(entries: &[Self]) -> Vec<RunEvent> {
        Self::events_of(entries, None)
    }

    /// The same with the leaders and replicas that have this [`Self::other_role`].
    pub fn events_of(entries: &[Self], other_role: Option<&str>) -> Vec<RunEvent> {
        let is_wanted = |entry: &&Self| match entry.event {
            RunEvent::Leader { .. } | RunEvent::Leaders { .. } | RunEvent::Replica { .. } => {
                entry.other_role.as_deref() == other_role
            }
            _ => true,
        };
        entries.iter().filter(is_wanted).map(|entry| entry.event.clone()).collect()
    }
}

impl From<RunEvent> for RunEntry {
    fn from(event: RunEvent) -> Self {
        Self::new(event, None)
    }
}

/// What an event of a fault is about.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum FaultScope {
    /// The selector chose nodes.
    Nodes {
        /// The variant of a fault that has several, such as `replace` of `membership`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        variant: Option<String>,
        /// The nodes.
        nodes: Vec<NodeId>,
    },
    /// The selector chose links.
    Links {
        /// The variant of a fault that has several.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        variant: Option<String>,
        /// The sender and the receiver of each link: a node, or `clients`.
        links: Vec<(String, String)>,
    },
    /// A scenario began.
    Scenario {
        /// The nodes that its script has named so far.
        names: BTreeMap<String, Vec<NodeId>>,
    },
    /// A scenario performed a step other than a sleep.
    Step {
        /// The step in the syntax of scripts: `isolate L`.
        step: String,
    },
    /// A scenario slept.
    Sleep,
    /// The fault chooses nothing, or a later version recorded a type that this one does not know.
    #[serde(other)]
    Other,
}

impl FaultScope {
    /// Parses a selector that leaves no choice: `nodes n1 n2` or `links n1→n2`, after an optional variant.
    pub fn of_selector(selector: &str) -> Option<Self> {
        let parse = |variant: Option<&str>, choice: &str| {
            let variant = variant.map(str::to_owned);
            match choice.split_once(' ')? {
                ("nodes", names) => {
                    let nodes = names.split(' ').map(|name| NodeId(name.to_owned())).collect();
                    Some(Self::Nodes { variant, nodes })
                }
                ("links", names) => {
                    let links = names.split(' ').map(parse_link).collect::<Option<_>>()?;
                    Some(Self::Links { variant, links })
                }
                _ => None,
            }
        };

        let (variant, choice) = selector.split_once(' ')?;
        parse(None, selector).or_else(|| parse(Some(variant), choice))
    }

    /// The selector that chooses the same nodes or links again.
    pub fn selector(&self) -> Option<String> {
        let (variant, choice) = match self {
            Self::Nodes { variant, nodes } => {
                let names: Vec<&str> = nodes.iter().map(|node| node.0.as_str()).collect();
                (variant, format!("nodes {}", names.join(" ")))
            }
            Self::Links { variant, links } => {
                let names: Vec<String> = links.iter().map(|(from, to)| format!("{from}→{to}")).collect();
                (variant, format!("links {}", names.join(" ")))
            }
            _ => return None,
        };

        Some(match variant {
            Some(variant) => format!("{variant} {choice}"),
            None => choice,
        })
    }
}

fn parse_link(name: &str) -> Option<(String, String)> {
    let (from, to) = name.split_once('→')?;
    Some((from.to_owned(), to.to_owned()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn explicit_selector_survives_parsing(
            selector in "(replace |old-copy )?(nodes( n[1-9]){1,4}|links( (n[1-9]|clients)→n[1-9]){1,4})",
        ) {
            prop_assert_eq!(FaultScope::of_selector(&selector).unwrap().selector(), Some(selector));
        }
    }

    #[test]
    fn open_or_malformed_selector_has_no_scope() {
        for selector in ["", "leader", "replace leader", "nodes", "links n1", "a b nodes n1"] {
            assert_eq!(FaultScope::of_selector(selector), None, "{selector}");
        }
    }

    #[test]
    fn line_with_a_scope_is_also_a_run_event() {
        let line = concat!(
            r#"{"event":"fault","time":5,"fault":0,"kind":"partition","phase":"injected","detail":"","#,
            r#""scope":{"type":"links","links":[["n1","n2"]]}}"#,
        );
        let entry: RunEntry = serde_json::from_str(line).unwrap();

        assert_eq!(entry.scope, FaultScope::of_selector("links n1→n2"));
        assert_eq!(entry.event, serde_json::from_str(line).unwrap());
        assert_eq!(serde_json::to_string(&entry).unwrap(), line);
    }
}
