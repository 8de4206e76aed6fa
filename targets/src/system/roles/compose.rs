//! The key `compose`: the services of a Compose file as roles.
//!
//! A table with `services` groups some of them, a table with the name of a service adds keys to it, and every
//! other service is a role of its own. What the Compose file implies is written into these tables, which
//! are then read like any others.

use std::ops::Range;
use std::path::PathBuf;

use images::compose::{Project, override_of};
use images::{Condition, Restart, Service};
use internal::lists::Order;
use internal::spelling;
use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::draft::{self, RoleTable};
use super::{names, table};
use crate::NODE_LIMIT;
use crate::system::DescriptionFile;
use crate::system::file::TextError;
use crate::system::keys;

/// The keys by which a role says what it runs, if it is no service.
const PROGRAM_KEYS: [&str; 3] = ["command", "from", "image"];
/// The beginnings of words in the names of services that usually run once. `seed` and `bootstrap` also name servers.
const JOB_WORDS: [&str; 4] = ["create", "init", "migrat", "setup"];
/// The parts of commands that keep a container running.
const IDLE_COMMANDS: [&str; 2] = ["sleep infinity", "tail -f"];

#[derive(Debug, Clone, Deserialize)]
#[serde(untagged, expecting = "expected a path, or a list of paths")]
pub(in crate::system) enum ComposeFiles {
    One(String),
    Several(Vec<String>),
}

/// The roles of a description, and what the user should know about its Compose file.
pub(super) struct Composition<'i> {
    pub(super) roles: Vec<RoleTable<'i>>,
    pub(super) notes: Vec<String>,
}

/// A role, and the names of the services that it stands for.
struct Group<'i> {
    role: RoleTable<'i>,
    members: Vec<String>,
    is_skipped: bool,
    /// Whether it has the name of its service, which need not be valid for a role.
    has_service_name: bool,
}

/// The tables of a description, with those that its Compose file adds if it has one.
pub(super) fn roles<'i>(
    source: &DescriptionFile<'_>,
    top: &DeTable<'i>,
) -> Result<Composition<'i>, TextError> {
    let tables = draft::tables(top)?;
    let Some(file) = table::get(top, keys::top::COMPOSE)? else {
        for role in &tables {
            draft::refuse(
                &role.own,
                &["services", "skip"],
                "this key needs `compose` above the first table",
            )?;
        }
        return Ok(Composition { roles: tables, notes: Vec::new() });
    };

    let names = match file.get_ref() {
        ComposeFiles::One(name) => std::slice::from_ref(name),
        ComposeFiles::Several(names) => names,
    };
    let wrong = |reason: String| TextError::at(file.span(), format!("{}: {reason}", names.join(", ")));
    let paths = Vec::from_iter(names.iter().map(|name| source.here.join(name.trim_start_matches("{here}/"))));
    if let Some((name, _)) = names.iter().zip(&paths).find(|(_, path)| !path.exists()) {
        let reason = "does not exist; paths are relative to the folder of this file. Run directories have no \
                      copy of a Compose file, because it can contain secrets";
        return Err(TextError::at(file.span(), format!("{name}: {reason}")));
    }
    let project = Project::read(&paths).map_err(wrong)?;

    let mut groups = groups(tables, top, &project.service_names(), &file.span())?;
    let skipped = groups.iter().filter(|group| group.is_skipped).flat_map(|group| &group.members);
    let skipped: Vec<&str> = skipped.map(String::as_str).collect();
    let selection = project.select(&skipped).map_err(|refusals| wrong(refused(&refusals)))?;

    for Group { role, members, .. } in &mut groups {
        for name in members {
            role.services.extend(selection.services.iter().filter(|service| service.name == *name).cloned());
        }
    }
    groups.retain(|group| group.members.is_empty() || !group.role.services.is_empty());

    let mut notes = selection.notes;
    notes.extend(note_on_override(&paths));
    notes.extend(rename(&mut groups));

    let mut roles: Vec<RoleTable<'i>> = groups.into_iter().map(|group| group.role).collect();
    for role in roles.iter_mut().filter(|role| !role.services.is_empty()) {
        notes.extend(mark_job(role, &selection.services)?);
        notes.extend(note_on_nodes(role));
        add_defaults(role, top)?;
    }
    check_size(&roles).map_err(wrong)?;

    let file_name = paths[0].file_name().unwrap_or_default().display();
    let notes = notes.iter().map(|note| format!("{file_name}: {note}")).collect();
    Ok(Composition { roles, notes })
}

