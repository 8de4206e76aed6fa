//! Equality of values, and arguments that are taken from completions.

use history::import::Choices;
use history::{EventReader, Operation, ReadOptions};
use serde_json::{Value, json};

use crate::{error_of, events, history_of, temporary};

/// Whether a written and a read value are equal.
fn is_equal(written: &str, read: &str) -> bool {
    let text = format!(
        "{{:process 0, :type :invoke, :f :write, :value {written}}}\n{{:process 0, :type :ok, :f :write, :value {written}}}\n\
         {{:process 0, :type :invoke, :f :read, :value nil}}\n{{:process 0, :type :ok, :f :read, :value {read}}}\n"
    );
    let found = history_of(&text).operations;
    found.input(0) == found.output(1)
}

#[test]
fn edn_values_are_equal_as_in_clojure() {
    for (a, b) in [
        ("#{1 2 30}", "#{30 2 1}"),
        ("#{:b \"a\" nil 1.5}", "#{nil 1.5 \"a\" :b}"),
        ("[#{1 2}]", "(#{2 1})"),
        ("#{#{1 2} #{3}}", "#{#{3} #{2 1}}"),
        ("{#{1 2} 3}", "{#{2 1} 3}"),
        ("{:a 1, :b #{1 2}}", "{:b #{2 1}, :a 1}"),
        ("{{:a 1, :b 2} 3}", "{{:b 2, :a 1} 3}"),
        ("0.0", "-0.0"),
        ("#{0.0 1}", "#{1 -0.0}"),
        ("{0.0 1}", "{-0.0 1}"),
        ("1.5M", "1.50M"),
        ("[100M]", "[1.00E2M]"),
        ("{1.5M 1}", "{1.50M 1}"),
        ("2/4", "1/2"),
        ("4/2", "2"),
        ("7N", "+7"),
        ("1.50", "15e-1"),
        ("\"\\u0041\"", "\"A\""),
    ] {
        assert!(is_equal(a, b), "{a} {b}");
    }
    for (a, b) in [
        ("1", "1.0"),
        ("1.0", "1.0M"),
        ("[1 2]", "[2 1]"),
        ("#{1 2}", "#{1 3}"),
        ("1/2", "0.5"),
        ("0", "nil"),
    ] {
        assert!(!is_equal(a, b), "{a} {b}");
    }
}

#[test]
fn json_integers_are_equal_with_and_without_a_fraction() {
    for (written, read) in
        [("1", "1.0"), ("-0.0", "0"), ("1e3", "1000"), ("[1, {\"a\": 2.0}]", "[1.0, {\"a\": 2}]")]
    {
        let own = format!(
            "{{\"index\":0,\"time\":1,\"type\":\"invoke\",\"process\":0,\"f\":\"write\",\"value\":{written}}}\n\
             {{\"index\":1,\"time\":2,\"type\":\"ok\",\"process\":0,\"f\":\"write\"}}\n\
             {{\"index\":2,\"time\":3,\"type\":\"invoke\",\"process\":0,\"f\":\"read\"}}\n\
             {{\"index\":3,\"time\":4,\"type\":\"ok\",\"process\":0,\"f\":\"read\",\"value\":{read}}}\n"
        );
        for text in [own.clone(), own.replace("\"index\":", "\"id\":")] {
            let found = history_of(&text).operations;
            assert_eq!(found.input(0), found.output(1), "{text}");
        }
    }
}

/// The operations of a log as `function argument result`.
fn shown(log: &str) -> Vec<String> {
    let shown = |operation: Operation| format!("{} {} {}", operation.f, operation.input, operation.output);
    history_of(log).operations.iter().map(shown).collect()
}

