//! Status of the nodes, and membership changes.

use std::net::SocketAddr;

use anyhow::{anyhow, ensure};
use harness::exit::{self, usage};
use harness::server;
use serde_json::{Value, json};
use targets::http::cause;

use super::nodes::{Nodes, accepted, reason};

/// The lists of members in the answer of the server, and what one of each is called.
const KINDS: [(&str, &str); 3] =
    [("voters", "voter"), ("outgoing", "leaving voter"), ("learners", "learner")];

/// The answer of the server, and the same in words.
type Done = (Value, String);

#[derive(Clone, Debug)]
pub(super) struct NewMember {
    id: String,
    address: Option<SocketAddr>,
}

pub(super) fn new_member(text: &str) -> Result<NewMember, String> {
    if !text.contains('=') {
        return Ok(NewMember { id: text.to_owned(), address: None });
    }
    server::member(text).map(|(id, address)| NewMember { id, address: Some(address) })
}

pub(super) fn status(nodes: &Nodes, json: bool) -> anyhow::Result<u8> {
    let status = |at: &str| serde_json::from_slice::<Value>(&nodes.get(at, "/status").ok()?.body).ok();
    let rows: Vec<_> = nodes.at.iter().map(|at| (at, status(at))).collect();
    if json {
        let entries = rows.iter().map(|(at, status)| json!({ "at": at, "status": status }));
        println!("{}", Value::from_iter(entries));
    } else {
        let columns = ["id", "role", "term", "leader", "commit", "applied", "revision"];
        println!("{:<28} {}", "at", columns.map(|column| format!("{column:<10}")).join(" ").trim_end());
        for (address, status) in &rows {
            let shown = match status {
                Some(status) => columns.map(|column| format!("{:<10}", cell(&status[column]))).join(" "),
                None => "does not answer".to_owned(),
            };
            println!("{address:<28} {}", shown.trim_end());
        }
    }
    Ok(if rows.iter().any(|(_, status)| status.is_some()) { exit::VALID } else { exit::INFRASTRUCTURE })
}

fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// The members that the leader reports.
fn members(nodes: &Nodes) -> anyhow::Result<Value> {
    let leader = nodes.leader()?;
    let silent = |error| format!("{leader} was the leader, but does not answer: {}; try again", cause(error));
    accepted(&nodes.get(leader, "/members").map_err(|error| anyhow!(silent(error)))?)
}

fn names<'a>(members: &'a Value, kind: &str) -> Vec<&'a str> {
    members[kind].as_array().into_iter().flatten().filter_map(Value::as_str).collect()
}

pub(super) fn list(nodes: &Nodes) -> anyhow::Result<Done> {
    let (members, mut lines) = (members(nodes)?, Vec::new());
    for (kind, name) in KINDS {
        for id in names(&members, kind) {
            let address = members["addresses"][id].as_str().unwrap_or("from --cluster");
            lines.push(format!("{id:<16} {name:<14} {address}"));
        }
    }
    Ok((members, lines.join("\n")))
}

pub(super) fn add(nodes: &Nodes, NewMember { id, address }: &NewMember) -> anyhow::Result<Done> {
    let said = format!("{id} is a learner; `promote {id}` makes it a voter");
    Ok((change(nodes, &json!({ "add": { id: address } }))?, said))
}

/// Continues an earlier attempt where it ended.
pub(super) fn replace(nodes: &Nodes, old: &str, new: &NewMember) -> anyhow::Result<Done> {
    let id = new.id.as_str();
    let advice = "`remove` it, then `add` and `promote` it";
    ensure!(old != id, usage(format!("{old} cannot replace itself; {advice}")));
    let before = members(nodes)?;
    let is_member = |id| KINDS.iter().any(|(kind, _)| names(&before, kind).contains(&id));
    let votes = names(&before, "outgoing").is_empty() && names(&before, "voters").contains(&id);

    if !is_member(old) {
        let advice = "`members` lists them, `add` and `promote` add one without replacing another";
        ensure!(votes, usage(format!("{old} is not a member; {advice}")));
        let said = format!("{id} is a voter and {old} is not a member; nothing was changed");
        return Ok((json!({ "changed": false }), said));
    }
    let is_new = !is_member(id);
    if is_new {
        add(nodes, new)?;
    }
    let swap = if votes { json!({ "remove": [old] }) } else { json!({ "promote": [id], "remove": [old] }) };
    let half_done = |error| {
        let done = format!("{id} was added as a learner, then: {error:#}");
        exit::with(exit::UNKNOWN, format!("{done}; repeat the command to continue"))
    };
    let swapped = change(nodes, &swap).map_err(|error| if is_new { half_done(error) } else { error })?;
    Ok((swapped, format!("{id} has replaced {old}, whose process can be stopped")))
}

pub(super) fn transfer(nodes: &Nodes, id: Option<&str>) -> anyhow::Result<Done> {
    if let Some(id) = id
        && let Ok(status) = nodes.get(nodes.leader()?, "/status")
        && accepted(&status)?["id"] == id
    {
        return Ok((json!({ "transferred": false }), format!("{id} is already the leader")));
    }
    Ok((accepted(&nodes.post("/leader", &json!({ "to": id }))?)?, "leadership was transferred".to_owned()))
}

/// Requests a change, and retries while the cluster is not ready for it.
pub(super) fn change(nodes: &Nodes, change: &Value) -> anyhow::Result<Value> {
    loop {
        let answer = nodes.post("/members", change)?;
        if !matches!(answer.value()["reason"].as_str(), Some("behind" | "pending" | "too-early")) {
            return accepted(&answer);
        }
        ensure!(nodes.may_try_again(), usage(reason(&answer)).context("gave up after --timeout"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_member_may_have_an_address() {
        let named = new_member("n4=127.0.0.1:7004").expect("a newcomer");
        assert_eq!((named.id.as_str(), named.address), ("n4", "127.0.0.1:7004".parse().ok()));
        assert_eq!(new_member("n4").expect("a newcomer").address, None);
        assert!(new_member("n4=here").is_err());
    }
}
