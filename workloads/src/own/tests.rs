//! Workloads as a description has them, and the operations that they give.

use expect_test::{expect, expect_file};
use serde_json::{Value, json};

use super::*;
use crate::memory::{invocation, turns};
use crate::template::Observed;
use crate::{Completion, Invocation};

const WORKERS: u32 = 4;

fn definition(text: &str) -> Result<Definition, String> {
    let mut value: Value = serde_json::from_str(text).unwrap();
    value["name"] = "seats".into();
    value["about"] = "a seat is sold once".into();
    value["model"] = json!(["./seats.py"]);
    let definition: Definition = serde_json::from_value(value).map_err(|error| error.to_string())?;
    definition.check().map(|()| definition)
}

fn workload(text: &str) -> OwnWorkload {
    OwnWorkload::new(&definition(text).unwrap(), Box::new(|_, _| unreachable!("nothing is checked")))
}

const SEATS: &str = r#"{"keys": 5, "operations": [
    {"f": "reserve", "value": "{unique}", "weight": 3},
    {"f": "release", "value": "{last.reserve}"},
    {"f": "owner", "final": true}
]}"#;

/// The arguments of the first operations of each worker.
fn arguments(value: &Value) -> Vec<Value> {
    let workload = workload(&json!({"operations": [{"f": "order", "value": value}]}).to_string());
    let argument = |(worker, i)| invocation(&workload.template(7, worker, WORKERS, i)).argument();
    turns(WORKERS, 50).map(argument).collect()
}

#[test]
fn placeholders_have_values_of_their_own_type() {
    let is_in = |range: std::ops::RangeInclusive<i64>, value: &Value| {
        value.as_i64().is_some_and(|value| range.contains(&value))
    };
    let unique = arguments(&json!("{unique}"));
    assert_eq!(unique.iter().map(Value::to_string).collect::<BTreeSet<_>>().len(), unique.len());
    assert!(arguments(&json!("{process}")).iter().all(|value| is_in(0..=3, value)));
    let range = arguments(&json!("{-1..2}"));
    assert!((-1..=2).all(|n| range.contains(&n.into())) && range.iter().all(|value| is_in(-1..=2, value)));
    let choice = arguments(&json!("{red|dark green|3|true}"));
    for chosen in [json!("red"), json!("dark green"), json!(3), json!(true)] {
        assert!(choice.contains(&chosen), "{chosen} is missing");
    }
    let all = arguments(&json!({"seats": ["{1..1}", 5, null], "note": "{{unique}} {2..2} {a|a}"}));
    assert_eq!(all[0], json!({"seats": [1, 5, null], "note": "{unique} 2 a"}));
}

#[test]
fn operation_waits_for_the_result_that_it_needs() {
    let mut observed = Observed::default();
    let request = |function, key: &str, value: Value| Request::Own {
        function,
        key: Some(key.into()),
        value,
        reads: false,
    };
    let release = |observed: &Observed, part: &str| {
        let operations = json!([{"f": "reserve"}, {"f": "release", "weight": 0, "value": format!("{{last.reserve{part}}}")}]);
        let definition = definition(&json!({"keys": 1, "operations": operations}).to_string()).unwrap();
        let operation = Arc::new(definition.operations[1].clone());
        let draw = Draw { seed: 1, worker: 0, workers: 1, i: 0 };
        let template = Template::Own(OwnTemplate { operation, key: Some("k1".into()), draw });
        observed.resolve(&template).map(|invocation| invocation.argument())
    };
    for (key, customer, result, expected) in [
        ("k2", 5, Completion::Ok(json!(true)), [None, None]),
        ("k1", 6, Completion::Ok(json!(false)), [None, None]),
        ("k1", 7, Completion::Ok(json!(true)), [Some(json!(7)), Some(json!(true))]),
        ("k1", 8, Completion::Info("timeout".into()), [Some(json!(7)), Some(json!(true))]),
        ("k1", 9, Completion::Ok(Value::Null), [Some(json!(9)), None]),
        ("k1", 10, Completion::Ok(json!("lease-1")), [Some(json!(10)), Some(json!("lease-1"))]),
    ] {
        observed.learn(&Invocation::Request(request("reserve", key, json!(customer))), &result);
        assert_eq!([release(&observed, ""), release(&observed, ".result")], expected, "{customer}");
    }
}

#[test]
fn operations_depend_on_the_seed_alone_and_have_their_weights() {
    let workload = workload(SEATS);
    let templates = |seed| (0..2000).map(|i| workload.template(seed, 1, WORKERS, i)).collect::<Vec<_>>();
    assert_eq!(format!("{:?}", templates(1)), format!("{:?}", templates(1)));
    assert_ne!(format!("{:?}", templates(1)), format!("{:?}", templates(2)));
    let reserved = |template: &&Template| matches!(template, Template::Own(own) if own.operation.function() == "reserve");
    let share = templates(1).iter().filter(reserved).count();
    assert!(share.abs_diff(1200) < 100, "{share}");
}

