//! The Raft server that the program contains. The harness knows it only as a function that runs a node, and by its mutants.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::OnceLock;

use anyhow::bail;

/// The Raft server that the program contains.
#[derive(Clone, Copy, Debug)]
pub struct Server {
    /// Runs one node until it is stopped.
    pub run: fn(Node) -> anyhow::Result<()>,
    /// The ids and titles of the mutants in this build.
    pub mutants: &'static [(&'static str, &'static str)],
    /// The ids of the mutants that are safe, and must pass.
    pub controls: &'static [&'static str],
}

const MOST_SNAPSHOT_ENTRIES: u64 = 1_000_000_000;
const LONGEST_TIMER_MS: u64 = 24 * 3_600_000;

/// Set once, by [`contain`].
static SERVER: OnceLock<Server> = OnceLock::new();

/// The options of a node.
#[derive(Debug, clap::Args)]
pub struct Node {
    /// The name of this node
    #[arg(long)]
    pub id: String,
    /// The data directory. Only one node can use it
    #[arg(long)]
    pub data: PathBuf,
    /// The address for clients
    #[arg(long, value_name = "ADDR")]
    pub client: SocketAddr,
    /// The address for other nodes
    #[arg(long, value_name = "ADDR")]
    pub peer: SocketAddr,
    /// The peer addresses of all nodes: n1=ADDR,n2=ADDR,…
    #[arg(long, value_name = "ID=ADDR,…", value_delimiter = ',', value_parser = member)]
    pub cluster: Vec<(String, SocketAddr)>,
    /// Distinguishes a new cluster from others with the same node names. Must be the same for all initial nodes
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub cluster_token: String,
    /// Join a running cluster instead of forming a new one with the nodes of --cluster
    #[arg(long)]
    pub join: bool,
    /// Take a snapshot after this many applied entries, or after 64 MiB of them
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..=MOST_SNAPSHOT_ENTRIES), overrides_with = "snapshot_entries")]
    pub snapshot_entries: u64,
    /// The leader's heartbeat interval, in milliseconds
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=LONGEST_TIMER_MS))]
    pub heartbeat_ms: u64,
    /// The minimum election timeout, in milliseconds. The maximum is twice that
    #[arg(long, default_value_t = 150, value_parser = clap::value_parser!(u64).range(2..=LONGEST_TIMER_MS))]
    pub election_ms: u64,
    /// Append protocol events to this file, for `shakedown check`
    #[arg(long, value_name = "FILE")]
    pub trace: Option<PathBuf>,
    /// Answer linearizable reads from the state of the leader while it holds a lease from a majority. Requires that the clock
    /// rates of any two nodes differ by at most 10 %. Must be the same on all nodes, as must --election-ms
    #[arg(long)]
    pub lease_reads: bool,
    /// Run a deliberately faulty variant (needs a build with `--features mutants`)
    #[arg(long, value_name = "ID")]
    pub mutant: Option<String>,
}

/// Parses `ID=ADDR`.
pub fn member(text: &str) -> Result<(String, SocketAddr), String> {
    let (id, address) =
        text.split_once('=').ok_or_else(|| format!("`{text}` is not of the form n1=127.0.0.1:7001"))?;
    let address =
        address.parse().map_err(|_| format!("`{address}` is not an address such as 127.0.0.1:7001"))?;
    Ok((id.to_owned(), address))
}

/// Sets the server of `shakedown node`.
pub fn contain(server: Server) {
    SERVER.set(server).expect("`main` is called once");
}

/// The server that the program contains. Unit tests have none.
pub fn contained() -> Server {
    let none = Server { run: |_| bail!("this program contains no server"), mutants: &[], controls: &[] };
    SERVER.get().copied().unwrap_or(none)
}