fn note_on_override(files: &[PathBuf]) -> Option<String> {
    let added = override_of(&files[0])?;
    let name = added.file_name()?.display();
    let is_listed = files.iter().any(|file| images::real_path(file) == images::real_path(&added));
    (!is_listed).then(|| {
        format!(
            "{name} is left out, although `docker compose up` would merge it; `compose` can list both files"
        )
    })
}

fn refused(refusals: &[String]) -> String {
    format!(
        "some keys cannot be used. Remove them, or leave a service out with `role.NAME.skip = true`:\n  {}",
        refusals.join("\n  ")
    )
}

/// The written tables, and then one for each service that they do not name.
fn groups<'i>(
    tables: Vec<RoleTable<'i>>,
    top: &DeTable<'_>,
    known: &[&str],
    place: &Range<usize>,
) -> Result<Vec<Group<'i>>, TextError> {
    let mut groups: Vec<Group<'i>> = Vec::new();
    let mut taken: Vec<String> = Vec::new();

    for mut role in tables {
        let is_skipped = table::take(&mut role.own, keys::role::SKIP)? == Some(true);
        let listed: Option<Vec<Spanned<String>>> = table::take(&mut role.own, keys::role::SERVICES)?;
        let has_service_name = listed.is_none();

        let members = match listed {
            Some(listed) if listed.is_empty() => {
                return Err(TextError::at(role.name.span(), "name at least one service in `services`"));
            }
            Some(listed) => listed,
            None => Vec::from_iter(named_service(&role, top, known, is_skipped)),
        };
        for member in &members {
            take_service(member, known, &mut taken)?;
        }
        if !members.is_empty() {
            draft::refuse(&role.own, &["from"], "a role of services cannot have this key; rename the role")?;
        }

        let has_service_name = has_service_name && !members.is_empty();
        let members = members.into_iter().map(Spanned::into_inner).collect();
        groups.push(Group { role, members, is_skipped, has_service_name });
    }

    for name in known.iter().map(ToString::to_string).filter(|name| !taken.contains(name)) {
        let role = RoleTable::new(Spanned::new(place.clone(), name.clone()), DeTable::new());
        groups.push(Group { role, members: vec![name], is_skipped: false, has_service_name: true });
    }
    Ok(groups)
}

/// The service that a table without `services` means, by its own name or that of its role. It need not exist.
fn named_service(
    role: &RoleTable<'_>,
    top: &DeTable<'_>,
    known: &[&str],
    is_skipped: bool,
) -> Option<Spanned<String>> {
    let name = role.name.get_ref();
    let exact = known.iter().find(|service| *service == name);
    if let Some(service) =
        exact.or_else(|| known.iter().find(|service| names::derived(service, &[]) == *name))
    {
        return Some(Spanned::new(role.name.span(), (*service).to_owned()));
    }

    let has_program = PROGRAM_KEYS.iter().any(|key| role.own.contains_key(*key) || top.contains_key(*key));
    (is_skipped || !has_program).then(|| role.name.clone())
}

fn take_service(name: &Spanned<String>, known: &[&str], taken: &mut Vec<String>) -> Result<(), TextError> {
    let text = name.get_ref();
    if !known.contains(&text.as_str()) {
        return Err(TextError::at(name.span(), spelling::unknown("service", text, known, None)));
    }
    if taken.contains(text) {
        return Err(TextError::at(name.span(), format!("the service `{text}` is named twice; keep one")));
    }

    taken.push(text.clone());
    Ok(())
}

