//! Links with real sockets: the effect of rules on bytes, on connections, and on their ends.

use std::io::{self, ErrorKind, Write};
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use history::Framing;
use machine::links::{
    ANY_PORT, Endpoint, Link, LinkStats, Links, Odds, ProbeEnds, ReplyProbe, Rule, Unattributed,
};
use machine::process::Registry;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use crate::common::cluster::is_alone;
use crate::common::{FAULT, LIMIT, eventually, forth, n, within};

const PROBE_WAIT: Duration = Duration::from_millis(100);

/// A pair of nodes: `n1` connects to `n2`, whose listener belongs to the test.
struct Pair {
    links: Links,
    server: TcpListener,
    address: SocketAddr,
}

impl Pair {
    async fn new() -> Self {
        Self::with(async |links, upstream| links.listen_pair(&n(1), &n(2), upstream).await).await
    }

    /// A pair whose proxy looks for the process behind each connection.
    async fn attributed(others: Unattributed) -> Self {
        Self::with(async |links, upstream| links.listen_attributed(ANY_PORT, &n(2), upstream, others).await)
            .await
    }

    async fn with(listen: impl AsyncFnOnce(&Links, SocketAddr) -> io::Result<SocketAddr>) -> Self {
        let links = Links::new(Registry::default()).unwrap();
        let server = TcpListener::bind(ANY_PORT).await.unwrap();
        let address = listen(&links, server.local_addr().unwrap()).await.unwrap();
        Self { links, server, address }
    }

    /// A pair with a connection.
    async fn connected() -> (Self, TcpStream, TcpStream) {
        let pair = Self::new().await;
        let (client, server) = pair.connect().await;
        (pair, client, server)
    }

    async fn dial(&self) -> TcpStream {
        within(TcpStream::connect(self.address)).await.unwrap()
    }

    async fn connect(&self) -> (TcpStream, TcpStream) {
        let client = self.dial().await;
        (client, self.accept().await)
    }

    async fn accept(&self) -> TcpStream {
        within(self.server.accept()).await.unwrap().0
    }

    /// Whether a probe arrives.
    async fn passes(&self, link: &Link) -> bool {
        self.links.probe(link, LIMIT).await.unwrap().is_some()
    }

    fn stats(&self) -> LinkStats {
        self.links.stats().get(&forth()).copied().unwrap_or_default()
    }
}

async fn read(stream: &mut TcpStream, count: usize) -> Vec<u8> {
    let mut bytes = vec![0; count];
    within(stream.read_exact(&mut bytes)).await.unwrap();
    bytes
}

async fn read_all(stream: &mut TcpStream) -> Vec<u8> {
    let mut bytes = Vec::new();
    within(stream.read_to_end(&mut bytes)).await.unwrap();
    bytes
}

/// Sends bytes from one end of a connection, which must arrive at the other.
async fn pass(from: &mut TcpStream, to: &mut TcpStream, bytes: &[u8]) {
    from.write_all(bytes).await.unwrap();
    assert_eq!(read(to, bytes.len()).await, bytes);
}

async fn assert_reset(stream: &mut TcpStream) {
    assert_eq!(within(stream.read_u8()).await.unwrap_err().kind(), ErrorKind::ConnectionReset);
}

/// A rule that limits the bandwidth to so many bytes per second.
fn narrow(rate: u32) -> Rule {
    Rule { rate: NonZeroU32::new(rate), ..Rule::OPEN }
}

fn numbered_bytes(count: usize) -> Vec<u8> {
    (0..count).map(|i| (i % 251) as u8).collect()
}

#[tokio::test]
async fn held_bytes_arrive_whole_and_in_order_after_heal() {
    let (pair, mut client, mut server) = Pair::connected().await;
    pass(&mut client, &mut server, b"before").await;

    pair.links.impose(FAULT, &forth(), Rule::HOLD);
    let sent = numbered_bytes(300_000);
    client.write_all(&sent).await.unwrap();
    eventually("all bytes wait", || pair.stats().bytes_held == 300_000).await;
    assert_eq!(pair.stats().bytes_out, 6);

    pair.links.lift(FAULT);
    assert_eq!(read(&mut server, sent.len()).await, sent);
    assert_eq!(pair.stats().bytes_in, pair.stats().bytes_out);
}