#[test]
fn missing_arguments_are_taken_from_completions() {
    for (f, observer, completed, observed) in [
        ("write", "read", "5", "5"),
        ("put", "get", "\"x\"", "\"x\""),
        ("add", "read", "5", "[5]"),
        ("append", "read", "5", "[5]"),
        ("enqueue", "dequeue", "5", "5"),
        ("push", "pop", "5", "5"),
    ] {
        let log = format!(
            "0 :invoke :{f} nil\n0 :ok :{f} {completed}\n0 :invoke :{observer} nil\n0 :ok :{observer} {observed}\n"
        );
        assert_eq!(shown(&log), [format!("{f} {completed} null"), format!("{observer} null {observed}")]);
    }
    assert_eq!(shown("0 :invoke :cas nil\n0 :ok :cas [1 2]\n"), ["cas [1,2] true"]);
}

#[test]
fn acknowledgements_revisions_and_totals_are_not_arguments() {
    for (log, expected) in [
        ("0 :invoke :write 1\n0 :ok :write 7\n0 :invoke :read nil\n0 :ok :read 1\n", "write 1 7"),
        (
            "0 :invoke :write 1\n0 :ok :write 2\n1 :invoke :write 2\n1 :ok :write 3\n0 :invoke :read nil\n0 :ok :read 2\n",
            "write 1 2",
        ),
        ("0 :invoke :write 1\n0 :ok :write \"OK\"\n", "write 1 \"OK\""),
        ("0 :invoke :write nil\n0 :ok :write true\n", "write null true"),
        ("0 :invoke :write nil\n0 :ok :write 8\n0 :invoke :write 1\n0 :ok :write 9\n", "write null 8"),
        ("0 :invoke :add 5\n0 :ok :add 12\n0 :invoke :read nil\n0 :ok :read 12\n", "add 5 12"),
        (
            "0 :invoke :append 2\n0 :ok :append [1 2]\n0 :invoke :read nil\n0 :ok :read [1 2]\n",
            "append 2 [1,2]",
        ),
        ("0 :invoke :cas [1 2]\n0 :ok :cas \"OK\"\n", "cas [1,2] true"),
        ("0 :invoke :cas [1 2]\n0 :ok :cas 9\n0 :invoke :read nil\n0 :ok :read 2\n", "cas [1,2] true"),
        (
            "0 :invoke :cas [4 \"b\"]\n0 :ok :cas 5\n0 :invoke :read nil\n0 :ok :read [\"b\" 5]\n",
            "cas [4,\"b\"] 5",
        ),
        ("0 :invoke :write 1\n0 :fail :write 2\n0 :invoke :read nil\n0 :ok :read 2\n", "write 1 null"),
        ("0 :invoke :write 1\n0 :info :write 2\n1 :invoke :read nil\n1 :ok :read 2\n", "write 1 null"),
    ] {
        assert_eq!(shown(log)[0], expected, "{log}");
    }
}

#[test]
fn values_with_versions_are_taken_from_completions() {
    let log = "0 :invoke :write \"a\"\n0 :ok :write {:value \"a\" :version 1}\n\
               0 :invoke :cas [{:value \"a\" :version 1} \"b\"]\n0 :ok :cas {:value \"b\" :version 2}\n\
               0 :invoke :write \"c\"\n0 :info :write :timed-out\n\
               1 :invoke :read nil\n1 :ok :read {:value \"c\" :version 3}\n\
               1 :invoke :write \"d\"\n1 :fail :write \"d\"\n";
    let versioned = |value: &str, version: u32| json!({"value": value, "version": version});
    let expected = [
        format!("write {} null", versioned("a", 1)),
        format!("cas {} true", json!([versioned("a", 1), versioned("b", 2)])),
        format!("write {} null", versioned("c", 3)),
        format!("read null {}", versioned("c", 3)),
        "write \"d\" null".to_owned(),
    ];
    assert_eq!(shown(log), expected);
}

