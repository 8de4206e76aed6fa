//! The keys of a description that are taken from its tables by hand, one module for each table.
//!
//! The comments of modules and keys are for users: `cargo xtask reference` makes the manual and the schema of them.

use std::collections::BTreeMap;

use toml::Spanned;

use super::action::Action;
use super::file::Peers;
use super::operations::Timeout;
use crate::declared::keys::Key;

/// Stands for a table with the keys of [`role`], and those that describe a node.
pub(super) enum RoleTable {}

/// Stands for a table with the keys of [`existing`], and those of the top level.
pub(super) enum ExistingTable {}

/// Further keys of the top level.
pub(super) mod top {
    use super::{BTreeMap, ExistingTable, Key, RoleTable, Spanned};

    /// The roles of a system that consists of different programs.
    pub(in crate::system) const ROLE: Key<BTreeMap<String, RoleTable>> = Key::new("role");
    /// The main role, to which clients connect. Default: the only role with a `port` that no other role with a `port`
    /// uses; of several such roles, the only one without `from`.
    pub(in crate::system) const CLIENTS: Key<Spanned<String>> = Key::new("clients");
    /// A Compose file, whose services become roles, or several, of which later ones override earlier ones.
    /// On a machine without Compose, name the saved output of
    /// `docker compose config --format json`, in a file whose name ends in `.json`.
    pub(in crate::system) const COMPOSE: Key<Spanned<crate::system::roles::ComposeFiles>> =
        Key::new("compose");
    /// What changes when `--at` names an existing cluster.
    pub(in crate::system) const EXISTING: Key<ExistingTable> = Key::new("existing");
}

/// The keys of a role that can also be at the top level, as the default of all roles.
pub(super) mod role_default {
    use super::{BTreeMap, Key, Peers, Spanned};

    /// With roles: whether the nodes keep data. Only such nodes get a simulated disk and disk faults. Default:
    /// whether the role uses `{data}` or a volume.
    pub(in crate::system) const DATA: Key<bool> = Key::new("data");
    /// With roles: whether cuts and scenarios keep each node together with the main role's node of the same index.
    pub(in crate::system) const COLOCATED: Key<bool> = Key::new("colocated");
    /// With roles: how the placeholder of another role, such as `{db}`, lists its nodes:
    /// `lists.db = { each = "http://{peer.ip}:{port}", join = ";" }`. Default: `IP:PORT` of each node, with commas.
    pub(in crate::system) const LISTS: Key<BTreeMap<Spanned<String>, Peers>> = Key::new("lists");
}

/// One program of a system with [roles](../roles.md). The name has up to 24 lower-case letters, digits, `-` and `_`,
/// and begins with a letter. It must differ from the names of placeholders and nodes, and from `all`, `clients`,
/// `follower`, `leader`, `links` and `n`.
///
/// A role also takes the keys of the top level that describe a node. At the top level, such a key is the default of
/// all roles, except for `nodes`, `init` and `args`. A role adds its entries to `env`, `files`, `fault`, `lists`,
/// `keep`, `forbidden_log` and `allowed_log`, and replaces the other keys. The value `false` removes a default:
/// `port = false`.
pub(super) mod role {
    use super::{BTreeMap, Key, Spanned};

    /// The number of nodes. All roles together can have up to 16. Default: 1, or the number that the shipped system
    /// in `from` or the Compose file defines.
    pub(in crate::system) const NODES: Key<usize> = Key::new("nodes");
    /// The roles that must be ready before this role starts. Default: for a role with `restart` or without `port`,
    /// the roles whose addresses it gets, unless they need this role too.
    pub(in crate::system) const AFTER: Key<Vec<Spanned<String>>> = Key::new("after");
    /// A built-in or shipped system that the role runs, such as `postgres`, `etcd`, `raft` or `redis`. The role takes
    /// everything that describes the system's nodes, but not its client, faults or options. Keys beside `from`
    /// override those of the system. Of the top level, only `env`, `lists`, `keep`, `fault`, `start_timeout`,
    /// `election_timeout` and `clock_offset` apply.
    pub(in crate::system) const FROM: Key<Spanned<String>> = Key::new("from");
    /// With a shipped system in `from`: the setting of that system whose values apply. It can contain `{value.NAME}`
    /// of your file.
    pub(in crate::system) const SETTING: Key<Spanned<String>> = Key::new("setting");
    /// With a shipped system in `from`: replacements for single values of that system. They can contain
    /// `{value.NAME}` of your file: `{ fsync = "{value.fsync}" }`.
    pub(in crate::system) const VALUES: Key<BTreeMap<Spanned<String>, String>> = Key::new("values");
    /// With `from = "postgres"`, in place of `init`: a file that `psql` runs. It can create users and databases.
    pub(in crate::system) const SCHEMA: Key<Spanned<String>> = Key::new("schema");
    /// How many nodes must be up for the system to serve; 0 for an optional role. Default: a majority; 1 for a role
    /// without data, which for an image needs `data = false`.
    pub(in crate::system) const MIN_UP: Key<usize> = Key::new("min_up");
    /// Whether the nodes of the role and their links get only the faults that name them. Default: `false`, unless its
    /// services have a label or annotation that begins with `com.antithesis.exclude`.
    pub(in crate::system) const SPARED: Key<bool> = Key::new("spared");
    /// Whether the role runs once, during the first start, as a migration does. It must exit with status 0 within its
    /// `start_timeout`. It gets no faults. Default: `false`, unless the Compose file shows that the
    /// service runs once.
    pub(in crate::system) const ONCE: Key<bool> = Key::new("once");
    /// With `compose`: the services that are the nodes of this role. Default: the service with the name of the role.
    pub(in crate::system) const SERVICES: Key<Vec<Spanned<String>>> = Key::new("services");
    /// With `compose`: whether to leave the services of this role out.
    pub(in crate::system) const SKIP: Key<bool> = Key::new("skip");
}

/// With `--at`, a description that starts nodes keeps only its keys about clients, workloads and promises. This table
/// adds or replaces keys for such a run against an [existing cluster](../running-cluster.md). It takes the keys of
/// the top level, such as `ready` or `port`.
pub(super) mod existing {
    use super::Key;

    /// The reason why `--at` is not possible with this description. A run with `--at` prints it and ends.
    pub(in crate::system) const REFUSED: Key<String> = Key::new("refused");
}

/// Maintenance that runs use as faults. `--faults all` includes these entries, and so do the default faults of a
/// description without `faults`. They are not possible with an existing cluster.
///
/// * `NAME`: Maintenance such as `snapshot = "POST /snapshot"`, which `--faults operation:NAME` selects. The name
///   consists of lower-case letters, digits and hyphens. The action goes to the leader or to any node. If it is
///   refused, it is repeated for 15 election timeouts and then skipped.
pub(super) mod operations {
    use super::{Action, Key, Timeout};

    /// Asks the leader to hand the leadership over to the node `{name}`, for the fault `transfer`. The transfer
    /// counts when another node leads.
    pub(in crate::system) const TRANSFER: Key<Action> = Key::new("transfer");
    /// The time limit for each request or command. Default: `10s`.
    pub(in crate::system) const TIMEOUT: Key<Timeout> = Key::new("timeout");
}