#[tokio::test]
async fn cut_acts_in_the_middle_of_a_stream() {
    let (pair, mut client, mut server) = Pair::connected().await;
    let sent = numbered_bytes(32 << 20);
    let expected = sent.clone();
    let writer = tokio::spawn(async move { client.write_all(&sent).await.map(|()| client) });
    let mut received = read(&mut server, 1 << 20).await;
    pair.links.impose(FAULT, &forth(), Rule::HOLD);
    eventually("bytes wait", || pair.stats().bytes_held > 0).await;
    pair.links.lift(FAULT);
    received.extend(read(&mut server, expected.len() - received.len()).await);
    assert!(received == expected, "the stream was changed");
    within(writer).await.unwrap().unwrap();
}

#[tokio::test]
async fn new_connection_is_established_only_after_heal() {
    let pair = Pair::new().await;
    pair.links.impose(FAULT, &forth().reversed(), Rule::HOLD);
    let mut client = pair.dial().await;
    client.write_all(b"hello").await.unwrap();
    eventually("the connection waits", || pair.stats().waited == 1).await;
    assert!(timeout(Duration::ZERO, pair.server.accept()).await.is_err());
    pair.links.lift(FAULT);
    assert_eq!(read(&mut pair.accept().await, 5).await, b"hello");
}

#[tokio::test]
async fn connection_abandoned_during_a_cut_is_never_established() {
    if !is_alone("links::connection_abandoned_during_a_cut_is_never_established") {
        return;
    }
    let pair = Pair::new().await;
    pair.links.impose(FAULT, &forth(), Rule::HOLD);
    let mut impatient = pair.dial().await;
    impatient.write_all(b"gone").await.unwrap();
    eventually("the connection waits", || pair.stats().waited == 1).await;
    drop(impatient);
    let mut patient = pair.dial().await;
    patient.write_all(b"here").await.unwrap();
    eventually("both connections wait", || pair.stats().waited == 2).await;
    pair.links.lift(FAULT);
    assert_eq!(read(&mut pair.accept().await, 4).await, b"here");
    assert_eq!(pair.stats().connections, 1);
}

#[tokio::test]
async fn reset_ends_both_sides_with_an_error() {
    let (pair, mut client, mut server) = Pair::connected().await;
    // The bytes show that the connection is established on both sides of the proxy.
    pass(&mut client, &mut server, b"x").await;
    pair.links.reset(&forth().reversed());
    assert_reset(&mut client).await;
    assert_reset(&mut server).await;
    eventually("the reset is counted", || pair.stats().resets == 1).await;
    let (_client, _server) = pair.connect().await;
}

#[tokio::test]
async fn half_closed_stream_still_carries_the_answer() {
    let (pair, mut client, mut server) = Pair::connected().await;
    client.write_all(b"question").await.unwrap();
    client.shutdown().await.unwrap();
    assert_eq!(read_all(&mut server).await, b"question");
    server.write_all(b"answer").await.unwrap();
    drop(server);
    assert_eq!(read_all(&mut client).await, b"answer");
    eventually("the connection is over", || pair.stats().ended == 1).await;
}

#[tokio::test]
async fn close_does_not_cross_a_cut() {
    let (pair, mut client, mut server) = Pair::connected().await;
    pass(&mut client, &mut server, b"a").await;
    pair.links.impose(FAULT, &forth(), Rule::HOLD);
    client.write_all(b"b").await.unwrap();
    drop(client);
    eventually("the last byte waits", || pair.stats().bytes_held == 1).await;
    assert!(timeout(Duration::ZERO, server.read_u8()).await.is_err());
    pair.links.lift(FAULT);
    assert_eq!(read_all(&mut server).await, b"b");
}

