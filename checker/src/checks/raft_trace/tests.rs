//! Correct traces, and one trace for each violation.
//!
//! Lines are written as the event and the values of its [`FIELDS`], with semicolons between lines.

use std::collections::HashMap;

use super::*;
use crate::CheckOutcome;

/// The events with their fields. Those at the end may be left out.
const FIELDS: &str = "begin term vote base entries joins; vote term vote; write io entries from base; durable io; \
                      granted term to; acknowledged term to index; lead term; commit term index; applied index digest; \
                      members since voters outgoing; elected term votes; read term index round answered; \
                      counted term index stored";

/// A leader of term 1 that has stored two entries, and how it commits them.
const ELECTED: &str = "vote 1 n1; write 1; durable 1; write 2 [[1,1,11],[2,1,12]]; lead 1; durable 2";
const COMMITS: &str = "commit 1 2; applied 2 aa";

/// A follower that has acknowledged these entries.
const FOLLOWER: &str = "vote 1 n1; write 1; durable 1; granted 1 n1; \
                        write 2 [[1,1,11],[2,1,12]]; durable 2; acknowledged 1 n1 2";

/// The line as JSON. That of an unknown event is incomplete.
fn json(line: &str) -> String {
    let (event, values) = line.split_once(' ').unwrap_or((line, ""));
    let known: HashMap<&str, &str> = FIELDS.split("; ").filter_map(|fields| fields.split_once(' ')).collect();
    let Some(fields) = known.get(event) else { return format!("{{\"event\":\"{event}\n") };
    let quoted = |values: String, name| values.replace(name, &format!("{name:?}"));
    let values = ["n1", "n2", "n3", "n4", "aa", "bb"].into_iter().fold(values.to_owned(), quoted);
    let fields = fields.split(' ').zip(values.split(' ')).map(|(name, value)| format!(",{name:?}:{value}"));
    format!("{{\"event\":{event:?}{}}}\n", String::from_iter(fields))
}

/// The traces of nodes that begin without data.
fn traces(nodes: &[&str]) -> Vec<Trace> {
    let trace = |(number, lines): (usize, &&str)| {
        let lines = ["begin 0 null [0,0] []"].into_iter().chain(lines.split_terminator("; "));
        let text = format!("\n{}", String::from_iter(lines.map(json)));
        let open = Box::new(move || Ok(Box::new(io::Cursor::new(text.clone())) as Box<dyn BufRead>));
        Trace { node: NodeId::numbered(number), open }
    };
    (1..).zip(nodes).map(trace).collect()
}

fn kinds(nodes: &[&str]) -> String {
    let finding = raft_trace(&traces(nodes), false).unwrap();
    assert_ne!(finding.result.outcome, CheckOutcome::Unknown, "{nodes:?}");
    finding.kinds()
}

fn leader() -> String {
    format!("{ELECTED}; {COMMITS}")
}

fn follower(more: &str) -> String {
    format!("{FOLLOWER}; {more}")
}

#[test]
fn incomplete_line_is_allowed_only_before_a_restart() {
    let restarted = follower(&format!("ackn; begin 1 n1 [1,1] [[2,1,12]]; {COMMITS}"));
    assert_eq!(kinds(&[&leader(), &restarted]), "");
    let result = raft_trace(&traces(&[&leader().replace("lead 1", "le")]), false).unwrap().result;
    assert_eq!(result.outcome, CheckOutcome::Unknown);
    assert_eq!(result.note.as_deref(), Some("nodes/n1/trace.jsonl:7 cannot be read"));
}

#[test]
fn node_that_disagrees_with_the_leader_is_a_violation() {
    for (other, kind) in [
        (&*follower("lead 1"), "two-leaders"),
        (&FOLLOWER.replace("[2,1,12]", "[2,1,13]"), "log-mismatch"),
        // The same entry after different ones.
        (&FOLLOWER.replace("[1,1,11]", "[1,0,11]"), "log-mismatch"),
        ("vote 2 n2; write 1 [[1,2,99]]; lead 2", "leader-incomplete"),
        // A leader need not have entries that were committed later.
        ("vote 1 n2; write 1 [[1,0,99]]; lead 1", "two-leaders"),
        ("write 1 [[1,0,99]]; commit 1 1", "commit-differs"),
        (&follower("commit 1 2; applied 2 bb"), "applied-differs"),
    ] {
        assert_eq!(kinds(&[&leader(), other]), kind, "{other}");
    }
}

