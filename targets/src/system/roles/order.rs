//! How roles depend on each other: the order in which they start, and which one serves the clients.

use toml::Spanned;
use toml::de::DeTable;

use super::draft::Draft;
use super::references::Reference;
use super::{names, table};
use crate::system::file::TextError;

/// Each role after those of its `after`, and otherwise in the order of the file.
pub(super) fn by_start(mut drafts: Vec<Draft<'_>>) -> Result<Vec<Draft<'_>>, TextError> {
    await_named_roles(&mut drafts);
    include_added_roles(&mut drafts);

    let mut order = Vec::new();
    for position in 0..drafts.len() {
        visit(&drafts, &[position], &mut order)?;
    }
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
            if needs(draft, other.name.get_ref()) && !depends_on(&written, other, draft.name.get_ref()) {
                draft.after.push(Spanned::new(draft.name.span(), other.name.get_ref().clone()));
            }
        }
    }
}

/// Whether a role needs another one, directly or through others.
fn depends_on(drafts: &[Draft<'_>], user: &Draft<'_>, role: &str) -> bool {
    let mut unseen: Vec<&Draft<'_>> = drafts.iter().collect();
    let mut users = vec![user];
    while let Some(user) = users.pop() {
        if needs(user, role) {
            return true;
        }
        users.extend(unseen.extract_if(.., |other| needs(user, other.name.get_ref())));
    }
    false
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

    order.push(position);
    Ok(())
}

pub(super) fn role_names<'a>(drafts: &'a [Draft<'_>]) -> Vec<&'a str> {
    drafts.iter().map(|draft| draft.name.get_ref().as_str()).collect()
}

/// Whether a role waits for another one, or is given its address.
pub(super) fn needs(draft: &Draft<'_>, other: &str) -> bool {
    let waits = draft.after.iter().any(|entry| entry.get_ref() == other);
    let names_it = draft.placeholders.iter().any(|name| Reference::to(other, name.get_ref()).is_some());
    draft.name.get_ref() != other && (waits || names_it)
}

/// The position of the role that serves the clients.
pub(super) fn main_role(top: &DeTable<'_>, drafts: &[Draft<'_>]) -> Result<usize, TextError> {
    let known = role_names(drafts);
    let has_port = |role: &usize| drafts[*role].table.contains_key("port");

    if let Some(name) = table::get::<Spanned<String>>(top, "clients")? {
        let position = names::position(&name, &known)?;
        let reason = format!("the role `{}` has no `port` for clients", name.get_ref());
        return Some(position).filter(has_port).ok_or_else(|| TextError::at(name.span(), reason));
    }

    let mut candidates: Vec<usize> = (0..drafts.len()).filter(has_port).collect();
    candidates.retain(|role| drafts[*role].added_by.is_none());

    // Clients talk to the front of a stack, which no other server uses.
    let is_used = |role: &usize| candidates.iter().any(|other| needs(&drafts[*other], known[*role]));
    let mut front: Vec<usize> = candidates.iter().copied().filter(|role| !is_used(role)).collect();
    if front.len() > 1 {
        front.retain(|role| !drafts[*role].is_part());
    }

    match (&front[..], front.first().or(candidates.last())) {
        ([only], _) => Ok(*only),
        // Commands inside nodes need no port. For any other workload, the role reports that it lacks one.
        (_, None) if !top.contains_key("client") => Ok(0),
        (_, None) => {
            Err(TextError::at(drafts[0].name.span(), "no role has a `port`; the one for clients needs it"))
        }
        (_, Some(likely)) => {
            let names: Vec<&str> = candidates.iter().map(|role| known[*role]).collect();
            let reason = format!(
                "several roles have a port ({}); name the one for clients above the first table, as in \
                 `clients = \"{}\"`",
                names.join(", "),
                known[*likely]
            );
            Err(TextError::at(drafts[*likely].name.span(), reason))
        }
    }
}