#[tokio::test]
async fn dead_destination_resets_its_client() {
    if !is_alone("links::dead_destination_resets_its_client") {
        return;
    }
    let Pair { links, server, address } = Pair::new().await;
    drop(server);
    let mut client = within(TcpStream::connect(address)).await.unwrap();
    assert_reset(&mut client).await;
    assert_eq!(links.stats()[&forth()].refused, 1);
}

#[tokio::test]
async fn clients_are_refused_while_the_node_does_not_listen() {
    let links = Links::new(Registry::default()).unwrap();
    let server = TcpListener::bind("127.77.1.1:0").await.unwrap();
    let upstream = server.local_addr().unwrap();
    let at = SocketAddr::from(([127, 77, 1, 2], upstream.port()));
    links.listen_clients(at, &n(1), upstream).await.unwrap();
    let is_refused =
        || std::net::TcpStream::connect(at).is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused);
    let mut before = within(TcpStream::connect(at)).await.unwrap();
    let (mut accepted, _) = within(server.accept()).await.unwrap();

    drop(server);
    eventually("clients are refused", is_refused).await;
    accepted.write_all(b"a").await.unwrap();
    assert_eq!(within(before.read_u8()).await.unwrap(), b'a', "an open connection stays open");

    // A cut link passes no refusal on.
    for link in Link::both(Endpoint::Clients, n(1)) {
        links.impose(FAULT, &link, Rule::HOLD);
    }
    eventually("clients wait", || !is_refused()).await;
    links.lift(FAULT);
    eventually("clients are refused again", is_refused).await;

    let server = TcpListener::bind(upstream).await.unwrap();
    eventually("clients are served again", || !is_refused()).await;
    within(server.accept()).await.unwrap();
}

#[tokio::test]
async fn slow_link_keeps_order_and_throughput() {
    const DELAY: Duration = Duration::from_millis(500);
    // A link that passed one chunk per delay would exceed the time limit of the test.
    const CHUNKS: usize = 400;
    let (pair, mut client, mut server) = Pair::connected().await;
    pair.links.impose(FAULT, &forth(), Rule::late(DELAY, DELAY));
    let begin = Instant::now();
    let chunk = numbered_bytes(1_000);
    let writer = tokio::spawn(async move {
        for _ in 0..CHUNKS {
            client.write_all(&chunk).await.unwrap();
            tokio::task::yield_now().await;
        }
        client
    });
    read(&mut server, 1).await;
    assert!(begin.elapsed() >= DELAY, "the first byte was early");
    let rest = read(&mut server, CHUNKS * 1_000 - 1).await;
    let expected: Vec<u8> = numbered_bytes(1_000).repeat(CHUNKS);
    assert!(rest == expected[1..], "the stream was changed");
    assert_eq!(pair.stats().bytes_delayed, CHUNKS * 1_000);
    within(writer).await.unwrap();
}

#[tokio::test]
async fn probe_stops_only_in_the_cut_direction_and_is_not_counted() {
    let pair = Pair::new().await;
    let (forth, back) = (forth(), forth().reversed());
    for link in [&forth, &back] {
        assert!(pair.passes(link).await);
    }
    pair.links.impose(FAULT, &forth, Rule::HOLD);
    assert_eq!(pair.links.probe(&forth, PROBE_WAIT).await.unwrap(), None);
    assert!(pair.passes(&back).await);
    pair.links.lift(FAULT);
    assert!(pair.passes(&forth).await);
    assert_eq!(pair.stats(), LinkStats::default());
}

