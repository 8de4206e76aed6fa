//! What a file must not say: names that are taken, placeholders without a value, ports that do not exist.

use std::ops::Range;
use std::path::{Component, PathBuf};
use std::slice;

use history::NodeId;
use toml::Spanned;

use super::action::Action;
use super::containers::is_inner_path;
use super::file::{Client, Description, Question, Ready, Status, TextError};
use super::placeholders::{
    EVERYWHERE, OF_CLIENT, OF_CLUSTER, OF_COMMAND, OF_FAULT, OF_JOIN, OF_LOG, OF_MEMBER, OF_NODE,
    OF_OPERATION, OF_PEER, OF_QUESTION, OF_RUN,
};
use super::template::{Template, Values, names};
use super::{Ports, status};
use crate::template::{Secrets, missing, own_value, variable};

const NAME_LIMIT: usize = 40;

/// Checks the name of a system.
///
/// # Errors
/// What is wrong with it.
pub fn check_name(text: &str) -> Result<(), String> {
    check_characters(text)?;
    if crate::find(text).is_some() {
        return Err(format!("`{text}` is a target of shakedown; choose another name"));
    }
    Ok(())
}

/// Checks a name that becomes part of paths and of commands.
pub(super) fn check_characters(text: &str) -> Result<(), String> {
    let fits = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if text.is_empty() || text.len() > NAME_LIMIT || !text.chars().all(fits) || text.starts_with('-') {
        return Err(format!(
            "`{text}` is not a valid name: use up to {NAME_LIMIT} lower-case letters, digits and hyphens"
        ));
    }
    Ok(())
}

/// A path inside the directory of a node, or an absolute one in its image.
pub(super) fn inner_path(name: &Spanned<String>, description: &Description) -> Result<PathBuf, TextError> {
    let path = PathBuf::from(name.get_ref());
    if description.describes_container() && is_inner_path(&path) {
        return Ok(path);
    }

    let is_inside = path.components().all(|part| matches!(part, Component::Normal(_)));
    if path.as_os_str().is_empty() || !is_inside {
        return Err(TextError::at(name.span(), "write a path inside the directory of the node"));
    }
    Ok(path)
}

/// The URLs that the harness requests, with their places in the file. That of `status.ask` is unknown.
pub(super) fn urls(description: &Description) -> Vec<(&Template, Option<Range<usize>>)> {
    let mut urls = Vec::new();
    if let Some(ready) = &description.ready
        && let Ready::Http(url) | Ready::Tcp(url) = ready.get_ref()
    {
        urls.push((url, Some(ready.span())));
    }
    if let Some(Question::Url(url)) = description.status.as_ref().and_then(|status| status.ask.as_ref()) {
        urls.push((url, None));
    }
    let requested = actions(description).flat_map(|(action, _)| action.urls());
    urls.extend(requested.map(|url| (url.get_ref(), Some(url.span()))));
    urls
}

/// All actions of a description, each with the placeholders of its place.
pub(super) fn actions(description: &Description) -> impl Iterator<Item = (&Action, &'static [&'static str])> {
    let members = description.members.iter();
    let members =
        members.flat_map(|members| [&members.list].into_iter().chain(&members.add).chain(&members.remove));

    let of_status = description.status.iter().flat_map(Status::actions);

    let operations = &description.operations;
    let later = members.chain(of_status).chain(&operations.transfer).map(|action| (action, OF_MEMBER));
    let later = later.chain(operations.named.values().map(|action| (action, OF_OPERATION)));
    later.chain(description.start_requests().map(|action| (action, OF_JOIN)))
}

pub(super) fn ports(description: &Description, mut values: Values) -> Result<Ports, TextError> {
    // An error shows the URL.
    values.texts.retain(|name, _| variable(name).is_none());
    let values = values.with("ip", "127.0.0.1").with("host", "127.0.0.1");
    let mut status = Vec::new();
    for (url, place) in urls(description) {
        let wrong = |reason| match place {
            Some(place) => TextError::at(place, reason),
            None => format!("status.ask: {reason}").into(),
        };
        status.push(status::address(&values.fill(url)).map_err(wrong)?.port());
    }
    let has_port = description.port.is_some() || description.port() != 0;
    let mut clients = Vec::from_iter(has_port.then(|| description.port()));
    clients.extend(description.ports.iter().filter(|port| **port != description.port()));
    status.retain(|port| !clients.contains(port));
    status.sort_unstable();
    status.dedup();
    if clients.contains(&0) {
        return Err("port: must be between 1 and 65535".to_owned().into());
    }

    let role = &description.role;
    let mut peers = description.peer_ports.clone();
    let lack_proxies = peers.is_empty() && (!role.is_named() || role.has_peers());
    let names_first =
        commands(description).iter().any(|(words, _)| names(words).any(|name| name == "first.ip"));
    if role.is_named() || names_first && !lack_proxies {
        // Other roles, and nodes that join, use it as clients do.
        let unlisted = |port: &u16| !description.peer_ports.contains(port);
        peers.extend(clients.iter().chain(&status).copied().filter(unlisted));
    }
    Ok(Ports { clients, peers, status, lack_proxies })
}

