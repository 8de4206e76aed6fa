//! Reads the supported keys of one service.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Map, Value};

use super::keys::{Keys, MALFORMED};
use super::{Project, health, mounts};
use crate::{Condition, Service};

/// The most containers of one service. A run has a lower limit, but this one bounds the memory.
const REPLICA_LIMIT: usize = 1000;

#[derive(Deserialize)]
struct Dependency {
    condition: String,
}

#[derive(Deserialize)]
struct PublishedPort {
    target: u16,
    protocol: Option<String>,
}

#[derive(Deserialize)]
struct RestartPolicy {
    condition: Option<String>,
}

/// One [`Service`] for each replica. All named volumes are still shared.
pub(super) fn containers(project: &Project, mut keys: Keys<'_>) -> Vec<Service> {
    let name = keys.service.to_owned();
    let hostname: Option<String> = keys.take("hostname");

    let is_built = keys.take::<Value>("build").is_some();
    let image = keys.take("image").or_else(|| is_built.then(|| format!("{}-{name}", project.name())));
    if image.is_none() {
        keys.refuse("image", "is missing");
    }

    let (replicas, restarts) = deployment(&mut keys);
    let (mounts, secret_files) = mounts::read(project, &mut keys);
    let service = Service {
        image: image.unwrap_or_default(),
        is_built,
        entrypoint: keys.take("entrypoint"),
        command: keys.take("command"),
        environment: environment(&mut keys),
        user: keys.take("user"),
        working_dir: keys.take("working_dir"),
        mounts,
        secret_files,
        host_names: host_names(project, hostname.as_deref(), &mut keys),
        hostname,
        ports: ports(&mut keys),
        health_check: health::read(&mut keys),
        stop_signal: keys.take("stop_signal"),
        restarts,
        depends_on: dependencies(&mut keys),
        name,
    };

    // Compose has applied the profiles, and the guardian is the init process of every node.
    keys.accept(&["profiles", "init"]);
    keys.finish();

    let replica = |number| {
        let mut replica = service.clone();
        replica.host_names.push(format!("{}-{}-{number}", project.name(), service.name));
        replica
    };
    (1..=replicas).map(replica).collect()
}

/// The number of containers, and whether one that fails is started again.
fn deployment(keys: &mut Keys<'_>) -> (usize, bool) {
    let deploy = keys.take_all("deploy");
    let (replicas, policy) = keys.inside("deploy", deploy, |deploy| {
        (deploy.take::<usize>("replicas"), deploy.take::<RestartPolicy>("restart_policy"))
    });

    let replicas = keys.take("scale").or(replicas).unwrap_or(1);
    if replicas > REPLICA_LIMIT {
        keys.refuse("deploy.replicas", "is too large for one machine");
    }

    let restart: Option<String> = keys.take("restart");
    let restarts = match policy {
        Some(policy) => policy.condition.is_none_or(|condition| condition != "none"),
        None => restart.is_some_and(|restart| !["no", ""].contains(&restart.as_str())),
    };
    (replicas.min(REPLICA_LIMIT), restarts)
}

/// A variable without a value was to be taken from the environment of Compose, which did not have it.
fn environment(keys: &mut Keys<'_>) -> Vec<(String, String)> {
    let variables: BTreeMap<String, Option<String>> = keys.take_all("environment");
    variables.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}

fn host_names(project: &Project, hostname: Option<&str>, keys: &mut Keys<'_>) -> Vec<String> {
    let mut names = vec![keys.service.to_owned()];
    names.extend(keys.take("container_name"));
    names.extend(hostname.map(str::to_owned));

    let domain: Option<String> = keys.take("domainname");
    names.extend(hostname.zip(domain).map(|(host, domain)| format!("{host}.{domain}")));

    let networks: BTreeMap<String, Option<Map<String, Value>>> = keys.take_all("networks");
    for network in networks.into_values().flatten() {
        names.extend(keys.inside("networks", network, |network| network.take_all::<Vec<String>>("aliases")));
    }

    // The alias in `links` of another service. Compose has added the dependency that a link implies.
    keys.accept(&["links"]);
    let links = project.section("services").filter_map(|(_, other)| other["links"].as_array()).flatten();
    let aliases = links.filter_map(|link| link.as_str()?.split_once(':'));
    names.extend(aliases.filter(|(linked, _)| *linked == keys.service).map(|(_, alias)| alias.to_owned()));

    // Each becomes a word in a file of hosts.
    let is_word = |name: &String| !name.is_empty() && !name.contains(|c: char| c.is_whitespace() || c == '#');
    internal::lists::distinct(names.into_iter().filter(is_word))
}

/// Nothing is published on this machine, but the ports tell where the service listens.
fn ports(keys: &mut Keys<'_>) -> Vec<u16> {
    let published: Vec<PublishedPort> = keys.take_all("ports");
    if !published.is_empty() {
        keys.remarks.ignore("ports");
    }
    let published = published.iter().filter(|port| port.protocol.as_deref().is_none_or(|name| name == "tcp"));

    // Of a range such as `7000-7005`, the first port is enough.
    let exposed: Vec<String> = keys.take_all("expose");
    let exposed = exposed.iter().filter(|entry| !entry.ends_with("/udp"));
    let exposed = exposed.filter_map(|entry| entry.split(['-', '/']).next()?.parse().ok());

    published.map(|port| port.target).chain(exposed).filter(|port| *port != 0).collect()
}

fn dependencies(keys: &mut Keys<'_>) -> Vec<(String, Condition)> {
    let mut all = Vec::new();
    for (name, dependency) in keys.take_all::<BTreeMap<String, Dependency>>("depends_on") {
        match dependency.condition.as_str() {
            "service_started" => all.push((name, Condition::Started)),
            "service_healthy" => all.push((name, Condition::Healthy)),
            "service_completed_successfully" => all.push((name, Condition::Completed)),
            _ => keys.refuse("depends_on", MALFORMED),
        }
    }
    all
}
