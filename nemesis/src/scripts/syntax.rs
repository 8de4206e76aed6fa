//! Reads one step of a [script](super::script) from its words.

use std::time::Duration;

use machine::links::CLIENTS;

use super::script::{LinkChange, MemberChange, ProcessChange, Span, Step, Ways};
use crate::{KeyStep, Kind, Nemesis};

const SLEEP_LIMIT: Duration = Duration::from_secs(3600);
const WRITES_LIMIT: usize = 10_000_000;

/// The syntax that an error names.
type Expected = &'static str;

const A_STEP: Expected = "a step: wait, pick, others, cut, isolate, slow, reset, lose, heal, kill, term, power, start, pause, resume, remove, add, elect, transfer, inject, write, change, ask, read, try, sleep or needs";
const A_WAIT: Expected = "`wait leader as L`, `wait new leader as L`, `wait L leads`, `wait uncommitted on L`, or an event such as \
     `wait acked as M` or `wait bulk on F`";
const A_PICK: Expected =
    "`pick n3 as W`, `pick follower as F` or `pick 2 followers as A B`, with as many names";
const A_WAY: Expected = "`L -> R` or `L <-> R`, with one or more names, or `clients`, on both sides";
const A_CHANGE: Expected = "`remove F`, `remove F at M`, `add F` or `add F at M`";
const A_TRY: Expected = "`try remove F at M`, `try add F at M`, `try start F`, `try reset L -> R`, \
     `try change keys at L`, `try read keys at L`, `try ask F` or `try inject operation:NAME at L`";
const A_KEY_STEP: Expected = "`write keys`, `write keys at L`, `change keys` or `change keys at L`";
const A_FILL: Expected = "`write 1000 times within 3s`, with 1 to 10000000 writes";
const AN_INJECTION: Expected =
    "`inject clock at L`, or `slow-disk`, `disk-error` or `operation:NAME` in its place";
const A_SPAN: Expected = "a time, such as `2 units`, `1..3 units`, `300ms` or `1.5s`";
const NAMES: Expected = "one or more names, which begin with a capital letter";
const NODES: Expected = "one or more nodes, roles, or names that earlier steps gave";

/// Takes the role out of a step such as `wait leader of db as L`.
pub(super) fn split_role<'a>(words: &[&'a str]) -> (Option<String>, Vec<&'a str>) {
    match words.windows(3).position(|three| matches!(three, ["of", _, "as"])) {
        Some(at) => (Some(words[at + 1].to_owned()), [&words[..at], &words[at + 2..]].concat()),
        None => (None, words.to_vec()),
    }
}

