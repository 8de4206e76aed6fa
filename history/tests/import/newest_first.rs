//! Files whose newest lines are first.

use std::io::Write;
use std::os::fd::AsRawFd;

use history::{EventReader, History, Order, ReadOptions};

use crate::{error_of, history_of, temporary};

const NAMES: &str = "process,type,f,value,time\n";
const WRITE: &str = "0,ok,write,1,40\n0,invoke,write,1,30\n";

#[test]
fn any_event_may_be_the_newest() {
    let own = r#"{"index":1,"time":20,"type":"ok","process":0,"f":"write"}
        {"index":0,"time":10,"type":"invoke","process":0,"f":"write","value":1}"#;
    let keyed = "{:process 0, :type :info, :f :read, :time 20}\n\
                 {:process 0, :type :invoke, :f :read, :value [7 nil], :time 10}";
    let shown = |history: History| {
        Vec::from_iter(history.operations.iter().map(|row| (row.key, row.input, row.output, row.outcome)))
    };
    for (names, lines) in [
        (NAMES, "0,ok,cas,false,20\n0,invoke,cas,2->3,10"),
        (NAMES, "0,ok,contains,true,20\n0,invoke,contains,2,10"),
        (NAMES, "0,ok,write,,20\n0,invoke,write,2,10"),
        (NAMES, "0,ok,read,2,40\n0,invoke,read,,30\n0,info,write,2,20\n0,invoke,write,2,10"),
        (NAMES, WRITE),
        ("", own),
        ("", keyed),
    ] {
        let sorted = format!("{names}{}\n", Vec::from_iter(lines.lines().rev()).join("\n"));
        let path = temporary(format!("{names}{lines}\n"));
        for order in [None, Some(Order::Times)] {
            let mut reader = EventReader::open_in_order(&path, ReadOptions::default(), order).unwrap();
            assert_eq!(shown(reader.read_history().expect(lines)), shown(history_of(&sorted)), "{lines}");
        }
    }
}

#[test]
fn truncated_file_is_rejected() {
    let expected = "4: the last line is incomplete; the newest lines are first, so the oldest operations are missing. If none is, add a line break";
    assert_eq!(error_of(format!("{NAMES}{WRITE}1,ok,wr"), None), expected);
}

#[test]
fn pipe_is_rejected() {
    let (output, mut input) = std::io::pipe().unwrap();
    write!(input, "{NAMES}{WRITE}").unwrap();
    drop(input);
    let error = crate::read_history_as(format!("/dev/fd/{}", output.as_raw_fd()).as_ref(), None).unwrap_err();
    assert!(error.to_string().ends_with("save it to a file"), "{error}");
}
