//! A placeholder is a name in braces, such as `{ip}`. `{{ip}}` is the literal text `{ip}`. Other braces need no
//! escaping, so JSON can be written as it is. The placeholders that have a value depend on the key.

// The comments of this module and of its lists are for users: `cargo xtask reference` makes the manual of them, and
// fails unless they explain exactly the names in each list. The first sentence is the heading.
//
// Lists with `cfg(test)` are examples of names that other code parses. The tests check that it accepts them.

use super::joins::START_ARGS;
use crate::template::RUN;

/// In all commands and options.
///
/// * `{port}`: The port for clients.
/// * `{here}`: The folder of the description.
/// * `{server}`: The path of the key `server`, or of `--binary`.
/// * `{packages}`: A folder for what only shakedown uses: `~/.local/share/shakedown`.
/// * `{python}`: A Python interpreter with the packages of the key `python`.
pub(super) const EVERYWHERE: &[&str] = &["port", "here", "server", "packages", "python"];

/// In the commands of a run.
///
/// This works wherever a run starts a program: for nodes with their `env`, and for `init`, clients, `[status]`, actions, faults,
/// workloads, models and checks. The templates of `files` have it if `command`, `init` or `env` has it too.
///
/// * `{state}`: A folder that all commands of the run share, also in containers. It is empty at the start, and faults do
///   not affect it. At the greeting of a client program, it is another empty folder.
pub(super) const OF_RUN: &[&str] = &["state"];

/// Variables and values.
///
/// These work in commands and options, and in the tables of clients. The command of a model or a check cannot use
/// `{env.NAME}`, because that program inherits the environment.
///
/// * `{env.NAME}`: An environment variable. Only its name is stored. Its value is a secret if it has at least 4
///   characters and is not in `public_env`.
/// * `{value.NAME}`: An entry of `values`, which a setting can change.
#[cfg(test)]
const OF_USER: &[&str] = &["env.NAME", "value.NAME"];

/// In the command of a node.
///
/// These also work in `args`, `env`, the templates of `files`, and the keys with further arguments, such as `join`.
/// With roles, they refer to the node's own role.
///
/// * `{name}`, `{index}`, `{index0}`: The name and number of the node: `n1`, `1`, `0`.
/// * `{ip}`: The IP address on which the node listens.
/// * `{advertised}`: The IP address by which other nodes reach this node.
/// * `{data}`: The data directory of the node. Disk faults affect only this directory. In an image, it is the first
///   volume.
/// * `{dir}`: The directory of the node. If the path of `{data}` would exceed 72 bytes, both paths go through a
///   symbolic link, so that Unix sockets fit.
/// * `{peers}`, `{others}`: All nodes, or all but this one, written as the key `peers` says.
/// * `{peers...}`, `{others...}`: The same as a whole argument, which becomes one argument for each node.
/// * `{peers.count}`: The number of nodes.
/// * `{first.ip}`, `{first.name}`, `{first.index}`, `{first.index0}`: The first node. A node that has lost its data
///   gets another member instead; its `files` keep their first values.
/// * `{start_args...}`: As a whole argument of `command`: the place of `first_node`, `other_nodes`, `first_start`,
///   `bootstrap` and `join`, in this order. Without this placeholder, they are added at the end.
pub(super) const OF_NODE: &[&str] = &[
    "index",
    "index0",
    "name",
    "ip",
    "advertised",
    "data",
    "dir",
    "peers",
    "peers...",
    "others",
    "others...",
    "peers.count",
    "first.ip",
    "first.name",
    "first.index",
    "first.index0",
    START_ARGS,
];

/// In the patterns of `logs`.
///
/// * `{name}`, `{index}`, `{index0}`: The name and number of the node.
/// * `{data}`, `{dir}`: The data directory and the directory of the node.
pub(super) const OF_LOG: &[&str] = &["index", "index0", "name", "data", "dir"];

/// In `each` of `peers` and `lists`.
///
/// * `{peer.ip}`: The IP address at which the listed node is reached.
/// * `{peer.name}`, `{peer.index}`, `{peer.index0}`: The name and number of the listed node.
/// * `{peer.data}`: The data directory of the listed node, as that node has it in `{data}`.
pub(super) const OF_PEER: &[&str] = &["peer.ip", "peer.name", "peer.index", "peer.index0", "peer.data"];

/// In the command `init`.
///
/// * `{ip}`: The IP address of the first node.
/// * `{peers}`, `{peers...}`, `{peers.count}`: All nodes as one argument, as one argument each, and their number.
pub(super) const OF_CLUSTER: &[&str] = &["ip", "peers", "peers...", "peers.count"];