#[test]
fn unknown_arguments_are_taken_from_observed_values() {
    let log = "0 :invoke :write nil\n0 :ok :write 5\n1 :invoke :write nil\n1 :info :write :timed-out\n\
               2 :invoke :write nil\n2 :info :write :timed-out\n3 :invoke :read nil\n3 :ok :read 6\n";
    let expected =
        ["write 5 null", "write 6 null", "write \"unknown value of operation 4\" null", "read null 6"];
    assert_eq!(shown(log), expected);
}

#[test]
fn arguments_in_shakedown_format_are_not_replaced() {
    let line = |index: u32, kind: &str, value: Value| json!({"index": index, "time": index, "type": kind, "process": 0, "f": "write", "value": value});
    let text = format!("{}\n{}\n", line(0, "invoke", json!(null)), line(1, "ok", json!(5)));
    assert_eq!(shown(&text), ["write null 5"]);
}

#[test]
fn process_may_have_another_name_or_be_missing() {
    let event = |name: &str, kind: &str, f: &str| {
        format!("{{{name}\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":1}}\n")
    };
    let processes = |text: &str| Vec::from_iter(events(&temporary(text)).iter().map(|event| event.process.0));
    let names = [
        "\"process\":3,",
        "\"client\":\"3\",",
        "\"worker\":3.0,",
        "\"worker\":3,\"process\":null,",
        "\"worker\":\"w\",\"process\":3,",
    ];
    for name in names {
        let text = event(name, "INVOKE", "WRITE") + &event(name, "OK", "WRITE");
        assert_eq!((processes(&text), shown(&text)), (vec![3, 3], vec!["write 1 null".to_owned()]), "{text}");
    }
    let alone =
        ["invoke", "ok", "invoke", "info", "invoke", "fail"].map(|kind| event("", kind, "write")).concat();
    assert_eq!(processes(&alone), [0, 0, 0, 0, 1, 1]);
    let overlapping = event("", "invoke", "write").repeat(2);
    assert!(error_of(&overlapping, None).starts_with("2: operations overlap"), "{overlapping}");
    for mixed in [["", "\"process\":1,"], ["\"process\":1,", ""]] {
        let text = mixed.map(|name| event(name, "invoke", "write")).concat();
        assert!(error_of(&text, None).starts_with("2: some operations have a `process`"), "{text}");
    }
}

#[test]
fn last_value_needs_no_line_break() {
    for text in [
        "0 :invoke :write nil\n0 :ok :write 5",
        "0 :invoke :enqueue nil\n0 :ok :enqueue \"a\"",
        "0 :invoke :cas nil\n0 :ok :cas [1 2]",
        "0 :invoke :write 5\n0 :ok :write {:value 5, :version 1}",
        "0 :invoke :add 5\n0 :ok :add 17",
        "0 :invoke :acquire 12\n0 :ok :acquire 1",
        "0 :invoke :write 7\n0 :ok :write 5\n0 :invoke :write 12\n0 :ok :write 1",
        "0 :invoke :read [7 nil]\n1 :invoke :write [7 nil]\n1 :ok :write [7 5]",
        "0 :invoke :send [1 2]\n0 :info :send 7",
        "0 :ok :write 5",
        "0 :info :write 5",
        "process,type,f,value\n0,invoke,write,\n0,ok,write,5",
        "process,type,f,value\n0,invoke,cas,\n0,ok,cas,2->3",
        "process,type,f,value,output\n0,invoke,write,,\n0,ok,write,5,",
        "process,type,f,value,latency\n0,invoke,write,,\n0,ok,write,5,1",
        "process,type,f,value\n0,invoke,cas,2->3\n0,ok,cas,false",
        "process,type,f,value\n0,invoke,cas,2->3\n0,ok,cas,0",
        "0 :invoke :contains 1\n0 :ok :contains true",
        "0 :invoke :drain nil\n0 :ok :drain [1]",
        "0 :invoke :txn [[:r 1 nil]]\n0 :ok :txn [[:r 1 2]]",
    ] {
        assert_eq!(shown(text), shown(&format!("{text}\n")), "{text}");
    }
}

