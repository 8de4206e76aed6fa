//! What conflicts between terms mean: violations if the description says that its terms are Raft's, and
//! otherwise remarks.

use checker::{Anomaly, Finding};
use history::{Caveat, Nanos};
use judge::{Seen, Span};

use super::damage::after_damage;
use crate::store::terms::{ConflictKind, ObservedTerms, TermConflict};

const NAME: &str = "terms";

/// The check `terms`, if a role has Raft's. A node with corrupted files may forget its term and its vote, so the conflicts
/// since the first `damage` go to `seen` with that fact.
pub(super) fn check(
    roles: &[ObservedTerms],
    damage: Option<Nanos>,
    seen: &mut Vec<Seen>,
) -> (Option<Finding>, Vec<Caveat>) {
    let mut anomalies = Vec::new();
    let mut caveats = Vec::new();

    for role in roles {
        // Those of Raft are a requirement.
        if role.polls > 0 && role.readable == 0 && !role.is_raft {
            caveats.push(Caveat::Remark { detail: unreadable(role) });
        }
        if role.is_raft {
            for conflict in &role.conflicts {
                let time = conflict.later.time;
                match damage.is_some_and(|damage| damage <= time) {
                    true => seen.push(after_damage(NAME, anomaly(conflict)).during(Span::at(time))),
                    false => anomalies.push(anomaly(conflict)),
                }
            }
            continue;
        }

        let why = "If these are Raft's terms, `raft_terms = true` in [status] makes this a violation.";
        let first = |kind| role.conflicts.iter().find(|conflict| conflict.kind == kind).map(sentence);
        let kinds = [ConflictKind::TwoLeaders, ConflictKind::TermWentBack];
        let sentences: Vec<String> = kinds.into_iter().filter_map(first).collect();
        if !sentences.is_empty() {
            caveats.push(Caveat::Remark { detail: format!("{} {why}", sentences.join(" ")) });
        }
    }

    let examined: u64 = roles.iter().filter(|role| role.is_raft).map(|role| role.readable).sum();
    ((examined > 0).then(|| Finding::new(NAME, examined, anomalies, None)), caveats)
}

pub(super) fn unreadable(role: &ObservedTerms) -> String {
    let of_role = if role.role.is_empty() { String::new() } else { format!(" of `{}`", role.role) };
    format!(
        "The terms{of_role} were not checked: no response to [status] had a number after the text of `term`. \
         `shakedown try` shows the responses."
    )
}

fn sentence(TermConflict { kind, led, later }: &TermConflict) -> String {
    let seconds = |time: Nanos| format!("{:.1} s", time.as_millis_f64() / 1000.0);
    let before = seconds(led.time);
    let after = seconds(later.time);

    match kind {
        ConflictKind::TwoLeaders => {
            format!(
                "Term {} had two leaders: {} at {before}, and {} at {after}.",
                led.term, led.node, later.node
            )
        }
        ConflictKind::TermWentBack => format!(
            "The term of {} went back: it led in term {} at {before}, and {} term {} at {after}.",
            led.node,
            led.term,
            if later.leads { "led in" } else { "reported" },
            later.term
        ),
    }
}

fn anomaly(conflict: &TermConflict) -> Anomaly {
    let rule = match conflict.kind {
        ConflictKind::TwoLeaders => {
            "In Raft a node votes once in a term, and stores its vote before it responds."
        }
        ConflictKind::TermWentBack => "In Raft a node stores its term before it asks for votes.",
    };
    let kind = conflict.kind.to_string();
    Anomaly {
        title: kind.replace('-', " "),
        kind,
        explanation: format!(
            "{} Two consecutive responses to [status] confirm each. {rule}",
            sentence(conflict)
        ),
        ..Anomaly::default()
    }
}

#[cfg(test)]
mod tests {
    use history::NodeId;

    use super::*;
    use crate::store::terms::ConfirmedTerm;

    #[test]
    fn conflict_is_a_violation_only_with_the_terms_of_raft_and_intact_data() {
        let leader =
            |node| ConfirmedTerm { time: Nanos(0), node: NodeId::numbered(node), term: 1, leads: true };
        let conflict = TermConflict { kind: ConflictKind::TwoLeaders, led: leader(1), later: leader(2) };
        let observed =
            ObservedTerms { polls: 4, readable: 4, conflicts: vec![conflict], ..ObservedTerms::default() };

        // The numbers of anomalies, of failures with the fact, and of remarks.
        for (is_raft, damage, expected) in [
            (true, None, [1, 0, 0]),
            (true, Some(Nanos(1)), [1, 0, 0]),
            (true, Some(Nanos(0)), [0, 1, 0]),
            (false, None, [0, 0, 1]),
        ] {
            let mut seen = Vec::new();
            let (finding, caveats) =
                check(&[ObservedTerms { is_raft, ..observed.clone() }], damage, &mut seen);
            assert_eq!(
                [finding.map_or(0, |finding| finding.anomalies.len()), seen.len(), caveats.len()],
                expected
            );
        }
    }
}
