//! The test commands of a baseline. Its nodes lack what a new test asks for, so they get the tests of their own checkout.

use std::path::{Path, PathBuf};

use targets::Target;
use targets::search::located;
use workloads::commands::{Commands, Source};

use super::code::{Code, Entry, Roots};
use super::upgrade::TwoBuilds;
use super::{Named, Plan, commands};

impl Plan {
    /// The plans for the commands of the old and of the new build. `None` if the baseline has no commands of its own.
    pub(crate) fn of_both_checkouts(&self, builds: &TwoBuilds) -> anyhow::Result<Option<[Self; 2]>> {
        let Some(new) = self.commands.as_ref().filter(|_| self.upgrades_once() && builds.are_checkouts)
        else {
            return Ok(None);
        };
        let [old_target, new_target] = Named::for_one_run([&builds.old.target, &self.target]);

        let shell = matches!(new.source, Source::Shell(_)).then(|| new.clone());
        let old = self.options.commands.planned(shell, (&*old_target, &new.name), self.seed)?;
        let Some(mut old) = old.filter(|old| old.folder != new.folder) else { return Ok(None) };

        // The seed chooses another template from a longer list, but the final check has to be that of the drivers.
        if let (Source::Template { folder, .. }, Source::Template { folder: chosen, .. }) =
            (&old.source, &new.source)
            && let Some(name) = chosen.file_name()
            && let Ok(same) =
                commands::template_of(&*old_target, &old, &folder.with_file_name(name), self.seed)
        {
            old.source = same;
        }

        let nodes = builds.old.nodes.clone();
        let of_baseline = Self { target: old_target, nodes, commands: Some(old), ..self.clone() };
        Ok(Some([of_baseline, Self { target: new_target, ..self.clone() }]))
    }
}

/// The folder that has the same place in the checkout of the nodes as this one has in that of the description.
pub(super) fn beside_nodes(target: &dyn Target, folder: &Path) -> Option<PathBuf> {
    let configuration = target.configuration();
    let [Roots { own, other }, _] = Roots::of(configuration.folder()?, configuration.folder_of_nodes()?);

    let inner = folder.strip_prefix(own).ok()?;
    Some(other.join(inner).components().collect::<PathBuf>()).filter(|folder| folder.is_dir())
}

/// Whether a command has the same words in both checkouts, and loads the same files as far as these can be found.
pub(crate) fn is_same_command(both: [(&Commands, Vec<String>); 2]) -> bool {
    let roots = Roots::of(&both[0].0.folder, &both[1].0.folder);
    let portable = [0, 1].map(|age| both[age].1.join(" ").replace(&*roots[age].own.to_string_lossy(), ""));

    let code = [0, 1].map(|age| {
        let (commands, words) = &both[age];
        let program =
            if words[0].contains('/') { Some(commands.folder.join(&words[0])) } else { located(&words[0]) };
        let entry = Entry {
            program,
            arguments: words[1..].to_vec(),
            directory: Some(commands.folder.clone()),
            here: Some(commands.folder.clone()),
            included: match &commands.source {
                Source::Template { folder, .. } => vec![folder.clone()],
                Source::Shell(_) | Source::Keys(_) => Vec::new(),
            },
            ..Entry::default()
        };
        Code::of(&entry, roots[age].clone())
    });
    portable[0] == portable[1] && Code::compare(&code).iter().all(|own| own.differing.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Binaries;
    use crate::plan::arguments::tests::plan_of;

    const SERVER: &str = "name = 'kv'\ncommand = ['true']\nport = 8001";

    /// A folder with the checkouts `old` and `new`, whose descriptions have further keys.
    fn checkouts(keys: [&str; 2]) -> (tempfile::TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        for (name, keys) in ["old", "new"].into_iter().zip(keys) {
            std::fs::create_dir_all(root.join(name).join("deploy")).unwrap();
            std::fs::write(root.join(name).join("deploy/kv.toml"), format!("{SERVER}\n{keys}")).unwrap();
        }
        (dir, root)
    }

    fn plan(root: &Path, option: &str) -> Plan {
        let root = root.display();
        plan_of(&format!(
            "{root}/new/deploy/kv.toml --net=links --faults=none {option}={root}/old/deploy/kv.toml"
        ))
        .unwrap()
    }

    #[test]
    fn baseline_has_its_own_commands_if_it_describes_the_workload() {
        let has_own = |old| {
            let (_dir, root) = checkouts([old, "workload.suite = { run = ['new'], final = ['check'] }"]);
            let upgrade = plan(&root, "--baseline");
            let both =
                upgrade.of_both_checkouts(&Binaries::find(&upgrade).unwrap().upgrade.unwrap()).unwrap();

            let alone = plan(&root, "--binary").commands.unwrap();
            assert_eq!(alone.folder.starts_with(root.join("old")), both.is_some());
            both.map(|[old, _]| old.commands.unwrap().functions())
        };

        assert_eq!(has_own("workload.suite.run = ['old']").unwrap(), ["run"]);
        assert_eq!(has_own("workload.other.run = ['old']"), None);
        assert_eq!(has_own(""), None);
    }

    #[test]
    fn typed_test_runs_at_the_same_place_of_the_old_checkout() {
        let (_dir, root) = checkouts(["workload.suite.run = ['true']"; 2]);
        let target = plan(&root, "--binary").target;
        let beside = |folder: &str| beside_nodes(&*target, &root.join(folder));

        assert_eq!(beside("new"), Some(root.join("old")));
        assert_eq!(beside("new/deploy"), Some(root.join("old/deploy")));
        assert_eq!([beside("new/added"), beside("old"), beside("")], [None, None, None]);
    }

    #[test]
    fn command_is_the_same_only_with_the_same_words_and_scripts() {
        let (_dir, root) = checkouts([""; 2]);
        let is_same = |words: [&str; 2], scripts: [&str; 2]| {
            let commands = ["old", "new"].map(|name| Commands::of_shell("", root.join(name)));
            is_same_command([0, 1].map(|age| {
                std::fs::write(commands[age].folder.join("test.sh"), scripts[age]).unwrap();
                (&commands[age], words[age].split(' ').map(str::to_owned).collect())
            }))
        };

        assert!(is_same(["sh test.sh"; 2], ["get", "get"]));
        assert!(!is_same(["sh test.sh"; 2], ["get", "count"]));
        assert!(!is_same(["sh test.sh", "sh test.sh all"], ["get", "get"]));
    }
}
