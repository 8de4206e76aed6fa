//! How roles depend on each other, and the order in which they start.

use images::Condition;
use toml::Spanned;

use super::draft::Draft;
use super::names;
use super::references::Reference;
use crate::system::file::TextError;

/// Each role after those of its `after` and, as far as possible, of its services' `depends_on`, and otherwise in the order of the file.
pub(super) fn by_start(mut drafts: Vec<Draft<'_>>) -> Result<Vec<Draft<'_>>, TextError> {
    await_named_roles(&mut drafts);
    include_added_roles(&mut drafts);

    let mut order = Vec::new();
    for position in 0..drafts.len() {
        visit(&drafts, &[position], &mut order)?;
    }
    check_dependencies(&drafts)?;
    Ok(order.into_iter().map(|position| drafts[position].clone()).collect())
}

/// A worker usually exits if its database is not there. So a role without `after` waits for the roles whose
/// addresses it gets, unless they need it too. Servers are left alone: peers may have to start together.
fn await_named_roles(drafts: &mut [Draft<'_>]) {
    let written = drafts.to_vec();
    for draft in drafts.iter_mut().filter(|draft| draft.after.is_empty()) {
        if draft.table.contains_key("port") && !draft.table.contains_key("restart") {
            continue;
        }
        for other in &written {
            let is_named = draft.name != other.name && names_role(draft, other.name.get_ref());
            if is_named && !leads_to(&written, other, draft, needs) {
                draft.after.push(Spanned::new(draft.name.span(), other.name.get_ref().clone()));
            }
        }
    }
}

/// Whether a role has a relation to another one, directly or through others.
fn leads_to(
    drafts: &[Draft<'_>],
    user: &Draft<'_>,
    role: &Draft<'_>,
    relates: fn(&Draft<'_>, &Draft<'_>) -> bool,
) -> bool {
    let mut unseen: Vec<&Draft<'_>> = drafts.iter().collect();
    let mut users = vec![user];
    while let Some(user) = users.pop() {
        if relates(user, role) {
            return true;
        }
        users.extend(unseen.extract_if(.., |other| relates(user, other)));
    }
    false
}

/// Roles may depend on each other through different services. But `after` waits for a whole role, so it must not
/// be a part of such a cycle.
fn check_dependencies(drafts: &[Draft<'_>]) -> Result<(), TextError> {
    for draft in drafts {
        for entry in &draft.after {
            let awaited = &drafts[names::position(entry, &role_names(drafts))?];
            if leads_to(drafts, awaited, draft, waits_for) {
                let reason = format!(
                    "there is a cycle: `{}` waits for `{}` by `depends_on`; remove this entry",
                    awaited.name.get_ref(),
                    draft.name.get_ref()
                );
                return Err(TextError::at(entry.span(), reason));
            }
        }
    }
    Ok(())
}

/// A system in `from` can have several roles. To wait for it means to wait for all of them.
fn include_added_roles(drafts: &mut [Draft<'_>]) {
    let with_owner = |draft: &Draft<'_>| Some((draft.name.get_ref().clone(), draft.added_by.clone()?));
    let added: Vec<(String, String)> = drafts.iter().filter_map(with_owner).collect();

    for (name, owner) in added {
        for draft in drafts.iter_mut().filter(|draft| draft.added_by.is_none()) {
            if let Some(entry) = draft.after.iter().find(|entry| *entry.get_ref() == owner) {
                draft.after.push(Spanned::new(entry.span(), name.clone()));
            }
        }
    }
}

/// Adds the last role of `path` to `order`. Each role of the path waits for the next one.
fn visit(drafts: &[Draft<'_>], path: &[usize], order: &mut Vec<usize>) -> Result<(), TextError> {
    let position = path[path.len() - 1];
    if order.contains(&position) {
        return Ok(());
    }

    let known = role_names(drafts);
    for entry in &drafts[position].after {
        let awaited = names::position(entry, &known)?;
        let longer = [path, &[awaited]].concat();

        if let Some(begin) = path.iter().position(|waiting| *waiting == awaited) {
            let cycle: Vec<&str> = longer[begin..].iter().map(|role| known[*role]).collect();
            let reason = format!("there is a cycle: {}; remove one of these entries", cycle.join(" after "));
            return Err(TextError::at(entry.span(), reason));
        }
        visit(drafts, &longer, order)?;
    }

    // A cycle through `depends_on` is not followed, so that the one above has only entries of `after`.
    let role = &drafts[position];
    for (awaited, other) in drafts.iter().enumerate() {
        if depends_on(role, other, |_| true) && !leads_to(drafts, other, role, waits_for) {
            visit(drafts, &[path, &[awaited]].concat(), order)?;
        }
    }

    order.push(position);
    Ok(())
}

pub(super) fn role_names<'a>(drafts: &'a [Draft<'_>]) -> Vec<&'a str> {
    drafts.iter().map(|draft| draft.name.get_ref().as_str()).collect()
}

/// Whether a role waits for another one, or is given its address.
pub(super) fn needs(draft: &Draft<'_>, other: &Draft<'_>) -> bool {
    draft.name != other.name && (waits_for(draft, other) || names_role(draft, other.name.get_ref()))
}

fn names_role(draft: &Draft<'_>, role: &str) -> bool {
    draft.placeholders.iter().any(|name| Reference::to(role, name.get_ref()).is_some())
}

fn waits_for(draft: &Draft<'_>, other: &Draft<'_>) -> bool {
    draft.after.contains(&other.name) || depends_on(draft, other, |_| true)
}

/// Whether a service of one role depends on a service of another, with such a condition.
fn depends_on(draft: &Draft<'_>, other: &Draft<'_>, counts: impl Fn(Condition) -> bool) -> bool {
    let is_of_other = |name: &String| other.services.iter().any(|service| service.name == *name);
    let mut dependencies = draft.services.iter().flat_map(|service| &service.depends_on);

    draft.name != other.name && dependencies.any(|(name, condition)| counts(*condition) && is_of_other(name))
}

/// Whether `depends_on` makes a role wait for another one when it is started again. An application may exit
/// without its database, which would be a false alarm. But services of one image that only wait for each
/// other's start are peers, and may not get ready alone. Nor may roles that wait for each other.
pub(super) fn restarts_after(drafts: &[Draft<'_>], draft: &Draft<'_>, other: &Draft<'_>) -> bool {
    let images = |role: &Draft<'_>| role.services.first().map(|service| service.image.clone());
    let are_peers = images(draft) == images(other);

    depends_on(draft, other, |condition| condition != Condition::Started || !are_peers)
        && !leads_to(drafts, other, draft, waits_for)
}
