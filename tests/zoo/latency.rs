//! The reported latency of a server with a set delay and one set stall.

use history::Outcome;
use serde_json::Value;

use crate::common::assert_has;
use crate::machine::{Machine, Rights};

#[test]
fn delay_and_stall_of_a_server_are_reported() {
    let machine = Machine::new(Rights::Own, "--delay=0.02 --stall=2", "request_timeout = '700ms'");
    let run = "run store.toml --nodes 1 --faults none --concurrency 4 --rate 100 --time-limit 6s --extend 90s --seed 1";
    assert_has(&machine.run(0, run), &["latency response time p50 "]);

    let metrics: Value = serde_json::from_str(&machine.dir.read("store/latest/metrics.json")).unwrap();
    let figure = |path: &str| metrics.pointer(path).and_then(Value::as_f64).expect(path);

    let history = machine.dir.history();
    let ok =
        history.operations.iter().filter(|operation| operation.outcome == Outcome::Ok && !operation.is_final);
    let mut durations: Vec<_> = ok.map(|operation| operation.ret.unwrap() - operation.call).collect();
    durations.sort_unstable();
    for percent in [50, 95, 99] {
        let recorded = durations[(durations.len() * percent).div_ceil(100) - 1].as_millis_f64();
        let reported = figure(&format!("/response_time/ok/p{percent}_ms"));
        assert!(reported >= 20.0 && (reported - recorded).abs() < 0.001, "{reported} and {recorded}");
    }

    // The stall outlasts two timeouts, so the report has to follow a client through its processes.
    let least_ms = 1400.0 - figure("/stalled_ms");
    assert!(figure("/response_time/with_waiting/max_ms") >= least_ms, "{metrics}");
    assert!(figure("/availability/longest_unserved_ms") >= least_ms, "{metrics}");

    assert_has(&machine.run(0, "compare store/latest store/latest"), &["Latency is response time"]);
}