/// In the command of a client program.
///
/// * `{name}`, `{index}`, `{index0}`: The name and number of the client's node.
/// * `{ip}`: The IP address at which this client reaches its node.
/// * `{host}`: The host name of an existing node; otherwise the same as `{ip}`.
/// * `{addresses}`: For each node, the address that it advertises and the address at which this client reaches it:
///   `198.51.100.1=127.3.4.101,…`. This is for drivers that discover nodes. It is empty at the greeting.
/// * `{timeout_ms}`: The `request_timeout` in milliseconds.
/// * `{run}`: A name that no other run has. It is `shakedown-0` at the greeting.
pub(super) const OF_CLIENT: &[&str] =
    &["index", "index0", "name", "ip", "host", "addresses", "timeout_ms", RUN];

/// In `ready`, and in `ask` of `[status]`.
///
/// * `{name}`, `{index}`, `{index0}`: The name and number of the node that is asked.
/// * `{ip}`, `{advertised}`: Its IP address, as the test machine and as other nodes reach it.
/// * `{host}`: The host name of an existing node; otherwise the same as `{ip}`.
pub(super) const OF_QUESTION: &[&str] = &["ip", "host", "advertised", "name", "index", "index0"];

/// In `leader`, `term` and `applied` of `[status]`.
///
/// * `{name}`, `{index}`, `{index0}`: The name and number of the node that responds, as in `"leader":"{name}"`.
/// * `{ip}`, `{advertised}`, `{port}`: Its address. `{ip}` also matches the advertised address.
pub(super) const OF_PATTERN: &[&str] = &["name", "index", "index0", "ip", "advertised", "port"];

/// In `[members]`, and in `transfer` of `[operations]`.
///
/// * `{ip}`, `{advertised}`: The node that gets the request, as the test machine and as other nodes reach it.
/// * `{name}`, `{index}`, `{index0}`, `{member.ip}`: The node that joins, leaves or is to lead. In other actions, the
///   node that gets the request.
pub(super) const OF_MEMBER: &[&str] = &["ip", "advertised", "member.ip", "name", "index", "index0"];

/// In `[operations]`, apart from `transfer`.
///
/// * `{name}`, `{index}`, `{index0}`, `{ip}`, `{advertised}`, `{member.ip}`: The node that gets the request, as above.
/// * `{addresses}`: As for a client program. The test machine may not reach the addresses that nodes advertise.
pub(super) const OF_OPERATION: &[&str] =
    &["ip", "advertised", "member.ip", "name", "index", "index0", "addresses"];

/// In `bootstrap_request` and `join_request`.
///
/// * `{ip}`, `{advertised}`: The node that gets the request, as the test machine and as other nodes reach it.
/// * `{name}`, `{index}`, `{index0}`, `{member.ip}`: The node that creates the cluster, or that joins.
/// * `{peers}`, `{peers...}`: The members, including the new one.
/// * `{first.ip}`, `{first.name}`, `{first.index}`, `{first.index0}`: The leader; without `[status]`, the first node.
pub(super) const OF_JOIN: &[&str] = &[
    "ip",
    "advertised",
    "member.ip",
    "name",
    "index",
    "index0",
    "peers",
    "peers...",
    "first.ip",
    "first.name",
    "first.index",
    "first.index0",
];

/// In the commands of a fault.
///
/// * `{name}`, `{index}`, `{index0}`: The name and number of the affected node.
/// * `{node}`: Its address, as `HOST:PORT`.
/// * `{host}`, `{ip}`: Its host, and its IP address before the fault.
/// * `{pid}`, `{data}`, `{dir}`: Its process, data directory and directory. These have no value in an existing
///   cluster.
pub(super) const OF_FAULT: &[&str] = &["node", "pid", "data", "dir", "index", "index0", "name", "ip", "host"];

/// In the commands of a workload.
///
/// * `{addresses}`: `HOST:PORT` of each node that serves clients, with commas.
/// * `{ip}`, `{host}`: One of these nodes, which the seed picks. Inside a node, that node.
/// * `{seed}`: A number that differs for each execution.
/// * `{name}`, `{index}`, `{index0}`, `{data}`, `{dir}`: With `inside`: the name, number and directories of the node.
pub(super) const OF_COMMAND: &[&str] =
    &["addresses", "ip", "host", "seed", "name", "index", "index0", "data", "dir"];

/// Addresses of roles.
///
/// These examples name a role `db`. They work in the commands, `env` and `files` of nodes, in `init`, and in the
/// commands of client programs and workloads.
///
/// * `{db}`: `IP:PORT` of each node of the role, with commas, or as `lists` says.
/// * `{db.ip}`: The IP address at which the role is reached. For several nodes, a list with commas.
/// * `{db.port}`: The `port` of the role.
/// * `{db...}`, `{db.ip...}`: The same lists as a whole argument, which becomes one argument for each node.
/// * `{db2}`, `{db2.ip}`, `{db2.port}`: The same for one node of the role.
#[cfg(test)]
const OF_ROLE: &[&str] = &["db", "db.ip", "db.port", "db...", "db.ip...", "db2", "db2.ip", "db2.port"];

