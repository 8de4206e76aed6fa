//! Reads the supported keys of one service.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Map, Value};

use super::keys::{Keys, MALFORMED};
use super::{Project, health, mounts, network};
use crate::{Condition, Hook, Restart, Service};

/// The most containers of one service. A run has a lower limit, but this one bounds the memory.
const REPLICA_LIMIT: usize = 1000;
/// How the labels and annotations begin by which files for Antithesis keep faults from a service.
const EXCLUSION_PREFIX: &str = "com.antithesis.exclude";

#[derive(Deserialize)]
struct Dependency {
    condition: String,
}

#[derive(Deserialize)]
struct RestartPolicy {
    condition: Option<String>,
}

/// One [`Service`] for each replica. All named volumes are still shared.
pub(super) fn containers(project: &Project, mut keys: Keys<'_>) -> Vec<Service> {
    let name = keys.service.to_owned();

    let is_built = keys.take::<Value>("build").is_some();
    let image = keys.take("image").or_else(|| is_built.then(|| format!("{}-{name}", project.name())));
    if image.is_none() {
        keys.refuse("image", "is missing");
    }

    let (replicas, restart) = deployment(&mut keys);
    let (environment, unset_variables) = environment(&mut keys);
    let (mounts, secret_files) = mounts::read(project, &mut keys);
    let service = Service {
        image: image.unwrap_or_default(),
        is_built,
        entrypoint: keys.take("entrypoint"),
        command: keys.take("command"),
        environment,
        unset_variables,
        // A terminal is an input that stays open, too.
        has_input: ["stdin_open", "tty"].map(|key| keys.take(key)).contains(&Some(true)),
        user: keys.take("user"),
        working_dir: keys.take("working_dir"),
        mounts,
        secret_files,
        health: health::read(&mut keys),
        post_start: post_start(&mut keys),
        stop_signal: keys.take("stop_signal"),
        restart,
        is_spared: is_spared(&mut keys),
        depends_on: dependencies(&mut keys),
        name,
        ..network::read(project, &mut keys)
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

/// The value of a mark is `all`, or a list of faults. Other labels only concern an engine.
fn is_spared(keys: &mut Keys<'_>) -> bool {
    let mut is_spared = false;
    for key in ["annotations", "labels"] {
        let entries: Value = keys.take_all(key);
        for (name, value) in entries.as_object().into_iter().flatten() {
            match name.starts_with(EXCLUSION_PREFIX) {
                true => is_spared |= !matches!(value.as_str(), Some("" | "false" | "none")),
                false => keys.remarks.ignore(key),
            }
        }
    }
    is_spared
}

/// The number of containers, and their restart policy.
fn deployment(keys: &mut Keys<'_>) -> (usize, Restart) {
    let deploy = keys.take_all("deploy");
    let (replicas, policy) = keys.inside("deploy", deploy, |deploy| {
        (deploy.take::<usize>("replicas"), deploy.take::<RestartPolicy>("restart_policy"))
    });

    let replicas = keys.take("scale").or(replicas).unwrap_or(1);
    if replicas > REPLICA_LIMIT {
        keys.refuse("deploy.replicas", "is too large for one machine");
    }

    let restart: Option<String> = keys.take("restart");
    let restart = policy.map(|policy| policy.condition.unwrap_or_else(|| "any".to_owned())).or(restart);
    let restart = match restart.as_deref() {
        None | Some("" | "no" | "none") => Restart::No,
        Some("always" | "unless-stopped" | "any") => Restart::Always,
        Some(_) => Restart::OnFailure,
    };
    (replicas.min(REPLICA_LIMIT), restart)
}

/// The variables, and those that are unset: they were to be taken from the environment of Compose, which did not have them.
fn environment(keys: &mut Keys<'_>) -> (Vec<(String, String)>, Vec<String>) {
    let variables: BTreeMap<String, Option<String>> = keys.take_all("environment");
    let unset = variables.iter().filter(|(_, value)| value.is_none()).map(|(name, _)| name.clone()).collect();
    (variables.into_iter().filter_map(|(name, value)| Some((name, value?))).collect(), unset)
}

fn post_start(keys: &mut Keys<'_>) -> Vec<Hook> {
    let read = |hook: &mut Keys<'_>| {
        let command: Vec<String> = hook.take_all("command");
        if command.is_empty() {
            hook.refuse("command", "is missing");
        }
        Hook { command, environment: environment(hook).0, working_dir: hook.take("working_dir") }
    };

    let hooks: Vec<Map<String, Value>> = keys.take_all("post_start");
    hooks.into_iter().map(|hook| keys.inside("post_start", hook, read)).collect()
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