/// Gives each role that is named after its service a name that a role can have. Returns a note about them.
fn rename(groups: &mut [Group<'_>]) -> Option<String> {
    let chosen = groups.iter().filter(|group| !group.has_service_name);
    let mut taken: Vec<String> = chosen.map(|group| group.role.name.get_ref().clone()).collect();

    // In the order of names, so that a new table does not change which of two services keeps its name.
    let mut named: Vec<&mut Group<'_>> = groups.iter_mut().filter(|group| group.has_service_name).collect();
    named.order_by_key(|group| {
        (names::derived(&group.members[0], &[]) != group.members[0], group.members.clone())
    });

    let mut changes = Vec::new();
    for Group { role, members, .. } in named {
        let name = names::derived(&members[0], &taken);
        if name != members[0] {
            changes.push(format!("{} is {name}", members[0]));
        }
        role.name.get_mut().clone_from(&name);
        taken.push(name);
    }
    (!changes.is_empty()).then(|| format!("some services have other names as roles: {}", changes.join(", ")))
}

/// Reports name nodes, and logs name services. This tells which is which, if a role groups them under other names.
fn note_on_nodes(role: &RoleTable<'_>) -> Option<String> {
    let services: Vec<&str> = role.services.iter().map(|service| service.name.as_str()).collect();
    let nodes: Vec<String> =
        (1..=services.len()).map(|number| names::node(role.name.get_ref(), number).0).collect();

    let is_group = services.iter().any(|name| *name != services[0]);
    (is_group && nodes != services).then(|| {
        format!(
            "the nodes {} to {} are the services {}",
            nodes[0],
            nodes[nodes.len() - 1],
            services.join(", ")
        )
    })
}

/// Sets `once` for services that run once. Returns a note if that is a guess.
fn mark_job(role: &mut RoleTable<'_>, all: &[Service]) -> Result<Option<String>, TextError> {
    let is_awaited = |service: &Service, condition| {
        all.iter().any(|other| other.depends_on.contains(&(service.name.clone(), condition)))
    };
    let completes = |service: &&Service| is_awaited(service, Condition::Completed);

    let written: Option<bool> = table::get(&role.own, keys::role::ONCE)?;
    let name = role.name.get_ref();
    let note = match role.services.iter().find(completes) {
        _ if written == Some(true) => return Ok(None),
        Some(job) if written.is_some() || !role.services.iter().all(|service| completes(&service)) => {
            let reason =
                format!("others wait for `{}` to complete, so it needs a role that runs once", job.name);
            return Err(TextError::at(role.name.span(), reason));
        }
        Some(_) => None,
        None => {
            let is_job = |service| looks_like_job(service) && !is_awaited(service, Condition::Healthy);
            if written.is_some() || role.own.contains_key("port") || !role.services.iter().all(is_job) {
                return Ok(None);
            }
            Some(format!("{name} is taken to run once and exit; if not, write `role.{name}.once = false`"))
        }
    };

    table::set(&mut role.own, "once", Spanned::new(role.name.span(), DeValue::Boolean(true)));
    Ok(note)
}

/// A Compose file does not say that a service ends, unless another one waits for that. A wrong guess cannot
/// change a verdict: such a service does not exit, and the run ends before its load.
fn looks_like_job(service: &Service) -> bool {
    let words = [&service.entrypoint, &service.command].into_iter().flatten().flatten();
    let line = Vec::from_iter(words.map(String::as_str)).join(" ");

    service.name.split(['-', '_', '.']).any(|word| JOB_WORDS.iter().any(|start| word.starts_with(start)))
        && service.ports.is_empty()
        && service.health.own_check().is_none()
        && !IDLE_COMMANDS.iter().any(|idle| line.contains(idle))
}

fn add_defaults(role: &mut RoleTable<'_>, top: &DeTable<'_>) -> Result<(), TextError> {
    draft::refuse(
        &role.own,
        &["nodes"],
        "the Compose file fixes this number; change `deploy.replicas` there",
    )?;

    if is_job(role) && role.services.iter().any(|service| !service.post_start.is_empty()) {
        return Err(TextError::at(
            role.name.span(),
            format!("`{}` runs once, and so cannot have `post_start`", role.name),
        ));
    }

    let is_written = role.own.contains_key("restart") || top.contains_key("restart");
    let policy = match role.services.iter().map(|service| service.restart).max().unwrap_or_default() {
        Restart::No => return Ok(()),
        Restart::OnFailure => "on-failure",
        Restart::Always => "always",
    };
    if !is_written {
        let policy = Spanned::new(role.name.span(), DeValue::String(policy.into()));
        table::set(&mut role.own, "restart", policy);
    }
    Ok(())
}

fn is_job(role: &RoleTable<'_>) -> bool {
    role.own.get("once").is_some_and(|once| once.get_ref().as_bool() == Some(true))
}

/// Reading a role takes time for every other role, so this comes before the limits of each.
fn check_size(roles: &[RoleTable<'_>]) -> Result<(), String> {
    let jobs: usize = roles.iter().filter(|role| is_job(role)).map(|role| role.services.len()).sum();
    let all: usize = roles.iter().map(|role| role.services.len()).sum();

    if roles.is_empty() {
        return Err("no service is left to run".to_owned());
    }
    if jobs.max(all - jobs) > NODE_LIMIT {
        return Err(format!(
            "`services` has {all} containers, and a run can have {NODE_LIMIT} nodes and as many that run once; \
             leave some out with `role.NAME.skip = true`"
        ));
    }
    Ok(())
}
