//! Two programs that communicate over TCP: single bytes back and forth, and bulk data.

use std::io::{self, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

/// The number of measurements of every connection.
pub(crate) const ROUNDS: usize = 7;
/// Round trips in a round.
const TRIPS: u32 = 5000;
/// Bytes sent in a round.
const BYTES: u64 = 256 << 20;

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
pub(crate) fn measure(name: &str, address: SocketAddr) -> io::Result<()> {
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