pub(super) fn step(words: &[&str]) -> Result<Step, Expected> {
    Ok(match words {
        ["wait", "leader", "as", leader] => Step::WaitLeader { new: false, name: name(leader)? },
        ["wait", "new", "leader", "as", leader] => Step::WaitLeader { new: true, name: name(leader)? },
        ["wait", "uncommitted", "on", node] => Step::WaitUncommitted(operand(node)?),
        ["wait", node, "leads"] => Step::WaitLeads(operand(node)?),
        ["wait", event, "as", node] => Step::WaitEvent(event.parse().map_err(|_| A_WAIT)?, name(node)?),
        ["wait", event, "on", node] | ["try", "wait", event, "on", node] => Step::WaitEventOn {
            trigger: event.parse().map_err(|_| A_WAIT)?,
            node: operand(node)?,
            only_tried: words[0] == "try",
        },
        ["wait", ..] => return Err(A_WAIT),
        ["pick", "follower", "as", follower] => Step::Pick(vec![name(follower)?]),
        ["pick", count, "followers", "as", followers @ ..] if count.parse() == Ok(followers.len()) => {
            Step::Pick(names(followers)?)
        }
        ["pick", place, "as", node] if is_place(place) => {
            Step::PickAmong { place: (*place).to_owned(), name: name(node)? }
        }
        ["pick", ..] => return Err(A_PICK),
        ["others", "as", rest] => Step::Others(name(rest)?),
        ["others", ..] => return Err("`others as R`"),
        ["cut", ends @ ..] => Step::Links(LinkChange::Cut, ways(ends)?),
        ["reset", ends @ ..] => Step::Links(LinkChange::Reset, ways(ends)?),
        ["lose", "replies", ends @ ..] => Step::Links(LinkChange::LoseReplies, ways(ends)?),
        ["lose", ..] => return Err("`lose replies L -> R`"),
        ["slow", ends @ .., "by", amount, unit @ ("unit" | "units")] => {
            Step::Links(LinkChange::Slow(span(&[*amount, *unit])?), ways(ends)?)
        }
        ["slow", ends @ .., "by", length] => Step::Links(LinkChange::Slow(span(&[*length])?), ways(ends)?),
        ["slow", ..] => return Err("`slow L -> R by 80ms` or `slow L -> R by 0.5 units`"),
        ["heal"] => Step::Heal,
        ["heal", "links"] => Step::HealLinks,
        ["heal", "injected"] => Step::HealInjected,
        ["heal", ends @ ..] => Step::Links(LinkChange::Heal, ways(ends)?),
        ["isolate", nodes @ ..] => Step::Isolate(operands(nodes)?),
        ["kill", nodes @ ..] => Step::Process(ProcessChange::Kill, operands(nodes)?),
        ["power", nodes @ ..] => Step::Process(ProcessChange::Power, operands(nodes)?),
        ["term", nodes @ ..] => Step::Process(ProcessChange::Term, operands(nodes)?),
        ["start", nodes @ ..] => Step::Process(ProcessChange::Start, operands(nodes)?),
        ["pause", CLIENTS] => Step::PauseClients,
        ["resume", CLIENTS] => Step::ResumeClients,
        ["pause", nodes @ ..] => Step::Process(ProcessChange::Pause, operands(nodes)?),
        ["resume", nodes @ ..] => Step::Process(ProcessChange::Resume, operands(nodes)?),
        ["remove" | "add", ..] => Step::Members(member_change(words, false)?),
        ["elect", node] => Step::Elect(operand(node)?),
        ["elect", ..] => return Err("`elect F`"),
        ["transfer", "to", node] => Step::Transfer(operand(node)?),
        ["transfer", ..] => return Err("`transfer to F`"),
        ["inject", fault, "at", nodes @ ..] => Step::Inject(injected(fault)?, operands(nodes)?),
        ["inject", ..] => return Err(AN_INJECTION),
        ["write", writes, "times", "within", limit @ ..] => {
            let writes =
                writes.parse().ok().filter(|writes| (1..=WRITES_LIMIT).contains(writes)).ok_or(A_FILL)?;
            Step::Fill { writes, limit: span(limit)? }
        }
        ["write", _, "times", ..] => return Err(A_FILL),
        ["write", rest @ ..] => keys(KeyStep::Write, rest)?,
        ["change", rest @ ..] => keys(KeyStep::Change, rest)?,
        ["ask", nodes @ ..] => Step::Keys { step: KeyStep::Ask, at: operands(nodes)?, only_tried: false },
        ["try", "change", "keys", "at", node] => {
            Step::Keys { step: KeyStep::Change, at: vec![operand(node)?], only_tried: true }
        }
        ["read", "keys", "at", nodes @ ..] => {
            Step::Keys { step: KeyStep::Read, at: operands(nodes)?, only_tried: false }
        }
        ["read", ..] => return Err("`read keys at L`"),
        ["try", "read", "keys", "at", node] => {
            Step::Keys { step: KeyStep::Read, at: vec![operand(node)?], only_tried: true }
        }
        ["try", "ask", node] => Step::Keys { step: KeyStep::Ask, at: vec![operand(node)?], only_tried: true },
        ["try", "inject", fault, "at", nodes @ ..] => {
            let operation = injected(fault).ok().filter(|fault| fault.kind() == Kind::Operation);
            Step::TryOperation(operation.ok_or(A_TRY)?, operands(nodes)?)
        }
        ["try", "reset", ends @ ..] => Step::Links(LinkChange::TryReset, ways(ends)?),
        ["try", "start", nodes @ ..] => Step::Process(ProcessChange::TryStart, operands(nodes)?),
        ["try", words @ ..] => Step::Members(member_change(words, true).map_err(|_| A_TRY)?),
        ["sleep", length @ ..] => Step::Sleep(span(length)?),
        _ => return Err(A_STEP),
    })
}

