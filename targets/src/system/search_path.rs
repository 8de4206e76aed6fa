//! The key `path`: folders in which a node finds the programs that it starts.
//!
//! Distributions keep some programs outside of the search path, in a folder for each version.

use std::path::Path;

use internal::lists::Order;

use super::System;

impl System {
    /// The variable `PATH` of a node, if the description adds folders to it.
    pub(super) fn search_path(&self) -> Option<(String, String)> {
        let mut values = self.common();
        values.texts.values_mut().for_each(|value| *value = glob::Pattern::escape(value));

        let mut folders = Vec::new();
        for pattern in values.words(&self.description.path) {
            let absolute = Path::new(&values.texts["here"]).join(pattern);
            folders.extend(newest_first(&absolute.to_string_lossy()));
        }
        if folders.is_empty() {
            return None;
        }

        folders.extend(std::env::var("PATH"));
        Some(("PATH".to_owned(), folders.join(":")))
    }
}

/// The paths that match a pattern, ordered by the numbers in them.
fn newest_first(pattern: &str) -> Vec<String> {
    let matches = glob::glob(pattern).into_iter().flatten().flatten();
    let mut folders: Vec<String> = matches.map(|folder| folder.display().to_string()).collect();

    folders.order_by_key(|folder| {
        let numbers = folder.split(|c: char| !c.is_ascii_digit()).filter_map(|number| number.parse().ok());
        std::cmp::Reverse(numbers.collect::<Vec<u64>>())
    });
    folders
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn highest_version_comes_first_and_the_usual_path_last() {
        let dir = tempfile::tempdir().unwrap();
        let here = dir.path().canonicalize().unwrap().join("[a]");
        let folders = ["18/bin", "15/bin", "9.6/bin"].map(|folder| here.join(folder));
        for folder in &folders {
            std::fs::create_dir_all(folder).unwrap();
        }

        for pattern in ["{here}/*/bin", "*/bin"] {
            let keys = "name = 'kv'\ncommand = ['true']\nport = 1\nclient.redis.read = 'GET {key}'";
            std::fs::write(here.join("kv.toml"), format!("{keys}\npath = ['absent', '{pattern}']")).unwrap();

            let (_, path) = System::read(&here.join("kv.toml"), None).unwrap().search_path().unwrap();

            let first = std::env::join_paths(&folders).unwrap();
            assert_eq!(path, format!("{}:{}", first.display(), std::env::var("PATH").unwrap()));
        }
    }
}