#[test]
fn final_operations_cover_every_key_that_was_used() {
    let workload = workload(SEATS);
    let load: Vec<Template> = (0..300).map(|i| workload.template(1, 0, WORKERS, i)).collect();
    let last = workload.final_templates(300);
    let used: BTreeSet<&str> = load.iter().flat_map(Template::keys).collect();
    let read: BTreeSet<&str> = last.iter().flat_map(Template::keys).collect();
    assert!(used.is_subset(&read) && read.len() == last.len());
    let owner = invocation(&last[0]);
    assert_eq!((owner.function(), owner.key(), owner.argument()), ("owner", Some("k0"), Value::Null));
}

#[test]
fn function_that_is_only_final_must_be_answered_then() {
    let required =
        workload(&SEATS.replace(r#""final": true"#, r#""final": true, "weight": 0"#)).requirements(10.0);
    assert_eq!((required.functions.len(), required.final_reads), (2, true));
    assert!(!workload(SEATS).requirements(10.0).final_reads);
}

#[test]
fn placeholder_between_literal_braces_is_refused() {
    let error = definition(r#"{"operations": [{"f": "put", "value": "{{id: {unique}}}"}]}"#).unwrap_err();
    assert!(error.contains("write a table instead"), "{error}");
}

#[test]
fn requests_of_the_harness_concern_their_own_key_and_need_no_result() {
    let functions = |text| -> Vec<&str> {
        definition(text).unwrap().requests_on("own", 0).iter().map(Request::function).collect()
    };
    assert_eq!(functions(SEATS), ["owner", "reserve"]);
    let [first, second] = [0, 1].map(|attempt| definition(SEATS).unwrap().requests_on("own", attempt));
    assert_ne!(first[1].argument(), second[1].argument());
    assert_eq!(functions(&SEATS.replace(r#""keys": 5, "#, "")), [""; 0]);
}

#[test]
fn recorded_definition_is_the_same() {
    let definition = definition(SEATS).unwrap();
    let recorded = serde_json::to_string(&definition).unwrap();
    assert_eq!(serde_json::from_str::<Definition>(&recorded).unwrap(), definition, "{recorded}");
}

#[test]
fn mistakes_are_named() {
    let replaced = [
        ("{unique}", "{uniqe}"),
        ("{unique}", "{9..1}"),
        ("{unique}", "{unique"),
        ("{last.reserve}", "{last.resrve}"),
        (r#""owner""#, r#""owner", "value": "{unique}""#),
        (r#""owner""#, r#""txn""#),
        (r#""owner""#, r#""the owner""#),
        (r#""final""#, r#""last""#),
        ("5", "0"),
    ];
    let message = |(right, wrong)| {
        format!("{wrong}\n    {}\n", definition(&SEATS.replacen(right, wrong, 1)).unwrap_err())
    };
    expect_file!["snapshots/mistakes.txt"].assert_eq(&replaced.map(message).concat());
    expect!["operations: name at least one, with a weight above 0"]
        .assert_eq(&definition(r#"{"operations": []}"#).unwrap_err());
}

#[test]
fn no_text_stops_the_load() {
    const CHARACTERS: [&str; 12] =
        ["{", "{", "}", "}", "|", "..", "1", "9", "unique", "last.", ".result", " é"];
    let mut accepted = 0;
    for i in 0..20_000 {
        let mut rng = Rng::of(1, 0, i);
        let text: String = (0..rng.below(8)).map(|_| CHARACTERS[rng.below(12) as usize]).collect();
        let written = json!({"operations": [{"f": "order", "value": text}]}).to_string();
        if definition(&written).is_ok() {
            accepted += 1;
            let template = workload(&written).template(1, 0, 1, i);
            assert!(Observed::default().resolve(&template).is_some(), "{text}");
        }
    }
    assert!(accepted > 1000, "{accepted}");
}

#[test]
fn early_reads_take_nothing_away_and_ask_no_more_of_a_model_than_the_load() {
    let operations = serde_json::json!([
        {"f": "pay"},
        {"f": "balance", "final": true},
        {"f": "shipped", "final": true, "weight": 0},
        {"f": "drain", "final": true, "consumes": true},
    ]);
    let early = |program: &str| {
        let definition =
            serde_json::json!({"name": "w", "about": "", program: ["x"], "operations": operations});
        let workload =
            OwnWorkload::new(&serde_json::from_value(definition).unwrap(), Box::new(checker::echo));
        Vec::from_iter(
            workload.early_templates(1).iter().map(|one| crate::memory::invocation(one).function()),
        )
    };

    assert_eq!(early("check"), ["balance", "shipped"]);
    assert_eq!(early("model"), ["balance"]);
}