pub(super) fn name(word: &str) -> Result<String, Expected> {
    let is_name =
        word.starts_with(|c: char| c.is_ascii_uppercase()) && word.chars().all(|c| c.is_ascii_alphanumeric());
    if is_name { Ok(word.to_owned()) } else { Err(NAMES) }
}

fn names(words: &[&str]) -> Result<Vec<String>, Expected> {
    if words.is_empty() { Err(NAMES) } else { words.iter().map(|word| name(word)).collect() }
}

/// Whether a word can be the name of a node or a role. Only the cluster shows whether it is one.
pub(super) fn is_place(word: &str) -> bool {
    word.starts_with(|letter: char| letter.is_ascii_lowercase()) && word != CLIENTS
}

fn operand(word: &str) -> Result<String, Expected> {
    if is_place(word) { Ok(word.to_owned()) } else { name(word).map_err(|_| NODES) }
}

fn operands(words: &[&str]) -> Result<Vec<String>, Expected> {
    if words.is_empty() { Err(NODES) } else { words.iter().map(|word| operand(word)).collect() }
}

fn member_change(words: &[&str], only_tried: bool) -> Result<MemberChange, Expected> {
    let (verb, node, at) = match words {
        [verb @ ("add" | "remove"), node] if !only_tried => (verb, node, None),
        [verb @ ("add" | "remove"), node, "at", at] => (verb, node, Some(operand(at)?)),
        _ => return Err(A_CHANGE),
    };
    Ok(MemberChange { adds: *verb == "add", node: operand(node)?, at, only_tried })
}

fn ways(words: &[&str]) -> Result<Ways, Expected> {
    let end = |word: &&str| if *word == CLIENTS { Ok(CLIENTS.to_owned()) } else { operand(word) };
    let side = |words: &[&str]| if words.is_empty() { Err(A_WAY) } else { words.iter().map(end).collect() };
    let arrow = words.iter().position(|word| matches!(*word, "->" | "<->")).ok_or(A_WAY)?;
    Ok(Ways { from: side(&words[..arrow])?, to: side(&words[arrow + 1..])?, and_back: words[arrow] == "<->" })
}

fn span(words: &[&str]) -> Result<Span, Expected> {
    let number =
        |text: &str| text.parse::<f64>().ok().filter(|number| (0.0..1e6).contains(number)).ok_or(A_SPAN);
    match words {
        [amount, "unit" | "units"] => {
            let (low, high) = amount.split_once("..").unwrap_or((amount, amount));
            let (low, high) = (number(low)?, number(high)?);
            if low <= high { Ok(Span::Units(low, high)) } else { Err(A_SPAN) }
        }
        _ => {
            let length = internal::duration::with_unit(&words.join(" ")).ok();
            length.filter(|length| *length <= SLEEP_LIMIT).map(Span::Exactly).ok_or(A_SPAN)
        }
    }
}

fn keys(step: KeyStep, words: &[&str]) -> Result<Step, Expected> {
    let at = match words {
        ["keys"] => Vec::new(),
        ["keys", "at", nodes @ ..] => operands(nodes)?,
        _ => return Err(A_KEY_STEP),
    };
    Ok(Step::Keys { step, at, only_tried: false })
}

/// Only faults for which the language has no step of its own.
fn injected(word: &str) -> Result<Nemesis, Expected> {
    let fault: Nemesis = word.parse().map_err(|_| AN_INJECTION)?;
    let is_suitable =
        matches!(fault.kind(), Kind::Clock | Kind::SlowDisk | Kind::DiskError | Kind::Operation);
    if is_suitable && fault.trigger().is_none() { Ok(fault) } else { Err(AN_INJECTION) }
}
