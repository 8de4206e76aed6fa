//! A system that is described by a file, so that it can be tested without code in this crate.
//!
//! The file says how to start a node, when it is ready, and how clients talk to it: `docs/reference/description.md` has all keys.
//! Templates are read with it, and commands are never interpreted by a shell. A secret stands in the file by the name of its environment
//! variable; its value is in memory only.
//!
//! Start reading at [`System`], then `file` and `target`.

mod access;
mod action;
mod admission;
mod check;
mod clients;
mod commands;
mod configuration;
mod containers;
mod control;
mod crashes;
mod explore;
mod faults;
mod file;
mod inspection;
mod installed;
mod installers;
mod joins;
mod keys;
mod misplaced_keys;
mod on_machine;
mod operations;
mod other_checkout;
mod placeholders;
mod roles;
mod running;
mod search_path;
mod server;
mod setting;
mod status;
mod status_patterns;
mod target;
mod template;
mod unused;
mod workload;

pub use self::check::check_name;
pub use self::installed::{Missing, packages};
pub use self::installers::{InstallStep, install_steps};
pub use self::other_checkout::is_description;
pub use self::roles::{has_compose_file, role_name_like};

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use history::NodeId;
use toml::Spanned;
use workloads::Feature;

use self::file::{Client, Description, TextError};
use self::keys::top::{COMPOSE, ROLE};
use self::setting::Choice;
use self::template::{Template, Values};
use crate::access::Access;
use crate::existing::NO_RUN;
use crate::program::Offer;
use crate::template::{RUN, Secrets, own_value, variable};
use crate::{Configuration, Container, IsolationLevel, Ports};

/// A system that a file describes.
#[derive(Debug, Clone)]
pub struct System {
    /// The file, as it was named.
    path: PathBuf,
    /// Its folder.
    here: PathBuf,
    description: Description,
    /// The templates of the files of a node.
    files: Vec<(PathBuf, Template)>,
    secrets: Secrets,
    access: Access,
    ports: Ports,
    features: Vec<Feature>,
    /// Whether the client has a set, but that of all runs.
    shares_set: bool,
    /// What the client program offers, if there is one.
    offer: Offer,
    /// Whether it could not be asked, because it is not installed. That is reported before the offer is needed.
    is_client_missing: bool,
    isolation: Option<IsolationLevel>,
    /// The place of `command` in the file.
    place: String,
    /// See [`ProgramCommand::supervisor`](crate::program::ProgramCommand::supervisor).
    supervisor: Option<PathBuf>,
    choice: Choice,
    /// The name of the run that clients work for. No other run has it.
    run: String,
    /// The folder `{state}`, as soon as a cluster has one.
    state: Option<PathBuf>,
    /// Only the main role has them.
    other_roles: Vec<System>,
    part_control: Option<Arc<roles::PartControl>>,
    /// One for each of its services, or one for all nodes. Empty for plain programs, and until the images are loaded.
    containers: Vec<Arc<Container>>,
    /// `{data}` of the nodes of all roles that have containers.
    data_in_images: BTreeMap<NodeId, PathBuf>,
    /// The same role in the description of another build, if that says how the nodes start.
    other_checkout: Option<Arc<System>>,
    /// The likely mistakes in its file. Only the main role has them.
    warnings: Vec<String>,
}

/// A file that is being read, and what the run has chosen of it.
#[derive(Clone)]
struct DescriptionFile<'a> {
    path: &'a Path,
    here: PathBuf,
    text: &'a str,
    supervisor: Option<PathBuf>,
    choice: Choice,
}

impl System {
    /// Reads a file. A client program is started once, to learn which functions it offers. `supervisor` is the executable of
    /// shakedown, which starts client programs.
    ///
    /// # Errors
    /// What is wrong, with file, line and key.
    pub fn read(path: &Path, supervisor: Option<PathBuf>) -> Result<Self, String> {
        Self::read_for(path, supervisor, Choice::default())
    }

    /// The same for the description of a stored run, which can have the keys of its release.
    ///
    /// # Errors
    /// Those of [`Self::read`].
    pub fn read_stored(path: &Path, supervisor: Option<PathBuf>) -> Result<Self, String> {
        Self::read_for(path, supervisor, Choice { is_stored: true, ..Choice::default() })
    }

