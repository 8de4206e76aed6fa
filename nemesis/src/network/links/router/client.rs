//! The connections of clients: they carry the same lines as the pipes of nodes.

use std::borrow::Cow;
use std::sync::Arc;

use history::NodeId;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::sync::mpsc;

use super::line;
use super::network::Network;

/// The most answers that wait for a client to read them.
const QUEUE_ANSWERS: usize = 64;
/// Maelstrom's code for an error after which the request certainly had no effect: there is no such node.
const NODE_NOT_FOUND: u64 = 1;

#[derive(Deserialize)]
struct Request<'a> {
    #[serde(borrow)]
    src: Cow<'a, str>,
    body: RequestBody,
}

#[derive(Deserialize)]
struct RequestBody {
    msg_id: Value,
}

/// Serves a client that has connected to a node, until one of them ends. Each connection has one client, whose name is that in its
/// requests.
pub(super) async fn serve(network: Arc<Network>, node: NodeId, stream: TcpStream) {
    let (reader, mut writer) = stream.into_split();
    let (answers, mut answered) = mpsc::channel(QUEUE_ANSWERS);
    let own = answers.downgrade();
    let (mut requests, mut request, mut answers) = (BufReader::new(reader), Vec::new(), Some(answers));
    let mut name = None;
    loop {
        let answer = tokio::select! {
            // What was read before another branch was faster stays in the buffer.
            read = requests.read_until(b'\n', &mut request) => {
                if !matches!(read, Ok(1..)) {
                    break;
                }
                let taken = std::mem::take(&mut request);
                let Ok(Request { src, body }) = serde_json::from_slice(&taken) else { break };
                if let Some(answers) = answers.take() {
                    network.connect(src.to_string(), &node, answers);
                }
                let place = network.node(&node).and_then(|node| node.place(false));
                let refused = place.is_none().then(|| refusal(&node, &src, &body.msg_id));
                name = Some(src.into_owned());
                network.deliver(place, network.now(), taken);
                let Some(refusal) = refused else { continue };
                refusal
            }
            // The process of the node has ended when there are no more answers.
            answer = answered.recv() => match answer {
                Some(answer) => answer,
                None => break,
            },
        };
        if writer.write_all(&answer).await.is_err() {
            break;
        }
    }
    if let Some(name) = name {
        network.disconnect(&name, &own);
    }
}

/// The answer for a node that takes no requests.
fn refusal(node: &NodeId, client: &str, number: &Value) -> Vec<u8> {
    let text = format!("{node} is not running, or does not read its input");
    let body = json!({ "type": "error", "in_reply_to": number, "code": NODE_NOT_FOUND, "text": text });
    line(&node.0, client, &body)
}
