//! The bytes of every message, command and file: other nodes, and data directories, depend on them.
//!
//! `UPDATE_EXPECT=1` rewrites `formats.txt`. A changed line needs a new version number of its format.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::Path;

use crate::codec::Codec;
use crate::machine::{
    Action, Command, Expected, Guard, Machine, Proposal, Revision, SessionWrite, Step, Transaction,
};
use crate::raft::{
    Append, AppendReply, Body, Chunk, Committed, Entry, HardState, Index, LogPosition, Membership, Message,
    NodeId, Nonce, Payload, Persist, Round, Snapshot, Term,
};
use crate::testing::{Rng, SimulatedDisk};
use crate::transport::put_frame;
use crate::wal::{ClusterId, Folder, SegmentSizes, Wal, WalConfig, cluster_id, snapshot_file};

const POSITION: LogPosition = LogPosition { term: Term(2), index: Index(9) };

fn ids(names: &[&str]) -> BTreeSet<NodeId> {
    names.iter().filter_map(|name| NodeId::new(name)).collect()
}

fn members() -> Membership {
    let addresses = ["127.0.0.1:7", "[::1]:8"].map(|address| address.parse().expect("an address"));
    let addresses = ids(&["n2", "n3"]).into_iter().zip(addresses).collect();
    Membership { voters: ids(&["n1", "n2"]), outgoing: ids(&["n1"]), learners: ids(&["n3"]), addresses }
}

fn entries() -> Vec<Entry> {
    let payloads = [Payload::Noop, Payload::Command("x=1".into()), Payload::Members(members())];
    let entry = |(index, payload)| Entry { index: Index(index), term: Term(2), payload };
    (10..).zip(payloads).map(entry).collect()
}

fn bodies() -> Vec<Body> {
    let chunk = Chunk {
        transfer: 1,
        last: POSITION,
        members: members(),
        members_since: Index(5),
        size_bytes: 300,
        checksum: 4,
        offset: 3,
        data: "data".into(),
    };
    vec![
        Body::PreVote { last: POSITION },
        Body::PreVoteReply { granted: true },
        Body::Vote { last: POSITION, transferred: true },
        Body::VoteReply { granted: false },
        Body::Append(Append { previous: POSITION, entries: entries(), commit: Index(8) }),
        Body::AppendReply(AppendReply::Accepted { matched: Index(9) }),
        Body::AppendReply(AppendReply::Rejected { previous: Index(11), hint: POSITION }),
        Body::Heartbeat { commit: Index(8), round: Round(3) },
        Body::HeartbeatReply { round: Round(3) },
        Body::Outdated,
        Body::Chunk(chunk),
        Body::ChunkReply { transfer: 1, received: 300 },
        Body::TimeoutNow,
        Body::Damaged { nonce: Nonce(6), matched: None },
        Body::Damaged { nonce: Nonce(6), matched: Some(Index(9)) },
        Body::Restored { nonce: Nonce(6) },
    ]
}

/// Commands of every kind, with results of every kind.
fn actions() -> Vec<Action> {
    let put = |expected| Command::Put { key: "k".into(), expected, value: "v".into() };
    let append = |key: &'static str| Step::Append { key: key.into(), element: "e".into() };
    let read = |key: &'static str| Step::Read { key: key.into() };
    let transaction = |then| Command::Transaction(Transaction { then, ..Transaction::default() });
    let guards = vec![Guard { key: "k".into(), expected: Expected::Absent }];
    let otherwise = vec![Step::Put { key: "p".into(), value: "".into() }, Step::Delete { key: "p".into() }];
    let commands = vec![
        put(Expected::Value("".into())),
        put(Expected::Absent),
        transaction(vec![append("l"), read("l"), read("k"), read("absent")]),
        Command::Transaction(Transaction { guards, then: Vec::new(), otherwise }),
        transaction(vec![append("k")]),
        Command::Delete { key: "d".into(), expected: Expected::Revision(Revision(7)) },
    ];
    let in_session = |sequence| Some(SessionWrite { session: 1, sequence, answered: 0 });
    let writes = (1..).zip(commands);
    let writes = writes.map(|(n, command)| Action::Write { in_session: in_session(n), command });
    let plain = Action::Write { in_session: None, command: put(Expected::Anything) };
    [Action::Register, plain].into_iter().chain(writes).collect()
}

/// Stores something in every file of a data directory.
fn files(state: bytes::Bytes) -> Folder {
    let folder = Folder::new(SimulatedDisk::new(Rng::new(0)), Path::new("/data"));
    let sizes = SegmentSizes { first_bytes: 1 << 10, max_bytes: 4 << 10, part_bytes: 512 };
    let id = NodeId::new("n1").expect("a legal name");
    let config = WalConfig { sizes, salt: 0, ..WalConfig::new(id) };
    let (mut wal, _) = Wal::open(folder.clone(), config).expect("a new log");
    let hard_state = Some(HardState { term: Term(2), vote: Some(id) });
    let first = Persist { hard_state, reset_after: Some(POSITION), ..Persist::default() };
    let second = Persist { truncate_from: Some(Index(10)), entries: entries(), ..Persist::default() };
    wal.append(&[first, second]).expect("a working disk");
    let snapshot = Snapshot { last: POSITION, members: members(), members_since: Index(5), state };
    snapshot_file::save(&folder, config, &snapshot).expect("a working disk");
    cluster_id::store(&folder, ClusterId(7), &ids(&["n1", "n2"])).expect("a working disk");
    folder
}

#[test]
fn formats_do_not_change() {
    let mut text = String::new();
    let mut add = |name: String, bytes: &[u8]| {
        // Segments are filled up with zeros.
        let length = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        writeln!(text, "{name}: {} bytes", bytes.len()).expect("a string");
        for line in bytes[..length].chunks(48) {
            let digits: String = line.iter().map(|byte| format!("{byte:02x}")).collect();
            writeln!(text, "  {digits}").expect("a string");
        }
    };
    for body in bodies() {
        let (name, mut frame) = (format!("{body:?}"), Vec::new());
        put_frame(&mut frame, &Message { term: Term(2), body });
        add(name, &frame);
    }
    let mut machine = Machine::default();
    for (index, action) in (1..).zip(actions()) {
        let command = Proposal { elapsed_ms: 300, action: action.clone() }.encode();
        add(format!("{action:?}"), &command);
        let entry = Entry { index: Index(index), term: Term(1), payload: Payload::Command(command) };
        machine.apply(&Committed { entry, request: None });
    }
    let folder = files(machine.view().encode());
    for path in folder.ending_with("").expect("a working disk") {
        add(path.display().to_string(), &folder.read(&path).expect("a working disk"));
    }
    expect_test::expect_file![concat!(env!("CARGO_MANIFEST_DIR"), "/src/formats.txt")].assert_eq(&text);
}
