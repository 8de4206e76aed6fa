//! The containers of a description: from the key `image`, from the services of a Compose file, or from `--image`.
//!
//! The keys of a role are laid over its service, and a role with `image` is a service without any settings. So both have one
//! meaning. Images are loaded only for a run, because `--image` may replace one that does not exist.

mod adopted;
mod copies;
mod secrets;
mod sharing;
mod templates;

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use images::{Image, ImageError, Mount, Service};
use internal::spelling;

use super::System;
use super::file::{Description, TextError};
use super::joins::Workdir;
use super::template::Values;
use crate::{Container, ImageChoice};

/// The characters of a pattern that match more than themselves.
const WILDCARDS: [char; 3] = ['*', '?', '['];

impl Description {
    /// Whether its nodes run as an image says, and not as plain programs do.
    pub(super) fn describes_container(&self) -> bool {
        let is_part = self.role.built_in.is_some() || self.role.shipped.is_some();
        (self.image.is_some() || !self.role.services.is_empty()) && !is_part
    }

    /// Checks the keys that concern images.
    pub(super) fn check_container(&self) -> Result<(), TextError> {
        let inner_workdir = if let Some(Workdir::Inner(_)) = self.workdir { Some("workdir") } else { None };
        if !self.describes_container() {
            let given = [("volumes", self.volumes.is_some()), ("user", self.user.is_some())];
            let key = given.into_iter().find(|(_, is_given)| *is_given).map(|(key, _)| key).or(inner_workdir);
            return key.map_or(Ok(()), |key| {
                Err(format!("{key}: this needs the key `image`, without `from`").into())
            });
        }

        let of_programs = [
            ("server", self.server.is_some()),
            ("install", self.install.is_some()),
            ("path", !self.path.is_empty()),
            ("version", !self.version.is_empty()),
            ("refuses_root", self.refuses_root),
            ("workdir", self.workdir == Some(Workdir::Here)),
        ];
        if let Some((key, _)) = of_programs.iter().find(|(_, is_given)| *is_given) {
            return Err(format!("{key}: this is for a program of this machine, and not for an image").into());
        }

        if let Some(volume) =
            self.volumes.iter().flatten().find(|volume| !is_inner_path(volume.get_ref().as_ref()))
        {
            return Err(TextError::at(
                volume.span(),
                "write an absolute path of the image, such as /var/lib/mykv",
            ));
        }
        match self.files.keys().find(|name| name.get_ref().starts_with("data/")) {
            Some(name) => {
                Err(TextError::at(name.span(), "write the absolute path that the file has in the image"))
            }
            None => Ok(()),
        }
    }
}

/// Whether a path is absolute, is not the root, and has no `..`.
pub(super) fn is_inner_path(path: &Path) -> bool {
    path.is_absolute()
        && path.parent().is_some()
        && path.components().all(|part| part != Component::ParentDir)
}

impl System {
    /// Whether it names an image in any role.
    pub(super) fn names_images(&self) -> bool {
        self.each_role().any(|role| role.image_names().next().is_some())
    }

    /// The image of each of its services, or the one of all its nodes.
    pub(super) fn image_names(&self) -> impl Iterator<Item = String> {
        self.services().into_iter().map(|service| service.image).filter(|name| !name.is_empty())
    }

    /// The container of its nodes. A role with several services has one for each; see [`Self::at_position`].
    pub(super) fn own_container(&self) -> Option<&Arc<Container>> {
        self.containers.first()
    }

    /// The role as one of its nodes has it.
    pub(super) fn at_position(&self, position: usize) -> Self {
        let own = self.containers.get(position).or(self.own_container());
        Self { containers: Vec::from_iter(own.cloned()), ..self.clone() }
    }

    /// Where this machine has `{data}` of a node with this data directory.
    pub(super) fn stored_data(&self, data: &Path) -> PathBuf {
        let volume = self.own_container().and_then(|container| container.volumes().into_iter().next());
        volume.map_or_else(|| data.to_owned(), |(_, name)| data.join(name))
    }

    /// Loads the images of all roles.
    pub(super) fn load_images(&mut self, choice: &ImageChoice) -> Result<(), String> {
        if self.addresses().is_some() {
            return Err("--image: shakedown starts no nodes of an existing cluster".to_owned());
        }
        let mut replacements = BTreeMap::new();
        for (role, name) in choice.replacement.iter().flat_map(|value| ImageChoice::parts(value)) {
            if let Some(role) = role.filter(|role| self.of_role(role).is_none()) {
                return Err(format!(
                    "--image: {}",
                    spelling::unknown("role", role, &self.role_names(), None)
                ));
            }
            replacements.insert(role, (name, choice.load_typed(name)?));
        }
        let mut others = std::mem::take(&mut self.other_roles);

        // As with --binary, other roles that run the same image or server get the other one too.
        let replaced = self.what_runs();
        for role in std::iter::once(&mut *self).chain(&mut others) {
            let load = |role: &Self| match replacements.get(&Some(role.role_name())) {
                Some(own) => role.loaded_containers(choice, Some(own), &role.what_runs()),
                None => role.loaded_containers(choice, replacements.get(&None), &replaced),
            };
            role.containers = load(role).map_err(|reason| role.about_role(&reason))?;
            role.adapt_start_timeout();
        }

        self.other_roles = others;
        self.add_templates();
        self.share_folders();

        self.data_in_images = self.each_role().flat_map(Self::data_of_containers).collect();
        for role in &mut self.other_roles {
            role.data_in_images.clone_from(&self.data_in_images);
        }
        self.choice.images = Some(choice.clone());
        Ok(())
    }

