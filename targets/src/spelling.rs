//! The closest known name to a misspelled one.

/// The minimum similarity of a suggestion, between 0 and 1: the threshold of clap.
const ALIKE: f64 = 0.7;

/// The most similar known name, if there is a similar one.
pub fn closest<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let name = name.to_lowercase();
    let alike = known.iter().map(|known| (strsim::jaro(&name, known), *known));
    alike
        .filter(|(alike, _)| *alike > ALIKE)
        .max_by(|one, other| one.0.total_cmp(&other.0))
        .map(|best| best.1)
}

/// The message about an unknown name of some kind, with the closest known one, or else all of them.
pub(crate) fn unknown(kind: &str, name: &str, known: &[&str]) -> String {
    match closest(name, known) {
        Some(closest) => format!("unknown {kind} `{name}`; did you mean `{closest}`?"),
        None => format!("unknown {kind} `{name}`; there are {}", known.join(", ")),
    }
}