    /// The same system with another setting or server.
    ///
    /// # Errors
    /// When there is no such setting.
    fn with_choice(&self, choice: Choice) -> Result<Self, String> {
        let mut system = Self::read_for(&self.path, self.supervisor.clone(), choice)?;
        if let Some(other) = system.choice.nodes_of.clone() {
            return system.with_nodes_of(&other);
        }
        if let Some(images) = system.choice.images.clone() {
            system.load_images(&images)?;
        }
        Ok(system)
    }

    fn read_for(path: &Path, supervisor: Option<PathBuf>, choice: Choice) -> Result<Self, String> {
        let shown = path.display();
        let text = limited(path).map_err(|reason| format!("{shown}: {reason}"))?;
        let here = path.canonicalize().ok().and_then(|path| Some(path.parent()?.to_owned()));
        let here = here.ok_or_else(|| format!("{shown}: has no folder"))?;
        let wrong = |wrong: TextError| match wrong.at {
            Some(span) => format!("{shown}:{}: {}", file::place(&text, &span), wrong.reason),
            None => format!("{shown}: {}", wrong.reason),
        };
        let system = Self::checked(&DescriptionFile { path, here, text: &text, supervisor, choice });
        let system = system.map_err(|error| wrong(misplaced_keys::explained(&text, error)))?;

        // A run stores its warnings, so they name no folder.
        let name = path.file_name().unwrap_or_default().display();
        let warning = |(span, reason)| format!("{name}:{}: {reason}", file::place(&text, &span));
        let warnings = system.misplaced_keys(&text).into_iter().map(warning).collect();
        Ok(Self { warnings, ..system })
    }

    fn checked(source: &DescriptionFile<'_>) -> Result<Self, TextError> {
        let mut table = file::parse(source.text)?;
        if source.choice.is_stored || source.choice.only_starts_nodes {
            table = judge::run::stored::open_description(table);
        }
        crashes::refuse_scratch(&table)?;

        let table = access::applicable(table, &source.choice.access)?;
        let mut system = match table.contains_key(ROLE.name) || table.contains_key(COMPOSE.name) {
            true => Self::with_roles(source, &table)?,
            false => Self::described(source, file::describe(table, &[ROLE.name, COMPOSE.name])?)?,
        };

        system.add_found_secrets(source.text);
        Ok(system)
    }

    /// The system of a file without roles, or of one role.
    fn described(source: &DescriptionFile<'_>, mut description: Description) -> Result<Self, TextError> {
        let DescriptionFile { path, here, text, supervisor, mut choice } = source.clone();

        // An old description lacks the settings that were added since.
        if choice.only_starts_nodes {
            choice.setting.take_if(|name| !description.settings.contains_key(name));
        }
        check_name(description.name.get_ref())
            .map_err(|reason| TextError::at(description.name.span(), reason))?;
        let access = description.take_access(&choice.access, &here)?;
        description.join_args()?;
        description.check_nodes()?;
        description.check_container()?;
        if description.command.get_ref().is_empty() && description.replaces_entrypoint {
            return Err(TextError::at(description.command.span(), "name the program and its arguments"));
        }
        let mut secrets = check::placeholders(&description)?;
        for value in description.all_values() {
            secrets.add_set_variables(&value.clone().into());
        }
        check::logs(&description)?;
        description.check_start_args()?;
        description.check_control()?;
        description.check_faults()?;
        workload::check(&description)?;

        let mut files = Vec::new();
        for (name, template) in &description.files {
            let wrong = |reason| TextError::at(template.span(), format!("{}: {reason}", template.get_ref()));
            let text = limited(&here.join(template.get_ref())).map_err(wrong)?;
            let text = roles::template(description.role.shipped.as_ref(), template.get_ref(), text);
            secrets.add_private_keys(name.get_ref(), &text);
            // Other programs read these files: what is no known placeholder is text.
            let text = Template(description.with_state_as_meant(text).into());
            secrets.add_set_variables(&text.0);
            files.push((check::inner_path(name, &description)?, text));
        }
        let mut system = Self {
            path: path.to_owned(),
            here,
            files,
            secrets,
            access,
            ports: Ports::default(),
            features: Vec::new(),
            shares_set: false,
            offer: Offer::default(),
            is_client_missing: false,
            isolation: description
                .isolation
                .map(|promises| IsolationLevel { name: promises.name(), promises }),
            place: format!("{}:{}", path.display(), file::place(text, &description.command.span())),
            supervisor,
            description,
            choice,
            run: NO_RUN.to_owned(),
            state: None,
            other_roles: Vec::new(),
            part_control: None,
            containers: Vec::new(),
            data_in_images: BTreeMap::new(),
            other_checkout: None,
            warnings: Vec::new(),
        };
        system.check_settings()?;
        system.check_roles_of_faults()?;
        system.ports = check::ports(&system.description, system.basic())?;
        if system.description.role.is_background || system.choice.only_starts_nodes {
            return Ok(system);
        }

        system.fill_table().map_err(|reason| format!("client: {reason}"))?;
        match &system.description.client {
            Client::Table(table) => system.features = table.features(),
            Client::Program(words) if words.is_empty() => {}
            Client::Program(words) => match system.installed_offer(words)? {
                Some(offer) => (system.features, system.offer) = (offer.functions.features(), offer),
                None => system.is_client_missing = true,
            },
        }
        system.check_setting_of_existing()?;
        system.check_workloads()?;
        let shared = system.shared_features();
        system.shares_set = system.features.contains(&Feature::Set) && shared.contains(&Feature::Set);
        system.features.retain(|feature| !shared.contains(feature));
        Ok(system)
    }

