//! Collects the keys of each role: those of the top level, of the system in `from`, and its own.

use images::Service;
use internal::lists::Order;
use toml::Spanned;
use toml::de::{DeString, DeTable, DeValue};

use super::part::{self, ShippedPart};
use super::table::{self, Value};
use super::{BuiltIn, SYSTEM_KEYS, names};
use crate::NODE_LIMIT;
use crate::system::file::TextError;
use crate::system::{DescriptionFile, keys, limited};

/// The keys that only files with roles have.
pub(super) const ROLE_KEYS: &[&str] = &[
    keys::role::FROM.name,
    keys::role::SETTING.name,
    keys::role::SCHEMA.name,
    "args",
    keys::role::AFTER.name,
    keys::role::MIN_UP.name,
    keys::role::SPARED.name,
    keys::role_default::DATA.name,
    keys::role_default::COLOCATED.name,
    keys::role_default::LISTS.name,
    keys::top::CLIENTS.name,
    keys::top::ROLE.name,
    keys::role::ONCE.name,
    keys::top::COMPOSE.name,
    keys::role::SERVICES.name,
    keys::role::SKIP.name,
];
/// The keys that make no sense as defaults of all roles.
const OWN_KEYS: &[&str] = &[
    "nodes", "init", "from", "setting", "schema", "args", "after", "min_up", "spared", "once", "services",
    "skip",
];
/// The top-level keys that also apply to a role with `from`. The others are about the user's programs.
const PART_DEFAULTS: &[&str] =
    &["env", "lists", "fault", "keep", "start_timeout", "election_timeout", "clock_offset"];
/// The keys of the whole system from which the placeholders of every role get their values.
const SHARED_KEYS: &[&str] = &["name", "values", "settings", "python", "crashes", "public_env"];
/// The keys whose placeholders are not given to a node.
const OUTSIDE_KEYS: &[&str] = &["logs", "fault", "forbidden_log", "allowed_log", "lists"];

/// A table `[role.NAME]`.
pub(super) struct RoleTable<'i> {
    pub(super) name: Spanned<String>,
    pub(super) own: DeTable<'i>,
    /// One for each node, if they are from a Compose file.
    pub(super) services: Vec<Service>,
}

impl<'i> RoleTable<'i> {
    pub(super) fn new(name: Spanned<String>, own: DeTable<'i>) -> Self {
        Self { name, own, services: Vec::new() }
    }
}

/// A role whose keys are not yet checked.
#[derive(Debug, Clone)]
pub(super) struct Draft<'i> {
    pub(super) name: Spanned<String>,
    pub(super) table: DeTable<'i>,
    pub(super) after: Vec<Spanned<String>>,
    /// Those that its nodes are given, each with its place.
    pub(super) placeholders: Vec<Spanned<String>>,
    pub(super) preparation: Option<Value<'i>>,
    pub(super) built_in: Option<BuiltIn>,
    pub(super) shipped: Option<ShippedPart>,
    /// The role whose `from` has added this one.
    pub(super) added_by: Option<String>,
    pub(super) services: Vec<Service>,
}

impl<'i> Draft<'i> {
    pub(super) fn new(name: Spanned<String>, mut table: DeTable<'i>) -> Result<Self, TextError> {
        append_args(&mut table)?;
        Ok(Self {
            name,
            after: table::take(&mut table, keys::role::AFTER)?.unwrap_or_default(),
            table,
            placeholders: Vec::new(),
            preparation: None,
            built_in: None,
            shipped: None,
            added_by: None,
            services: Vec::new(),
        })
    }

    /// The roles of a file, in its order.
    pub(super) fn all(
        source: &DescriptionFile<'_>,
        top: &DeTable<'i>,
        tables: Vec<RoleTable<'i>>,
    ) -> Result<Vec<Self>, TextError> {
        refuse(top, OWN_KEYS, "in a file with roles, write this key into a table [role.NAME]")?;

        let mut drafts = Vec::new();
        for RoleTable { name, own, services } in tables {
            refuse(&own, SYSTEM_KEYS, "this key concerns the whole system; move it above the first table")?;

            if own.contains_key("from") {
                for mut draft in part::expand(source, top, name, own)? {
                    // A database does not use the addresses in the environment of its applications.
                    draft.find_placeholders(source);
                    let defaults = table::filtered(top, |key| PART_DEFAULTS.contains(&key));
                    drafts.push(Self { table: table::overlaid(defaults, draft.table), ..draft });
                }
            } else {
                refuse(&own, &["setting", "values", "schema"], "in a role, this key needs `from`")?;
                let mut draft = Self { services, ..Self::new(name, table::overlaid(node_keys(top), own))? };
                draft.find_placeholders(source);
                drafts.push(draft);
            }
        }

        let is_unused = |key: &&Spanned<DeString<'_>>| !PART_DEFAULTS.contains(&&**key.get_ref());
        if drafts.iter().all(Self::is_part)
            && let Some(key) = node_keys(top).keys().find(is_unused)
        {
            let reason =
                "no role uses this key, because all have `from`; check its spelling, or move it into one";
            return Err(TextError::at(key.span(), reason));
        }

        // The traces of all Raft nodes are checked as those of one cluster.
        if let Some(second) = drafts.iter().filter(|draft| draft.built_in == Some(BuiltIn::Raft)).nth(1) {
            return Err(TextError::at(second.name.span(), "only one role can have `from = \"raft\"`"));
        }

        names::check(&drafts.iter().map(|draft| &draft.name).collect::<Vec<_>>())?;
        Ok(drafts)
    }

