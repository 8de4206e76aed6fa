//! The keys and options that descriptions have lost. Each is an error today, so a present description passes unchanged.
//!
//! Values keep their places in the file, for the messages about other mistakes.

use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

use super::{duration, read_option};

const SCRATCH: &str = "scratch";
/// The tables whose keys are not those of shakedown.
const NAMED_BY_USER: [&str; 4] = ["env", "files", "headers", "values"];

/// Writes `--faults` for `--nemesis` in the `options` of every table, and each duration in its present spelling.
pub(super) fn respell(table: &mut DeTable<'_>) {
    for (key, value) in table.iter_mut() {
        match value.get_mut() {
            DeValue::Table(_) if NAMED_BY_USER.contains(&&**key.get_ref()) => {}
            DeValue::Table(inner) => respell(inner),
            DeValue::String(text) if duration::is_key(key.get_ref()) => {
                duration::respelled(text).into_iter().for_each(|present| *text = present.into());
            }
            DeValue::Array(words) if key.get_ref() == "options" => rename_in(words),
            _ => {}
        }
    }
}

fn rename_in(words: &mut DeArray<'_>) {
    let mut is_for_node = false;
    let mut is_duration = false;
    for word in words.iter_mut() {
        let DeValue::String(word) = word.get_mut() else { continue };
        let value = word.strip_prefix("--nemesis").filter(|rest| rest.is_empty() || rest.starts_with('='));

        if let Some(value) = value.filter(|_| !is_for_node) {
            *word = format!("--faults{value}").into();
        } else if !is_for_node {
            let present = duration::respelled(word).filter(|_| is_duration);
            *word = present.unwrap_or_else(|| read_option(word)).into();
        }
        is_duration = !is_for_node && duration::is_option(word);
        is_for_node = !is_for_node && *word == "--node-arg";
    }
}

/// The patterns of `scratch` in `[crashes]` counted in every role.
pub(super) fn move_scratch(top: &mut DeTable<'_>) {
    let crashes = top.get_mut("crashes").and_then(as_table);
    let Some(patterns) = crashes.and_then(|crashes| crashes.remove(SCRATCH)) else { return };

    let mut is_top_used = top.contains_key("compose") || !top.contains_key("role");
    let roles = top.get_mut("role").and_then(as_table).into_iter().flat_map(DeTable::iter_mut);
    for role in roles.filter_map(|(_, role)| as_table(role)) {
        // These roles do not get the key of the top level.
        if role.contains_key("from") || role.contains_key(SCRATCH) {
            add_scratch(role, &patterns);
        } else {
            is_top_used = true;
        }
    }

    if is_top_used {
        add_scratch(top, &patterns);
    }
}

fn add_scratch<'i>(table: &mut DeTable<'i>, patterns: &Spanned<DeValue<'i>>) {
    if let Some(DeValue::Array(own)) = table.get_mut(SCRATCH).map(Spanned::get_mut) {
        patterns.get_ref().as_array().into_iter().flatten().for_each(|pattern| own.push(pattern.clone()));
    } else {
        table.insert(Spanned::new(patterns.span(), SCRATCH.into()), patterns.clone());
    }
}

fn as_table<'a, 'i>(value: &'a mut Spanned<DeValue<'i>>) -> Option<&'a mut DeTable<'i>> {
    match value.get_mut() {
        DeValue::Table(table) => Some(table),
        _ => None,
    }
}
