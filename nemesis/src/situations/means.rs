//! What the cases of a run may use, and the steps that several situations share.

use history::Role;

use super::{FEWEST_NODES, Obstacle};
use crate::setting::Setting;
use crate::terms::quorum::minority;
use crate::terms::timing::Quorum;
use crate::{Kind, Nemesis};

/// A script has at most 12 names, and cases give one to nearly every node.
const MOST_NODES: usize = 10;

/// Begins a place in a script at which its fault is active and no moment matters: `operate at L N`. It is not a step of
/// the language: [`Means::with_operations`] replaces it.
const OPERATE_AT: &str = "operate at ";

pub(super) struct Means<'a> {
    faults: Vec<&'a Nemesis>,
    setting: &'a Setting,
    /// The one that cases act on.
    pub(super) role: &'a Role,
    pub(super) has_leader: bool,
}

/// The nodes as two largest minorities, and the rest, which makes a majority of either.
pub(super) struct Sides {
    /// The steps that write the keys and give the names. `V` is the rest: one node, or two in an even cluster.
    pub(super) opening: String,
    /// `L`, which leads if that can be known, and its companions.
    pub(super) near: String,
    /// `F` and its companions.
    pub(super) far: String,
}

impl Sides {
    /// The nodes that form a majority with `F` and without the near side.
    pub(super) fn behind(&self) -> String {
        self.far.replacen('F', "V", 1)
    }
}

impl<'a> Means<'a> {
    pub(super) fn of(faults: &'a [Nemesis], setting: &'a Setting, role: &'a Role, has_leader: bool) -> Self {
        let offers = setting.offers.get(&role.name);

        // A fault with an aim or a pattern does not say that the system survives it anywhere else.
        let applies = |fault: &&Nemesis| {
            fault.aim().is_none()
                && (fault.argument().is_none() || fault.kind() == Kind::Operation)
                && (role.keeps_data || !fault.needs_disks())
                && offers.is_none_or(|offers| !offers.unsupported.contains(fault))
        };
        Self { faults: faults.iter().filter(applies).collect(), setting, role, has_leader }
    }

    pub(super) fn nodes(&self) -> usize {
        self.role.nodes.len()
    }

    pub(super) fn has(&self, kind: Kind) -> bool {
        self.faults.iter().any(|fault| fault.kind() == kind)
    }

    pub(super) fn need(&self, kind: Kind) -> Result<(), Obstacle> {
        if self.has(kind) { Ok(()) } else { Err(Obstacle::Fault(kind)) }
    }

    /// Whether the near side and `F` are a majority.
    pub(super) fn is_odd(&self) -> bool {
        self.nodes() % 2 == 1
    }

    /// The mildest way to end a process at once.
    pub(super) fn stop(&self) -> Result<Kind, Obstacle> {
        [Kind::Kill, Kind::Power].into_iter().find(|kind| self.has(*kind)).ok_or(Obstacle::Fault(Kind::Kill))
    }

    pub(super) fn is_asked_for_steps(&self) -> bool {
        self.setting.shows_steps && self.role.keeps_data
    }

    /// Whether the nodes have simulated disks, on which file operations can be seen.
    pub(super) fn sees_files(&self) -> bool {
        self.has(Kind::Power) || self.is_asked_for_steps()
    }

    /// These steps if the run has that fault, and otherwise none.
    pub(super) fn with(&self, kind: Kind, steps: &str) -> String {
        if self.has(kind) { steps.to_owned() } else { String::new() }
    }

    pub(super) fn sides(&self) -> Result<Sides, Obstacle> {
        match self.nodes() {
            ..FEWEST_NODES => return Err(Obstacle::TooFewNodes(FEWEST_NODES)),
            FEWEST_NODES..=MOST_NODES => {}
            _ => return Err(Obstacle::TooManyNodes(MOST_NODES)),
        }
        if !self.setting.elects(self.role) {
            return Err(Obstacle::Role);
        }

        let size = minority(self.nodes());
        let companions = |name: &str| String::from_iter((2..=size).map(|number| format!(" {name}{number}")));
        let far = format!("F{}", companions("F"));
        let followers = format!("pick {} followers as {far}{}", 2 * size - 1, companions("L"));

        let opening = format!("{}; {followers}; others as V", self.opening());
        Ok(Sides { opening, near: format!("L{}", companions("L")), far })
    }

    /// The sides for a situation that follows an election through a partition.
    pub(super) fn sides_of_election(&self) -> Result<Sides, Obstacle> {
        let sides = self.sides()?;
        self.need(Kind::Partition)?;
        if self.has_leader { Ok(sides) } else { Err(Obstacle::Leader) }
    }

