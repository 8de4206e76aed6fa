//! The key `from`: a built-in or shipped system as a part of another one.
//!
//! The keys that describe its nodes are copied into the role. What they mean only in their own file is
//! written out first: its folder, its values and the names of its roles.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};

use internal::spelling;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::draft::{self, Draft};
use super::references::Reference;
use super::{BuiltIn, main_role, names, order, table};
use crate::shipped::Shipped;
use crate::system::file::TextError;
use crate::system::{DescriptionFile, installed, keys};
use crate::template::{self, own_value};

type OwnValues = BTreeMap<String, String>;

/// A shipped system in `from`.
#[derive(Debug, Clone)]
pub(in crate::system) struct ShippedPart {
    pub(in crate::system) name: &'static str,
    /// The Python packages that its nodes need.
    pub(in crate::system) python: Vec<String>,
    folder: PathBuf,
    values: OwnValues,
    /// The names of its roles in the user's file, by those in its own.
    roles: BTreeMap<String, String>,
}

/// The role with this table, and the further roles of the system in its `from`.
pub(super) fn expand<'i>(
    source: &DescriptionFile<'_>,
    top: &DeTable<'_>,
    name: Spanned<String>,
    mut own: DeTable<'i>,
) -> Result<Vec<Draft<'i>>, TextError> {
    let from: Spanned<String> =
        table::take(&mut own, keys::role::FROM)?.expect("invariant: the caller has seen it");
    let built_in = BuiltIn::find(from.get_ref());
    let preparation = preparation(&mut own, built_in, &source.here)?;

    let mut drafts = if let Some(built_in) = built_in {
        let reason = format!("`{}` is built in; change it with `args` and `env`", from.get_ref());
        draft::refuse(&own, &["command", "setting", "values"], &reason)?;

        let table = table::moved(parsed(built_in.keys()), &from.span(), &str::to_owned);
        vec![Draft { built_in: Some(built_in), ..Draft::new(name, table)? }]
    } else {
        let mut outer = values(top, source.choice.setting.as_deref())?;
        outer.extend(source.choice.values.clone());
        of_shipped(source, &from, &name, &mut own, &outer)?
    };

    let main =
        drafts.iter_mut().find(|draft| draft.added_by.is_none()).expect("invariant: it has a main role");
    main.after.extend(table::take(&mut own, keys::role::AFTER)?.unwrap_or_default());
    main.preparation = preparation;
    main.table = table::overlaid(main.table.clone(), own);
    draft::append_args(&mut main.table)?;
    Ok(drafts)
}

/// Takes the command that runs when the part is ready: `init`, or one that loads `schema`.
fn preparation<'i>(
    own: &mut DeTable<'i>,
    built_in: Option<BuiltIn>,
    here: &Path,
) -> Result<Option<table::Value<'i>>, TextError> {
    let init = own.remove("init");
    let Some(schema) = table::take(own, keys::role::SCHEMA)? else { return Ok(init) };

    if built_in != Some(BuiltIn::Postgres) || init.is_some() {
        let reason = "only `from = \"postgres\"` without `init` has this key; load the file in `init`";
        return Err(TextError::at(schema.span(), reason));
    }
    if table::placeholders(schema.get_ref()).is_empty() && !here.join(schema.get_ref()).is_file() {
        let reason =
            format!("{} does not exist; paths are relative to the folder of this file", schema.get_ref());
        return Err(TextError::at(schema.span(), reason));
    }

    let command = [&BuiltIn::LOAD_SCHEMA[..], &[schema.get_ref().as_str()]].concat();
    Ok(Some(table::list(&command, &schema.span())))
}

fn of_shipped(
    source: &DescriptionFile<'_>,
    from: &Spanned<String>,
    name: &Spanned<String>,
    own: &mut DeTable<'_>,
    outer: &OwnValues,
) -> Result<Vec<Draft<'static>>, TextError> {
    let wrong = |reason: String| TextError::at(from.span(), reason);
    let shipped = Shipped::find(from.get_ref()).ok_or_else(|| wrong(unknown_system(from.get_ref())))?;
    let path = shipped.unpacked().map_err(|error| wrong(format!("cannot write its files: {error}")))?;
    let folder = path.parent().unwrap_or(&path).to_owned();

    let top = parsed(shipped.text());
    let mut drafts = vec![Draft::new(name.clone(), draft::node_keys(&top))?];
    let mut main = 0;
    let mut roles = BTreeMap::new();

    if top.contains_key("role") {
        drafts = Draft::all(
            &DescriptionFile { here: folder.clone(), ..source.clone() },
            &top,
            draft::tables(&top)?,
        )?;
        main = main_role::position(&top, &drafts)?;
        for (position, role) in order::role_names(&drafts).into_iter().enumerate() {
            let suffix = if position == main { String::new() } else { format!("-{role}") };
            roles.insert(role.to_owned(), format!("{}{suffix}", name.get_ref()));
        }
    } else {
        // Its configuration is for its usual number of nodes, which has another default without roles.
        drafts[0].table = table::overlaid(parsed("nodes = 3"), drafts[0].table.clone());
    }

    // Most systems need their packages only for the client.
    let mut strings = drafts.iter().flat_map(|draft| draft.table.values()).flat_map(table::strings);
    let uses_python = strings.any(|string| string.contains("{python}"));
    let python = table::field(&top, "python")?.filter(|_| uses_python).unwrap_or_default();

    let values = chosen_values(&top, own, outer)?;
    let part = ShippedPart { name: shipped.name, python, folder, values, roles };

    let mut moved = Vec::new();
    for (position, draft) in drafts.iter().enumerate() {
        let draft = part.moved(draft.clone(), &from.span());
        moved.push(match position == main {
            true => Draft { name: name.clone(), ..draft },
            false => Draft { added_by: Some(name.get_ref().clone()), ..draft },
        });
    }
    Ok(moved)
}

