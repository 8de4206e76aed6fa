//! `--image` for a system that is described as a plain program: its command runs with the server of the image.

use std::path::PathBuf;

use images::{Image, Mount, MountSource};
use toml::Spanned;

use crate::system::System;
use crate::system::template::Values;
use crate::{Configuration, Container, Server};

impl System {
    /// The name of the program or folder that is tested.
    pub(super) fn server_name(&self) -> String {
        let first = self.description.server.as_ref().or(self.description.command.get_ref().first());
        let program = first.map(|word| self.basic().fill(Spanned::get_ref(word))).unwrap_or_default();
        program.rsplit('/').next().unwrap_or_default().to_owned()
    }

    /// The program of the command, if `{server}` is its folder.
    fn program_in_server(&self) -> Option<String> {
        let first = Values::default().fill(self.description.command.get_ref().first()?.get_ref());
        first.strip_prefix("{server}/").filter(|name| !name.contains('/')).map(str::to_owned)
    }

    /// Scripts beside the description keep their paths.
    pub(super) fn adopted_container(&self, name: &str, image: Image) -> Result<Container, String> {
        let refused = |reason| match &self.role_names()[..] {
            [] | [_] => format!(
                "{reason}. --image can replace a server that is one program; for others, describe the image in a file of \
                 your own, with the key `image`"
            ),
            roles => {
                format!("{reason}. Name an image for each role: --image {}=IMAGE", roles.join("=IMAGE,"))
            }
        };
        let process = self.process();
        let mut container = Container::adopting(name, image, process)?;

        let in_folder = self.program_in_server();
        let server =
            container.find_server(in_folder.as_ref().unwrap_or(&self.server_name())).map_err(refused)?;
        container.server = Some(server.clone());

        let copy = |file: PathBuf| {
            let path = self.here.join(file);
            Mount { target: path.clone(), source: MountSource::Copy { path }, is_read_only: false }
        };
        container.mounts.extend(self.kept_files().into_iter().skip(1).map(copy));

        let first =
            self.words(self.description.command.get_ref(), &self.basic().with("server", server.display()));
        let may_have_script = self.description.server.is_some()
            && self.description.role.built_in.is_none()
            && in_folder.is_none();
        let program = if may_have_script { container.program(&first[0]).map_err(refused)? } else { server };
        container.starting(&program, process.start)
    }

    /// The value of `{server}` in the image that has replaced it.
    pub(in crate::system) fn adopted_server(&self) -> Option<String> {
        let program = self.own_container()?.server.as_deref()?;
        let server = if self.program_in_server().is_some() { program.parent()? } else { program };
        Some(server.display().to_string())
    }
}