/// In the requests of `[client.http]` and `[client.redis]`.
///
/// A request must use all placeholders of its function. Values are percent-encoded in a path, a query or a form, and
/// escaped in a JSON string. Outside quotes in JSON, a string gets quotes. Headers, other bodies and Redis commands
/// get values unchanged.
///
/// * `{key}`: The key, a short string such as `k17`.
/// * `{key.number}`: In place of `{key}`: the key as an integer below 2³¹. On an existing cluster, it is between 2⁵²
///   and 2⁵³.
/// * `{value}`: The value or element. In your own functions, the whole argument.
/// * `{expected}`, `{new}`: In `cas`: the expected value and the new value. With `{version}`, `{expected}` is optional.
/// * `{seconds}`: In `grant-lease` and `renew-lease`: the time to live.
/// * `{version}`, `{version.next}`: In `write`, `cas`, `create` and `delete` over HTTP: the version of the key, and
///   that version plus 1. The client reads the key first.
/// * `{arg.PATH}`: In your own functions: a field of the argument, such as `{arg.order}`, or an item of a list, such
///   as `{arg.items.0}`.
/// * `{key.base64}`: The key in base64. Every other placeholder takes this suffix too.
/// * `{run}`: A name that no other run has, for data without a key on an existing cluster.
#[cfg(test)]
const OF_REQUEST: &[&str] = &[
    "key",
    "key.number",
    "value",
    "expected",
    "new",
    "seconds",
    "version",
    "version.next",
    "arg.PATH",
    "key.base64",
    "run",
];

/// In the `value` of your own operations.
///
/// The seed determines these values. A placeholder that is alone in its string keeps its type: `"{unique}"` is a
/// number, and `"order-{unique}"` is a string.
///
/// * `{unique}`: A number that no other operation has.
/// * `{process}`: The number of the client.
/// * `{1..9}`: A number from this range.
/// * `{red|green}`: One of these choices.
/// * `{last.reserve}`: The argument of this client's last `reserve` on the same key that was `ok` and did not return
///   `false`. An operation is left out until this value exists.
/// * `{last.reserve.result}`: The result of that operation.
#[cfg(test)]
const OF_ARGUMENT: &[&str] =
    &["unique", "process", "1..9", "red|green", "last.reserve", "last.reserve.result"];

/// The placeholders of all places, beside `env.NAME` and `value.NAME`.
pub(super) const PLACES: [&[&str]; 11] = [
    EVERYWHERE,
    OF_RUN,
    OF_NODE,
    OF_PEER,
    OF_CLUSTER,
    OF_CLIENT,
    OF_QUESTION,
    OF_MEMBER,
    OF_OPERATION,
    OF_FAULT,
    OF_COMMAND,
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::declared::FUNCTIONS;
    use crate::system::System;

    const ROLES: &str = "name = 'mykv'\nclients = 'api'\nvalues.NAME = 'a'\n\
                         role.db = { nodes = 2, command = ['db'], port = 1 }\n";

    fn read(text: &str) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("mykv.toml");
        std::fs::write(&path, format!("{ROLES}{text}")).unwrap();
        System::read(&path, None).unwrap();
    }

    fn in_braces(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| format!("{{{name}}}").replace("env.NAME", "env.PATH")).collect()
    }

    #[test]
    fn examples_for_nodes_are_accepted() {
        let words = in_braces(&[OF_USER, OF_ROLE].concat());
        read(&format!("role.api = {{ command = ['api'], args = {words:?}, port = 1 }}"));
    }

    #[test]
    fn examples_for_requests_and_arguments_are_accepted() {
        let mut text = "role.api = { command = ['api'], port = 1 }\n\
                        [client.http]\n\
                        read = { send = 'GET /{key}/{key.number}/{key.base64}/{run}', version = '/v' }\n\
                        cas = { send = 'PUT /{key}/{expected}/{new}/{version}/{version.next}', mismatch = 409 }\n\
                        grant-lease = { send = 'PUT /{key}/{seconds}' }\n\
                        reserve = { send = 'PUT /{value}/{arg.PATH}' }\n"
            .to_owned();
        assert!(in_braces(OF_REQUEST).iter().all(|placeholder| text.contains(placeholder)));

        let words = in_braces(OF_ARGUMENT);
        text += "[workload.seats]\nabout = 'seats'\nmodel = ['model']\n";
        text += &format!("operations = [{{ f = 'reserve', value = {{ PATH = {words:?} }} }}]");
        read(&text);
    }

    #[test]
    fn placeholders_of_all_functions_are_listed() {
        let mut needed = FUNCTIONS.iter().flat_map(|function| function.placeholders);
        assert_eq!(needed.find(|name| !OF_REQUEST.contains(name)), None);
    }
}
