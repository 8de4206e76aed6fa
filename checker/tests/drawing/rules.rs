//! One short history for each side of a rule of a check. Unlike drawings, they have only a verdict and no explanation.

use checker::{Budget, CheckOutcome};

/// Each line is a history with `=>` and the kinds of its anomalies, or else `valid` or `unknown`.
///
/// Operations are written as in drawings, and follow each other. After `;` they belong to the next process. With `~` instead, its
/// first operation begins at the moment at which the previous one ends, so the two are concurrent.
#[track_caller]
fn assert_verdicts(check: &str, cases: &str) {
    let judged = cases.trim().lines().map(|case| {
        let (history, expected) = case.trim().split_once(" => ").unwrap();
        let (mut picture, mut column) = (format!("check: {check}"), 0);
        for (process, part) in history.split_inclusive([';', '~']).enumerate() {
            let row = part.trim_matches([' ', ';', '~']);
            picture += &format!("\np{process}@n1|{:column$}{row}", "");
            column += row.len() - usize::from(part.ends_with('~'));
        }
        let findings =
            super::histories::judge(&super::parse(&(picture + "\n---\n")), &Budget::default()).unwrap();
        let kinds = Vec::from_iter(findings.iter().flat_map(|one| &one.anomalies).map(|one| &*one.kind));
        let outcome = if findings[0].result.outcome == CheckOutcome::Valid { "valid" } else { "unknown" };
        let found = if kinds.is_empty() { outcome } else { &kinds.join(", ") };
        (found != expected).then(|| format!("{history} => {found}, not {expected}\n"))
    });
    let wrong: String = judged.flatten().collect();
    assert!(wrong.is_empty(), "{check}:\n{wrong}");
}

