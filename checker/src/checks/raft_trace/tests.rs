//! Correct traces, and one trace for each violation.

use super::*;
use crate::CheckOutcome;

fn traces(nodes: &[&str]) -> Vec<Trace> {
    let trace = |(i, text): (usize, &&str)| {
        let text = (*text).to_owned();
        let open = Box::new(move || Ok(Box::new(io::Cursor::new(text.clone())) as Box<dyn BufRead>));
        Trace { node: NodeId::numbered(i + 1), open }
    };
    nodes.iter().enumerate().map(trace).collect()
}

fn kinds(nodes: &[&str]) -> Vec<String> {
    let finding = raft_trace(&traces(nodes), false).unwrap();
    assert_eq!(finding.result.outcome == CheckOutcome::Valid, finding.anomalies.is_empty());
    finding.anomalies.into_iter().map(|anomaly| anomaly.kind).collect()
}

const BEGIN: &str = r#"{"event":"begin","term":0,"vote":null,"base":[0,0],"entries":[]}
"#;

fn begun(lines: &str) -> String {
    format!("\n{BEGIN}{}\n", lines.trim().lines().map(str::trim).collect::<Vec<_>>().join("\n"))
}

/// A leader of term 1 that commits two entries.
fn leader() -> String {
    begun(
        r#"{"event":"vote","term":1,"vote":"n1"}
            {"event":"write","io":1}
            {"event":"durable","io":1}
            {"event":"write","io":2,"entries":[[1,1,11],[2,1,12]]}
            {"event":"lead","term":1}
            {"event":"durable","io":2}
            {"event":"commit","term":1,"index":2}
            {"event":"applied","index":2,"digest":"aa"}"#,
    )
}

fn follower(more: &str) -> String {
    begun(&format!(
        r#"{{"event":"vote","term":1,"vote":"n1"}}
            {{"event":"write","io":1}}
            {{"event":"durable","io":1}}
            {{"event":"granted","term":1,"to":"n1"}}
            {{"event":"write","io":2,"entries":[[1,1,11],[2,1,12]]}}
            {{"event":"durable","io":2}}
            {{"event":"acknowledged","term":1,"to":"n1","index":2}}
            {more}"#
    ))
}

#[test]
fn correct_traces_are_valid_even_with_an_incomplete_line() {
    let restarted = format!(
        "{}{{\"event\":\"ackn\n{}",
        follower("").trim_end(),
        r#"{"event":"begin","term":1,"vote":"n1","base":[1,1],"entries":[[2,1,12]]}
{"event":"commit","term":1,"index":2}
{"event":"applied","index":2,"digest":"aa"}
"#
    );
    let restarted = restarted.replace("}{\"event\":\"ackn", "}\n{\"event\":\"ackn");
    assert_eq!(kinds(&[&leader(), &restarted]), [""; 0]);
}