    /// Gives a client without code the values that it names.
    fn fill_table(&mut self) -> Result<(), String> {
        let own = self.values();
        let Client::Table(table) = &mut self.description.client else { return Ok(()) };
        table.set_variables(&|name| match own_value(name) {
            Some(key) => own.get(key).cloned(),
            None if name == RUN => Some(NO_RUN.to_owned()),
            None => std::env::var(variable(name)?).ok(),
        })?;
        let constants = table.constants.0.clone().into_iter();
        self.secrets.0.extend(constants.filter(|(name, _)| variable(name).is_some()));
        Ok(())
    }

    /// The words of a command with these values. A word that is the path of a file beside the description becomes its absolute
    /// path, because programs start in other directories.
    fn words(&self, words: &[Spanned<Template>], values: &Values) -> Vec<String> {
        let absolute = |word: String| self.beside(&word).map_or(word, |path| path.display().to_string());
        values.words(words).into_iter().map(absolute).collect()
    }

    /// The same with the path of its program.
    fn command_line(&self, words: &[Spanned<Template>], values: &Values) -> Vec<String> {
        let mut words = self.words(words, values);
        if let Some(program) = words.first_mut() {
            *program = self.located(program).display().to_string();
        }
        words
    }

    /// The path of a program that may be given relative to the file.
    fn located(&self, program: &str) -> PathBuf {
        // Collecting the components leaves out the dot of `./start.sh`.
        if program.contains('/') { self.here.join(program).components().collect() } else { program.into() }
    }

    /// The file beside the description that a word names, unless each node gets a file of that name.
    fn beside(&self, word: &str) -> Option<PathBuf> {
        let is_written = self.files.iter().any(|(name, _)| name == Path::new(word));
        let path = self.here.join(word);
        (!word.is_empty() && !is_written && path.is_file()).then_some(path)
    }

    /// The values that every place has.
    fn common(&self) -> Values {
        let mut values = self.basic();
        if let Some(server) = self.server() {
            values = values.with("server", server);
        }
        if let Some(state) = &self.state {
            values = values.with("state", state.display());
        }
        values
    }

    /// The same system with a `{state}`, in all its roles and in the description of another build.
    fn with_state_in(&self, folder: &Path) -> Self {
        let system = Self {
            state: Some(folder.to_owned()),
            other_roles: self.other_roles.iter().map(|role| role.with_state_in(folder)).collect(),
            other_checkout: self.other_checkout.as_ref().map(|other| Arc::new(other.with_state_in(folder))),
            ..self.clone()
        };
        if self.part_control.is_some() { system.with_part_control() } else { system }
    }
}

/// Whether a target is named by the path of its file.
pub fn is_path(target: &str) -> bool {
    target.contains('/') || target.ends_with(".toml")
}

/// The text of a file, up to a limit.
fn limited(path: &Path) -> Result<String, String> {
    internal::files::read_text(path, internal::files::TEXT_LIMIT_MIB).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests;
