//! Sums up anomalies by kind, in the order that [`judge::known`] has given them.

use std::collections::HashMap;

use checker::Anomaly;
use judge::known::first_of_each_kind;

use crate::text::{clip, grouped, plural};

/// How many kinds a sentence names, and how many characters of each.
const MAX_KINDS: usize = 20;
const KIND_CHARACTERS: usize = 100;

/// How many anomalies each kind has, in their order: `1 crash, 500 stale (known)`.
pub(crate) fn tally(is_known: &dyn Fn(&str) -> bool, anomalies: &[Anomaly]) -> String {
    let mut counts: HashMap<&str, u64> = HashMap::new();
    for anomaly in anomalies {
        *counts.entry(&anomaly.kind).or_default() += 1;
    }

    let mut parts = Vec::new();
    for Anomaly { kind, .. } in first_of_each_kind(anomalies).take(MAX_KINDS) {
        let mark = if is_known(kind) { " (known)" } else { "" };
        let name = clip(kind, KIND_CHARACTERS).replace('\n', " ");
        parts.push(format!("{} {name}{mark}", grouped(counts[kind.as_str()])));
    }
    if counts.len() > MAX_KINDS {
        parts.push(format!("and {}", plural(counts.len() - MAX_KINDS, "other kind")));
    }
    parts.join(", ")
}

/// The line after the first anomalies, if there are more: `… and 3 more in the report: 1 crash, 2 stale`.
pub(crate) fn omitted(anomalies: &[Anomaly], shown: usize, place: &str) -> Option<String> {
    let rest = anomalies.get(shown..).filter(|rest| !rest.is_empty())?;
    Some(format!("… and {} more in {place}: {}", rest.len(), tally(&|_| false, rest)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn anomalies(kinds: &str) -> Vec<Anomaly> {
        kinds.split(' ').map(|kind| Anomaly { kind: kind.into(), ..Anomaly::default() }).collect()
    }

    #[test]
    fn known_kinds_are_marked() {
        let known = |kind: &str| kind == "old";
        assert_eq!(tally(&known, &anomalies("lost crash old lost old")), "2 lost, 1 crash, 2 old (known)");
    }

    #[test]
    fn kinds_beyond_a_limit_are_named() {
        let anomalies = anomalies("a b c a a");
        assert_eq!(omitted(&anomalies, 2, "it").unwrap(), "… and 3 more in it: 1 c, 2 a");
        assert_eq!(omitted(&anomalies, 5, "it"), None);
    }
}
