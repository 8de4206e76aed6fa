//! The log files that nodes write themselves.

use std::path::{Component, Path, PathBuf};

use glob::Pattern;
use history::NodeId;

use super::System;
use super::file::{Description, TextError};
use super::target::index;
use super::template::{Template, Values};

/// Checks that all patterns are valid and stay in the directories of the nodes: other files can have lines of earlier runs.
pub(super) fn check(description: &Description) -> Result<(), TextError> {
    for log in &description.logs {
        let wrong = |reason: String| TextError::at(log.span(), reason);
        let values =
            of_node(Values::default(), &NodeId::numbered(1), Path::new("/dir"), Path::new("/dir/data"));
        let filled = log.get_ref().fill(&values);
        let is_inside = filled.starts_with("/dir/")
            && Path::new(&filled).components().all(|part| part != Component::ParentDir);
        if !is_inside {
            return Err(wrong("write a path that begins with `{dir}/` or `{data}/`".to_owned()));
        }
        Pattern::new(&filled).map_err(|error| wrong(error.to_string()))?;
    }
    Ok(())
}

fn of_node(common: Values, node: &NodeId, directory: &Path, data: &Path) -> Values {
    common
        .with("dir", directory.display())
        .with("data", data.display())
        .with("name", node)
        .with("index", index(node))
}

impl System {
    /// The log files of a node beside its output, as far as they exist.
    pub fn own_logs(&self, node: &NodeId, directory: &Path, data: &Path) -> Vec<PathBuf> {
        let mut values = of_node(self.common(), node, directory, data);
        values.texts.values_mut().for_each(|value| *value = Pattern::escape(value));
        let matching = |log: &Template| glob::glob(&log.fill(&values)).into_iter().flatten().flatten();
        let all = self.description.logs.iter().flat_map(|log| matching(log.get_ref()));
        all.filter(|path| path.is_file()).collect()
    }

    /// Texts of harmless lines in logs, which may contain a forbidden text.
    pub fn allowed_log(&self) -> Vec<&str> {
        self.description.allowed_log.iter().map(String::as_str).collect()
    }
}
