//! Faults as stored runs name them: a kind, then an aim (`kill db`), an argument (`kill:REGEX`) or an event (`kill@acked`).

pub(crate) fn kind(fault: &str) -> &str {
    fault.split_once([':', '@', ' ']).map_or(fault, |(kind, _)| kind)
}

/// Whether `--accept-missing` names a fault. The name of a kind stands for all of its forms.
pub(crate) fn is_accepted(accepted: &[String], fault: &str) -> bool {
    accepted.iter().any(|name| name == fault || name == kind(fault))
}
