//! The names of roles and their nodes, which share one namespace with placeholders and with words of faults.

use history::NodeId;
use internal::spelling;
use toml::Spanned;

use crate::system::file::TextError;
use crate::system::placeholders::PLACES;

/// The most characters of a name. It is a part of `{data}`, where servers create Unix sockets.
const NAME_LIMIT: usize = 24;
/// The beginnings of placeholders that [`PLACES`] does not list.
const PLACEHOLDER_PREFIXES: &[&str] = &["env", "value", "arg"];
/// The words that stand for nodes in faults and scenarios. `n1` is the first node of the main role.
const FAULT_WORDS: &[&str] = &["all", "clients", "follower", "leader", "links", "n"];

/// What the names of a role's nodes begin with. The nodes of `s3` are `s3-1`, `s3-2`.
fn node_prefix(role: &str) -> String {
    if role.ends_with(|c: char| c.is_ascii_digit()) { format!("{role}-") } else { role.to_owned() }
}

pub(super) fn node(role: &str, number: usize) -> NodeId {
    NodeId(format!("{}{number}", node_prefix(role)))
}

/// The reverse of [`node`].
pub(super) fn number(role: &str, name: &str) -> Option<usize> {
    let number = name.strip_prefix(&node_prefix(role))?.parse().ok()?;
    (node(role, number).0 == name).then_some(number)
}

/// The position of a role that a key names.
pub(super) fn position(name: &Spanned<String>, known: &[&str]) -> Result<usize, TextError> {
    let unknown = || TextError::at(name.span(), spelling::unknown("role", name.get_ref(), known, None));
    known.iter().position(|role| role == name.get_ref()).ok_or_else(unknown)
}

pub(super) fn check(names: &[&Spanned<String>]) -> Result<(), TextError> {
    let all: Vec<&str> = names.iter().map(|name| name.get_ref().as_str()).collect();
    for (name, text) in names.iter().zip(&all) {
        if !is_valid(text) {
            let reason = format!(
                "`{text}` is not a name for a role: use up to {NAME_LIMIT} lower-case letters, digits, \
                 `-` and `_`, beginning with a letter"
            );
            return Err(TextError::at(name.span(), reason));
        }
        if let Some(other) = collision(text, &all) {
            let reason = format!("the name `{text}` collides with {other}; choose another");
            return Err(TextError::at(name.span(), reason));
        }
    }
    Ok(())
}

/// The name itself if a role can have it beside the roles in `taken`, or else one like it.
pub fn derived(name: &str, taken: &[String]) -> String {
    let fits = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let plain: String = name.chars().map(|c| if fits(c) { c.to_ascii_lowercase() } else { '-' }).collect();
    let plain =
        if plain.starts_with(|c: char| c.is_ascii_lowercase()) { plain } else { format!("svc-{plain}") };

    let with_suffix = |suffix: String| {
        let kept = &plain[..plain.len().min(NAME_LIMIT - suffix.len())];
        format!("{}{suffix}", kept.trim_end_matches('-'))
    };
    let is_free = |name: &String| {
        let overlaps =
            |other: &String| other == name || number(other, name).or(number(name, other)).is_some();
        collision(name, &[]).is_none() && !taken.iter().any(overlaps)
    };

    let suffixes = [String::new(), "-svc".to_owned()].into_iter().chain((2..).map(|n| format!("-{n}-svc")));
    suffixes.map(with_suffix).find(is_free).expect("invariant: few names are taken")
}

fn is_valid(name: &str) -> bool {
    name.len() <= NAME_LIMIT
        && name.starts_with(|c: char| c.is_ascii_lowercase())
        && !name.ends_with('-')
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_".contains(c))
}

/// What else has this name.
fn collision(name: &str, roles: &[&str]) -> Option<String> {
    if let Some(taken) = PLACES.concat().into_iter().find(|taken| taken.split('.').next() == Some(name)) {
        return Some(format!("the placeholder `{{{taken}}}`"));
    }
    if PLACEHOLDER_PREFIXES.contains(&name) {
        return Some(format!("the placeholders `{{{name}.NAME}}`"));
    }
    if FAULT_WORDS.contains(&name) || number("n", name).is_some() {
        return Some("a name for nodes in faults and scenarios".to_owned());
    }
    if roles.iter().filter(|role| **role == name).count() > 1 {
        return Some("a role that `from` adds".to_owned());
    }
    let owner = roles.iter().find(|role| number(role, name).is_some())?;
    Some(format!("a node of the role `{owner}`"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::system::template::index;

    proptest! {
        #[test]
        fn any_services_get_names_that_roles_can_have(
            services in prop::collection::vec("(db|n|server|[-._Aé1]|long-name-of-service){0,3}", 1..8),
        ) {
            let mut taken = Vec::new();
            for service in &services {
                taken.push(derived(service, &taken));
            }

            let placed: Vec<_> = taken.iter().map(|name| Spanned::new(0..0, name.clone())).collect();
            prop_assert!(check(&Vec::from_iter(&placed)).is_ok(), "{taken:?}");
        }

        #[test]
        fn name_of_a_node_tells_its_role_and_number(
            role in "a(-?[a12]){0,2}",
            other in "a(-?[a12]){0,2}",
            count in 1..=16_usize,
        ) {
            let named = node(&role, count);

            prop_assert_eq!(index(&named), count.to_string());
            prop_assert_eq!(number(&other, &named.0), (role == other).then_some(count));
        }
    }
}
