//! Writes files that are executed soon afterwards.
//!
//! Linux refuses to execute a file that is open for writing (`ETXTBSY`). A child that another thread forks has a copy of each
//! descriptor until it executes its own program, so closing the file is not enough. Here only a child process opens the file for
//! writing, and that child has exited when a function returns.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// Like [`fs::write`], and everybody may execute the file.
pub fn write(path: &Path, content: impl AsRef<[u8]>) -> io::Result<()> {
    let mut writer = start_writer(path, Stdio::piped())?;
    let sent = writer.stdin.take().expect("invariant: the input is piped").write_all(content.as_ref());

    // The writer's own error explains a broken pipe.
    finish(writer).and(sent)?;
    fs::set_permissions(path, Permissions::from_mode(0o755))
}

/// Like [`fs::copy`].
pub fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let source = File::open(from)?;
    let permissions = source.metadata()?.permissions();

    finish(start_writer(to, source.into())?)?;
    fs::set_permissions(to, permissions)
}

fn start_writer(path: &Path, input: Stdio) -> io::Result<Child> {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", r#"command -p cat > "$1""#, "sh"]).arg(path);
    shell.stdin(input).stderr(Stdio::piped()).spawn()
}

fn finish(writer: Child) -> io::Result<()> {
    let output = writer.wait_with_output()?;
    if output.status.success() {
        return Ok(());
    }
    Err(io::Error::other(format!("{} ({})", String::from_utf8_lossy(&output.stderr).trim(), output.status)))
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn files_can_be_executed_while_other_threads_start_processes() {
        let write_and_execute = || {
            let dir = tempfile::tempdir().unwrap();
            let script = dir.path().join("a script");
            let duplicate = dir.path().join("-copy");

            for status in 0..25 {
                write(&script, format!("#!/bin/sh\nexit {status}\n")).unwrap();
                assert_eq!(Command::new(&script).status().unwrap().code(), Some(status));

                copy(&script, &duplicate).unwrap();
                assert_eq!(Command::new(&duplicate).status().unwrap().code(), Some(status));
            }
        };

        thread::scope(|scope| (0..8).for_each(|_| _ = scope.spawn(write_and_execute)));
    }

    #[test]
    fn error_names_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let error = write(&dir.path().join("missing/script"), vec![0; 1 << 20]).unwrap_err();

        assert!(error.to_string().contains("missing/script"), "{error}");
    }
}
