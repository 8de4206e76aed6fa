//! Reads watches, which are streams of lines without an end: up to a known change, or for as long as they stay open.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::task::JoinSet;
use workloads::client::Pending;
use workloads::outcome::{Exchange, completion};
use workloads::{Client, Completion, Request};

use crate::http::{self, Call};

/// A change of the key: its revision, and the new value unless it is a deletion.
pub(crate) type Change = (i64, Option<i64>);

/// After this time a watch is opened anew, because its connection may have been lost without notice.
const LONGEST_WATCH: Duration = Duration::from_secs(60);

/// A client of a system with watches.
pub(crate) trait Watches: Client + 'static {
    /// The request for the changes of a key after a revision.
    fn watch_request(&self, key: &str, after: i64) -> Call;

    /// The changes in a line of its answer.
    fn changes(line: &str) -> Result<Vec<Change>, Exchange>;
}

/// Collects changes up to revision `until`, at which a change is known to exist. A stream that ends earlier is incomplete, and an
/// error.
pub(crate) async fn changes_until(
    until: i64,
    request: Call,
    changes_of: fn(&str) -> Result<Vec<Change>, Exchange>,
) -> Result<Value, Exchange> {
    let mut changes = Vec::new();
    let is_complete = |changes: &[Change]| changes.last().is_some_and(|(revision, _)| *revision >= until);
    http::lines(request, &mut |line| {
        changes.extend(changes_of(line)?);
        Ok(!is_complete(&changes))
    })
    .await?;
    match is_complete(&changes) {
        true => Ok(json!(changes)),
        false => Err(Exchange::NoAnswer(format!("the watch ended before revision {until}"))),
    }
}

/// The result of a watch when a read at the revision `read_at` has found no key. That does not tell whether the key has changed, so
/// there is no change to wait for. A later watch gets them, but a final watch must know that there are none.
pub(crate) fn changes_of_absent_key(
    after: i64,
    read_at: Option<i64>,
    is_final: bool,
) -> Result<Value, Exchange> {
    if is_final && read_at.is_none_or(|revision| revision > after) {
        return Err(Exchange::NoAnswer(format!(
            "the key is absent, and may have changed since revision {after}"
        )));
    }
    Ok(json!([]))
}

/// A client that can keep one watch of each key open, for [`Request::TakeChanges`].
pub(crate) struct Watcher<C> {
    client: C,
    /// The tasks that read the watches, and what they have received. An error is the last item.
    open: BTreeMap<String, (JoinSet<()>, Arrived)>,
}

type Arrived = UnboundedReceiver<Result<Change, Exchange>>;

impl<C: Watches> Watcher<C> {
    pub(crate) fn new(client: C) -> Self {
        Self { client, open: BTreeMap::new() }
    }

    /// What has arrived. Opens a watch if there is none, or if the last one has ended and was taken completely.
    fn arrived(&mut self, key: &str, after: i64) -> &mut Arrived {
        self.open.retain(|_, (_, arrived)| !(arrived.is_closed() && arrived.is_empty()));
        let (_, arrived) = self.open.entry(key.to_owned()).or_insert_with(|| {
            let request = self.client.watch_request(key, after).timeout(2 * LONGEST_WATCH);
            let ((sender, arrived), mut task) = (unbounded_channel(), JoinSet::new());
            task.spawn(async move {
                let pass_on = &mut |line: &str| {
                    Ok(C::changes(line)?.into_iter().all(|change| sender.send(Ok(change)).is_ok()))
                };
                if let Ok(Err(error)) =
                    tokio::time::timeout(LONGEST_WATCH, http::lines(request, pass_on)).await
                {
                    // Without a receiver the reason is not needed.
                    let _ = sender.send(Err(error));
                }
            });
            (task, arrived)
        });
        arrived
    }
}

impl<C: Watches> Client for Watcher<C> {
    fn invoke<'a>(&'a mut self, request: &'a Request) -> Pending<'a> {
        let Request::TakeChanges { key, after } = request else { return self.client.invoke(request) };
        let (arrived, mut changes) = (self.arrived(key, *after), Vec::new());
        let taken = loop {
            match arrived.try_recv() {
                Ok(Ok(change)) => changes.push(change),
                // What came before a break is judged. The next watch continues there.
                Ok(Err(error)) if changes.is_empty() || matches!(error, Exchange::Unreadable(_)) => {
                    break completion(true, error);
                }
                _ => break Completion::Ok(json!(changes)),
            }
        };
        Box::pin(std::future::ready(taken))
    }

