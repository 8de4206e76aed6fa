//! Tests as teams have them: slow, cached, with fixed addresses, and with bugs in their clients.

use checker::RunOutcome;
use history::{FaultPhase, Outcome, RunEvent};

use super::{KILLS, NO_FAULTS, SWITCH, executions, system, with_script};
use crate::common::{assert_has, has};

pub(super) fn networks() -> impl Iterator<Item = &'static str> {
    ["links"].into_iter().chain(has(SWITCH).then_some("switch"))
}

#[test]
fn slow_test_passes_without_faults_between_any_two() {
    // If it failed at once, one slow restart could meet as many executions as the run wants.
    let failure = "{ until ./add; do sleep 0.1; done; exit 1; }";
    let dir =
        with_script(&format!("sleep 0.5; for _ in 1 2 3 4 5; do ./add && sleep 0.1 || {failure}; done"), "");
    let printed = dir.run(0, &format!("run counter.toml {KILLS} --extend 5m"));
    assert_has(&printed, &["so the load lasts about", "executions met a fault", "No final check ran"]);

    let times = |wanted| {
        let is_wanted =
            |event: &&RunEvent| matches!(event, RunEvent::Fault { phase, .. } if *phase == wanted);
        Vec::from_iter(dir.events().iter().filter(is_wanted).map(RunEvent::time))
    };
    let all = executions(&dir);
    let mut starts = times(FaultPhase::Injected);
    starts.pop().expect("the restart after the load");
    assert!(starts.len() > 1);

    for (heal, next) in times(FaultPhase::Healed).iter().zip(&starts[1..]) {
        assert!(
            all.iter().any(|one| one.outcome == Outcome::Ok && one.call > *heal && one.ret < Some(*next))
        );
    }
}

#[test]
fn cached_result_is_no_evidence() {
    let dir = with_script("[ -s $SHAKEDOWN_STATE/acknowledged ] || ./add", "");
    for net in networks() {
        let verdict = dir.judged(RunOutcome::Unknown, &format!("run counter.toml {KILLS} --net {net}"));
        assert_has(&verdict.reason, &["without connecting to any node", "-count=1"]);
    }
}

#[test]
fn test_that_hangs_after_a_broken_connection_ends_the_extension() {
    let dir = with_script("./add || sleep 600", "timeout = '4s'");
    let verdict = dir.judged(RunOutcome::Unknown, &format!("run counter.toml {KILLS} --extend 1h"));
    assert_has(&verdict.reason, &["may hang after a broken connection"]);
}

#[test]
fn single_server_is_at_localhost_only_in_a_network_of_the_run() {
    let dir = with_script("SHAKEDOWN_ADDRESSES=localhost:8001 ./add", "");
    if has(SWITCH) {
        dir.run(0, &format!("run counter.toml {NO_FAULTS}"));
    }

    let printed = dir.run(5, &format!("run counter.toml {NO_FAULTS} --net links --test false"));
    assert_has(&printed, &["fixed address", "--net switch"]);
}

#[test]
fn nodes_bypass_an_http_proxy() {
    let dir =
        with_script(r#"./add && echo "$no_proxy" | grep -E "^own,(.*,)?${SHAKEDOWN_ADDRESSES%:*},""#, "");
    dir.bash(0, &format!("no_proxy= NO_PROXY=own $0 run counter.toml {NO_FAULTS}"));
}

#[test]
fn verdict_names_the_test_from_its_junit_file_and_gives_no_order_to_a_runner() {
    let results = "<testcase name='total'><failure message='money is missing'/></testcase>";
    let script =
        format!("./add; echo \"{results}\" > $SHAKEDOWN_STATE/a.xml; echo '::error::a ##[error]b'; exit 1");
    let dir = with_script(&script, "expects_faults = true\njunit = '{state}'");

    let printed = dir.run(1, &format!("run counter.toml {NO_FAULTS}"));
    assert_has(&dir.verdict().reason, &["`total: money is missing`"]);
    for text in [printed, dir.run(0, "logs store/latest"), dir.bash(1, "TMPDIR=$PWD $0 try counter.toml")] {
        assert!(text.contains("[error]b") && !text.contains("##["), "{text}");
        assert!(!text.lines().any(|line| line.trim_start().starts_with("::")), "{text}");
    }
}

#[test]
#[ignore = "part of `cargo xtask ci`"]
fn late_reply_and_clean_close_show_bugs_of_a_client_and_only_those() {
    let dir = system("");
    dir.write("client.py", include_str!("client.py"));
    let run = |code, bug: &str, rest: String| {
        dir.bash(
            code,
            &format!(
                "$0 run counter.toml --test 'python3 -S client.py {bug}' --expects-faults --seed 1 {rest}"
            ),
        )
    };

    for net in networks() {
        for (bug, fault, reply) in
            [("keeps-connection", "late-reply", "b'echo"), ("ignores-end", "lost-reply", "b''")]
        {
            let printed = run(1, bug, format!("--net {net} --faults {fault} --time-limit 2m --fail-fast"));
            assert_has(&printed, &[&format!("wrong reply {reply}")]);
        }
        run(0, "none", format!("--net {net} --faults late-reply,lost-reply --time-limit 3s --extend 2m"));
    }
}
