//! The closest known name to a misspelled one.

/// The minimum similarity of a suggestion, between 0 and 1: the threshold of clap.
const ALIKE: f64 = 0.7;
/// The maximum number of names that a message lists.
const LISTED_NAMES: usize = 6;

/// The most similar known name, if there is a similar one.
pub fn closest<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let name = name.to_lowercase();
    let alike = known.iter().map(|known| (strsim::jaro(&name, known), *known));
    alike
        .filter(|(alike, _)| *alike > ALIKE)
        .max_by(|one, other| one.0.total_cmp(&other.0))
        .map(|best| best.1)
}

/// A suggestion for an unknown name. `list` is the argument of `shakedown list` for such names.
pub fn instead(name: &str, known: &[&str], list: Option<&str>) -> String {
    match (closest(name, known), list) {
        (Some(closest), _) => format!("did you mean `{closest}`?"),
        (None, Some(list)) if known.len() > LISTED_NAMES => format!("see `shakedown list {list}`"),
        (None, _) => format!("there are {}", known.join(", ")),
    }
}

/// The message about an unknown name.
pub fn unknown(what: &str, name: &str, known: &[&str], list: Option<&str>) -> String {
    format!("unknown {what} `{name}`; {}", instead(name, known, list))
}
