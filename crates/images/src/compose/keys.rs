//! The keys of a service, and what becomes of those that nothing reads.
//!
//! A key is ignored if a correct system stays correct, and starts, without it. It is refused if the service
//! would miss something that it was promised.

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::remarks::Remarks;

pub(super) const UNKNOWN: &str = "is not a key that shakedown knows";
pub(super) const MALFORMED: &str = "is not as `docker compose config --format json` prints it";

const NO_PRIVILEGES: &str = "needs privileges, which nodes do not have";
const NO_DEVICES: &str = "needs devices or sockets of this machine, which nodes do not get";
const OWN_NAMESPACES: &str = "is not possible, because each node has its own namespaces";
pub(super) const NO_OTHER_HOSTS: &str = "names other hosts, which nodes cannot reach";

/// A key also stands for those that continue it with `_`, as `cpu` does for `cpu_shares`.
const IGNORED: &[&str] = &[
    // What only an engine and its tools use.
    "attach",
    "develop",
    "label_file",
    "logging",
    "platform",
    "pull",
    "stop_grace_period",
    // Limits of resources.
    "blkio_config",
    "cgroup_parent",
    "cpu",
    "cpus",
    "cpuset",
    "mem",
    "memswap_limit",
    "oom",
    "pids_limit",
    "shm_size",
    "storage_opt",
    "sysctls",
    "ulimits",
    // Restrictions, and groups: all files belong to the one account of a node.
    "cap_drop",
    "group_add",
    "post_start.user",
    "read_only",
    "security_opt",
    "userns_mode",
    // Details of the network.
    "dns",
    "mac_address",
    "networks.driver_opts",
    "networks.gw_priority",
    "networks.interface_name",
    "networks.mac_address",
    "networks.priority",
    // What concerns a swarm.
    "deploy.endpoint_mode",
    "deploy.labels",
    "deploy.mode",
    "deploy.placement",
    "deploy.resources",
    "deploy.rollback_config",
    "deploy.update_config",
];

const REFUSED: &[(&str, &[&str])] = &[
    (NO_PRIVILEGES, &["privileged", "post_start.privileged", "cap_add"]),
    (NO_DEVICES, &["devices", "device_cgroup_rules", "gpus", "runtime", "use_api_socket"]),
    (OWN_NAMESPACES, &["network_mode", "pid", "ipc", "uts", "cgroup"]),
    (
        "is not supported; use `ipv4_address` or host names",
        &["networks.ipv6_address", "networks.link_local_ips"],
    ),
    (NO_OTHER_HOSTS, &["external_links"]),
    ("is not supported; use a service that runs once", &["pre_stop"]),
    ("is not supported; use a named volume", &["volumes_from"]),
    ("is not resolved; save the output without `--no-env-resolution`", &["env_file"]),
];

/// The capabilities that servers use for tuning and debugging, or that an engine grants anyway.
const OPTIONAL_CAPABILITIES: &[&str] = &[
    "IPC_LOCK",
    "SYS_NICE",
    "SYS_PTRACE",
    "SYS_RESOURCE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "KILL",
    "NET_BIND_SERVICE",
    "SETGID",
    "SETUID",
];

pub(super) fn is_extension(key: &str) -> bool {
    key.starts_with("x-")
}

/// The keys of a service, or of one of its keys, that have not been read yet.
pub(super) struct Keys<'a> {
    pub(super) service: &'a str,
    /// What their names begin with in messages, such as `deploy.`.
    prefix: String,
    unread: Map<String, Value>,
    pub(super) remarks: &'a mut Remarks,
}

impl<'a> Keys<'a> {
    pub(super) fn of(service: &'a str, value: &Value, remarks: &'a mut Remarks) -> Self {
        let unread = value.as_object().cloned().unwrap_or_default();
        Self { service, prefix: String::new(), unread, remarks }
    }

    /// Reads the keys inside the value of a key.
    pub(super) fn inside<T>(
        &mut self,
        key: &str,
        unread: Map<String, Value>,
        read: impl FnOnce(&mut Keys<'_>) -> T,
    ) -> T {
        let prefix = format!("{}{key}.", self.prefix);
        let mut inner = Keys { service: self.service, prefix, unread, remarks: self.remarks };

        let result = read(&mut inner);
        inner.finish();
        result
    }

    /// The value of a key. One of another type is refused.
    pub(super) fn take<T: DeserializeOwned>(&mut self, key: &str) -> Option<T> {
        let value = self.unread.remove(key).filter(|value| !value.is_null())?;

        // The error of serde would quote the value.
        serde_json::from_value(value).inspect_err(|_| self.refuse(key, MALFORMED)).ok()
    }

    /// The same for a list or a map, which is empty by default.
    pub(super) fn take_all<T: DeserializeOwned + Default>(&mut self, key: &str) -> T {
        self.take(key).unwrap_or_default()
    }

    /// Removes keys whose meaning is kept without reading them.
    pub(super) fn accept(&mut self, keys: &[&str]) {
        self.unread.retain(|key, _| !keys.contains(&key.as_str()));
    }

    pub(super) fn refuse(&mut self, key: &str, reason: &'static str) {
        self.remarks.refuse(self.service, &format!("{}{key}", self.prefix), reason);
    }

    /// Ignores or refuses each key that was not read.
    pub(super) fn finish(mut self) {
        for (key, value) in std::mem::take(&mut self.unread) {
            if is_extension(&key) || is_unset(&value) {
                continue;
            }

            let name = format!("{}{key}", self.prefix);
            match refusal(&name, &value) {
                Some(reason) => self.refuse(&key, reason),
                None => self.remarks.ignore(&name),
            }
        }
    }
}

fn is_unset(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::Array(entries) => entries.is_empty(),
        Value::Object(entries) => entries.is_empty(),
        _ => false,
    }
}

/// Why a key cannot be ignored.
fn refusal(key: &str, value: &Value) -> Option<&'static str> {
    let stands_for_it =
        |known: &&str| key.strip_prefix(known).is_some_and(|rest| rest.is_empty() || rest.starts_with('_'));
    if IGNORED.iter().any(stands_for_it) || is_harmless(key, value) {
        return None;
    }

    let known = REFUSED.iter().find(|(_, keys)| keys.contains(&key));
    Some(known.map_or(UNKNOWN, |(reason, _)| reason))
}

/// Whether a key that is otherwise refused asks for nothing that a service depends on.
fn is_harmless(key: &str, value: &Value) -> bool {
    let all = |is_so: fn(&str) -> bool| {
        value.as_array().is_some_and(|entries| entries.iter().all(|entry| entry.as_str().is_some_and(is_so)))
    };

    match key {
        "cap_add" => all(|name| OPTIONAL_CAPABILITIES.contains(&name.trim_start_matches("CAP_"))),
        "network_mode" => value == "bridge" || value == "default",
        "ipc" | "cgroup" => value == "private" || value == "shareable",
        _ => false,
    }
}