#[test]
fn last_value_is_in_doubt_unless_it_is_closed_or_repeats_the_argument() {
    let mut choices = Choices::default();
    choices.is_cut = true;
    for (lines, is_in_doubt, if_cut) in [
        ("0 :invoke :write nil\n0 :ok :write 1", true, "Info null"),
        ("0 :invoke :write 12\n0 :ok :write 1", true, "Info null"),
        ("0 :invoke :write 12\n0 :ok :write 12", false, "Ok null"),
        ("0 :invoke :write 12\n1 :invoke :write 3\n1 :ok :write 3\n0 :ok :write 1", false, "Ok null"),
        ("0 :invoke :add 12\n0 :ok :add 1", false, "Ok null"),
        ("0 :invoke :write nil\n0 :fail :write 1", true, "Fail null"),
        ("0 :invoke :read nil\n0 :ok :read 1", true, "Fail null"),
        ("0 :invoke :read nil\n0 :ok :read [1]", false, "Ok [1]"),
        ("0 :invoke :read nil\n0 :ok :read nil", false, "Ok null"),
        ("0,invoke,read,\n0,ok,read,", true, "Fail null"),
        ("0,invoke,read,\n0,ok,read,[1]", false, "Ok [1]"),
        ("0,invoke,read,\n0,ok,read,[[1]", false, "Info null"),
        ("0,invoke,write,12\n0,ok,write,", false, "Ok null"),
        ("0,invoke,acquire,\n0,ok,acquire,", false, "Ok null"),
        ("0,invoke,cas,2->34\n0,ok,cas,2->3", false, "Ok true"),
        ("0,invoke,cas,2->3\n0,ok,cas,", true, "Info null"),
        ("0,invoke,get,\n0,ok,get,a", true, "Fail null"),
        ("client,op,start,end,output\n0,read,1,2,5", true, "Fail null"),
        ("client,op,start,end,input\n0,write,1,2,5", true, "Info null"),
        ("client,op,output,start,end\n0,read,5,1,2", true, "Ok 5"),
    ] {
        let names = if lines.starts_with("0,") { "process,type,f,value\n" } else { "" };
        let path = temporary(format!("{names}{lines}"));
        let mut reader = EventReader::open_as(&path, ReadOptions::default(), None, choices).unwrap();
        let Operation { outcome, output, .. } = reader.read_history().unwrap().operations.get(0);
        assert_eq!(format!("{outcome:?} {output}"), if_cut, "{lines}");
        assert_eq!(reader.doubts().cut.is_some(), is_in_doubt, "{lines}");
    }
}

/// A write of 12 that is taken for one of 1 could explain a read of 1.
#[test]
fn invocation_whose_argument_may_be_cut_is_left_out() {
    for text in
        ["process,type,f,value\n0,invoke,read,\n1,invoke,write,1", "0 :invoke :read nil\n1 :invoke :write 1"]
    {
        let read = |end: &str| {
            let (history, truncation) =
                crate::read_history_as(&temporary(format!("{text}{end}")), None).unwrap();
            (history.operations.len(), truncation.map(|truncation| truncation.line as usize))
        };
        assert_eq!(read("\n"), (2, None), "{text}");
        assert_eq!(read(""), (1, Some(text.lines().count())), "{text}");
    }
}

#[test]
fn results_are_interpreted_in_a_table_with_the_newest_lines_first() {
    let text =
        "process,type,f,value,time\n0,ok,read,,4\n0,invoke,read,,3\n0,ok,cas,no,2\n0,invoke,cas,2->3,1\n";
    assert_eq!(shown(text), ["cas [2,3] false", "read null null"]);
}