#[tokio::test]
async fn probe_takes_its_size_divided_by_the_rate_unless_it_is_reset() {
    let (pair, link) = (Pair::new().await, forth());
    pair.links.impose(FAULT, &link, narrow(10_000));
    let took = pair.links.probe_with(&link, 2_000, LIMIT).await.unwrap().unwrap();
    assert!(took >= Duration::from_millis(200), "{took:?}");
    assert_eq!(pair.stats(), LinkStats::default());

    pair.links.impose(FAULT, &link, narrow(1));
    let probing = async { pair.links.probe_with(&link, 2_000, Duration::MAX).await.unwrap() };
    let mut probing = std::pin::pin!(probing);
    // A reset before the probe has connected does not reach it.
    let arrived = within(async {
        loop {
            match timeout(PROBE_WAIT, &mut probing).await {
                Ok(arrived) => return arrived,
                Err(_) => pair.links.reset(&link),
            }
        }
    });
    assert_eq!(arrived.await, None);
}

#[tokio::test]
async fn dropped_links_close_listeners_and_connections() {
    if !is_alone("links::dropped_links_close_listeners_and_connections") {
        return;
    }
    let (pair, mut client, _server) = Pair::connected().await;
    let address = pair.address;
    drop(pair);
    assert!(within(client.read_u8()).await.is_err());
    within(async { while TcpStream::connect(address).await.is_ok() {} }).await;
}

/// The proxy counts its searches, and shares the thread of the test, so it cannot give up before the close.
#[tokio::test]
async fn connection_closed_during_attribution_is_not_reported() {
    if !is_alone("links::connection_closed_during_attribution_is_not_reported") {
        return;
    }
    let pair = Pair::attributed(Unattributed::IsRefused).await;
    // A closed connection is ignored, an open one is refused and reported; by then the first one has been handled.
    let closes = pair.dial().await;
    let mut stays = pair.dial().await;
    tokio::time::sleep(Duration::from_millis(50)).await;
    drop(closes);
    assert!(within(stays.read_u8()).await.is_err());
    assert_eq!(pair.links.unattributed().len(), 1);
}

#[tokio::test]
async fn connection_that_closes_at_once_arrives_unless_a_fault_could_concern_it() {
    if !is_alone("links::connection_that_closes_at_once_arrives_unless_a_fault_could_concern_it") {
        return;
    }
    let pair = Pair::attributed(Unattributed::IsClient).await;
    // This blocks the only thread, so the proxy accepts after the close.
    let send = |bytes| std::net::TcpStream::connect(pair.address).unwrap().write_all(bytes).unwrap();
    pair.links.impose(FAULT, &Link::new(n(1), n(3)), Rule::HOLD);
    send(b"first");
    assert_eq!(read_all(&mut pair.accept().await).await, b"first");

    pair.links.impose(FAULT, &forth(), Rule::HOLD);
    send(b"lost");
    let (mut client, mut server) = pair.connect().await;
    pass(&mut client, &mut server, b"last").await;
}

/// A probe may connect at the moment in which another fault resets its pair. That is no failure of loopback.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn resets_while_a_probe_connects_are_no_errors() {
    let pair = Pair::new().await;
    let links = pair.links.clone();
    let resetting = tokio::spawn(async move {
        loop {
            links.reset(&forth());
            tokio::task::yield_now().await;
        }
    });
    for probe in 0..2_000 {
        let sent = pair.links.probe(&forth(), Duration::from_millis(1)).await;
        assert!(sent.is_ok(), "probe {probe}: {sent:?}");
    }
    resetting.abort();
    assert!(within(resetting).await.unwrap_err().is_cancelled());
    // The first probe may meet the last reset.
    let passes = async || pair.passes(&forth()).await;
    assert!(passes().await || passes().await, "no probe passes although no link is reset");
}

const FRAMING: Framing = Framing { preamble_bytes: 3, header_bytes: 6 };

