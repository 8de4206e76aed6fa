//! Draws all operations around an anomaly: every process in a row of its own, and above them the leader of the cluster.
//!
//! The drawing is as wide as the labels need, so its names are a drawing of their own, which stays in place while the page scrolls.

use history::{Nanos, Operation, RunEvent};

use super::FaultWindows;
use super::axis::Axis;
use super::scene::{BESIDE, Layout, Names, Scene};
use crate::evidence::Evidence;
use crate::load::Run;
use crate::surroundings::Surroundings;
use crate::svg::{Anchor, Svg, bold_width, text_width};
use crate::text::{grouped, plural, seconds, shortened};

const LEFT: f64 = 10.0;
/// The room behind the last operation, for its label and for operations without an end.
const RIGHT: f64 = 190.0;
const NAMES_WIDTH: f64 = 92.0;
const LEADER_ROW: f64 = 24.0;

/// The rows of all processes.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Lanes {
    /// The SVG element with the names of the rows.
    pub(crate) names: String,
    /// The SVG element with the operations.
    pub(crate) operations: String,
    pub(crate) title: String,
    pub(crate) caption: String,
    /// The id of the contradiction, which may be outside of the visible part.
    pub(crate) target: Option<String>,
}

/// The time from which a node led, and its name; without a name there was no leader.
type LeaderChange = (Nanos, Option<String>);

/// Draws the surroundings; `None` if they have no more operations than the proof. A history without a run has no leaders and faults.
pub(crate) fn draw(
    run: Option<&Run>,
    id: &str,
    evidence: Evidence<'_>,
    around: &Surroundings,
    proof: usize,
) -> Option<Lanes> {
    let operations: Vec<&Operation> =
        around.operations.iter().filter(|operation| !operation.is_assumed()).collect();
    if operations.len() <= proof {
        return None;
    }
    let with_key = operations.iter().any(|operation| operation.key != operations[0].key);
    let bar = |operation: &&Operation| {
        let width = bold_width(&evidence.label(operation, with_key)) + 3.0 * BESIDE;
        (operation.process, operation.call, operation.effective_end(), width)
    };
    let bars: Vec<_> = operations.iter().map(bar).collect();
    let axis = Axis::fitted(LEFT, &bars);
    let width = axis.x.last().copied().unwrap_or_default() + RIGHT;
    let (first, last) = axis.ends();
    let leaders = run.map(|run| leaders(run, first, last)).unwrap_or_default();
    let layout = Layout { width, left: LEFT, right: RIGHT, names: Names::Apart };
    let lowered = if leaders.is_empty() { 0.0 } else { LEADER_ROW };
    let scene = Scene::new(layout, axis, &operations, evidence, with_key).lower(lowered);
    let title = title(&operations, first, last);
    let has_target = operations.iter().any(|operation| evidence.is_wrong(operation));
    let target = has_target.then(|| format!("{id}-target"));
    let mut svg = Svg::new(id, "operations", width, scene.height(), &title, "All operations, by process");
    let faults = run.map(FaultWindows::of).unwrap_or_default();
    scene.draw(&mut svg, faults);
    draw_leaders(&mut svg, scene.axis(), &leaders, width);
    let names_id = format!("{id}-names");
    let mut names =
        Svg::new(&names_id, "operations", NAMES_WIDTH, scene.height(), "Processes", "and their nodes");
    if !leaders.is_empty() {
        names.text(8.0, 42.0, Anchor::Start, "label strong", "leader");
    }
    scene.draw_names(&mut names);
    Some(Lanes {
        names: names.finish(),
        operations: svg.finish(),
        title,
        caption: caption(around) + faults.held_caption(&operations),
        target,
    })
}

/// `All 73 operations on k3 from 5.120 s to 5.610 s`.
fn title(operations: &[&Operation], first: Nanos, last: Nanos) -> String {
    let key = operations[0]
        .key
        .as_deref()
        .filter(|key| operations.iter().all(|operation| operation.key.as_deref() == Some(*key)));
    let of_key = key.map_or_else(String::new, |key| format!(" on {}", shortened(key, 40)));
    let at = |time: Nanos| if time.line().is_some() { time.to_string() } else { seconds(time, 3) };
    format!("All {}{of_key} from {} to {}", plural(operations.len(), "operation"), at(first), at(last))
}

fn caption(around: &Surroundings) -> String {
    let pending = match around.pending {
        0 => String::new(),
        pending => format!(
            " {} earlier operations have an unknown outcome, and may have taken effect here.",
            grouped(pending as u64)
        ),
    };
    format!(
        "Each process has a row. The order of all starts and ends is exact, and distances have no meaning. Hatched: outcome \
         unknown. Dashed outline: failed.{pending}"
    )
}

/// The leaders between two times, the first one from the beginning.
fn leaders(run: &Run, first: Nanos, last: Nanos) -> Vec<LeaderChange> {
    let mut leaders: Vec<LeaderChange> = Vec::new();
    for event in &run.events {
        let RunEvent::Leader { time, node, .. } = event else { continue };
        let name = node.as_ref().map(|node| shortened(&node.0, 12));
        if *time <= first {
            leaders = vec![(first, name)];
        } else if *time <= last {
            leaders.push((*time, name));
        }
    }
    leaders
}

fn draw_leaders(svg: &mut Svg, axis: &Axis, leaders: &[LeaderChange], width: f64) {
    for (at, (from, name)) in leaders.iter().enumerate() {
        let to = leaders.get(at + 1).map_or(width - 12.0, |next| axis.at(next.0));
        let from = axis.at(*from);
        let class = if name.is_some() { "leads" } else { "leaderless" };
        svg.rect(from, 28.0, (to - from).max(2.0), 18.0, class);
        let label = name.as_ref().map_or_else(|| "no leader".to_owned(), |name| format!("{name} leads"));
        if text_width(&label) + 8.0 < to - from {
            svg.text(from + 4.0, 41.0, Anchor::Start, "inside", &label);
        }
    }
}
