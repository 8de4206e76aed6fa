//! The cost of a link for the nodes at its ends: `cargo run --release -p nemesis --example link_cost`.
//!
//! The same two threads communicate alternately over loopback and over a link without a fault: single bytes back and
//! forth, and bulk data. Prints figures for `cargo xtask bench nemesis`: row, column, value, unit.

mod talk;

use std::error::Error;
use std::net::TcpListener;

use history::NodeId;
use nemesis::{Links, Registry};
use talk::{ROUNDS, answer_all, measure};

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() -> Result<(), Box<dyn Error>> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let direct = listener.local_addr()?;
    std::thread::spawn(move || answer_all(&listener));
    let links = Links::new(Registry::default())?;
    let linked = links.listen_pair(&NodeId::numbered(1), &NodeId::numbered(2), direct).await?;
    for _ in 0..ROUNDS {
        for (name, address) in [("loopback", direct), ("link", linked)] {
            tokio::task::spawn_blocking(move || measure(name, address)).await??;
        }
    }
    Ok(())
}