    fn has_nothing_for<'a>(&'a mut self, request: &'a Request) -> Pending<'a, bool> {
        let is_empty =
            matches!(request, Request::TakeChanges { key, after } if self.arrived(key, *after).is_empty());
        Box::pin(std::future::ready(is_empty))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    async fn listen() -> (TcpListener, Numbers) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = Numbers(listener.local_addr().unwrap().to_string());
        (listener, client)
    }

    /// Accepts a watch from a revision, and answers with some lines.
    async fn accept(listener: &TcpListener, after: i64, lines: &str) -> TcpStream {
        let ((mut stream, _), mut asked) = (listener.accept().await.unwrap(), [0; 1024]);
        _ = stream.read(&mut asked).await.unwrap();
        assert!(asked.starts_with(format!("GET /{after} ").as_bytes()));
        stream.write_all(format!("HTTP/1.1 200 OK\r\n\r\n{lines}").as_bytes()).await.unwrap();
        stream
    }

    /// Watches until revision 9. After the last line the server closes the stream if `ends`.
    async fn watch(lines: &str, ends: bool) -> Result<Value, Exchange> {
        let (listener, client) = listen().await;
        let server = async { (!ends).then_some(accept(&listener, 0, lines).await) };
        tokio::join!(changes_until(9, client.watch_request("k", 0), Numbers::changes), server).0
    }

    #[tokio::test]
    async fn watch_ends_with_the_last_known_change() {
        assert_eq!(watch("5\n9\n12\n", false).await, Ok(json!([[5, 1], [9, 1]])));
        assert!(matches!(watch("5\n", true).await, Err(Exchange::NoAnswer(_))));
    }

    #[test]
    fn final_watch_of_an_absent_key_succeeds_only_if_nothing_has_changed() {
        let succeeds = |read_at, is_final| changes_of_absent_key(7, read_at, is_final).is_ok();
        assert!(succeeds(Some(7), true) && succeeds(Some(9), false));
        assert!(!succeeds(Some(9), true) && !succeeds(None, true));
    }

    /// Watches the server at this address. Each line is a revision.
    struct Numbers(String);

    impl Client for Numbers {
        fn invoke<'a>(&'a mut self, _: &'a Request) -> Pending<'a> {
            unreachable!("it only watches")
        }
    }

    impl Watches for Numbers {
        fn watch_request(&self, _: &str, after: i64) -> Call {
            let node = crate::access::Destination::from(self.0.parse::<std::net::SocketAddr>().unwrap());
            node.http(Duration::from_secs(5)).request(reqwest::Method::GET, &format!("/{after}"))
        }

        fn changes(line: &str) -> Result<Vec<Change>, Exchange> {
            Ok(vec![(line.parse().map_err(|_| Exchange::NoAnswer(line.to_owned()))?, Some(1))])
        }
    }

    async fn taken(watcher: &mut Watcher<Numbers>, request: Request) -> Completion {
        while watcher.has_nothing_for(&request).await {
            tokio::task::yield_now().await;
        }
        watcher.invoke(&request).await
    }

    #[tokio::test]
    async fn open_watch_delivers_what_arrives_and_continues_after_its_end() {
        let (listener, client) = listen().await;
        let mut watcher = Watcher::new(client);
        let request = |after| Request::TakeChanges { key: "k".to_owned(), after };
        let (changes, mut stream) =
            tokio::join!(taken(&mut watcher, request(3)), accept(&listener, 3, "5\n"));
        assert_eq!(changes, Completion::Ok(json!([[5, 1]])));
        // A change that comes again is not hidden.
        stream.write_all(b"4\n").await.unwrap();
        assert_eq!(taken(&mut watcher, request(5)).await, Completion::Ok(json!([[4, 1]])));
        // The watch of another key leaves the first one open.
        let of_other = Request::TakeChanges { key: "other".to_owned(), after: 2 };
        assert!(watcher.has_nothing_for(&of_other).await);
        let _other = accept(&listener, 2, "6\n").await;
        assert_eq!(taken(&mut watcher, of_other).await, Completion::Ok(json!([[6, 1]])));
        assert!(watcher.has_nothing_for(&request(4)).await);
        drop(stream);
        let (end, _) = tokio::join!(taken(&mut watcher, request(4)), accept(&listener, 4, "cancelled\n"));
        assert!(matches!(end, Completion::Fail(why) if why.contains("cancelled")));
    }
}