    /// Writes the keys, which also waits until the cluster serves, and names `L`.
    pub(super) fn opening(&self) -> &'static str {
        match self.has_leader {
            true => "write keys; wait leader as L",
            false if self.nodes() == 1 => "write keys; others as L",
            false => "write keys; pick follower as L",
        }
    }

    /// The ways to end the processes of some nodes.
    pub(super) fn crashes(&self, nodes: &str) -> Vec<String> {
        let kinds = [Kind::Kill, Kind::Power].into_iter().filter(|kind| self.has(*kind));
        kinds.map(|kind| format!("{kind} {nodes}")).collect()
    }

    /// The hardest restart that the run allows.
    pub(super) fn restart(&self, node: &str) -> Option<String> {
        self.crashes(node).pop().map(|crash| format!("{crash}; start {node}"))
    }

    /// Loses what a cut has held between two groups, if the run has such faults.
    pub(super) fn lose_held(&self, one: &str, other: &str) -> String {
        self.with(Kind::BlackHole, &format!("try reset {one} <-> {other}"))
    }

    /// Each maintenance operation at a node.
    pub(super) fn operations(&self, node: &str) -> Vec<String> {
        let is_one_word = |name: &str| !name.contains(|c: char| c.is_whitespace() || ";#".contains(c));
        let operations = self.faults.iter().filter(|fault| fault.kind() == Kind::Operation);
        let names = operations.filter_map(|fault| fault.argument()).filter(|name| is_one_word(name));
        internal::lists::distinct(names.map(|name| format!("inject {}:{name} at {node}", Kind::Operation)))
    }

    /// The same during a fault, which may make them fail.
    pub(super) fn tried_operations(&self, node: &str) -> Vec<String> {
        self.operations(node).iter().map(|step| format!("try {step}")).collect()
    }

    /// Puts one operation at one of its nodes in the place of each `operate at`, or nothing if the run has none. The
    /// scripts take turns, because a case for each choice would make the cycle several times as long.
    pub(super) fn with_operations(&self, scripts: &[String]) -> Vec<String> {
        let replaced = |step: &str, turn: usize| {
            let Some(nodes) = step.trim().strip_prefix(OPERATE_AT) else { return step.to_owned() };
            let choices = Vec::from_iter(nodes.split(' ').flat_map(|node| self.tried_operations(node)));
            choices.iter().cycle().nth(turn).map(|choice| format!(" {choice}")).unwrap_or_default()
        };
        let in_script = |(turn, script): (usize, &String)| {
            Vec::from_iter(script.split(';').map(|step| replaced(step, turn))).join(";")
        };
        scripts.iter().enumerate().map(in_script).collect()
    }

    /// The steps that keep all clients away, and that let them return.
    pub(super) fn idleness(&self, Sides { near, far, .. }: &Sides) -> (String, String) {
        let serving = match self.setting.roles.main().filter(|main| *main != self.role) {
            Some(gateway) => gateway.name.clone(),
            None => format!("{near} {far} V"),
        };
        let step = |verb: &str| format!("{verb} clients -> {serving}");
        if self.setting.cuts_clients { (step("cut"), step("heal")) } else { Default::default() }
    }

    fn may_break_quorum(&self) -> bool {
        self.setting.timing.quorum != Quorum::Never
    }

    /// The step that makes a node lead.
    pub(super) fn promotion(&self, node: &str) -> Option<String> {
        let transfer = self.has(Kind::Transfer).then(|| format!("transfer to {node}"));
        let election =
            (self.may_break_quorum() && self.has(Kind::Partition)).then(|| format!("elect {node}"));
        transfer.or(election).filter(|_| self.has_leader)
    }

    /// Makes `L` or `F` lead, or else be needed for the majority, and asks it.
    pub(super) fn exposure(&self, node: &str, Sides { near, far, .. }: &Sides) -> String {
        if let Some(promotion) = self.promotion(node) {
            return format!("{promotion}; ask {node}");
        }

        // It may be a follower that refuses clients, so the nodes that depend on it are asked next.
        let (own, other) = if node == "L" { (near, far) } else { (far, near) };
        let isolation = self.has(Kind::Partition).then(|| format!("isolate {other}"));
        match isolation.or(self.crashes(other).pop()).filter(|_| self.may_break_quorum()) {
            Some(removal) => format!("ask {own} V {other}; {removal}; ask {own} V"),
            None => format!("sleep 1 unit; ask {own} V {other}"),
        }
    }

    /// What a node has wrong in its memory shows only before a restart, and what it has wrong on its disk only after.
    pub(super) fn exposures_around_restart(&self, node: &str, sides: &Sides) -> String {
        let exposure = self.exposure(node, sides);
        match self.restart(node) {
            Some(restart) => format!("{exposure}; heal; {restart}; {exposure}"),
            None => exposure,
        }
    }
}
