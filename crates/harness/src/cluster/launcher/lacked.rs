//! Names the variables that the user has and the nodes lack. They are the usual reason why a command works only in a shell.

use std::collections::BTreeSet;

use internal::text::count;

/// Those of shells, terminals and login sessions, which no server needs.
const OF_SESSIONS: [&str; 10] =
    ["_", "COLORTERM", "DISPLAY", "EDITOR", "LS_COLORS", "OLDPWD", "PAGER", "PWD", "SHELL", "SHLVL"];
/// The beginnings of more of those, and of the many that describe a CI job.
const PREFIXES: [&str; 9] =
    ["ACTIONS_", "BUILDKITE", "CI_", "GITHUB_", "GITLAB_", "RUNNER_", "SSH_", "TERM", "XDG_SESSION_"];
const MOST_NAMES: usize = 60;

/// Sentences for the `failure` of a first start. They have no values, which may be secrets.
pub(super) fn advice(of_user: &BTreeSet<String>, of_nodes: &BTreeSet<String>, failure: &str) -> String {
    const RULE: &str = "Nodes have another HOME, and do not inherit your environment";

    let words = BTreeSet::from_iter(failure.split(|c: char| !c.is_ascii_alphanumeric() && c != '_'));
    let is_usual =
        |name: &str| OF_SESSIONS.contains(&name) || PREFIXES.iter().any(|prefix| name.starts_with(prefix));

    // What the output of the node mentions is the likely cause.
    let lacked = of_user.difference(of_nodes).map(String::as_str);
    let (mut names, mut others): (Vec<_>, Vec<_>) =
        lacked.partition(|name| name.len() > 1 && words.contains(name));
    others.retain(|name| !is_usual(name));
    names.append(&mut others);
    if names.is_empty() {
        return format!("{RULE}.");
    }

    let rest = names.split_off(names.len().min(MOST_NAMES));
    let more = if rest.is_empty() { String::new() } else { format!(" and {}", count(rest.len(), "other")) };
    format!("{RULE}; pass what they need with `env` or --node-env. They lacked {}{more}.", names.join(", "))
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    fn names(text: &str) -> BTreeSet<String> {
        text.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn variables_that_the_node_mentions_come_first_and_those_of_sessions_are_left_out() {
        let of_user = names("ASAN_OPTIONS CI_JOB_ID GITHUB_SHA HOME KV_CONFIG PATH SHLVL _");
        let advice = |failure| advice(&of_user, &names("HOME PATH"), failure);

        expect!["Nodes have another HOME, and do not inherit your environment; pass what they need with `env` or --node-env. They lacked ASAN_OPTIONS, KV_CONFIG."]
            .assert_eq(&advice("exit status 1"));
        assert!(advice("KeyError: 'GITHUB_SHA'").ends_with("lacked GITHUB_SHA, ASAN_OPTIONS, KV_CONFIG."));
    }
}
