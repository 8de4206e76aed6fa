//! Texts and names of varied data, and the client that verifies them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use expect_test::expect;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::memory::now;
use crate::request::TextAccess;
use crate::{Client, Completion, Feature, Pending, Request, Step, Workload};

const BUDGET_BYTES: u64 = 8 << 20;
const AT_ONCE: LargeValues = LargeValues { large_every: 4, period: Duration::ZERO };

fn data(limits: Limits) -> Data {
    Data::new(7, Limits { total_bytes: Some(BUDGET_BYTES), ..limits }, AT_ONCE, true)
}

/// Keeps one text, and returns what a function makes of it. A compare-and-set returns the previous value.
struct Register<F>(Option<String>, F);

impl<F: Fn(String) -> Value + Send> Client for Register<F> {
    fn invoke<'a>(&'a mut self, request: &'a Request) -> Pending<'a> {
        let result = match request {
            Request::Text { access: TextAccess::Write(text), .. } => {
                self.0 = Some(text.clone());
                Value::Null
            }
            Request::Text { .. } => self.0.clone().map(&self.1).unwrap_or_default(),
            other => other.argument(),
        };
        Box::pin(std::future::ready(Completion::Ok(result)))
    }
}

fn key() -> String {
    "k1".to_owned()
}

/// A client of a register that has a sample of this size.
fn written(
    bytes: usize,
    is_built_in: bool,
    damage: impl Fn(String) -> Value + Send + 'static,
) -> Box<dyn Client> {
    let data = Data::of_sample(
        Sample { key: None, difference: None, value: Some(Shape::plain(bytes)) },
        is_built_in,
    );
    let mut client = Expanded::around(Box::new(Register(None, damage)), Some(Arc::new(data)));
    now(client.invoke(&Request::Write { key: key(), value: Sample::NUMBER }));
    client
}

fn read(mut client: Box<dyn Client>) -> Completion {
    now(client.invoke(&Request::Read { key: key() }))
}

