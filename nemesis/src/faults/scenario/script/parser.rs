//! The syntax of steps. An error names the expected form.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Line, LinkChange, MemberChange, ProcessChange, Script, ScriptError, Side, Span, Step, Way};
use crate::schedule::length;

/// The maximum number of steps.
const STEPS_LIMIT: usize = 200;
/// The maximum number of names.
const NAMES_LIMIT: usize = 12;
/// The longest sleep.
const SLEEP_LIMIT: Duration = Duration::from_secs(3600);

/// Reads a script line by line.
pub(super) struct Reader<'a> {
    pub(super) file: &'a str,
    pub(super) script: Script,
    pub(super) names: BTreeSet<String>,
}

impl Reader<'_> {
    pub(super) fn read(&mut self, line: usize, text: &str) -> Result<(), ScriptError> {
        let wrong = |expected: String| ScriptError::Line {
            file: self.file.to_owned(),
            line,
            step: text.to_owned(),
            expected,
        };
        let words: Vec<&str> = text.split_whitespace().collect();
        if let ["needs", count, "nodes"] = words[..] {
            self.script.nodes_needed = count.parse().map_err(|_| wrong("a number of nodes".to_owned()))?;
            return Ok(());
        }
        let step = step(&words).map_err(|expected| wrong(expected.to_owned()))?;
        if let Some(unknown) = step.uses().into_iter().find(|name| !self.names.contains(*name)) {
            let known = self.names.iter().cloned().collect::<Vec<_>>().join(", ");
            let known =
                if known.is_empty() { "there are none yet".to_owned() } else { format!("known are {known}") };
            return Err(wrong(format!(
                "a name in the place of {unknown} that an earlier step gave; {known}"
            )));
        }
        let given: Vec<String> = step.gives().into_iter().cloned().collect();
        if self.script.steps.len() == STEPS_LIMIT || self.names.len() + given.len() > NAMES_LIMIT {
            return Err(wrong(format!("at most {STEPS_LIMIT} steps and {NAMES_LIMIT} names")));
        }
        self.names.extend(given);
        self.script.steps.push(Line { step, text: words.join(" ") });
        Ok(())
    }
}

impl Step {
    /// The names that it defines.
    fn gives(&self) -> Vec<&String> {
        match self {
            Self::WaitLeader { name, .. } | Self::WaitEvent(_, name) | Self::Others(name) => vec![name],
            Self::Pick(names) => names.iter().collect(),
            _ => Vec::new(),
        }
    }

    /// The names that it uses.
    fn uses(&self) -> Vec<&String> {
        match self {
            Self::WaitLeads(name) | Self::WaitUncommitted(name) => vec![name],
            Self::Isolate(names) | Self::Process(_, names) => names.iter().collect(),
            Self::Members(change) => std::iter::once(&change.node).chain(&change.at).collect(),
            Self::Links(_, ways) => {
                let sides = ways.iter().flat_map(|way| way.from.iter().chain(&way.to));
                sides.filter_map(Side::name).collect()
            }
            _ => Vec::new(),
        }
    }
}

type Expected = &'static str;

const A_STEP: Expected = "a step: wait, pick, others, cut, isolate, slow, reset, heal, kill, term, power, start, pause, resume, remove, add, try, sleep or needs";
const A_WAIT: Expected = "`wait leader as L`, `wait new leader as L`, `wait L leads`, `wait uncommitted on L`, or an event such as \
     `wait acked as M`";
const A_PICK: Expected = "`pick follower as F` or `pick 2 followers as A B`, with as many names";
const A_WAY: Expected = "`L -> R` or `L <-> R`, with one or more names, or `clients`, on both sides";
const A_CHANGE: Expected = "`remove F`, `remove F at M`, `add F` or `add F at M`";
const A_TRY: Expected = "`try remove F at M`, `try add F at M` or `try start F`";
const A_SPAN: Expected = "a time, such as `2 units`, `1..3 units`, `300ms` or `1.5s`";
const NAMES: Expected = "one or more names, which begin with a capital letter";