#[test]
fn node_that_contradicts_itself_is_a_violation() {
    assert_eq!(kinds(&[&format!("{ELECTED}; write 3 [] 2")]), "leader-truncates");
    for (more, kind) in [
        ("commit 1 2; vote 2 null; write 3 [] 2", "committed-truncated"),
        ("vote 0 null", "term-regressed"),
        ("vote 1 n2", "second-vote"),
        ("granted 1 n3", "second-vote"),
        ("applied 2 aa", "out-of-order"),
        ("commit 1 3", "out-of-order"),
        ("acknowledged 1 n1 3", "out-of-order"),
    ] {
        assert_eq!(kinds(&[&follower(more)]), kind, "{more}");
    }
}

#[test]
fn candidate_may_forget_its_own_vote_when_another_node_leads() {
    assert_eq!(kinds(&[&leader(), "", "vote 1 n3; vote 1 null"]), "");
    assert_eq!(kinds(&["", "", "vote 1 n3; vote 1 null"]), "second-vote");
    assert_eq!(kinds(&[&leader(), "", "vote 1 n3; vote 1 n1"]), "second-vote");
}

#[test]
fn promises_must_survive_a_restart() {
    for (more, kind) in [
        ("begin 1 n1 [0,0] [[1,1,11],[2,1,12]]", ""),
        ("begin 1 n1 [2,1] []", ""),
        ("begin 2 null [0,0] [[1,1,11],[2,1,12]]", ""),
        ("begin 1 n1 [0,0] [[1,1,11]]", "promise-broken"),
        ("begin 1 n1 [1,1] []", "promise-broken"),
        ("begin 1 null [0,0] [[1,1,11],[2,1,12]]", "promise-broken"),
        ("begin 0 null [0,0] [[1,1,11],[2,1,12]]", "promise-broken"),
        ("begin 0 null [0,0] []", "promise-broken"),
        // It joins as a new member.
        ("begin 0 null [0,0] [] true", ""),
        // Entries that are not durable may be lost, and truncated ones may return.
        ("vote 2 null; write 3 [[2,2,22],[3,2,23]] 2; begin 1 n1 [0,0] [[1,1,11],[2,1,12]]", ""),
        ("vote 2 null; write 3 [[2,2,22],[3,2,23]] 2; begin 1 n1 [0,0] []", "promise-broken"),
    ] {
        assert_eq!(kinds(&[&follower(more)]), kind, "{more}");
    }
    assert_eq!(kinds(&["vote 7 null; write 1; begin 0 null [0,0] []"]), "");
    assert_eq!(kinds(&["vote 7 null; write 1; durable 1; begin 0 null [0,0] []"]), "promise-broken");
    let damaged = raft_trace(&traces(&[&follower("begin 0 null [0,0] []")]), true);
    assert_eq!(damaged.unwrap().anomalies, []);
}

#[test]
fn situations_are_counted_over_all_nodes() {
    let elected = "begin 1 n1 [0,0] [[1,1,11],[2,1,12]]; granted 2 n3; write 1 [[3,3,13]]; lead 3";
    let successor = follower(&format!("{elected}; write 2 [[3,4,14]] 3; write 3 [] null [9,4]"));
    let counted = situations(&traces(&[&leader(), &successor])).unwrap();
    assert_eq!(SITUATIONS.map(|name| counted[name]), [2, 1, 1, 1, 1, 1]);
}

