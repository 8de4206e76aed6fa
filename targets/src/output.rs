//! Reads what a command prints, up to a limit, so that a command that never stops printing cannot use up the memory.

use std::io;
use std::process::{Output, Stdio};

use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::Command;

/// The longest output of a command, and the longest response of a server.
pub(crate) const LIMIT_BYTES: u64 = 64 << 20;

/// Runs a command without input. It is killed if it prints too much, or if the future is dropped.
///
/// # Errors
/// When it cannot be started, or prints too much.
pub async fn of(command: &mut Command) -> io::Result<Output> {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn()?;

    let stdout = read(child.stdout.take().expect("invariant: it is piped"));
    let stderr = read(child.stderr.take().expect("invariant: it is piped"));
    let (stdout, stderr, status) = tokio::try_join!(stdout, stderr, child.wait())?;
    Ok(Output { status, stdout, stderr })
}

pub(crate) fn too_long(what: &str) -> String {
    format!("{what} is longer than {} MiB", LIMIT_BYTES >> 20)
}

async fn read(pipe: impl AsyncRead + Unpin) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    pipe.take(LIMIT_BYTES + 1).read_to_end(&mut bytes).await?;
    if bytes.len() as u64 > LIMIT_BYTES {
        return Err(io::Error::other(too_long("its output")));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    use super::*;
    use crate::http;

    async fn of_script(script: &str) -> io::Result<Output> {
        of(Command::new("sh").args(["-c", script])).await
    }

    #[tokio::test]
    async fn endless_output_is_an_error_and_long_output_is_whole() {
        for script in ["exec cat /dev/zero", "exec cat /dev/zero >&2"] {
            assert_eq!(of_script(script).await.unwrap_err().to_string(), "its output is longer than 64 MiB");
        }

        let longest = of_script(&format!("head -c {LIMIT_BYTES} /dev/zero")).await.unwrap();
        assert_eq!(longest.stdout.len() as u64, LIMIT_BYTES);
    }

    #[tokio::test]
    async fn endless_response_is_an_error() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server =
            crate::access::Destination::from(listener.local_addr().unwrap()).http(Duration::from_secs(600));
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.read_u8().await.unwrap();
            stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();

            let block = vec![b'x'; 1 << 20];
            while stream.write_all(&block).await.is_ok() {}
        });

        let error = http::exchange(server.request(reqwest::Method::GET, "/")).await.unwrap_err();
        assert!(error.to_string().ends_with("the response is longer than 64 MiB"), "{error}");
    }
}