    fn find_placeholders(&mut self, source: &DescriptionFile<'_>) {
        for (key, value) in &table::filtered(&self.table, |key| !OUTSIDE_KEYS.contains(&key)) {
            for string in table::strings(value) {
                // A template that cannot be read is reported with the other mistakes of the role.
                let text = match key.get_ref() == "files" {
                    true => limited(&source.here.join(string)).unwrap_or_default(),
                    false => string.to_owned(),
                };
                let text =
                    part::template(self.shipped.as_ref(), string, text).replace("{dir}/data", "{data}");

                let found = table::placeholders(&text).into_iter();
                self.placeholders.extend(found.map(|name| Spanned::new(value.span(), name)));
            }
        }
    }

    /// Its keys, as a file without roles would have them.
    pub(super) fn as_file(&self, top: &DeTable<'i>, is_background: bool) -> DeTable<'i> {
        let is_taken = |key: &str| SHARED_KEYS.contains(&key) || !is_background && SYSTEM_KEYS.contains(&key);
        let mut file = table::filtered(top, is_taken);
        file.extend(self.table.clone());

        if is_background {
            table::set(&mut file, "client", table::list(&[], &self.name.span()));
        }
        table::filtered(&file, |key| {
            !["role", "compose", "clients", "nodes", "min_up", "spared", "data", "once"].contains(&key)
        })
    }

    pub(super) fn server(&self) -> Option<&str> {
        self.table.get("server")?.get_ref().as_str()
    }

    /// Whether it runs once and exits. A value of another type is reported with its outline.
    pub(super) fn is_job(&self) -> bool {
        self.table.get("once").is_some_and(|once| once.get_ref().as_bool() == Some(true))
    }

    pub(super) fn is_part(&self) -> bool {
        self.built_in.is_some() || self.shipped.is_some()
    }
}

/// The tables `[role.NAME]`, in the order of the file.
pub(super) fn tables<'i>(top: &DeTable<'i>) -> Result<Vec<RoleTable<'i>>, TextError> {
    const EXPECTED: &str = "write a table [role.NAME] for each role";

    let Some(roles) = top.get(keys::top::ROLE.name) else { return Ok(Vec::new()) };
    let entries = roles.get_ref().as_table().filter(|entries| !entries.is_empty());

    // Each role has a node, and reading one takes time for every other role.
    if entries.is_some_and(|entries| entries.len() > NODE_LIMIT) {
        return Err(TextError::at(roles.span(), format!("a system can have at most {NODE_LIMIT} roles")));
    }

    let mut tables = Vec::new();
    for (name, value) in entries.ok_or_else(|| TextError::at(roles.span(), EXPECTED))? {
        let DeValue::Table(own) = value.get_ref() else { return Err(TextError::at(name.span(), EXPECTED)) };
        tables.push(RoleTable::new(Spanned::new(name.span(), name.get_ref().to_string()), own.clone()));
    }
    tables.order_by_key(|role| role.name.span().start);
    Ok(tables)
}

/// The keys of the top level that describe nodes.
pub(super) fn node_keys<'i>(top: &DeTable<'i>) -> DeTable<'i> {
    table::filtered(top, |key| !SYSTEM_KEYS.contains(&key) && !SHARED_KEYS.contains(&key))
}

/// Moves `args` to the end of `command`.
pub(super) fn append_args(table: &mut DeTable<'_>) -> Result<(), TextError> {
    // Without a command they are for an image, or a mistake that is reported when they are read.
    if !table.contains_key("command") {
        return Ok(());
    }
    let Some(args) = table.remove("args") else { return Ok(()) };
    let command = table.remove("command").expect("invariant: it is there");

    // A command of another type is reported when it is read.
    let command = if command.get_ref().is_array() { table::merged(command, args) } else { command };
    table::set(table, "command", command);
    Ok(())
}

pub(super) fn refuse(table: &DeTable<'_>, keys: &[&str], reason: &str) -> Result<(), TextError> {
    match table.keys().find(|key| keys.contains(&&**key.get_ref())) {
        Some(key) => Err(TextError::at(key.span(), reason)),
        None => Ok(()),
    }
}