#[tokio::test]
async fn message_faults_affect_message_probes_only() {
    let (pair, link) = (Pair::new().await, forth());
    assert_eq!(pair.links.probe_series(&link, 10, LIMIT).await.unwrap(), None);
    pair.links.set_framing(FRAMING);
    let probe = async || pair.links.probe_series(&link, 200, LIMIT).await.unwrap().unwrap();
    assert!(probe().await.is_clean());
    for odds in [
        Odds { lost: 4, ..Odds::NONE },
        Odds { repeated: 4, ..Odds::NONE },
        Odds { swapped: 4, ..Odds::NONE },
        Odds { late: 4, late_by: PROBE_WAIT, ..Odds::NONE },
    ] {
        pair.links.impose(FAULT, &link, Rule { messages: odds, ..Rule::OPEN });
        let seen = probe().await;
        assert_eq!(seen.lost > 0, odds.lost > 0, "{odds:?}: {seen:?}");
        assert_eq!(seen.repeated > 0, odds.repeated > 0, "{odds:?}: {seen:?}");
        assert_eq!(seen.reordered > 0, odds.swapped + odds.late > 0, "{odds:?}: {seen:?}");
        assert!(seen.slowest >= Some(odds.late_by));
        for _ in 0..20 {
            assert!(pair.passes(&link).await);
        }
        pair.links.lift(FAULT);
    }
    assert_eq!(pair.stats(), LinkStats::default());
}

#[tokio::test]
async fn long_series_has_a_result_whether_all_messages_arrive_or_none() {
    const COUNT: usize = 5_000;
    let (links, link) = (Pair::new().await.links, forth());
    links.set_framing(FRAMING);
    let probe = async || links.probe_series(&link, COUNT, LIMIT).await.unwrap().unwrap();
    assert!(probe().await.is_clean());
    links.impose(FAULT, &link, Rule { messages: Odds { lost: 1, ..Odds::NONE }, ..Rule::OPEN });
    assert_eq!(probe().await.lost, COUNT);
}

#[tokio::test]
async fn relay_outlasts_a_lack_of_descriptors() {
    if !is_alone("links::relay_outlasts_a_lack_of_descriptors") {
        return;
    }
    let pair = Pair::with(async |links, upstream| links.listen_past(ANY_PORT, upstream).await).await;
    let _client = std::net::TcpStream::connect(pair.address).unwrap();
    let usual = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: Some(0), ..usual }).unwrap();
    tokio::time::sleep(PROBE_WAIT).await;
    setrlimit(Resource::Nofile, usual).unwrap();
    pair.accept().await;
}

#[tokio::test]
async fn bandwidth_limit_is_shared_by_all_connections() {
    const RATE: u32 = 20_000;
    const BYTES: usize = 5_000;
    let pair = Pair::new().await;
    let mut connections = [pair.connect().await, pair.connect().await];
    pair.links.impose(FAULT, &forth(), narrow(RATE));
    let begin = Instant::now();
    for (client, _) in &mut connections {
        client.write_all(&numbered_bytes(BYTES)).await.unwrap();
    }
    for (_, server) in &mut connections {
        assert!(read(server, BYTES).await == numbered_bytes(BYTES), "the stream was changed");
    }
    let least = Duration::from_secs(1) * 2 * BYTES as u32 / RATE;
    assert!(begin.elapsed() >= least, "{:?} instead of {least:?}", begin.elapsed());
    assert_eq!(pair.stats().bytes_slowed, 2 * BYTES);
    // Queued bytes are sent at once after the heal: at the limited rate this would take hours.
    pair.links.impose(FAULT, &forth(), narrow(1));
    let (client, server) = &mut connections[0];
    client.write_all(&numbered_bytes(BYTES)).await.unwrap();
    pair.links.lift(FAULT);
    assert!(read(server, BYTES).await == numbered_bytes(BYTES));
}