    fn about_role(&self, reason: &str) -> String {
        match self.role_name() {
            "" => format!("{}: {reason}", self.path.display()),
            role => format!("{}: role `{role}`: {reason}", self.path.display()),
        }
    }

    /// The names of its images, or else of its server.
    fn what_runs(&self) -> Vec<String> {
        let images = Vec::from_iter(self.image_names());
        if images.is_empty() { vec![self.server_name()] } else { images }
    }

    fn loaded_containers(
        &self,
        choice: &ImageChoice,
        replacement: Option<&(&str, Image)>,
        replaced: &[String],
    ) -> Result<Vec<Arc<Container>>, String> {
        let mut containers = Vec::new();
        for mut service in self.services() {
            let runs = if service.image.is_empty() { self.server_name() } else { service.image.clone() };
            let image = match replacement.filter(|_| replaced.contains(&runs)) {
                Some((name, image)) => {
                    service.image = (*name).to_owned();
                    image.clone()
                }
                None if service.image.is_empty() => continue,
                None => choice.load(&service.image, &self.here).map_err(|error| match error {
                    ImageError::NotFound(reason) if service.is_built => {
                        format!(
                            "{reason}\nThe Compose file builds this image: run `docker compose build` first"
                        )
                    }
                    error => error.to_string(),
                })?,
            };

            let container = match self.description.describes_container() {
                true => self.described_container(&service, image)?,
                false => self.adopted_container(&service.image, image)?,
            };
            containers.push(Arc::new(Container { here: Some(self.here.clone()), ..container }));
        }
        Ok(containers)
    }

    /// Its services with the keys of the role. A role without one has one with only those keys.
    fn services(&self) -> Vec<Service> {
        let description = &self.description;
        let mut services = description.role.services.clone();
        services.resize_with(services.len().max(1), Service::default);

        for service in &mut services {
            if let Some(image) = &description.image {
                service.image = self.basic().fill(image.get_ref());
            }
            service.user = description.user.clone().or(service.user.take());

            // The node adds the words of these keys, which may differ at each start.
            if description.replaces_entrypoint {
                service.entrypoint = Some(Vec::new());
            }
            if !description.lacks_command() {
                service.command = Some(Vec::new());
            }

            let volumes = description.volumes.iter().flatten().map(|volume| PathBuf::from(volume.get_ref()));
            let mut mounts = Vec::from_iter(volumes.map(Mount::volume));
            service.mounts.retain(|own| mounts.iter().all(|volume| volume.target != own.target));
            mounts.append(&mut service.mounts);
            service.mounts = mounts;
        }
        services
    }

    fn described_container(&self, service: &Service, mut image: Image) -> Result<Container, String> {
        let description = &self.description;
        if description.volumes.is_some() {
            image.config.volumes.clear();
        }
        service.mounts.iter().try_for_each(|mount| copies::check(mount, &self.here))?;

        let mut container = Container::of_service(service, image)?;
        if container.entrypoint.is_empty() && description.command.get_ref().is_empty() {
            return Err(format!(
                "{} has neither an entrypoint nor a command; write `command`",
                container.name
            ));
        }

        match &description.workdir {
            None => {}
            Some(Workdir::Inner(path)) => container.directory = Some(path.clone()),
            Some(Workdir::Data) => {
                container.directory = container.volumes().first().map(|(path, _)| path.into())
            }
            Some(Workdir::Node | Workdir::Here) => container.directory = None,
        }
        container.health_check.take_if(|_| description.ready.is_some());
        container.log_folders = self.log_folders(&container)?;
        container.is_stateless = description.role.keeps_data == Some(false);
        Ok(container)
    }

    /// The folders of the patterns in `logs` that are paths of the image outside its volumes.
    fn log_folders(&self, container: &Container) -> Result<Vec<PathBuf>, String> {
        let patterns = self.description.logs.iter().map(|pattern| Values::default().fill(pattern.get_ref()));
        let mut folders = Vec::new();
        for pattern in patterns.filter(|pattern| pattern.starts_with('/')) {
            if container.stored_path(pattern.as_ref(), "".as_ref()).is_some() {
                continue;
            }

            let is_plain =
                |folder: &&Path| !folder.to_string_lossy().contains(|c| WILDCARDS.contains(&c) || c == '{');
            let folder =
                Path::new(&pattern).ancestors().skip(1).find(is_plain).filter(|folder| is_inner_path(folder));
            folders.push(folder.ok_or_else(|| format!("logs: {pattern} has to be in a folder"))?.to_owned());
        }
        Ok(internal::lists::distinct(folders))
    }

    /// A node gets the time that its health check allows, unless the description has a limit of its own.
    fn adapt_start_timeout(&mut self) {
        let checks = self.containers.iter().filter_map(|container| container.health_check.as_ref());
        let longest = checks.map(|check| check.patience).max().unwrap_or_default();

        let limit = &mut self.description.start_timeout;
        if *limit == super::file::usual_start_timeout() {
            *limit = longest.max(*limit);
        }
    }
}
