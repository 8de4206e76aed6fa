//! The cost of a switch for its nodes: `cargo run --release -p nemesis --example switch_cost`.
//!
//! Measures the time to attach the nodes of a cluster. Then two threads communicate alternately over the loopback of a
//! node and over the switch: single bytes back and forth, and bulk data. Prints figures for `cargo xtask bench nemesis`: row,
//! column, value, unit.

mod host;
mod talk;

use std::net::{SocketAddr, TcpListener};
use std::time::Instant;

use history::NodeId;
use nemesis::Links;
use nemesis::guardian::serve;
use talk::{ROUNDS, answer_all, measure};

/// The nodes of the cluster whose set-up is measured.
const NODES: usize = 5;
const PORT: u16 = 20_010;

fn main() -> host::Result {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["guardian"] => serve(),
        ["answer", address] => answer_all(&TcpListener::bind(address)?),
        ["measure", address] => compare(address.parse()?)?,
        _ => tokio::runtime::Runtime::new()?.block_on(measure_all())?,
    }
    Ok(())
}

/// The process of a measuring node.
fn compare(switched: SocketAddr) -> host::Result {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let loopback = listener.local_addr()?;
    std::thread::spawn(move || answer_all(&listener));
    for _ in 0..ROUNDS {
        measure("loopback of a node", loopback)?;
        measure("switch", switched)?;
    }
    Ok(())
}

async fn measure_all() -> host::Result {
    let nodes: Vec<NodeId> = (1..=NODES).map(NodeId::numbered).collect();
    for _ in 0..ROUNDS {
        let processes = host::start()?;
        let begin = Instant::now();
        Links::switched(&processes, &nodes, 0).await?;
        println!("switch\tset-up of {NODES} nodes\t{}\ts", begin.elapsed().as_secs_f64());
        processes.shutdown().await?;
    }
    let processes = host::start()?;
    let links = Links::switched(&processes, &nodes[..2], 0).await?;
    let address = SocketAddr::from((links.address(&nodes[0]).ok_or("n1 has no address")?, PORT)).to_string();
    processes.add(nodes[0].clone(), host::command(&processes, "answer", &address).await?);
    processes.launch(&nodes[0]).await?;
    // It has started to listen long before the other node has measured loopback.
    let command = host::command(&processes, "measure", &address).await?;
    print!("{}", host::output(&processes, &nodes[1], command).await?);
    Ok(processes.shutdown().await?)
}
