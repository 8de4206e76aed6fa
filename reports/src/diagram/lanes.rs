//! Draws all operations around an anomaly: every process in a row of its own, and above them the leader of the cluster.
//!
//! The drawing is as wide as the labels need, so its names are a drawing of their own, which stays in place while the page scrolls.

use checker::Anomaly;
use history::Operation;
use internal::lists::distinct;

use super::Background;

use super::leaders::{LEADER_ROW, draw_leaders, leaders};
use super::scene::{Axis, BESIDE, Bar, Names, Scene};
use crate::op::is_transaction;
use crate::surroundings::Surroundings;
use crate::svg::{Anchor, Svg, bold_width};
use crate::text::{grouped, moment, plural, prefixed, shortened};

const LEFT: f64 = 10.0;
/// The least room behind the last operation, for operations without an end.
const RIGHT: f64 = 190.0;
const CAPTION: &str = "Each process has a row. The order of all starts and ends is exact, and distances have no \
    meaning. Hatched: outcome unknown. Dashed outline: failed.";
const PENDING: &str = "earlier operations have an unknown outcome, and may have taken effect here.";

/// The rows of all processes.
pub(crate) struct Lanes {
    /// The SVG element with the names of the rows.
    pub(crate) names: String,
    /// The SVG element with the operations.
    pub(crate) operations: String,
    pub(crate) caption: String,
    /// The id of the contradiction, which may be outside of the visible part.
    pub(crate) target: Option<String>,
}

/// Draws the surroundings; `None` if they have no more operations than the proof.
pub(crate) fn draw(
    background: Background<'_>,
    id: &str,
    anomaly: &Anomaly,
    around: &Surroundings,
    proof: usize,
) -> Option<Lanes> {
    let operations: Vec<&Operation> =
        around.operations.iter().filter(|operation| !operation.is_assumed()).collect();
    if operations.len() <= proof {
        return None;
    }
    let bars = Bar::all(anomaly, &operations);
    let labelled = bars.iter().map(|Bar { operation, label, .. }| {
        (operation.process, operation.call, operation.effective_end(), bold_width(label) + 3.0 * BESIDE)
    });
    let axis = Axis::fitted(LEFT, &labelled.collect::<Vec<_>>());
    let (first, last) = axis.ends();
    let width =
        axis.at(last) + bars.iter().map(|bar| bold_width(&bar.label) + 2.0 * BESIDE).fold(RIGHT, f64::max);
    let leaders = leaders(background.events, first, last);
    let mut scene = Scene::new(width, Names::Apart, axis, &bars);
    scene.top += if leaders.is_empty() { 0.0 } else { LEADER_ROW };
    let title = format!("All {} from {} to {}", subject(&operations), moment(first, 3), moment(last, 3));
    let mut svg = scene.draw(id, &title, "All operations, by process", background);
    draw_leaders(&mut svg, &scene.axis, &leaders, width);
    let names_id = format!("{id}-names");
    let names_width = super::names_width(&operations);
    let mut names =
        Svg::new(&names_id, "operations", names_width, scene.height(), "Processes", "and their nodes");
    if !leaders.is_empty() {
        names.text(8.0, 42.0, Anchor::Start, "label strong", "leader");
    }
    scene.draw_names(&mut names, names_width);
    let pending =
        if around.pending > 0 { &format!(" {} {PENDING}", grouped(around.pending as u64)) } else { "" };
    let caption = format!("{title}. {CAPTION}{pending}{}", background.held_caption(&operations));
    let target = bars.iter().any(|bar| bar.is_wrong).then(|| format!("{id}-target"));
    Some(Lanes { names: names.finish(), operations: svg.finish(), caption, target })
}

/// `73 operations on k3`.
fn subject(operations: &[&Operation]) -> String {
    let is_common = operations.iter().all(|operation| operation.key == operations[0].key);
    let key = operations[0].key.as_deref().filter(|_| is_common).unwrap_or_default();

    // Without a key, only the functions of the proof are shown.
    let has_no_keys =
        operations.iter().all(|operation| operation.key.is_none() && !is_transaction(operation));
    let functions =
        distinct(operations.iter().filter(|_| has_no_keys).map(|operation| shortened(&operation.f, 20)));
    plural(operations.len(), "operation")
        + &prefixed(" on ", &shortened(key, 40))
        + &prefixed(" of the functions ", &functions.join(", "))
}