/// All commands of a description, each with the placeholders of its place.
pub(super) fn commands(description: &Description) -> Vec<(&[Spanned<Template>], &'static [&'static str])> {
    let Description { command, init, version, .. } = description;
    let mut all = vec![(&command.get_ref()[..], OF_NODE), (init, OF_CLUSTER), (version, &[])];
    all.push((&description.role.preparation, OF_CLUSTER));
    if let Client::Program(words) = &description.client {
        all.push((words, OF_CLIENT));
    }
    if let Some(Question::Command(words)) = description.status.as_ref().and_then(|status| status.ask.as_ref())
    {
        all.push((words, OF_QUESTION));
    }
    all.extend(description.start_arguments().map(|(_, words)| (&words[..], OF_NODE)));
    all.extend(description.members.iter().map(|members| (&members.join[..], OF_NODE)));
    for (action, allowed) in actions(description) {
        all.extend(action.templates().into_iter().map(|words| (words, allowed)));
    }
    for workload in description.workload.values() {
        all.extend([(&workload.model[..], OF_RUN), (&workload.check, OF_RUN)]);
        all.extend(workload.steps().map(|(_, words)| (&words[..], OF_COMMAND)));
        all.push((workload.commands.as_slice(), &[]));
    }
    for fault in description.fault.values() {
        all.extend([(&fault.start[..], OF_FAULT), (&fault.heal, OF_FAULT), (&fault.check, OF_FAULT)]);
    }
    all
}

/// Checks that each placeholder has a value at its place, and reads the environment variables that are named.
pub(super) fn placeholders(description: &Description) -> Result<Secrets, TextError> {
    let Description { logs, options, peers, server, install, .. } = description;
    let mut all = commands(description);
    all.extend([(&logs[..], OF_LOG), (options, &[]), (&description.crashes.options, &[])]);
    all.extend(description.settings.values().map(|setting| (&setting.options[..], &[][..])));
    all.extend(description.env.values().map(|value| (slice::from_ref(value), OF_NODE)));
    all.extend([
        (slice::from_ref(&peers.each), OF_PEER),
        (&description.path, &[]),
        (server.as_slice(), &[]),
        (description.image.as_slice(), &[]),
        (install.as_slice(), &[]),
    ]);
    all.extend(description.role.lists.values().map(|list| (slice::from_ref(&list.each), OF_PEER)));
    let mut secrets = Secrets::default();
    for (words, allowed) in all {
        for word in words {
            let checked = placeholders_of(word.get_ref(), allowed, description, &mut secrets);
            checked.map_err(|reason| TextError::at(word.span(), reason))?;
        }
    }
    for pattern in description.status.iter().flat_map(|status| status.patterns()) {
        let allowed: Vec<&str> = pattern.0.0.names().collect();
        placeholders_of(&pattern.0, &allowed, description, &mut secrets)
            .map_err(|reason| format!("status: {reason}"))?;
    }
    // In a URL, a placeholder without a value is sent as it stands, which a server may accept.
    urls(description).iter().for_each(|(url, _)| secrets.add_set_variables(&url.0));
    Ok(secrets)
}

fn placeholders_of(
    text: &Template,
    allowed: &[&str],
    description: &Description,
    secrets: &mut Secrets,
) -> Result<(), String> {
    // A place without placeholders of its own is filled before a run has its folder. Logs and lists are not commands.
    let adds_state = ![&[], OF_LOG, OF_PEER, OF_RUN].contains(&allowed);
    let known = [allowed, if adds_state { OF_RUN } else { &[] }, EVERYWHERE].concat();
    let has_addresses = allowed.contains(&"peers") || allowed == OF_CLIENT || allowed == OF_COMMAND;
    for name in text.0.names() {
        if let Some(variable) = variable(name) {
            secrets.0.insert(name.to_owned(), std::env::var(variable).map_err(|_| missing(name))?);
        } else if let Some(own) = own_value(name) {
            description.values.get(own).ok_or_else(|| missing(name))?;
        } else if let Some(checked) = description.role.check_reference(text, name, has_addresses) {
            checked?;
        } else if name == "server" && description.server.is_none() {
            return Err("`{server}` needs the key `server`".to_owned());
        } else if !known.contains(&name) {
            return Err(format!("`{{{name}}}` has no value here; there are {}", known.join(", ")));
        }
    }
    Ok(())
}

/// Checks that all patterns of logs are valid and stay in the directories of the nodes: other files can have lines of earlier runs.
pub(super) fn logs(description: &Description) -> Result<(), TextError> {
    let values = Values::default().of(&NodeId::numbered(1)).with("dir", "/dir").with("data", "/dir/data");
    for log in &description.logs {
        let filled = values.fill(log.get_ref());
        let is_own =
            filled.starts_with("/dir/") || filled.starts_with('/') && description.describes_container();
        if !is_own || filled.split('/').any(|part| part == "..") {
            return Err(TextError::at(log.span(), "write a path that begins with `{dir}/` or `{data}/`"));
        }
        glob::Pattern::new(&filled).map_err(|error| TextError::at(log.span(), error.to_string()))?;
    }
    Ok(())
}