#[test]
fn http_status_says_whether_a_write_may_have_happened() {
    for (statuses, expected) in
        [(["200", "204", "299"], "Ok"), (["400", "409", "498"], "Fail"), (["0", "499", "500"], "Info")]
    {
        for status in statuses {
            let history =
                history_of(&format!("client,op,input,start,end,http_status\n0,write,1,1,2,{status}\n"));
            assert_eq!(format!("{:?}", history.operations.outcome(0)), expected, "{status}");
        }
    }
}

#[test]
fn first_operation_has_what_its_file_means() {
    for (text, expected) in [
        ("client,op,value,start,latency\n0,read,5,1,2", "Ok read null 5"),
        ("client,op,input,output,start,end\n0,write,5,false,1,2", "Info write 5 null"),
        ("client,op,input,output,start,end\n0,write,5,0,1,2", "Ok write 5 null"),
        ("client,op,input,result,start,end\n0,write,5,timeout,1,2\n1,read,,,3,4", "Info write 5 null"),
        ("client,op,result,start,end\n0,read,timeout,1,2\n1,read,5,3,4", "Fail read null null"),
        ("process,type,f,value,output\nnemesis,info,kill,,\n0,invoke,read,,\n0,ok,read,,5", "Ok read null 5"),
        ("process,type,f,value\n0,invoke,cas,2->3\n0,ok,cas,2", "Ok cas [2,3] true"),
        ("process,type,f,value\n0,invoke,cas,2->3\n0,ok,cas,3", "Ok cas [2,3] false"),
        ("{:type :invoke :f :cas :value [1 2]}{:type :fail :f :cas :mismatch true}", "Ok cas [1,2] false"),
        ("0 :invoke :cas [7 1 2]\n0 :ok :cas [7 1 2]", "Ok cas [1,2] true"),
        ("0 :invoke :cas nil\n1 :ok :read 5", "Info write 5 null"),
        ("0 :invoke :write nil\n1 :ok :write 4\n1 :ok :read 4\n1 :ok :read 5", "Info write 5 null"),
        ("r(1,0,0,0)\nw(1,0,1,1)", r#"Ok txn [["r",1,null]] [["r",1,0]]"#),
        ("0 :ok :write 4\n0 :ok :read [4]", "Ok insert 4 null"),
        ("0 :ok :write 4\n0 :ok :read [4 1]", "Ok write 4 null"),
        ("0 :ok :write 4\n0 :ok :read [4]\n0 :ok :read 4", "Ok write 4 null"),
        ("0 :ok :write 4\n0 :ok :write [4]\n0 :ok :read [4]", "Ok write 4 null"),
        ("0 :ok :write 4\n0 :invoke :read 4\n0 :ok :read [4 [nil]]", "Ok insert-parts 4 null"),
    ] {
        let mut operations = history_of(&format!("{text}\n")).operations;
        history::import::rename_inserts(&mut operations);
        let Operation { outcome, f, input, output, .. } = operations.get(0);
        assert_eq!(format!("{outcome:?} {f} {input} {output}"), expected, "{text}");
    }
}

#[test]
fn status_code_0_is_a_success_of_grpc_but_not_of_http() {
    for (other, expected) in [(0, "Ok"), (14, "Ok"), (200, "Info")] {
        let text = format!("client,op,input,start,end,status_code\n0,write,1,1,2,0\n1,write,2,3,4,{other}\n");
        assert_eq!(format!("{:?}", history_of(&text).operations.outcome(0)), expected, "{other}");
    }
}

#[test]
fn empty_messages_are_left_to_the_checker() {
    assert_eq!(shown("0 :invoke :send []\n1 :ok :poll [[]]\n"), ["send [] null", "poll null [[]]"]);
}

#[test]
fn keys_of_a_table_that_differ_in_case_stay_different() {
    let table = temporary("client,op,key,input,start,end\n0,write,true,1,1,2\n0,write,TRUE,2,3,4\n");
    let keys = Vec::from_iter(events(&table).into_iter().filter_map(|event| event.key));
    assert_eq!(keys, ["true", "true", "TRUE", "TRUE"]);
}
