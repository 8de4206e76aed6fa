//! `shakedown liar`: one node of the server that answers wrongly on purpose. The only file that names the crate `liar`.

use std::net::SocketAddr;

use harness::exit;
use harness::plan::draw_seed;

use ::liar::{Anomaly, Injection, Options};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The address for clients
    #[arg(long, value_name = "ADDR")]
    client: SocketAddr,
    /// The address for the other nodes
    #[arg(long, value_name = "ADDR")]
    peer: SocketAddr,
    /// The address of the node that has the store, when it is another node
    #[arg(long, value_name = "ADDR")]
    store: Option<SocketAddr>,
    /// The anomaly to produce, e.g. `stale-read` [default: none]
    #[arg(long = "lie", value_name = "ANOMALY", value_parser = anomaly)]
    anomaly: Option<Anomaly>,
    /// Produce it once in this many requests
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=1_000_000_000))]
    one_in: u32,
    /// The seed that determines which requests are affected [default: random]
    #[arg(long)]
    seed: Option<u64>,
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    let &Args { client, peer, store, anomaly, one_in, seed } = args;
    let injection = Injection { anomaly, one_in, seed: seed.unwrap_or_else(draw_seed) };
    ::liar::run(&Options { client, peer, store, injection })?;
    Ok(exit::VALID)
}

fn anomaly(name: &str) -> Result<Anomaly, String> {
    let found = Anomaly::ALL.into_iter().find(|anomaly| anomaly.to_string() == name);
    found.ok_or_else(|| format!("choose one of {}", Anomaly::ALL.map(|known| known.to_string()).join(", ")))
}
