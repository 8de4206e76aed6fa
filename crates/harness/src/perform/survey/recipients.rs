//! Which variables the programs of a run get, and which of them may reach its nodes.
//!
//! Nodes get only what is named for them. Tests, client programs and the other commands of a description inherit everything.

use std::cell::OnceCell;
use std::collections::BTreeSet;

use history::RunPaths;
use targets::passwords;

use crate::perform::private_values::PrivateValues;
use crate::perform::private_values::environment::{Environment, Passed, Variable};
use crate::plan::Plan;
use crate::plan::upgrade::TwoBuilds;
use crate::store::Record;

/// What comes before the name of a variable in a shell, in `getenv("NAME")`, `environ["NAME"]` and `process.env.NAME`.
const BEFORE_NAME: [&str; 7] = ["$", "${", "(\"", "('", "[\"", "['", "env."];

pub(super) struct Recipients {
    pub(super) passed: Passed,
    pub(super) secrets_of_nodes: Option<BTreeSet<String>>,
}

impl Recipients {
    pub(super) fn of(
        paths: &RunPaths,
        plan: &Plan,
        builds: Option<&TwoBuilds>,
        environment: &Environment,
    ) -> Self {
        let of_builds = builds.iter().flat_map(|builds| [&builds.old.target, &builds.new.target]);
        let systems = Vec::from_iter(of_builds.chain([&plan.target]));
        let inherited = Vec::from_iter(systems.iter().map(|system| system.inheritance()));

        let record = Record::read(paths).unwrap_or_default();
        let is_whole = plan.commands.is_some()
            || record.own_workload.is_some()
            || inherited.iter().any(|one| one.is_whole);

        // A shell, or a Compose file, puts the value of a variable into a setting of the nodes.
        let options = &record.options;
        let typed = record.info.node_args.iter().chain(&options.node_env).chain(&options.chosen_values);
        let settings = Vec::from_iter(typed.chain(inherited.iter().flat_map(|one| &one.texts_of_nodes)));
        let is_in_setting = |variable: &Variable| {
            settings.iter().any(|text| passwords::is_long(&variable.value) && text.contains(&variable.value))
        };

        let private =
            Vec::from_iter(environment.private(&Passed::Any).into_iter().map(|(variable, _)| variable));
        let passed = Vec::from_iter(private.into_iter().filter(|one| is_whole || is_in_setting(one)));

        // A program that reads a variable may send its value to a node.
        let sources = Sources::of_run(paths);
        let sent = passed.iter().copied().filter(|one| is_in_setting(one) || sources.read(&one.name));
        let declared = environment.undeclared().filter(|one| sources.declare(&one.name));

        let has_secrets = !plan.secrets().is_empty()
            || systems.iter().any(|system| !system.configuration().secrets().is_empty());
        let of_nodes =
            BTreeSet::from_iter(sent.chain(declared.filter(|_| has_secrets)).map(|one| one.name.clone()));
        Self {
            passed: Passed::only(passed),
            secrets_of_nodes: (has_secrets || !of_nodes.is_empty()).then_some(of_nodes),
        }
    }
}

/// The texts of a run that can name variables.
struct Sources {
    /// Its options, and its copies of the description and of the programs.
    texts: Vec<String>,
    node_env: Vec<String>,
}

impl Sources {
    fn of_run(paths: &RunPaths) -> Self {
        let record = Record::read(paths).unwrap_or_default();
        let mut kept = record.files().map(|files| files.kept(&paths.dir)).unwrap_or_default();
        kept.retain(|file| file.symlink_metadata().is_ok_and(|found| found.is_file()));

        let mut texts = reports::published::texts(&record.options);
        texts.extend(kept.iter().flat_map(std::fs::read_to_string));
        Self { texts, node_env: record.options.node_env }
    }

    /// Whether a variable is passed as a secret of the run.
    fn declare(&self, name: &str) -> bool {
        let placeholder = format!("{{env.{name}}}");
        self.node_env.iter().any(|typed| typed == name)
            || self.texts.iter().any(|text| text.contains(&placeholder))
    }

    /// Whether a text reads a variable.
    fn read(&self, name: &str) -> bool {
        let is_read = |text: &str, at: usize| {
            BEFORE_NAME.iter().any(|before| text[..at].ends_with(before))
                && !text[at + name.len()..].starts_with(|c: char| c.is_alphanumeric() || c == '_')
        };
        self.texts.iter().any(|text| text.match_indices(name).any(|(at, _)| is_read(text, at)))
    }
}

/// Tells which variable a value is from.
pub(crate) struct Owners(Vec<Owner>);

struct Owner {
    name: String,
    values: Vec<String>,
    search: OnceCell<PrivateValues>,
}

impl Owners {
    pub(crate) fn new(paths: &RunPaths, environment: &Environment, passed: &Passed) -> Self {
        let sources = Sources::of_run(paths);
        let declared = environment.undeclared().filter(|one| sources.declare(&one.name)).map(|one| {
            (
                one,
                [vec![one.value.clone()], passwords::in_text(&one.value), passwords::parts(&one.value)]
                    .concat(),
            )
        });

        let all = declared.chain(environment.private(passed));
        Self(
            all.map(|(one, values)| Owner { name: one.name.clone(), values, search: OnceCell::new() })
                .collect(),
        )
    }

    pub(crate) fn of(&self, value: &str) -> Option<&str> {
        let has_form = |owner: &&Owner| {
            owner
                .search
                .get_or_init(|| PrivateValues::of_variables(owner.values.clone()))
                .occurs_in(value.as_bytes())
        };
        let exact = self.0.iter().find(|owner| owner.values.iter().any(|one| one == value));
        exact.or_else(|| self.0.iter().find(has_form)).map(|owner| owner.name.as_str())
    }
}