fn unknown_system(name: &str) -> String {
    let built_in = BuiltIn::ALL.map(|built_in| built_in.target().name());
    let known: Vec<&str> = built_in.into_iter().chain(Shipped::all().iter().map(|one| one.name)).collect();
    spelling::unknown("system", name, &known, None)
}

fn parsed(text: &'static str) -> DeTable<'static> {
    DeTable::parse(text).expect("invariant: tests read what shakedown contains").into_inner()
}

/// The `values` of a file, with those of a setting.
fn values(top: &DeTable<'_>, setting: Option<&str>) -> Result<OwnValues, TextError> {
    let mut values: OwnValues = table::field(top, "values")?.unwrap_or_default();

    let changed = setting.and_then(|name| top.get("settings")?.get_ref().get(name)?.get_ref().get("values"));
    values.extend(changed.cloned().map(table::read::<OwnValues>).transpose()?.unwrap_or_default());
    Ok(values)
}

/// The values of a shipped file, after the `setting` and `values` of the role. These may use `outer` values.
fn chosen_values(
    top: &DeTable<'_>,
    own: &mut DeTable<'_>,
    outer: &OwnValues,
) -> Result<OwnValues, TextError> {
    let filled = |text: &str| template::replace(text, |name| outer.get(own_value(name)?).cloned());
    let unknown = |what: &str, name: &str, known: &[&str]| match known {
        [] => format!("the system has no {what}s"),
        _ => spelling::unknown(what, name, known, None),
    };

    let mut chosen = None;
    if let Some(setting) = table::take(own, keys::role::SETTING)? {
        let settings = top.get("settings").and_then(|settings| settings.get_ref().as_table());
        let known: Vec<&str> = settings.into_iter().flatten().map(|(name, _)| &**name.get_ref()).collect();

        let name = filled(setting.get_ref());
        if !name.is_empty() && !known.contains(&name.as_str()) {
            return Err(TextError::at(setting.span(), unknown("setting", &name, &known)));
        }
        chosen = Some(name);
    }

    let mut values = values(top, chosen.as_deref())?;
    let changed: BTreeMap<Spanned<String>, String> =
        table::take(own, keys::role::VALUES)?.unwrap_or_default();
    for (name, value) in changed {
        if !values.contains_key(name.get_ref()) {
            let known: Vec<&str> = values.keys().map(String::as_str).collect();
            return Err(TextError::at(name.span(), unknown("value", name.get_ref(), &known)));
        }
        values.insert(name.into_inner(), filled(&value));
    }
    Ok(values)
}

/// The text of the template at a path, for a role that may have it from a shipped system.
pub(in crate::system) fn template(part: Option<&ShippedPart>, path: &str, text: String) -> String {
    match part {
        Some(part) if Path::new(path).starts_with(&part.folder) => part.written_out(&text),
        _ => text,
    }
}

impl ShippedPart {
    /// One of its roles, as if it were written at this place of the user's file.
    fn moved(&self, draft: Draft<'static>, span: &Range<usize>) -> Draft<'static> {
        let renamed = |name: &str| self.roles.get(name).map_or(name, String::as_str).to_owned();
        let placed = |name: &Spanned<String>| Spanned::new(span.clone(), renamed(name.get_ref()));

        let kept = table::filtered(&draft.table, |key| !["fault", "keep"].contains(&key));
        let mut table = table::moved(kept, span, &|text| self.located(self.written_out(text)));
        if let Some(DeValue::Table(lists)) = table.get_mut("lists").map(Spanned::get_mut) {
            let entries = lists.clone().into_iter();
            *lists = entries
                .map(|(role, list)| (Spanned::new(role.span(), renamed(role.get_ref()).into()), list))
                .collect();
        }

        Draft {
            name: placed(&draft.name),
            after: draft.after.iter().map(placed).collect(),
            table,
            placeholders: Vec::new(),
            shipped: Some(self.clone()),
            ..draft
        }
    }

    fn written_out(&self, text: &str) -> String {
        template::replace(text, |name| match (name, own_value(name)) {
            ("here", _) => Some(self.folder.display().to_string()),
            ("python", _) => Some(installed::interpreter_with(&self.python)),
            (_, Some(key)) => self.values.get(key).cloned(),
            _ => self.roles.iter().find_map(|(own, renamed)| {
                let Reference { node, field } = Reference::to(own, name)?;
                let named = node.map_or_else(|| renamed.clone(), |number| names::node(renamed, number).0);
                Some(format!("{{{named}{field}}}"))
            }),
        })
    }

    /// The absolute path, if a string names one of its files.
    fn located(&self, text: String) -> String {
        let path: PathBuf = self.folder.join(&text).components().collect();
        if path.is_file() { path.display().to_string() } else { text }
    }
}
