//! Which role serves the clients.

use toml::de::DeTable;

use super::draft::Draft;
use super::order::{needs, role_names};
use super::{names, table};
use crate::system::file::TextError;
use crate::system::keys;

/// The usual ports for the clients of MySQL, TiDB, PostgreSQL, Redis, Cassandra, Kafka, CockroachDB and MongoDB.
const DATABASE_PORTS: [u16; 8] = [3306, 4000, 5432, 6379, 9042, 9092, 26257, 27017];

/// The service for `--test`, if the description does not tell. It is at the front of the stack: no other service with a port
/// needs it. Dashboards are there too, so a database's port counts first, and then the number of roles behind it.
pub(super) fn for_test(top: &DeTable<'_>, drafts: &[Draft<'_>]) -> Option<usize> {
    if has_users(top)
        || top.contains_key("clients")
        || drafts.iter().any(|draft| draft.table.contains_key("port"))
    {
        return None;
    }

    let candidates =
        || drafts.iter().enumerate().filter(|(_, draft)| !draft.is_job() && service_port(draft).is_some());
    let fitness = |(_, draft): &(usize, &Draft<'_>)| {
        let is_front = !candidates().any(|(_, other)| needs(other, draft));
        let is_database = service_port(draft).is_some_and(|port| DATABASE_PORTS.contains(&port));
        (is_front, is_database, drafts.iter().filter(|other| needs(draft, other)).count())
    };
    candidates().rev().max_by_key(fitness).map(|(position, _)| position)
}

/// The position of the main role.
pub(super) fn position(top: &DeTable<'_>, drafts: &[Draft<'_>]) -> Result<usize, TextError> {
    let known = role_names(drafts);
    let lasting: Vec<usize> = (0..drafts.len()).filter(|role| !drafts[*role].is_job()).collect();
    let has_port = |role: &usize| drafts[*role].table.contains_key("port");

    if let Some(name) = table::get(top, keys::top::CLIENTS)? {
        let position = names::position(&name, &known)?;

        // The port of a service can follow from its Compose file.
        let lack = match has_port(&position) || !drafts[position].services.is_empty() {
            _ if !lasting.contains(&position) => "runs once, and cannot serve clients",
            true => return Ok(position),
            false => "has no `port` for clients",
        };
        return Err(TextError::at(name.span(), format!("the role `{}` {lack}", name.get_ref())));
    }

    let mut candidates: Vec<usize> = lasting.iter().copied().filter(has_port).collect();
    if candidates.is_empty() && has_users(top) {
        candidates.extend(lasting.iter().filter(|role| service_port(&drafts[**role]).is_some()));
    }
    candidates.retain(|role| drafts[*role].added_by.is_none());

    // Clients talk to the front of a stack, which no other server uses.
    let is_used = |role: &usize| candidates.iter().any(|other| needs(&drafts[*other], &drafts[*role]));
    let mut front: Vec<usize> = candidates.iter().copied().filter(|role| !is_used(role)).collect();
    if front.len() > 1 {
        front.retain(|role| !drafts[*role].is_part());
    }

    match (&front[..], front.first().or(candidates.last())) {
        ([only], _) => Ok(*only),
        // Commands inside nodes need no port. For any other workload, the role reports that it lacks one.
        (_, None) if !top.contains_key("client") => without_port(drafts, &lasting),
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

/// The first role that does not run once. Among services, the system under test is one that others depend on.
fn without_port(drafts: &[Draft<'_>], lasting: &[usize]) -> Result<usize, TextError> {
    let is_needed_service = |role: &&usize| {
        let role = &drafts[**role];
        !role.services.is_empty() && drafts.iter().any(|other| needs(other, role))
    };

    let first = lasting.iter().find(is_needed_service).or(lasting.first());
    first
        .copied()
        .ok_or_else(|| TextError::at(drafts[0].name.span(), "all roles run once; add one that stays"))
}

/// Whether anything in the description may connect to the main role.
fn has_users(top: &DeTable<'_>) -> bool {
    top.contains_key("client") || top.contains_key("workload")
}

fn service_port(draft: &Draft<'_>) -> Option<u16> {
    draft.services.first()?.ports.first().copied()
}

/// The port of the main role's service, if one is needed. A node is not ready until it listens on its
/// `port`, and Compose files also publish ports that are not in use, so the other roles get none.
pub(super) fn default_port(top: &DeTable<'_>, main: &Draft<'_>, has_test: bool) -> Option<u16> {
    service_port(main).filter(|_| has_test || has_users(top))
}