#[test]
fn unreadable_line_makes_the_check_unknown() {
    let broken = leader().replace(r#"{"event":"lead","term":1}"#, "{\"event\":\"le");
    let finding = raft_trace(&traces(&[&broken]), false).unwrap();
    assert_eq!(finding.result.outcome, CheckOutcome::Unknown);
    assert_eq!(finding.result.note.as_deref(), Some("nodes/n1/trace.jsonl:7 cannot be read"));
}

#[test]
fn two_leaders_of_a_term_are_a_violation() {
    assert_eq!(kinds(&[&leader(), &follower(r#"{"event":"lead","term":1}"#)]), ["two-leaders"]);
}

#[test]
fn leader_that_truncates_its_log_is_a_violation() {
    let cut = leader()
        .replace(r#"{"event":"commit","term":1,"index":2}"#, r#"{"event":"write","io":3,"from":2}"#)
        .replace(r#"{"event":"applied","index":2,"digest":"aa"}"#, "");
    assert_eq!(kinds(&[&cut]), ["leader-truncates"]);
}

#[test]
fn entries_of_one_name_that_differ_are_found() {
    assert_eq!(kinds(&[&leader(), &follower("").replace("[2,1,12]", "[2,1,13]")]), ["log-mismatch"]);
}

#[test]
fn same_entry_after_different_ones_is_found() {
    let other = follower("").replace("[1,1,11]", "[1,0,11]");
    assert_eq!(kinds(&[&leader(), &other]), ["log-mismatch"]);
}

#[test]
fn leader_without_a_committed_entry_is_a_violation() {
    let lacking = begun(
        r#"{"event":"vote","term":2,"vote":"n2"}
            {"event":"write","io":1,"entries":[[1,2,99]]}
            {"event":"lead","term":2}"#,
    );
    assert_eq!(kinds(&[&leader(), &lacking]), ["leader-incomplete"]);
    // It need not have entries that were committed later.
    let earlier = lacking.replace("\"term\":2", "\"term\":1").replace("[1,2,99]", "[1,0,99]");
    assert_eq!(kinds(&[&leader(), &earlier]), ["two-leaders"]);
}

#[test]
fn different_commits_and_states_are_found() {
    let differs = begun(
        r#"{"event":"write","io":1,"entries":[[1,0,99]]}
            {"event":"commit","term":1,"index":1}"#,
    );
    assert_eq!(kinds(&[&leader(), &differs]), ["commit-differs"]);
    let state = r#"{"event":"commit","term":1,"index":2}
            {"event":"applied","index":2,"digest":"bb"}"#;
    assert_eq!(kinds(&[&leader(), &follower(state)]), ["applied-differs"]);
}

#[test]
fn truncated_committed_entry_is_a_violation() {
    let cut = r#"{"event":"commit","term":1,"index":2}
            {"event":"vote","term":2,"vote":null}
            {"event":"write","io":3,"from":2}"#;
    assert_eq!(kinds(&[&leader(), &follower(cut)]), ["committed-truncated"]);
}

#[test]
fn decreasing_term_and_second_vote_are_violations() {
    assert_eq!(kinds(&[&follower(r#"{"event":"vote","term":0,"vote":null}"#)]), ["term-regressed"]);
    assert_eq!(kinds(&[&follower(r#"{"event":"vote","term":1,"vote":"n2"}"#)]), ["second-vote"]);
    let twice = r#"{"event":"granted","term":1,"to":"n3"}"#;
    assert_eq!(kinds(&[&follower(twice)]), ["second-vote"]);
}

#[test]
fn candidate_may_forget_its_own_vote_when_another_node_leads() {
    let candidate = |then: &str| {
        begun(&format!(
            r#"{{"event":"vote","term":1,"vote":"n3"}}
                {{"event":"vote","term":1,"vote":{then}}}"#
        ))
    };
    let (forgets, votes_again) = (candidate("null"), candidate(r#""n1""#));
    assert_eq!(kinds(&[&leader(), &begun(""), &forgets]), [""; 0]);
    assert_eq!(kinds(&[&begun(""), &begun(""), &forgets]), ["second-vote"]);
    assert_eq!(kinds(&[&leader(), &begun(""), &votes_again]), ["second-vote"]);
}

fn restarted(begin: &str) -> Vec<String> {
    kinds(&[&follower(&format!(r#"{{"event":"begin",{begin}}}"#))])
}

#[test]
fn promised_entries_must_survive_a_restart() {
    assert_eq!(restarted(r#""term":1,"vote":"n1","base":[0,0],"entries":[[1,1,11],[2,1,12]]"#), [""; 0]);
    assert_eq!(restarted(r#""term":1,"vote":"n1","base":[2,1],"entries":[]"#), [""; 0]);
    assert_eq!(restarted(r#""term":2,"vote":null,"base":[0,0],"entries":[[1,1,11],[2,1,12]]"#), [""; 0]);
    for lost in [
        r#""term":1,"vote":"n1","base":[0,0],"entries":[[1,1,11]]"#,
        r#""term":1,"vote":"n1","base":[1,1],"entries":[]"#,
        r#""term":1,"vote":null,"base":[0,0],"entries":[[1,1,11],[2,1,12]]"#,
        r#""term":0,"vote":null,"base":[0,0],"entries":[[1,1,11],[2,1,12]]"#,
    ] {
        assert_eq!(restarted(lost), ["promise-broken"], "{lost}");
    }
    let wiped = r#""term":0,"vote":null,"base":[0,0],"entries":[]"#;
    assert_eq!(restarted(wiped), ["promise-broken"]);
    assert_eq!(restarted(&format!(r#""joins":true,{wiped}"#)), [""; 0]);
    let wiped = follower(&format!(r#"{{"event":"begin",{wiped}}}"#));
    assert_eq!(raft_trace(&traces(&[&wiped]), true).unwrap().anomalies, []);
}

#[test]
fn entries_that_are_not_durable_may_be_lost_and_truncated_ones_may_return() {
    let more = r#"{"event":"vote","term":2,"vote":null}
            {"event":"write","io":3,"from":2,"entries":[[2,2,22],[3,2,23]]}
            {"event":"begin","term":1,"vote":"n1","base":[0,0],"entries":[[1,1,11],[2,1,12]]}"#;
    assert_eq!(kinds(&[&follower(more)]), [""; 0]);
    let lost = more.replace("[[1,1,11],[2,1,12]]}", "[]}");
    assert_eq!(kinds(&[&follower(&lost)]), ["promise-broken"]);
}

#[test]
fn uncommitted_entries_must_not_be_applied() {
    assert_eq!(kinds(&[&follower(r#"{"event":"applied","index":2,"digest":"aa"}"#)]), ["out-of-order"]);
    assert_eq!(kinds(&[&follower(r#"{"event":"commit","term":1,"index":3}"#)]), ["out-of-order"]);
    let more = r#"{"event":"acknowledged","term":1,"to":"n1","index":3}"#;
    assert_eq!(kinds(&[&follower(more)]), ["out-of-order"]);
}

#[test]
fn situations_are_counted_over_all_nodes() {
    let successor = follower(
        r#"{"event":"begin","term":1,"vote":"n1","base":[0,0],"entries":[[1,1,11],[2,1,12]]}
            {"event":"granted","term":2,"to":"n3"}
            {"event":"write","io":1,"entries":[[3,3,13]]}
            {"event":"lead","term":3}
            {"event":"write","io":2,"from":3,"entries":[[3,4,14]]}
            {"event":"write","io":3,"base":[9,4]}"#,
    );
    let counted = situations(&traces(&[&leader(), &successor])).unwrap();
    assert_eq!(SITUATIONS.map(|name| counted[name]), [2, 1, 1, 1, 1, 1]);
}

/// A leader of term 1 among three voters, with these lines after its first two entries were written.
fn leader_of_three(more: &str) -> Vec<String> {
    kinds(&[&begun(&format!(
        r#"{{"event":"members","since":0,"voters":["n1","n2","n3"],"outgoing":[]}}
            {{"event":"vote","term":1,"vote":"n1"}}
            {{"event":"write","io":1,"entries":[[1,0,10]]}}
            {{"event":"durable","io":1}}
            {{"event":"write","io":2,"entries":[[2,1,12]]}}
            {{"event":"lead","term":1}}
            {more}"#
    ))])
}

#[test]
fn leader_commits_only_what_a_majority_has_stored() {
    let counted = |index: u64, stored: &str| {
        format!(r#"{{"event":"counted","term":1,"index":{index},"stored":[{stored}]}}"#)
    };
    let durable = r#"{"event":"durable","io":2}"#;
    let both = r#"["n1",2],["n2",2],["n3",0]"#;
    assert_eq!(leader_of_three(&format!("{durable}\n{}", counted(2, both))), [""; 0]);
    assert_eq!(leader_of_three(&counted(2, r#"["n1",0],["n2",2],["n3",2]"#)), [""; 0]);
    assert_eq!(leader_of_three(&counted(2, both)), ["committed-early"], "its own copy is not durable");
    let one = counted(2, r#"["n1",2],["n2",1],["n3",1]"#);
    assert_eq!(leader_of_three(&format!("{durable}\n{one}")), ["committed-early"]);
    assert_eq!(leader_of_three(&counted(1, both)), ["committed-early"], "an entry of an earlier term");
}

#[test]
fn both_majorities_of_a_joint_configuration_must_have_stored_an_entry() {
    let change = r#"{"event":"counted","term":1,"index":2,"stored":[["n2",2],["n3",2]]}
            {"event":"write","io":3,"entries":[[3,1,13]]}
            {"event":"members","since":3,"voters":["n1"],"outgoing":["n1","n2","n3"]}"#;
    let commit = |stored: &str| {
        leader_of_three(&format!(
            r#"{change}
            {{"event":"durable","io":3}}
            {{"event":"counted","term":1,"index":3,"stored":[["n1",3],{stored}]}}"#
        ))
    };
    assert_eq!(commit(r#"["n2",3],["n3",0]"#), [""; 0]);
    assert_eq!(commit(r#"["n2",0],["n3",0]"#), ["committed-early"]);
}

#[test]
fn voters_change_through_a_joint_configuration_one_change_after_the_other() {
    let members = |since: u64, voters: &str, outgoing: &str| {
        format!(r#"{{"event":"members","since":{since},"voters":[{voters}],"outgoing":[{outgoing}]}}"#)
    };
    let (all, two) = (r#""n1","n2","n3""#, r#""n1","n2""#);
    let committed = |index| format!(r#"{{"event":"commit","term":1,"index":{index}}}"#);
    let joint = format!("{}\n{}", committed(2), members(2, two, all));
    assert_eq!(leader_of_three(&format!("{joint}\n{}", members(3, two, ""))), [""; 0]);
    assert_eq!(leader_of_three(&members(2, two, "")), ["members-unsafe"]);
    assert_eq!(leader_of_three(&format!("{joint}\n{}", members(3, r#""n1""#, two))), ["members-unsafe"]);
    let learners = format!("{}\n{}", members(2, all, ""), members(3, all, ""));
    assert_eq!(leader_of_three(&learners), ["members-unsafe"], "the first change is not committed");
    assert_eq!(leader_of_three(&format!("{}\n{learners}", committed(2))), [""; 0]);
}

#[test]
fn follower_acknowledges_only_durable_entries_that_its_leader_has() {
    let early = follower("").replace(r#"{"event":"durable","io":2}"#, "");
    assert_eq!(kinds(&[&leader(), &early]), ["acknowledged-early"]);
    let installed = early.replace(r#""entries":[[1,1,11],[2,1,12]]"#, r#""base":[2,1]"#);
    assert_eq!(kinds(&[&leader(), &installed]), [""; 0]);
    let successor = begun(
        r#"{"event":"write","io":1,"entries":[[1,1,11]]}
            {"event":"vote","term":2,"vote":"n2"}
            {"event":"write","io":2,"entries":[[2,2,22]]}
            {"event":"lead","term":2}"#,
    );
    let acknowledged = |index| {
        let more = format!(
            r#"{{"event":"vote","term":2,"vote":"n2"}}
            {{"event":"acknowledged","term":2,"to":"n2","index":{index}}}"#
        );
        kinds(&[&begun(""), &successor, &follower(&more)])
    };
    assert_eq!(acknowledged(1), [""; 0]);
    assert_eq!(acknowledged(2), ["acknowledged-another"]);
}

#[test]
fn leader_needs_the_votes_of_a_majority() {
    let elected =
        |votes: &str| leader_of_three(&format!(r#"{{"event":"elected","term":1,"votes":[{votes}]}}"#));
    assert_eq!(elected(r#""n3""#), [""; 0]);
    assert_eq!(elected(r#""n4""#), ["elected-early"], "it does not vote");
}

#[test]
fn leader_answers_reads_only_while_a_majority_confirms_it() {
    let read = |index: u64, round: &str, answered: &str| {
        leader_of_three(&format!(
            r#"{{"event":"read","term":1,"index":{index},"round":{round},"answered":[{answered}]}}"#
        ))
    };
    assert_eq!(read(2, "4", r#"["n2",3],["n3",4]"#), [""; 0]);
    assert_eq!(read(2, "4", r#"["n2",3],["n3",3]"#), ["read-early"]);
    assert_eq!(read(2, "null", ""), ["read-early"]);
    assert_eq!(read(1, "4", r#"["n2",4]"#), ["read-early"], "no entry of its term is committed");
}

#[test]
fn durable_term_must_survive_a_restart() {
    let restart = |written: &str| {
        kinds(&[&begun(&format!(
            r#"{{"event":"vote","term":7,"vote":null}}
            {{"event":"write","io":1}}{written}
            {{"event":"begin","term":0,"vote":null,"base":[0,0],"entries":[]}}"#
        ))])
    };
    assert_eq!(restart(""), [""; 0]);
    assert_eq!(restart("\n{\"event\":\"durable\",\"io\":1}"), ["promise-broken"]);
}
