//! Checks the nodes, roles and links that faults name, before anything starts.

use std::collections::BTreeMap;
use std::path::Path;

use history::Role;
use nemesis::queue::Offers;
use nemesis::{Kind, Nemesis, names_in};
use targets::CatchUp;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::{Net, Plan, faults};
use crate::exit::usage;

/// What each role with a name offers to the faults of a plan.
pub(super) fn offers(plan: &Plan) -> BTreeMap<String, Offers> {
    let of_role = |role: &Role| Offers {
        has_leader: plan.target.control_of(&role.name).reports().leader,
        is_colocated: plan.target.part(&role.name).is_some_and(|part| part.properties().is_colocated),
        unsupported: plan.nemesis.iter().filter(|nemesis| !supports(plan, role, nemesis)).cloned().collect(),
    };

    let roles = plan.roles();
    let named = roles.all().iter().filter(|role| !role.name.is_empty());
    named.map(|role| (role.name.clone(), of_role(role))).collect()
}

fn supports(plan: &Plan, role: &Role, nemesis: &Nemesis) -> bool {
    let control = plan.target.control_of(&role.name);
    let name = nemesis.argument().unwrap_or_default();
    match nemesis.kind() {
        Kind::Custom => control.custom_faults().contains(&name),
        Kind::Operation if nemesis.program().is_some() => role.serves_clients || nemesis.aim().is_some(),
        Kind::Operation => control.operations().contains(&name),
        Kind::Transfer => control.offers_transfer(),
        Kind::Membership => {
            control.membership().is_some() && control.obstacle(CatchUp::AsNewMember).is_none()
        }
        Kind::Wipe => control.obstacle(CatchUp::AfterWipe).is_none(),
        Kind::Upgrade => role.serves_clients || nemesis.aim().is_some(),
        _ => true,
    }
}

/// Checks faults as they were written. A mistake in the description of the system is reported with its line.
pub(super) fn check(plan: &Plan, written: &[String], is_described: bool) -> anyhow::Result<()> {
    for text in faults::separated(written) {
        let place = || {
            // The target has put `custom` before the user's own faults, and their names after the aim.
            let part = text.strip_prefix(Kind::Custom.name()).and_then(|rest| rest.split(':').next());
            let part = part.filter(|aim| !aim.is_empty()).unwrap_or(&text);
            is_described.then(|| line_with(Path::new(&plan.target.origin()), part)).flatten()
        };
        let wrong = |why: String| match place() {
            Some(place) => usage(format!("{place}: `{text}`: {why}")),
            None => usage(format!("--faults {text}: {why}")),
        };

        let nemesis = faults::in_full(std::slice::from_ref(&text), &*plan.target)
            .map_err(|why| wrong(why.to_string()))?;
        let alone = Plan { nemesis, ..plan.clone() };
        let setting = alone.setting()?;
        for nemesis in &alone.nemesis {
            setting.check_names(nemesis).map_err(wrong)?;
            if nemesis.kind().affects_replies() && plan.net() == Net::Router && nemesis.needs_peer_addresses()
            {
                return Err(wrong(
                    "these nodes exchange messages and have no connections; try `message`".into(),
                ));
            }
        }
    }
    Ok(())
}

/// A hint for a fault whose argument looks like an aim, such as `kill:n3`.
pub(crate) fn hint(plan: &Plan, nemesis: &Nemesis) -> Option<String> {
    let roles = plan.roles();
    let is_name = |name: &str| names_in(&roles).contains(&name);
    let argument = nemesis.argument().filter(|_| nemesis.aim().is_none())?;

    let kind = nemesis.kind();
    let (meaning, aimed) = match argument.rsplit_once(' ') {
        Some((file, name)) if kind == Kind::Command && is_name(name) => ("a file", format!("{name}:{file}")),
        _ if kind.takes_argument() || !argument.split('|').all(is_name) => return None,
        _ if kind == Kind::Kill => ("a pattern for log lines", argument.to_owned()),
        _ => ("a pattern for file names", argument.to_owned()),
    };
    Some(format!(
        "In `{nemesis}` the text after the colon is {meaning}. To choose nodes, write `{kind} {aimed}`."
    ))
}

/// `FILE:LINE` of the first fault in a TOML file that ends with a text.
pub(crate) fn line_with(file: &Path, text: &str) -> Option<String> {
    let source = internal::files::read_text(file, internal::files::TEXT_LIMIT_MIB).ok()?;
    let table = DeTable::parse(&source).ok()?;
    let offset = table.get_ref().values().filter_map(|value| offset_of(text, value)).min()?;
    Some(format!("{}:{}", file.display(), source[..offset].matches('\n').count() + 1))
}

fn offset_of(text: &str, value: &Spanned<DeValue<'_>>) -> Option<usize> {
    match value.get_ref() {
        DeValue::String(list) => {
            list.split(',').any(|fault| fault.trim_end().ends_with(text)).then(|| value.span().start)
        }
        DeValue::Array(values) => values.iter().find_map(|value| offset_of(text, value)),
        DeValue::Table(table) => table.values().filter_map(|value| offset_of(text, value)).min(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;
    use crate::plan::arguments::tests::{description, planned};

    #[test]
    fn wrong_name_in_a_description_is_reported_with_its_line() {
        let dir = tempfile::tempdir().unwrap();
        let mistake = |(keys, option): (&str, &str)| {
            let file =
                description(dir.path(), &format!("command = ['true']\nport = 8001\nnodes = 3\n{keys}"));
            let error =
                planned(&[file.to_str().unwrap(), "--net=links", option].map(String::from)).unwrap_err();
            format!("{error}\n").replace(dir.path().to_str().unwrap(), "")
        };

        let cases = [
            ("# kill n1|n4\nfaults = [\n'pause',\n'kill n1|n4']", "--seed=1"),
            ("faults = ['partition n1 -> db']", "--faults=all"),
            ("faults = ['kill n1 -> n2']", "--seed=1"),
            ("options = ['--faults', 'pause leader,kill']", "--seed=1"),
            ("faults = ['kill n4']", "--faults=kill n4"),
        ];
        expect![[r#"
            /kv.toml:8: `kill n1|n4`: `n4` is not a node; expected one of n1, n2, n3
            /kv.toml:5: `partition n1 -> db`: `db` is not a node; expected one of n1, n2, n3
            /kv.toml:5: `kill n1 -> n2`: `kill` cannot be aimed at `n1 -> n2`: it affects nodes; name a node or a role (see `shakedown list faults`)
            /kv.toml:5: `pause leader`: `leader` is never known: these nodes report no leader (see [status])
            --faults kill n4: `n4` is not a node; expected one of n1, n2, n3
        "#]].assert_eq(&cases.map(mistake).concat());
    }

    #[test]
    fn pattern_that_is_a_node_stays_a_pattern_and_gets_a_hint() {
        let plan = planned(&["--faults=kill:n3,kill:elected,kill n1:n3".to_owned()]).unwrap();
        assert_eq!(plan.nemesis[0].argument(), Some("n3"));

        let hints: String = plan.nemesis.iter().filter_map(|nemesis| hint(&plan, nemesis)).collect();
        expect![[r#"
            In `kill:n3` the text after the colon is a pattern for log lines. To choose nodes, write `kill n3`."#]].assert_eq(&hints);
    }

    #[test]
    fn aimed_kill_does_not_restart_all_nodes_after_the_load() {
        let plan = planned(&["--faults=kill n3".to_owned()]).unwrap();
        assert_eq!(plan.last_restart(plan.time_limit()), None);
    }
}