#[test]
fn value_is_lost_only_if_its_queue_was_certainly_empty_later() {
    let cases = "
        [enqueue 1] [drain = []] => unknown
        [enqueue 1] [dequeue] => unknown
        [enqueue 1] [final drain = []] => lost
        [enqueue 1] ~ [final drain = []] => unknown
        [enqueue 1?; [final drain = []] => valid
        [enqueue 1] [dequeue! [final dequeue] => lost
        [enqueue 1] [enqueue 2] [dequeue?; [final dequeue] => lost
        [enqueue 1] [enqueue 2] [drain?; [final dequeue] => valid
        [x:enqueue 1] [final y:dequeue] => unknown";
    assert_verdicts("total-queue", cases);
    let cases = "
        [enqueue 1] [receive] => unknown
        [enqueue 1] [dequeue = 1] [dequeue = 1] => valid";
    assert_verdicts("total-queue unstated", cases);
}

#[test]
fn value_is_unexpected_unless_an_attempt_to_write_it_had_begun() {
    let cases = "
        [read = [1]] ~ [broadcast 1] [final read = [1]] => valid
        [read = [1]]; [broadcast 1] [final read = [1]] => unexpected
        [broadcast 1! [broadcast 1] [broadcast 1! [final read = [1]] => valid
        [broadcast 1] [read = [1]] [broadcast 1] [final read = [1]] => valid";
    assert_verdicts("broadcast", cases);
}

#[test]
fn final_reads_need_only_what_was_known_before_the_first_of_them() {
    let cases = "
        [broadcast 1] ~ [final read = []] [final read = []] => valid
        [broadcast 1?; [final read = []] => valid
        [broadcast 1?; [read = [1]] [final read = []] => lost
        [broadcast 1] [final read = [1,1]] [final read = []] => lost
        [broadcast 1] [read = []] [final read? => unknown";
    assert_verdicts("broadcast", cases);
    let cases = "
        [add 2] ~ [final read = 0] [final read = 2] => valid
        [add 2! [final read = 2] => wrong-sum
        [add 2?; [final read = 1] => wrong-sum
        [add 2] [final read = 2] [final read? => valid";
    assert_verdicts("pn-counter", cases);
}

#[test]
fn every_key_is_an_object_of_its_own_unless_an_operation_has_none() {
    let cases = "
        [x:add 1] [y:add 2] [final x:read = 1] [final y:read = 2] => valid
        [x:add 1] [y:add 2] [final x:read = 3] [final y:read = 3] => wrong-sum, wrong-sum
        [x:add 1] [y:add 2] [final x:read = 1] => unknown
        [x:add 1] [y:add 2] [final read = 3] => valid";
    assert_verdicts("pn-counter", cases);
    assert_verdicts("broadcast", "[x:add 1] [y:add 2] [final x:read = [1]] [final y:read = [2]] => valid");
    assert_verdicts("bank", "[x:open [[0,5]]] [y:open [[0,6]]] [x:read = [5]] [y:read = [6]] => valid");
    let polls = "[final x:poll = [[0,0,7]]] [final y:poll = [[0,0,8]]]";
    assert_verdicts("log", &format!("[x:send 0 7 = 0] [y:send 0 8 = 0] {polls} => valid"));
}

#[test]
fn accounts_come_and_go_only_by_operations_that_can_have_happened() {
    let cases = "
        [open [[1,5],[2,0]]] [delete 2 1?; [read = [[1,5]]] => valid
        [open [[1,5],[2,0]]] [delete 2 1! [read = [[1,5]]] => missing-account
        [open [[1,5],[2,0]]] [read = [[1,5],[2,0]]] [read = [[1,5]]] => missing-account
        [open [[1,5],[2,0]]] [read = [[1,6],[2,-1]]] => negative-balance
        [open [[1,5]]] [insert 2 1 1! [read = [[1,4],[2,1]]] => unexpected-account
        [read?; [read = [5,0]] [transfer 0 1 1] [read = [4,1]] => valid
        [read = [5,0]] [read = [5,1]] => wrong-total
        [open [[1,5]]] [insert 2 1 1 = false] [read = [[1,4],[2,1]]] => unexpected-account
        [open [[1,5],[2,0]]] [delete 2 1 = false] [read = [[1,5]]] => missing-account
        [open [[0,5],[1,5]]] [read = {\"0\":4,\"1\":6}] => valid";
    assert_verdicts("bank", cases);
}

#[test]
fn only_certain_holders_and_accepted_tokens_count() {
    let cases = "
        [acquire = 2] ~ [acquire = 1] [release] => valid
        [acquire = false] [release] => unknown
        [acquire = 1] [release = false] => unknown
        [acquire = 1] [release? => unknown
        [acquire = 2] [add 2 7] [add 2 8] [add 1 9 = false] [release] => valid
        [x:acquire = 1] [y:acquire = 1] [x:release] [y:release] => valid
        [acquire = true] [release] => valid";
    assert_verdicts("lock", cases);
}

#[test]
fn lease_is_promised_only_after_its_acknowledgement() {
    let cases = "
        [grant-lease 9] ~ [read] [renew-lease = true] => valid
        [grant-lease 9?; [read] => unknown
        [grant-lease 9] [read! [renew-lease = true] => valid
        [grant-lease 9] [renew-lease = false] => early-expiry
        [grant-lease 1] [read] [renew-lease = true] => revived-lease
        [grant-lease 1] [read] ~ [read = 1] => unknown";
    assert_verdicts("lease", cases);
}

#[test]
fn only_acknowledged_inserts_precede_others() {
    let cases = "
        [insert 1] [insert 2] [read = [2]] => causal-reverse
        [insert 1] ~ [insert 2] [read = [2]] [read 1 2 = [2]] => valid
        [insert 1?; [insert 2] [read = [2]] [read 1 2 = [2]] => valid
        [x:insert 1] [y:insert 2] [y:read = [2]] => valid
        [insert 1] [insert 2] [read 1 2 = [1,2]] [read = []] => unknown
        [insert 1] [insert 2! [read] [read?; [read = [2]] => unexpected
        [insert 1?; [insert 1] [insert 2] [read 1 2 = [2]] => causal-reverse";
    assert_verdicts("causal-reverse", cases);
}

#[test]
fn only_reads_of_the_same_elements_can_fork() {
    let cases = "
        [insert 1] [insert 2] [read 1 2 = [1]] [read 2 1 = [2]] => long-fork
        [insert 1] [insert 2] [read 1 3 = [1]] [read 2 3 = [2]] => unknown
        [x:insert 1] [y:insert 2] [x:read = [1]] [y:read = [2]] => unknown";
    assert_verdicts("long-fork", cases);
}

#[test]
fn each_unanswered_consumer_explains_one_late_message() {
    let cases = "
        [publish 1]; [publish 2]; [receive = 2] [receive = 1] => valid
        [publish 1] [publish 2]; [receive = 2]; [receive = 1] => valid
        [publish 1] [publish 2] [receive! [x:receive?; [receive = 2] [receive = 1] => wrong-order
        [publish 1] [publish 2] [publish 3] [receive?; [receive = 3] [receive = 1] [receive = 2] => wrong-order
        [publish 1] [publish 2]; [receive = 2] [receive = 1] ~ [requeue = 1] => valid";
    assert_verdicts("delivery-order", cases);
}

#[test]
fn watch_delivers_each_change_that_was_made_once() {
    let cases = "
        [write 7 = 1] ~ [final watch 0 = []] => valid
        [write 7 = 1] [final watch 1 = [[1,7]]] => nonmonotonic-watch
        [write 7] [final watch 0 = [[1,7],[2,7]]] => duplicate
        [delete = 1] [delete = 2] [final watch 0 = [[1,null],[2,null]]] => valid
        [delete = false] [final watch 0 = [[1,null]]] => phantom
        [final watch 0 = [[1,null]]] [delete = 1] => phantom
        [write 7 = 2] [read = [1,7]] => wrong-snapshot
        [write 7 = 1] [read! [final watch 0? => unknown
        [delete = 1] [final watch 0 = [[1,7]]] => phantom
        [delete?; [final watch 0 = [[1,null]]] => valid
        [delete?; [write 7 = 2] [final watch 0 = [[1,null],[2,7],[3,null]]] => phantom
        [delete?; [write 7 = 2] [read = [2,null]] => wrong-snapshot
        [delete?; [write 7 = 2] [read = [3,null]] [final watch 3 = []] => valid
        [write 7] [final watch 0 = []] => unknown
        [write 7] [write 8] [final watch 0 = [[1,8],[2,7]]] => nonmonotonic-write";
    assert_verdicts("watch", cases);
}

#[test]
fn message_is_missing_only_if_a_consumer_of_its_partition_passed_it() {
    let cases = "
        [send 0 7 = 0] [final assign [1]] [final poll = []] => unknown
        [send 0 7 = 0] [final assign [0]] [final subscribe [0]] [final poll = []] => unknown
        [send 0 7 = 0] [final assign [0]] [poll = []] => unknown
        [send 0 7] ~ [final assign [0]] [final poll = []] => valid
        [send 0 7 = 0] [final poll = [[0,0,7]]] [final poll = [[0,0,7]]] => nonmonotonic-poll
        [send 0 7 = 0] [poll = [[0,0,7]]] [crash] [final poll = [[0,0,7]]] => valid
        [send 0 7] [final poll = [[0,0,7],[0,1,7]]] => duplicate";
    assert_verdicts("log", cases);
}

#[test]
fn seen_write_stays_seen_whatever_is_read_from_other_keys() {
    let cases = "
        [y:write 1] [x:write 2] [y:write 3] [y:write 4]; [x:read = 2] [y:read = 4] [y:read = 3] [y:read] => monotonic-reads, monotonic-writes
        [y:write 1] [x:write 2] [y:write 3] [y:write 4]; [x:read = 2] [y:read = 3] [y:read = 4] [y:read] => monotonic-reads, monotonic-writes
        [x:write 1] [y:write 2] [x:write 3] [y:write 4]; [y:read = 4] [x:read = 3] [x:read = 1] => monotonic-reads, monotonic-writes
        [z:write 1] [y:write 2] [x:write 3] [y:write 4]; [y:read = 4] [x:read = 3] [z:read = 1] [y:read] => monotonic-reads, monotonic-writes";
    assert_verdicts("sessions", cases);
}

#[test]
fn reads_of_transactions_prove_something_only_if_their_writer_is_known() {
    let cases = r#"
        [txn wx1] [txn wx1] [txn rx1] => unknown
        [txn wx wy1] [txn ry1 rx] => unknown
        [txn rx1] => garbage-read
        [txn rx1 wx1] => future-read
        [initial [["w","x",1]]] [txn rx1 wx2] [txn rx2] => valid
        [initial [["w","x",1]]] [txn ry1] => garbage-read
        [txn [["w","x",1],["r","x",null]]] [txn rx1] => valid"#;
    assert_verdicts("rw-register serializable", cases);
    let cases = "
        [txn ax1 ax2] [txn ax1] [txn rx[1,2]] => unknown
        [txn ax1 ax2] [txn ax2] [txn rx[1,2]] => unknown
        [txn rx rx ax1] [txn rx[1]] => valid";
    assert_verdicts("list-append serializable", cases);
    let cases = "
        [txn ax1?; [txn rx[1,1]] => valid
        [txn ax1 ay2] [txn ax2?; [txn ax3 ay1] [txn rx[1,2,3] ry[1,2]] => G0";
    assert_verdicts("list-append read-uncommitted", cases);
}

#[test]
fn set_has_each_added_element_once_in_any_sequential_order() {
    let cases = "
        [add 1] [read = [1]] [add 1]; [read = []] => valid
        [add 1] [read = [1,1]] => nonsequential
        [add 1] [read = [2]] => nonsequential";
    assert_verdicts("set sequential", cases);
}

#[test]
fn members_have_converged_if_the_answered_final_reads_agree() {
    let cases = r#"
        [final members = [1,["a"]]] [final members = [1,["a"]]] [final members? => valid
        [leader? => unknown"#;
    assert_verdicts("membership", cases);
}

#[test]
fn read_of_a_value_that_was_never_written_is_not_stale() {
    assert_verdicts("stale-reads", "[write 1] [write 2] [write 3] [read = 4] => unexpected");
}
