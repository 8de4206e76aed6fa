//! `operations.json` of etcd's robustness tests. Each record is a complete operation, and each client has its own file.
//!
//! The requests become operations on the whole store, because revisions relate all keys; see the module `revisions`.
//! Defragmentation changes no key and is skipped.
//!
//! After an error or a lost response, a write is `info` and a read is `fail`. Return times are not changed.
//!
//! The file of a single client is incomplete, because its reads return values of other clients. It is rejected if the other files
//! exist in the same directory.

mod revisions;
mod types;

use std::io::{self, BufRead};
use std::path::{Path, PathBuf};

use super::complete::{CompleteOperations, Origin, check_number, incomplete};
use super::json::Objects;
use super::order::Ordered;
use super::source::Source;
use crate::stop::Stop;
use crate::{Event, Nanos, Process, ReadError, open_input};
use types::EtcdOperation;

/// The name of a client's file.
const FILE_NAME: &str = "operations.json";

/// The files of all clients in the directory of a test, or a single file unless those of other clients exist next to it.
pub(super) fn files(path: &Path) -> Result<Vec<PathBuf>, Stop> {
    if path.is_dir() {
        return client_files(path).map_err(Stop::Io);
    }
    let full = path.canonicalize().unwrap_or_default();
    let client = full.parent().filter(|client| is_client(client));
    if let Some(directory) = client.and_then(Path::parent)
        && client_files(directory).is_ok_and(|files| files.len() > 1)
    {
        let reason = format!(
            "this file has the operations of only one client; use the directory {} instead, which has those of all clients",
            directory.display()
        );
        return Err(Stop::Invalid(1, reason));
    }
    Ok(vec![path.to_owned()])
}

/// The events of all files, sorted by time. The first file may be `open` already.
pub(super) fn read(
    paths: &[PathBuf],
    mut open: Option<Box<dyn BufRead>>,
) -> Result<CompleteOperations, ReadError> {
    let (mut operations, mut skipped): (Vec<(Origin, [Event; 2])>, u64) = (Vec::new(), 0);
    let mut read_file = |file, mut objects: Objects| {
        while let Some((line, operation)) = objects.next::<EtcdOperation>()? {
            if operation.input.kind == "defragment" {
                skipped += 1;
                continue;
            }
            operations.push(((file, line), events(&operation).map_err(Stop::at(line))?));
            check_number(operations.len(), line)?;
        }
        Ok(())
    };
    for (file, path) in paths.iter().enumerate() {
        let input = open.take().map_or_else(|| open_input(path), Ok)?;
        read_file(file, Objects::new(Source::new(input))).map_err(|stop| incomplete(stop).in_file(path))?;
    }
    // The sort is stable, so operations of a client with equal times keep the order of the file.
    operations.sort_by_key(|(_, [invocation, _])| invocation.time);
    let mut ordered = Ordered::default();
    for (origin, events) in operations {
        for event in events {
            ordered.push(event.time, event.kind, event.process, (origin, event));
        }
    }
    Ok(CompleteOperations { events: Box::new(std::iter::from_fn(move || ordered.pop())), skipped })
}

/// The files of all clients of a test, by the number of the client.
fn client_files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let client = entry?.path();
        if is_client(&client) && client.join(FILE_NAME).is_file() {
            files.push(client.join(FILE_NAME));
        }
    }
    if files.is_empty() {
        let reason = format!("no client-*/{FILE_NAME} in this directory");
        return Err(io::Error::new(io::ErrorKind::NotFound, reason));
    }
    files.sort_unstable_by(|a, b| (a.as_os_str().len(), a).cmp(&(b.as_os_str().len(), b)));
    Ok(files)
}

fn is_client(path: &Path) -> bool {
    let number = path.file_name().and_then(|name| name.to_str()?.strip_prefix("client-"));
    number.is_some_and(|number| number.parse::<u64>().is_ok())
}

/// The invocation and the completion of an operation. Checks its client and its times.
fn events(operation: &EtcdOperation) -> Result<[Event; 2], String> {
    let process = u32::try_from(operation.client_id)
        .map_err(|_| format!("ClientId {} is not a number from 0 to {}", operation.client_id, u32::MAX))?;
    let call = u64::try_from(operation.call).map_err(|_| format!("Call {} is negative", operation.call))?;
    let ret = match u64::try_from(operation.ret) {
        Ok(ret) if ret >= call => ret,
        // If the end is unknown, it is 0 in older files and -1 in newer ones.
        _ if operation.output.is_unknown() => call,
        _ => return Err(format!("Return {} is earlier than Call {call}", operation.ret)),
    };
    let at = |time, event| Event { time: Nanos(time), process: Process(process), ..event };
    let [invocation, completion] = revisions::translated(operation)?;
    Ok([at(call, invocation), at(ret, completion)])
}