#[test]
fn mismatch_says_where_the_bytes_differ() {
    let damages: [fn(String) -> Value; 8] = [
        |text| text.into(),
        |text| text[..4096].into(),
        |text| (text + "\n").into(),
        |text| [&text[..512], &"\0".repeat(512), &text[1024..]].concat().into(),
        |_| "not the leader".into(),
        |_| "".into(),
        |text| json!({ UNTERMINATED: text[..4096] }),
        |text| json!({ UNTERMINATED: text + "0" }),
    ];

    let mut lines = String::new();
    for damage in damages {
        let [built_in, described] = [true, false].map(|is_built_in| read(written(5000, is_built_in, damage)));
        lines += &format!("{built_in:?}\n");
        if described != built_in {
            lines += &format!("    described: {described:?}\n");
        }
    }
    expect![[r#"
        Ok(Number(1))
        Fail("wrong-bytes: 1: 5,000 bytes were written and 4,096 read, which differ from offset 4,096: written `1_9152957832465369195100…`, read nothing")
        Fail("wrong-bytes: 1: 5,000 bytes were written and 5,001 read, which differ from offset 5,000: written nothing, read `\\n`")
        Fail("wrong-bytes: 1: of 5,000 bytes, those from offset 512 to 1,023 differ: written `134254280704935x70189527…`, read `\\0\\0\\0\\0\\0\\0\\0\\0\\0\\0\\0\\0\\0\\0\\0\\0\\0\\0\\0\\0\\0\\0\\0\\0…`")
        Fail("wrong-bytes: ?: its 14 bytes begin like no written value: `not the leader`")
            described: Fail("unreadable: `not the leader`")
        Fail("wrong-bytes: ?: the value is empty, and no empty one was written")
            described: Ok(Null)
        Fail("unreadable: empty without Content-Length, perhaps cut off")
        Fail("wrong-bytes: 1: 5,000 bytes were written and 5,001 read, which differ from offset 5,000: written nothing, read `0`")
    "#]].assert_eq(&lines);
}

#[test]
fn empty_value_is_not_an_absent_key() {
    assert_eq!(read(written(0, false, Value::from)), Completion::Ok(1.into()));
    assert_eq!(read(written(0, false, |_| Value::Null)), Completion::Ok(Value::Null));
}

#[test]
fn previous_value_decides_a_compare_and_set() {
    let cas = |expected| Request::Cas { key: key(), expected, new: 3 };
    for bytes in [0, 100] {
        let mut client = written(bytes, false, Value::from);
        let requests = [cas(1), cas(2), Request::Create { key: key(), value: 3 }];
        let results = requests.map(|request| now(client.invoke(&request)));
        assert_eq!(results, [true, false, false].map(|has_matched| Completion::Ok(has_matched.into())));
    }

    let mut damaged = written(100, false, |text| text[..99].into());
    assert!(matches!(now(damaged.invoke(&cas(1))), Completion::Info(_)));
}

#[test]
fn values_are_distinct_and_stay_the_same_when_the_budget_ends() {
    let data = data(Limits::default());
    let all = || Vec::from_iter((0..6000).map(|number| data.text(&format!("k{}", number / 20), number)));
    let texts = all();

    assert!(texts == all());
    assert!(texts.chunks(20).all(|of_key| BTreeSet::from_iter(of_key).len() == 20));
    assert!((BUDGET_BYTES * 99 / 100..=BUDGET_BYTES).contains(&data.spent().1));

    let sizes = BTreeSet::from_iter(texts.iter().map(String::len));
    assert!([0, 255, 256, 257, 4095, 4096, 4097].iter().all(|size| sizes.contains(size)));
    assert!(sizes.last() > Some(&(200 << 10)) && texts.iter().any(|text| !text.is_ascii()));
}

#[test]
fn value_that_comes_too_early_stays_small() {
    let limits = Limits { total_bytes: Some(BUDGET_BYTES), ..Limits::default() };
    let mut data =
        Data::new(7, limits.clone(), LargeValues { period: Duration::from_secs(1 << 40), ..AT_ONCE }, true);
    let all = |data: &Data| Vec::from_iter((0..200).map(|number| data.text("k1", number)));
    let texts = all(&data);

    data.choice = Choice::Drawn { seed: 7, limits, large: AT_ONCE };
    assert!(texts == all(&data));
    assert_eq!(data.spent().0, 1);
}

#[test]
fn pairs_of_names_differ_only_as_the_limits_allow() {
    let folds: [fn(&str) -> String; 3] =
        [str::to_lowercase, |name| name.trim_end().to_owned(), |name| name.replace("e\u{301}", "\u{e9}")];
    let collisions = |limits| {
        let data = data(limits);
        let names = BTreeSet::from_iter((0..400).map(|number| data.name(&format!("k{number}")).unwrap()));
        assert_eq!(names.len(), 400);
        folds.map(|fold| BTreeSet::from_iter(names.iter().map(|name| fold(name))).len() < 400)
    };

    assert_eq!(collisions(Limits::default()), [true; 3]);
    assert_eq!(collisions(Limits { key_characters: Vec::new(), ..Limits::default() }), [true, false, false]);
    assert_eq!(
        collisions(Limits { key_differences: vec![Difference::FinalSpace], ..Limits::default() }),
        [false, true, false]
    );
}

#[test]
fn names_are_distinct_and_prefixes_of_each_other() {
    let data = data(Limits { key_differences: Vec::new(), ..Limits::default() });
    let names = Vec::from_iter((0..2000).map(|number| data.name(&format!("k{number}")).unwrap()));

    assert_eq!(BTreeSet::from_iter(&names).len(), names.len());
    assert!(names.chunks(4).all(|family| family.is_sorted_by(|one, next| next.starts_with(one))));
    assert!([255, 256, 257].iter().all(|size| names.iter().any(|name| name.len() == *size)));
    assert_eq!([data.name("shakedown"), data.name("k01")], [None, None]);
}

#[test]
fn results_have_the_keys_of_the_workload() {
    let store = Box::new(Register(None, Value::from));
    let mut client = Expanded::around(store, Some(Arc::new(data(Limits::default()))));
    let request = Request::transaction(vec![Step::Read { key: key() }, Step::Write { key: key(), value: 2 }]);
    assert_eq!(now(client.invoke(&request)), Completion::Ok(json!([["r", "k1", null], ["w", "k1", 2]])));
}

proptest! {
    #[test]
    fn nothing_exceeds_the_limits(bytes in LEAST_BYTES..5000, number in 0..1_100_000_000_i64) {
        let characters = vec![Characters::Unicode];
        let data = data(Limits {
            value_bytes: bytes,
            key_bytes: bytes,
            empty_values: false,
            value_characters: characters.clone(),
            key_characters: characters,
            ..Limits::default()
        });

        let key = format!("k{number}");
        for text in [data.text(&key, number), data.name(&key).unwrap()] {
            prop_assert!((1..=bytes).contains(&text.len()), "{text}");
            prop_assert!(text.chars().all(|c| c == '_' || c.is_alphanumeric() || !c.is_ascii()), "{text}");
        }
    }

    #[test]
    fn no_changed_text_passes_for_the_written_one(at in 0..300_usize, removed in 0..3_usize, added in ".{0,2}") {
        let changed = move |mut text: String| {
            text.replace_range(at..text.len().min(at + removed), &added);
            text
        };
        let original = Data::of_sample(Sample { key: None, difference: None, value: Some(Shape::plain(300)) }, true).text("k1", 1);
        let is_same = changed(original.clone()) == original;
        prop_assert_eq!(read(written(300, true, move |text| changed(text).into())).is_ok(), is_same);
    }
}

#[test]
fn workloads_that_can_be_varied() {
    let offers = [Feature::Registers, Feature::Set, Feature::Transactions, Feature::Queues, Feature::Logs];
    let mut names = BTreeMap::<_, Vec<_>>::new();
    for workload in crate::all() {
        let fitted = workload.fitted(&offers, &crate::Promises::USUAL);
        let fitted: &dyn Workload = fitted.as_deref().unwrap_or(&*workload);
        let can = (can_vary_values(fitted, &offers), can_vary_key_names(fitted, &offers));
        names.entry(can).or_default().push(workload.name());
    }
    let line = |((values, keys), names): (&(bool, bool), &Vec<&str>)| {
        format!("values {values}, key names {keys}: {}\n", names.join(" "))
    };
    expect![[r#"
        values false, key names false: mixed set queue message-queue ordered-message-queue unique-ids write-skew log membership echo unordered-ids broadcast g-set g-counter pn-counter
        values false, key names true: list-append rw-register bank counter lock exclusive-lock fenced-lock fencing-tokens lease long-fork watch exactly-once
        values true, key names true: register sessions durability agreement availability
    "#]].assert_eq(&names.iter().map(line).collect::<String>());
}
