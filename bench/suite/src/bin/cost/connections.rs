//! The cost of a link and of a switch without a fault, for the nodes at their ends.
//!
//! Two threads communicate alternately over loopback and over the mechanism: single bytes back and forth, and bulk data.

use std::io::{self, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use history::NodeId;
use machine::links::Links;
use machine::process::Registry;

/// The number of measurements of every connection.
const ROUNDS: usize = 7;
/// Round trips in a round.
const TRIPS: u32 = 5000;
/// Bytes sent in a round.
const BYTES: u64 = 256 << 20;
/// The nodes of the cluster whose set-up is measured.
const NODES: usize = 5;
const PORT: u16 = 20_010;

pub(crate) async fn compare_link() -> crate::Result {
    let links = Links::new(Registry::default())?;
    let linked = links.listen_pair(&NodeId::numbered(1), &NodeId::numbered(2), start_answering()?).await?;
    Ok(tokio::task::spawn_blocking(move || alternate("loopback", "link", linked)).await??)
}

/// Also measures the time to attach the nodes of a cluster.
pub(crate) async fn compare_switch() -> crate::Result {
    let nodes: Vec<NodeId> = (1..=NODES).map(NodeId::numbered).collect();
    for _ in 0..ROUNDS {
        let processes = crate::start()?;
        let begin = Instant::now();
        Links::switched(&processes, &nodes, 0).await?;
        println!("switch\tset-up of {NODES} nodes\t{}\ts", begin.elapsed().as_secs_f64());
        processes.shutdown().await?;
    }
    let processes = crate::start()?;
    let links = Links::switched(&processes, &nodes[..2], 0).await?;
    let address = SocketAddr::from((links.address(&nodes[0]).ok_or("n1 has no address")?, PORT)).to_string();
    processes.add(nodes[0].clone(), crate::command(&processes, "answer", &address).await?);
    processes.launch(&nodes[0]).await?;
    // It has started to listen long before the other node has measured loopback.
    let command = crate::command(&processes, "ask", &address).await?;
    print!("{}", crate::output(&processes, &nodes[1], command).await?);
    Ok(processes.shutdown().await?)
}

/// Measures loopback and the way to another address in turns, for rows with these names.
pub(crate) fn alternate(loopback_row: &str, other_row: &str, other: SocketAddr) -> io::Result<()> {
    let loopback = start_answering()?;
    for _ in 0..ROUNDS {
        measure(loopback_row, loopback)?;
        measure(other_row, other)?;
    }
    Ok(())
}

/// The address of a thread that answers on loopback.
fn start_answering() -> io::Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    std::thread::spawn(move || answer_all(&listener));
    Ok(address)
}

/// Answers all clients, until the program exits.
pub(crate) fn answer_all(listener: &TcpListener) {
    listener.incoming().flatten().for_each(|stream| _ = std::thread::spawn(|| answer(stream)));
}

/// Echoes single bytes, and discards everything after a zero.
fn answer(mut stream: TcpStream) -> io::Result<()> {
    let mut byte = [0];
    while stream.read_exact(&mut byte).is_ok() && byte != [0] {
        stream.write_all(&byte)?;
    }
    io::copy(&mut BufReader::with_capacity(1 << 20, (&stream).take(BYTES)), &mut io::sink())?;
    stream.write_all(&[1])
}

/// Measures a connection, and prints two figures of it: the median of a round trip, and the throughput.
fn measure(name: &str, address: SocketAddr) -> io::Result<()> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    let mut byte = [1];
    let mut trips: Vec<Duration> = Vec::new();
    for _ in 0..TRIPS {
        let begin = Instant::now();
        stream.write_all(&byte)?;
        stream.read_exact(&mut byte)?;
        trips.push(begin.elapsed());
    }
    trips.sort();
    stream.write_all(&[0])?;
    let (block, begin) = (vec![7; 1 << 20], Instant::now());
    for _ in 0..BYTES >> 20 {
        stream.write_all(&block)?;
    }
    stream.read_exact(&mut byte)?;
    let gigabits = BYTES as f64 * 8.0 / 1e9 / begin.elapsed().as_secs_f64();
    println!("{name}\tround trip\t{}\ts", trips[trips.len() / 2].as_secs_f64());
    println!("{name}\tthroughput\t{gigabits}\tGbit/s");
    Ok(())
}
