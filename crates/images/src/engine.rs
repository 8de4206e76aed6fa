//! Gets an image by its name from the user's Docker, Podman or skopeo.
//!
//! Only their local storage is read. Nothing is pulled, so logins and mirrors stay with those tools.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{Read, Seek};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::digest::Digest;
use crate::error::Result;
use crate::{ImageError, limits};

/// An engine can hang, and must not take a run with it.
const INSPECT_LIMIT: Duration = Duration::from_secs(120);
const SAVE_LIMIT: Duration = Duration::from_secs(1800);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The programs in the order in which they are asked, with the transport for skopeo.
const TOOLS: [(&str, Option<&str>); 4] = [
    ("docker", None),
    ("podman", None),
    ("skopeo", Some("containers-storage")),
    ("skopeo", Some("docker-daemon")),
];

/// An image that a tool has.
pub(crate) struct Stored {
    /// What the tool calls it. Docker's containerd store gives the digest of an index, and saving can convert the configuration,
    /// so this need not be the digest of the saved image.
    pub(crate) id: Digest,
    program: PathBuf,
    save_arguments: Vec<String>,
}

/// Asks the tools in the folders of `search_path`, a value of `PATH`. Their output passes through `scratch`.
pub(crate) fn find(name: &str, search_path: &OsStr, scratch: &Path) -> Result<Stored> {
    // A tool would read the first as an option.
    if name.starts_with('-') || name.is_empty() || name.contains(|c: char| !c.is_ascii_graphic()) {
        return Err(ImageError::Refused("it is not the name of an image; write NAME:TAG, or a path".into()));
    }

    let mut answers = Vec::new();
    for (tool, transport) in TOOLS {
        let result = match (program(tool, search_path), transport) {
            (None, _) => Err("not in PATH".into()),
            (Some(program), None) => ask_engine(program, name, scratch),
            (Some(program), Some(transport)) => ask_skopeo(program, transport, name, scratch),
        };
        match result {
            Ok(stored) => return Ok(stored),
            Err(reason) => answers.push(format!("\n  {tool}: {reason}")),
        }
    }

    answers.dedup();
    let advice = match Digest::parse(name) {
        Some(_) => "give the file or the name of the image instead".into(),
        None => format!("run `docker pull {name}`, or save the image to a file and give its path"),
    };
    Err(ImageError::NotFound(format!("it is not on this machine; {advice}{}", answers.concat())))
}

fn program(name: &str, search_path: &OsStr) -> Option<PathBuf> {
    let is_executable =
        |path: &PathBuf| path.metadata().is_ok_and(|file| file.is_file() && file.mode() & 0o111 != 0);
    let folders = std::env::split_paths(search_path).filter(|folder| folder.is_absolute());
    folders.map(|folder| folder.join(name)).find(is_executable)
}

fn ask_engine(program: PathBuf, name: &str, scratch: &Path) -> std::result::Result<Stored, String> {
    let output =
        inspect(Command::new(&program).args(["image", "inspect", "--format", "{{.Id}}", name]), scratch)?;
    let output = String::from_utf8_lossy(&output);

    // Podman leaves out the prefix.
    let id = Digest::from_hex(output.trim().trim_start_matches("sha256:")).ok_or("it printed no image ID")?;

    // The name could move to another image meanwhile, and without a tag it makes Docker save all tags.
    let save_arguments = vec!["save".into(), id.hex().into()];
    Ok(Stored { id, program, save_arguments })
}

fn ask_skopeo(
    program: PathBuf,
    transport: &str,
    name: &str,
    scratch: &Path,
) -> std::result::Result<Stored, String> {
    let has_tag = name.rsplit('/').next().is_some_and(|last| last.contains(':'));
    let reference = match Digest::parse(name) {
        Some(id) if transport == "containers-storage" => format!("{transport}:@{}", id.hex()),
        _ if has_tag => format!("{transport}:{name}"),
        _ => format!("{transport}:{name}:latest"),
    };

    let config = inspect(Command::new(&program).args(["inspect", "--config", "--raw", &reference]), scratch)?;
    let save_arguments =
        ["copy", "--quiet", &reference, "docker-archive:/dev/stdout"].map(String::from).into();
    Ok(Stored { id: Digest::of(config), program, save_arguments })
}

impl Stored {
    /// An archive without a name in `scratch`.
    pub(crate) fn save(&self, scratch: &Path) -> Result<File> {
        output_of(Command::new(&self.program).args(&self.save_arguments), SAVE_LIMIT, scratch).map_err(
            |reason| {
                let command = format!("{} {}", self.program.display(), self.save_arguments.join(" "));
                ImageError::Io(format!(
                    "`{command}` failed: {reason}; save the image to a file and give its path"
                ))
            },
        )
    }
}

fn inspect(command: &mut Command, scratch: &Path) -> std::result::Result<Vec<u8>, String> {
    let output = output_of(command, INSPECT_LIMIT, scratch)?;
    let mut bytes = Vec::new();
    output.take(limits::JSON_MIB << 20).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    Ok(bytes)
}

/// The standard output of a command that succeeds, or else the reason.
fn output_of(command: &mut Command, limit: Duration, scratch: &Path) -> std::result::Result<File, String> {
    let mut run = || -> std::io::Result<_> {
        // Unlike pipes, files need no reader while the command runs.
        let mut output = tempfile::tempfile_in(scratch)?;
        let errors = tempfile::tempfile_in(scratch)?;
        let mut child =
            command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(errors.try_clone()?).spawn()?;

        let deadline = Instant::now() + limit;
        while child.try_wait()?.is_none() {
            if Instant::now() > deadline {
                child.kill()?;
                child.wait()?;
                return Ok(Err(format!("it did not end within {} s", limit.as_secs())));
            }
            std::thread::sleep(POLL_INTERVAL);
        }

        let status = child.wait()?;
        output.rewind()?;
        match status.success() {
            true => Ok(Ok(output)),
            false => Ok(Err(internal::text::last_message(&errors).unwrap_or_else(|| status.to_string()))),
        }
    };
    run().unwrap_or_else(|error| Err(error.to_string()))
}
