//! Sentences about mistakes, and the arrival times of messages.

use super::*;
use crate::links::series::Series;
use crate::links::{Odds, Rule};

#[test]
fn sentence_has_the_node_the_reason_and_the_line() {
    let of = |line: &str| {
        let error = serde_json::from_str::<Envelope<'_>>(line).unwrap_err();
        Mistake::new(error.into(), &NodeId::numbered(2), line.as_bytes()).sentence
    };
    expect_test::expect![[r#"
        n2 printed a line that is not a message (standard output is for messages, one JSON object a line; print anything else to standard error): `got� 17`
        n2 printed a message that is incomplete (missing field `dest`): `{"src": "n2", "body": {}}`"#]]
        .assert_eq(&[of("got\x07 17\n"), of(r#"{"src": "n2", "body": {}}"#)].join("\n"));
    let long = of(&"é".repeat(1000));
    assert_eq!(long.matches('é').count(), 160);
}

fn arrivals(rule: Rule, latency: Duration, parcel: &Parcel) -> Vec<Vec<Duration>> {
    let latency = Latency { mean: latency, ..Latency::default() };
    let (mut path, now) = (Path::new(LinkView::of_probe(rule), latency, 7), Instant::now());
    let since = |due: Instant| due - now;
    (0..1000).map(|_| path.admit(parcel, now).into_iter().map(since).collect()).collect()
}

fn message() -> Parcel {
    Parcel::Line(Nanos(0), b"{}\n".to_vec())
}

#[test]
fn message_has_the_usual_latency_and_that_of_faults() {
    let (usual, delay) = (Duration::from_millis(100), Duration::from_millis(30));
    let late = Rule::late(delay, delay);
    assert!(arrivals(Rule::OPEN, usual, &message()).iter().all(|arrivals| *arrivals == [usual]));
    let delayed: Vec<Duration> = arrivals(late, usual, &message()).concat();
    assert!(delayed.iter().all(|after| (usual + delay..=usual + 2 * delay).contains(after)));
    assert!(delayed.is_sorted() && delayed.len() == 1000);
    let probes = arrivals(late, usual, &Parcel::Probe(Series::begin().1, 0)).concat();
    assert!(probes.iter().all(|after| *after < usual));
}

#[test]
fn cut_link_loses_every_message_and_odds_some() {
    assert!(arrivals(Rule::HOLD, Duration::ZERO, &message()).iter().all(Vec::is_empty));
    let odds = Odds { lost: 4, repeated: 4, late: 4, late_by: Duration::from_secs(1), ..Odds::NONE };
    let all = arrivals(Rule { messages: odds, ..Rule::OPEN }, Duration::ZERO, &message());
    let with = |copies| all.iter().filter(|arrivals| arrivals.len() == copies).count();
    let late = all.iter().filter(|arrivals| arrivals[..] == [odds.late_by]).count();
    assert!(with(0) > 150 && with(2) > 100 && late > 50, "{} {} {late}", with(0), with(2));
}

#[test]
fn latencies_have_the_mean_of_their_distribution() {
    const MESSAGES: u32 = 20_000;
    let mean = Duration::from_millis(100);
    for distribution in ["constant", "uniform", "exponential"] {
        let latency = Latency { mean, distribution: distribution.parse().unwrap() };
        let mut rng = SeededRng::new(1);
        let drawn = (0..MESSAGES).map(|_| latency.draw(&mut rng)).sum::<Duration>() / MESSAGES;
        assert!((97..=103).contains(&drawn.as_millis()), "{distribution}: {drawn:?}");
    }
}
