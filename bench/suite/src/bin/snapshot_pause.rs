//! Measures the longest pause of a node while it makes snapshots of a large state, lists it, or receives it:
//! `cargo run --release -p benchmarks --features enabled --bin snapshot-pause`.
//!
//! One node gets a million keys. Then writers change some of them, so that snapshots are made all the time,
//! while a client requests the status in a loop. The task that answers these requests also sends heartbeats,
//! so the longest response time is the longest pause. The same is measured while all keys are listed, and on
//! a second node that joins and receives the state as a snapshot.

use std::error::Error;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use node::Options;
use node::server::{Listeners, serve};

const KEYS: usize = 1_000_000;
/// The maximum for a transaction.
const KEYS_PER_TRANSACTION: usize = 128;
const WRITERS: usize = 16;
/// The number of writes per writer while pauses are measured.
const WRITES: usize = 4_000;
const SNAPSHOT_ENTRIES: u64 = 10_000;

type Fallible<T> = Result<T, Box<dyn Error + Send + Sync>>;

fn main() -> Fallible<()> {
    let directory = tempfile::tempdir()?;
    let (address, peer) = start("n1", directory.path(), None)?;
    std::thread::sleep(Duration::from_secs(1));

    let filled = by_all(|writer| fill(address, writer))?;
    println!("{KEYS} keys in {:.1} s", filled.as_secs_f64());
    let (written, pause) = pause_while(address, || by_all(|writer| write(address, writer)))?;
    let rate = (WRITERS * WRITES) as f64 / written.as_secs_f64();
    println!("{rate:.0} writes a second; the longest pause is {:.1} ms", pause.as_secs_f64() * 1e3);
    let (listed, pause) = pause_while(address, || Client::new(address)?.ask("GET", "/kv?prefix=", ""))?;
    println!("{} bytes listed; the longest pause is {:.1} ms", listed.len(), pause.as_secs_f64() * 1e3);

    let (joining, joining_peer) = start("n2", directory.path(), Some(peer))?;
    let order = format!(r#"{{"add":{{"n2":"{joining_peer}"}}}}"#);
    Client::new(address)?.ask("POST", "/members", &order)?;
    let pause = longest_pause(joining, |status| !status.contains(r#""snapshot_index":0,"#))?;
    println!("the longest pause of a node that receives the state is {:.1} ms", pause.as_secs_f64() * 1e3);
    Ok(())
}

/// Starts a node, which joins the one at `founder` if given. Returns the addresses for clients and for peers.
fn start(id: &str, directory: &Path, founder: Option<SocketAddr>) -> Fallible<(SocketAddr, SocketAddr)> {
    let defaults = Options::single_node(id, directory.join(id), (Ipv4Addr::LOCALHOST, 0).into());
    let mut options = Options { join: founder.is_some(), snapshot_entries: SNAPSHOT_ENTRIES, ..defaults };
    options.cluster.extend(founder.map(|address| ("n1".to_owned(), address)));
    let (started, addresses) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(async {
            let listeners = Listeners::bind(options.client, options.peer).await.expect("free ports");
            started.send((listeners.client_address, listeners.peer_address)).expect("a receiver");
            serve(options, listeners, std::future::pending()).await.expect("a node that runs");
        });
    });
    Ok(addresses.recv()?)
}

/// Runs all writers and returns the duration.
fn by_all(work: impl Fn(usize) -> Fallible<()> + Sync) -> Fallible<Duration> {
    let began = Instant::now();
    std::thread::scope(|scope| {
        let work = &work;
        let writers: Vec<_> = (0..WRITERS).map(|writer| scope.spawn(move || work(writer))).collect();
        writers.into_iter().try_for_each(|writer| writer.join().expect("no panic"))
    })?;
    Ok(began.elapsed())
}

fn fill(address: SocketAddr, writer: usize) -> Fallible<()> {
    let mut client = Client::new(address)?;
    for first in (writer * KEYS_PER_TRANSACTION..KEYS).step_by(WRITERS * KEYS_PER_TRANSACTION) {
        let keys = first..KEYS.min(first + KEYS_PER_TRANSACTION);
        let steps: Vec<String> =
            keys.map(|key| format!(r#"{{"put":"key{key}","value":"a value of key {key}"}}"#)).collect();
        client.ask("POST", "/txn", &format!(r#"{{"then":[{}]}}"#, steps.join(",")))?;
    }
    Ok(())
}

fn write(address: SocketAddr, writer: usize) -> Fallible<()> {
    let mut client = Client::new(address)?;
    for number in 0..WRITES {
        // A large prime scatters the writes over all keys.
        let key = (writer * WRITES + number) * 7_368_787 % KEYS;
        client.ask("PUT", &format!("/kv/key{key}"), "another value")?;
    }
    Ok(())
}

/// Returns the result of some work, and the longest pause of the node meanwhile.
fn pause_while<T>(address: SocketAddr, work: impl FnOnce() -> Fallible<T>) -> Fallible<(T, Duration)> {
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let pause = scope.spawn(|| longest_pause(address, |_| is_over.load(Ordering::Relaxed)));
        let done = work();
        is_over.store(true, Ordering::Relaxed);
        Ok((done?, pause.join().expect("no panic")?))
    })
}

/// Requests the status of a node until `is_over`, and returns the longest response time.
fn longest_pause(address: SocketAddr, is_over: impl Fn(&str) -> bool) -> Fallible<Duration> {
    let (mut client, mut longest) = (Client::new(address)?, Duration::ZERO);
    loop {
        let began = Instant::now();
        let status = client.ask("GET", "/status", "")?;
        longest = longest.max(began.elapsed());
        if is_over(&status) {
            return Ok(longest);
        }
    }
}

/// A persistent connection.
struct Client(BufReader<TcpStream>);

impl Client {
    fn new(address: SocketAddr) -> Fallible<Self> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        Ok(Self(BufReader::new(stream)))
    }

    fn ask(&mut self, method: &str, path: &str, body: &str) -> Fallible<String> {
        let head = format!("{method} {path} HTTP/1.1\r\nhost: t\r\ncontent-length: {}\r\n\r\n", body.len());
        self.0.get_mut().write_all([head.as_bytes(), body.as_bytes()].concat().as_slice())?;
        let (mut status, mut length) = (String::new(), 0);
        self.0.read_line(&mut status)?;
        loop {
            let mut line = String::new();
            self.0.read_line(&mut line)?;
            match line.trim_end().split_once(": ") {
                Some(("content-length", value)) => length = value.parse()?,
                Some(_) => {}
                None => break,
            }
        }
        let mut response = vec![0; length];
        self.0.read_exact(&mut response)?;
        if status.starts_with("HTTP/1.1 200") { Ok(String::from_utf8(response)?) } else { Err(status.into()) }
    }
}
