//! The bind mounts that a copy cannot stand in for: sockets, devices, and the folders of the system.

use std::path::Path;

use images::{Mount, MountSource};

/// What is below these is the state of the machine, also if it does not exist on this one.
const LIVE_FOLDERS: [&str; 6] = ["/dev", "/proc", "/run", "/sys", "/var/lib/docker", "/var/run"];
/// Of these only single files can be copied, such as /etc/localtime.
const SYSTEM_FOLDERS: [&str; 7] = ["/bin", "/boot", "/etc", "/lib", "/lib64", "/sbin", "/usr"];
/// These hold the files of everybody.
const TOP_FOLDERS: [&str; 7] = ["/", "/home", "/root", "/tmp", "/var", "/var/lib", "/var/log"];

/// `here` is the folder of the description. What is below it belongs to the project, wherever that is.
pub(super) fn check(mount: &Mount, here: &Path) -> Result<(), String> {
    let MountSource::Copy { path } = &mount.source else { return Ok(()) };
    let real = path.canonicalize().unwrap_or_else(|_| path.clone());

    let is_below = |folders: &[&str]| folders.iter().any(|folder| real.starts_with(folder));
    let is_of_system = is_below(&LIVE_FOLDERS)
        || is_below(&SYSTEM_FOLDERS) && real.is_dir()
        || TOP_FOLDERS.iter().any(|folder| real == Path::new(folder));

    let what = if real.exists() && !real.is_file() && !real.is_dir() {
        "a socket, a pipe or a device"
    } else if is_of_system && (!real.starts_with(here) || here.parent().is_none()) {
        "a part of the system"
    } else {
        return Ok(());
    };
    Err(format!(
        "volumes: {} is {what}, and a node gets only copies of files; remove that mount, or the service with `skip = true`",
        path.display()
    ))
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    fn is_accepted(path: impl AsRef<Path>, here: &Path) -> bool {
        let source = MountSource::Copy { path: path.as_ref().to_owned() };
        check(&Mount { target: "/x".into(), source, is_read_only: false }, here).is_ok()
    }

    #[test]
    fn only_ordinary_files_and_folders_are_copied() {
        let dir = tempfile::tempdir().unwrap();
        let here = dir.path().canonicalize().unwrap();
        let _socket = UnixListener::bind(here.join("socket")).unwrap();
        std::os::unix::fs::symlink("/etc", here.join("link")).unwrap();

        for path in [here.clone(), here.join("absent"), "/etc/passwd".into()] {
            assert!(is_accepted(&path, &here), "{}", path.display());
        }
        for path in [
            "/",
            "/etc",
            "/usr/share",
            "/dev/null",
            "/proc/cpuinfo",
            "/var/run/absent.sock",
            "socket",
            "link",
        ] {
            assert!(!is_accepted(here.join(path), &here), "{path}");
        }
    }
}
