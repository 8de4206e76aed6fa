//! What a file must not say: names that are taken, placeholders without a value, ports that do not exist.

use std::path::{Component, PathBuf};

use toml::Spanned;

use super::file::{Client, Description, Question, Ready, TextError, Words};
use super::template::{Template, Values};
use super::{Ports, status};
use crate::template::{RUN, Secrets, own_value, variable};

/// The longest name.
const NAME_LIMIT: usize = 40;
/// The placeholders of every place.
const EVERYWHERE: &[&str] = &["port", "here", "server", "packages", "python"];
/// Those of a node's command, environment and files.
const OF_NODE: &[&str] =
    &["index", "name", "ip", "advertised", "data", "dir", "peers", "peers...", "others", "others..."];
/// Those of log files.
const OF_LOG: &[&str] = &["index", "name", "data", "dir"];
/// Those of one peer.
const OF_PEER: &[&str] = &["peer.ip", "peer.name", "peer.index"];
/// Those of the command that initializes the cluster.
const OF_CLUSTER: &[&str] = &["ip", "peers", "peers..."];
/// Those of a client program.
const OF_CLIENT: &[&str] = &["index", "name", "ip", "addresses", "timeout_ms", RUN];
/// Those of questions about a node.
const OF_QUESTION: &[&str] = &["ip", "advertised"];
/// Those of commands that change the members.
const OF_MEMBER: &[&str] = &["ip", "advertised", "member.ip", "name"];
/// Those of commands for faults.
const OF_FAULT: &[&str] = &["node", "index", "name", "ip"];

/// The placeholders of all places, beside `env.NAME` and `value.NAME`.
pub(super) const PLACES: [&[&str]; 8] =
    [EVERYWHERE, OF_NODE, OF_PEER, OF_CLUSTER, OF_CLIENT, OF_QUESTION, OF_MEMBER, OF_FAULT];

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
            "`{text}` is no name: use up to {NAME_LIMIT} lower-case letters, digits and hyphens"
        ));
    }
    Ok(())
}

/// A path inside the directory of a node.
pub(super) fn inner_path(name: &Spanned<String>) -> Result<PathBuf, TextError> {
    let path = PathBuf::from(name.get_ref());
    let is_inside = path.components().all(|part| matches!(part, Component::Normal(_)));
    if path.as_os_str().is_empty() || !is_inside {
        return Err(TextError::at(name.span(), "write a path inside the directory of the node"));
    }
    Ok(path)
}

pub(super) fn ports(description: &Description) -> Result<Ports, TextError> {
    let of_url = |template: &Template| {
        let filled =
            template.fill(&Values::default().with("ip", "127.0.0.1").with("port", description.port()));
        status::address(&filled).map(|address| address.port())
    };
    let mut status = Vec::new();
    if let Some(ready) = &description.ready
        && let Ready::Http(template) | Ready::Tcp(template) = ready.get_ref()
    {
        status.push(of_url(template).map_err(|reason| TextError::at(ready.span(), reason))?);
    }
    if let Some(Question::Url(template)) = description.status.as_ref().map(|status| &status.ask) {
        status.push(
            of_url(template)
                .map_err(|reason| TextError { at: None, reason: format!("status.ask: {reason}") })?,
        );
    }
    let mut clients = vec![description.port()];
    clients.extend(description.ports.iter().filter(|port| **port != description.port()));
    status.retain(|port| !clients.contains(port));
    status.dedup();
    if clients.contains(&0) {
        return Err(TextError { at: None, reason: "port: must be between 1 and 65535".to_owned() });
    }
    Ok(Ports { clients, peers: description.peer_ports.clone(), status })
}

/// Checks that each placeholder has a value at its place, and reads the environment variables that are named.
pub(super) fn placeholders(description: &Description) -> Result<Secrets, TextError> {
    let mut secrets = Secrets::default();
    let mut check = |template: &Spanned<Template>, allowed: &[&str]| {
        for name in template.get_ref().names() {
            let wrong = |reason: String| TextError::at(template.span(), reason);
            if let Some(variable) = variable(name) {
                let value = std::env::var(variable)
                    .map_err(|_| wrong(format!("the environment variable {variable} is not set")))?;
                secrets.0.insert(name.to_owned(), value);
            } else if let Some(own) = own_value(name) {
                if !description.values.contains_key(own) {
                    return Err(wrong(format!("`{{{name}}}` needs the key `{own}` in [values]")));
                }
            } else if name == "server" && description.server.is_none() {
                return Err(wrong("`{server}` needs the key `server`".to_owned()));
            } else if !EVERYWHERE.contains(&name) && !allowed.contains(&name) {
                let known = [allowed, EVERYWHERE].concat().join(", ");
                return Err(wrong(format!("`{{{name}}}` has no value here; there are {known}")));
            }
        }
        Ok(())
    };
    let mut all = |words: &Words, allowed: &[&str]| words.iter().try_for_each(|word| check(word, allowed));
    all(description.command.get_ref(), OF_NODE)?;
    all(&description.init, OF_CLUSTER)?;
    all(&description.logs, OF_LOG)?;
    all(&description.version, &[])?;
    all(&description.options, &[])?;
    description.settings.values().try_for_each(|setting| all(&setting.options, &[]))?;
    for workload in description.workload.values() {
        all(&workload.model, &[])?;
        all(&workload.check, &[])?;
    }
    if let Client::Program(words) = &description.client {
        all(words, OF_CLIENT)?;
    }
    if let Some(Question::Command(words)) = description.status.as_ref().map(|status| &status.ask) {
        all(words, OF_QUESTION)?;
    }
    if let Some(members) = &description.members {
        [&members.list, &members.add, &members.remove]
            .into_iter()
            .try_for_each(|words| all(words, OF_MEMBER))?;
        all(&members.join, OF_NODE)?;
    }
    for commands in description.fault.values() {
        [&commands.start, &commands.heal, &commands.check]
            .into_iter()
            .try_for_each(|words| all(words, OF_FAULT))?;
    }
    description.env.values().try_for_each(|value| check(value, OF_NODE))?;
    check(&description.peers.each, OF_PEER)?;
    description.server.iter().chain(&description.install).try_for_each(|text| check(text, &[]))?;
    Ok(secrets)
}