fn step(words: &[&str]) -> Result<Step, Expected> {
    Ok(match words {
        ["wait", "leader", "as", leader] => Step::WaitLeader { new: false, name: name(leader)? },
        ["wait", "new", "leader", "as", leader] => Step::WaitLeader { new: true, name: name(leader)? },
        ["wait", "uncommitted", "on", node] => Step::WaitUncommitted(name(node)?),
        ["wait", node, "leads"] => Step::WaitLeads(name(node)?),
        ["wait", event, "as", node] => Step::WaitEvent(event.parse().map_err(|_| A_WAIT)?, name(node)?),
        ["wait", ..] => return Err(A_WAIT),
        ["pick", "follower", "as", follower] => Step::Pick(vec![name(follower)?]),
        ["pick", count, "followers", "as", followers @ ..] if count.parse() == Ok(followers.len()) => {
            Step::Pick(names(followers)?)
        }
        ["pick", ..] => return Err(A_PICK),
        ["others", "as", rest] => Step::Others(name(rest)?),
        ["others", ..] => return Err("`others as R`"),
        ["cut", ends @ ..] => Step::Links(LinkChange::Cut, ways(ends)?),
        ["reset", ends @ ..] => Step::Links(LinkChange::Reset, ways(ends)?),
        ["slow", ends @ .., "by", amount, unit @ ("unit" | "units")] => {
            Step::Links(LinkChange::Slow(span(&[*amount, *unit])?), ways(ends)?)
        }
        ["slow", ends @ .., "by", length] => Step::Links(LinkChange::Slow(span(&[*length])?), ways(ends)?),
        ["slow", ..] => return Err("`slow L -> R by 80ms` or `slow L -> R by 0.5 units`"),
        ["heal"] => Step::Heal,
        ["heal", "links"] => Step::HealLinks,
        ["heal", ends @ ..] => Step::Links(LinkChange::Heal, ways(ends)?),
        ["isolate", nodes @ ..] => Step::Isolate(names(nodes)?),
        ["kill", nodes @ ..] => Step::Process(ProcessChange::Kill, names(nodes)?),
        ["power", nodes @ ..] => Step::Process(ProcessChange::Power, names(nodes)?),
        ["term", nodes @ ..] => Step::Process(ProcessChange::Term, names(nodes)?),
        ["start", nodes @ ..] => Step::Process(ProcessChange::Start, names(nodes)?),
        ["pause", nodes @ ..] => Step::Process(ProcessChange::Pause, names(nodes)?),
        ["resume", nodes @ ..] => Step::Process(ProcessChange::Resume, names(nodes)?),
        ["remove" | "add", ..] => Step::Members(member_change(words, false)?),
        ["try", "start", nodes @ ..] => Step::Process(ProcessChange::TryStart, names(nodes)?),
        ["try", words @ ..] => Step::Members(member_change(words, true).map_err(|_| A_TRY)?),
        ["sleep", length @ ..] => Step::Sleep(span(length)?),
        _ => return Err(A_STEP),
    })
}

fn name(word: &str) -> Result<String, Expected> {
    let is_name =
        word.starts_with(|c: char| c.is_ascii_uppercase()) && word.chars().all(|c| c.is_ascii_alphanumeric());
    if is_name { Ok(word.to_owned()) } else { Err(NAMES) }
}

fn names(words: &[&str]) -> Result<Vec<String>, Expected> {
    if words.is_empty() { Err(NAMES) } else { words.iter().map(|word| name(word)).collect() }
}

fn member_change(words: &[&str], only_tried: bool) -> Result<MemberChange, Expected> {
    let (verb, node, at) = match words {
        [verb, node] if !only_tried => (verb, node, None),
        [verb, node, "at", at] => (verb, node, Some(name(at)?)),
        _ => return Err(A_CHANGE),
    };
    let adds = match *verb {
        "add" => true,
        "remove" => false,
        _ => return Err(A_CHANGE),
    };
    Ok(MemberChange { adds, node: name(node)?, at, only_tried })
}

fn ways(words: &[&str]) -> Result<Vec<Way>, Expected> {
    let side = |words: &[&str]| -> Result<Vec<Side>, Expected> {
        let side =
            |word: &&str| if *word == "clients" { Ok(Side::Clients) } else { name(word).map(Side::Named) };
        if words.is_empty() { Err(A_WAY) } else { words.iter().map(side).collect() }
    };
    let arrow = words.iter().position(|word| matches!(*word, "->" | "<->")).ok_or(A_WAY)?;
    let (from, to) = (side(&words[..arrow])?, side(&words[arrow + 1..])?);
    let way = Way { from, to };
    let back = (words[arrow] == "<->").then(|| Way { from: way.to.clone(), to: way.from.clone() });
    Ok(std::iter::once(way).chain(back).collect())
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
        [text] => length(text).filter(|length| *length <= SLEEP_LIMIT).map(Span::Exactly).ok_or(A_SPAN),
        _ => Err(A_SPAN),
    }
}