#[tokio::test]
async fn half_open_connection_is_closed_at_its_destination_only() {
    for opened_by_source in [true, false] {
        let (pair, client, server) = Pair::connected().await;
        let link = if opened_by_source { forth() } else { forth().reversed() };
        let (mut source, mut destination) =
            if opened_by_source { (client, server) } else { (server, client) };
        pass(&mut source, &mut destination, b"a").await;
        assert!(pair.passes(&link).await);
        let probe = pair.links.probe_ends(&link).await.unwrap();

        pair.links.impose(FAULT, &link, Rule::HALF_OPEN);
        assert_reset(&mut destination).await;
        source.write_all(b"lost").await.unwrap();
        eventually("its bytes are lost", || pair.links.stats()[&link].bytes_lost == 4).await;
        assert_eq!(pair.links.stats()[&link].halved, 1);
        assert!(timeout(Duration::ZERO, source.read_u8()).await.is_err(), "the source knows");
        let half = async {
            while pair.links.probe_ends(&link).await != Some(ProbeEnds { received: false, ..probe }) {}
        };
        within(half).await;
        let (mut new_client, mut new_server) = pair.connect().await;
        pass(&mut new_client, &mut new_server, b"new").await;
        assert!(pair.passes(&link).await, "a new probe connection passes");

        pair.links.lift(FAULT);
        assert_reset(&mut source).await;
        pass(&mut new_client, &mut new_server, b"on").await;
    }
}

#[tokio::test]
async fn end_of_a_stream_is_delayed_without_its_bytes() {
    const LATE: Duration = Duration::from_millis(300);
    let (pair, mut client, mut server) = Pair::connected().await;
    pair.links.impose(FAULT, &forth(), Rule { end_delay: LATE, ..Rule::OPEN });
    let begin = Instant::now();
    client.write_all(b"bytes").await.unwrap();
    client.shutdown().await.unwrap();
    assert_eq!(read(&mut server, 5).await, b"bytes");
    eventually("the end is on its way", || pair.stats().late_ends == 1).await;
    pass(&mut server, &mut client, b"answer").await;
    assert_eq!(within(server.read(&mut [0])).await.unwrap(), 0);
    assert!(begin.elapsed() >= LATE, "{:?}", begin.elapsed());
    let link = forth();
    assert!(pair.passes(&link).await);
    let took = pair.links.close_probe(&link, LIMIT).await.unwrap();
    assert!(took >= LATE, "{took:?}");
}

#[tokio::test]
async fn closed_link_ends_in_order_at_its_destination() {
    let (pair, mut client, mut server) = Pair::connected().await;
    pass(&mut server, &mut client, b"before").await;
    pair.links.close(&forth().reversed());
    assert_eq!(within(client.read(&mut [0])).await.unwrap(), 0);
    client.write_all(b"last words").await.unwrap();
    drop(client);
    assert_eq!(read_all(&mut server).await, b"last words");
}

#[tokio::test]
async fn connection_closed_right_after_its_data_is_delivered() {
    let pair = Pair::new().await;
    for _ in 0..50 {
        let mut client = pair.dial().await;
        client.write_all(b"all").await.unwrap();
        client.shutdown().await.unwrap();
        assert_eq!(read_all(&mut pair.accept().await).await, b"all");
    }
}

#[tokio::test]
async fn request_arrives_but_its_reply_is_replaced_by_the_end_of_the_connection() {
    let (pair, mut client, mut server) = Pair::connected().await;
    pair.links.impose(FAULT, &forth(), Rule::losing_reply_within(1));
    pass(&mut server, &mut client, b"a greeting is no reply").await;
    pass(&mut client, &mut server, b"commit").await;

    server.write_all(b"done").await.unwrap();
    for mut end in [client, server] {
        let seen = within(end.read_u8()).await.unwrap_err().kind();
        assert!(matches!(seen, ErrorKind::ConnectionReset | ErrorKind::UnexpectedEof), "{seen}");
    }

    assert_eq!(pair.links.probe_reply(&forth(), LIMIT).await.unwrap(), ReplyProbe::ReplyLost);
    assert_eq!(pair.links.probe_reply(&forth().reversed(), LIMIT).await.unwrap(), ReplyProbe::Answered);
    assert_eq!(pair.stats().replies_lost, 1, "probes do not count");
}