#[test]
fn leader_needs_a_majority_to_be_elected_to_commit_to_read_and_to_change_voters() {
    let leader =
        "members 0 [n1,n2,n3] []; vote 1 n1; write 1 [[1,0,10]]; durable 1; write 2 [[2,1,12]]; lead 1";
    let joint = "counted 1 2 [[n2,2],[n3,2]]; write 3 [[3,1,13]]; members 3 [n1] [n1,n2,n3]; durable 3";
    for (more, kind) in [
        ("elected 1 [n3]", ""),
        // That node does not vote.
        ("elected 1 [n4]", "elected-early"),
        ("durable 2; counted 1 2 [[n1,2],[n2,2],[n3,0]]", ""),
        ("counted 1 2 [[n1,0],[n2,2],[n3,2]]", ""),
        ("durable 2; counted 1 2 [[n1,2],[n2,1],[n3,1]]", "committed-early"),
        // Its own copy is not durable, or the entry is of an earlier term.
        ("counted 1 2 [[n1,2],[n2,2],[n3,0]]", "committed-early"),
        ("counted 1 1 [[n1,2],[n2,2],[n3,0]]", "committed-early"),
        // Both majorities of a joint configuration must have stored an entry.
        (&format!("{joint}; counted 1 3 [[n1,3],[n2,3],[n3,0]]"), ""),
        (&format!("{joint}; counted 1 3 [[n1,3],[n2,0],[n3,0]]"), "committed-early"),
        ("read 1 2 4 [[n2,3],[n3,4]]", ""),
        ("read 1 2 4 [[n2,3],[n3,3]]", "read-early"),
        ("read 1 2 null []", "read-early"),
        // No entry of its term is committed.
        ("read 1 1 4 [[n2,4]]", "read-early"),
        // Voters change through a joint configuration, and after the previous change was committed.
        ("commit 1 2; members 2 [n1,n2] [n1,n2,n3]; members 3 [n1,n2] []", ""),
        ("members 2 [n1,n2] []", "members-unsafe"),
        ("commit 1 2; members 2 [n1,n2] [n1,n2,n3]; members 3 [n1] [n1,n2]", "members-unsafe"),
        ("members 2 [n1,n2,n3] []; members 3 [n1,n2,n3] []", "members-unsafe"),
        ("commit 1 2; members 2 [n1,n2,n3] []; members 3 [n1,n2,n3] []", ""),
    ] {
        assert_eq!(kinds(&[&format!("{leader}; {more}")]), kind, "{more}");
    }
}

#[test]
fn follower_acknowledges_only_durable_entries_that_its_leader_has() {
    let early = FOLLOWER.replace("durable 2; ", "");
    assert_eq!(kinds(&[&leader(), &early]), "acknowledged-early");
    assert_eq!(kinds(&[&leader(), &early.replace("[[1,1,11],[2,1,12]]", "[] null [2,1]")]), "", "a snapshot");
    let successor = "write 1 [[1,1,11]]; vote 2 n2; write 2 [[2,2,22]]; lead 2";
    assert_eq!(kinds(&["", successor, &follower("vote 2 n2; acknowledged 2 n2 1")]), "");
    assert_eq!(kinds(&["", successor, &follower("vote 2 n2; acknowledged 2 n2 2")]), "acknowledged-another");
}

/// For the snapshot of all sentences.
pub(crate) fn examples() -> Vec<Finding> {
    let alone =
        ["commit 1 2; vote 2 null; write 3 [] 2", "vote 0 null", "vote 1 n2", "granted 1 n3", "applied 2 aa"];
    let restarted =
        ["commit 1 3", "acknowledged 1 n1 3", "begin 1 n1 [0,0] [[1,1,11]]", "begin 0 null [0,0] []"];
    let mut all = Vec::from_iter(alone.into_iter().chain(restarted).map(|more| vec![follower(more)]));

    let others = [
        follower("lead 1"),
        follower("commit 1 2; applied 2 bb"),
        FOLLOWER.replace("[2,1,12]", "[2,1,13]"),
        FOLLOWER.replace("durable 2; ", ""),
        "vote 2 n2; write 1 [[1,2,99]]; lead 2".to_owned(),
        "write 1 [[1,0,99]]; commit 1 1".to_owned(),
    ];
    all.extend(others.map(|other| vec![leader(), other]));

    let successor = "write 1 [[1,1,11]]; vote 2 n2; write 2 [[2,2,22]]; lead 2".to_owned();
    all.push(vec![String::new(), successor, follower("vote 2 n2; acknowledged 2 n2 2")]);
    all.push(vec![format!("{ELECTED}; write 3 [] 2")]);

    let leader =
        "members 0 [n1,n2,n3] []; vote 1 n1; write 1 [[1,0,10]]; durable 1; write 2 [[2,1,12]]; lead 1";
    let early =
        ["elected 1 [n4]", "counted 1 1 [[n1,2],[n2,2],[n3,0]]", "read 1 2 null []", "members 2 [n1,n2] []"];
    all.extend(early.map(|more| vec![format!("{leader}; {more}")]));

    let judged =
        |nodes: &Vec<String>| raft_trace(&traces(&Vec::from_iter(nodes.iter().map(String::as_str))), false);
    all.iter().map(|nodes| judged(nodes).unwrap()).collect()
}
