//! Draws the operations of an anomaly: one row per process, a bar from invocation to completion, and the active faults behind
//! them. `range` draws the values that a counter can have had, and `lanes` all operations around the anomaly.
//!
//! The time axis is linear if all intervals between two timestamps are wide enough to be visible. Otherwise (a write, ten seconds
//! without operations, two reads of a millisecond) it is *distorted*: each interval has a minimum width, and the remaining width
//! is distributed by the square root of the intervals' lengths. The order of timestamps is always exact, and the caption mentions
//! the distortion.

pub(crate) mod lanes;
mod leaders;
pub(crate) mod range;
mod scene;

use checker::Anomaly;
use history::{Nanos, Operation, Outcome, RunEvent};
use internal::lists::Order;

use self::leaders::{LEADER_ROW, draw_leaders, leaders};
use self::scene::{Axis, Bar, Names, Scene, names_width, process_name};
use crate::faults::Fault;
use crate::svg::Anchor;

/// The widths of drawings for screens and paper, and for phones, in CSS pixels.
pub(crate) const WIDE: f64 = 1000.0;
pub(crate) const NARROW: f64 = 358.0;
/// The maximum number of operations in a diagram.
const MAX_OPERATIONS: usize = 60;

/// Explains the part of a bar in which an answer was held.
const HELD: &str =
    " Light part of a bar: its response was in flight, and was held until the fault was active.";

pub(crate) struct Diagram {
    /// The SVG elements for both widths.
    pub(crate) wide: String,
    pub(crate) narrow: String,
    pub(crate) caption: String,
}

impl Diagram {
    /// `draw` makes the SVG element with an id and a width.
    pub(crate) fn new(id: &str, caption: String, draw: &dyn Fn(&str, f64) -> String) -> Self {
        Self { wide: draw(id, WIDE), narrow: draw(&format!("{id}-narrow"), NARROW), caption }
    }
}

/// What happened in the cluster behind the operations. Nothing is known of it for a history without a run.
#[derive(Clone, Copy, Default)]
pub(crate) struct Background<'a> {
    pub(crate) faults: &'a [Fault],
    pub(crate) events: &'a [RunEvent],
}

impl<'a> Background<'a> {
    /// Explains held answers, if one of these operations has one.
    fn held_caption(self, operations: &[&Operation]) -> &'static str {
        if operations.iter().any(|operation| self.held(operation).is_some()) { HELD } else { "" }
    }

    /// What was held for the first fault that began between these operations. A lost write can precede the answer that was held.
    fn held_between(self, operations: &[&Operation]) -> Option<String> {
        let (first, last) = (operations.first()?.call, operations.last()?.call);
        self.events.iter().find_map(|event| match event {
            RunEvent::Held { time, since, detail, .. } if (first..=last).contains(time) => {
                Some(format!(" At {since} {detail}."))
            }
            _ => None,
        })
    }

    /// The time during which the answer to a write was held while a fault began, and what the run says about it.
    fn held(self, operation: &Operation) -> Option<(Nanos, Nanos, &'a str)> {
        let end = operation.effective_end()?;
        self.events.iter().find_map(|event| match event {
            RunEvent::Held { time, since, acknowledged, detail, .. } => {
                let is_meant = acknowledged.contains(&operation.process);
                (is_meant && operation.call <= *since && *time <= end).then_some((*since, *time, &**detail))
            }
            _ => None,
        })
    }
}

/// Draws operations; `None` when there are none. `id` must be unique in the page.
pub(crate) fn draw(
    background: Background<'_>,
    id: &str,
    anomaly: &Anomaly,
    operations: &[Operation],
) -> Option<Diagram> {
    let mut drawn: Vec<&Operation> = operations.iter().take(MAX_OPERATIONS).collect();
    drawn.order_by_key(|operation| (operation.call, operation.index));
    drawn.dedup_by_key(|operation| operation.index);
    let recorded = drawn.iter().filter(|operation| !operation.is_assumed());
    let ends = recorded.flat_map(|operation| [Some(operation.call), operation.effective_end()]);
    let times: Vec<Nanos> = ends.flatten().collect();
    if times.is_empty() {
        return None;
    }
    let bars = Bar::all(anomaly, &drawn);
    let words = |bar: &Bar<'_>| format!("{}: {}", process_name(bar.operation.process), bar.label);
    let desc = bars.iter().map(words).collect::<Vec<_>>().join("; ");
    let scene = |width: f64| {
        let (left, right, names) = if width == WIDE {
            (names_width(&drawn) + 8.0, 36.0, Names::Left)
        } else {
            (12.0, 30.0, Names::Above)
        };
        Scene::new(width, names, Axis::between(left, width - right, times.clone()), &bars)
    };
    let caption = caption(&scene(WIDE).axis, &drawn, operations.len())
        + background.held_caption(&drawn)
        + &background.held_between(&drawn).unwrap_or_default();
    let title = "Operations of the anomaly, by process";
    Some(Diagram::new(id, caption, &|id, width| {
        let mut scene = scene(width);
        let (first, last) = scene.axis.ends();
        let leaders = leaders(background.events, first, last);
        scene.top += if leaders.is_empty() { 0.0 } else { LEADER_ROW };

        let mut svg = scene.draw(id, title, &desc, background);
        draw_leaders(&mut svg, &scene.axis, &leaders, width);
        if width == WIDE && !leaders.is_empty() {
            svg.text(8.0, 42.0, Anchor::Start, "label strong", "leader");
        }
        svg.finish()
    }))
}

/// Explains what the drawing has, and nothing else.
fn caption(axis: &Axis, operations: &[&Operation], total: usize) -> String {
    let has = |is: fn(&Operation) -> bool| operations.iter().any(|operation| is(operation));
    let (drawn, has_pending) = (operations.len(), has(|operation| operation.effective_end().is_none()));
    let omitted = format!(" Only the first {drawn} of {total} operations are shown.");
    let lasts = if axis.times[0].line().is_some() {
        "from the line of its invocation to the line of its completion; distances have no meaning"
    } else {
        "from invocation to completion"
    };
    let rest = [
        (has_pending, " Hatched, open-ended bar: outcome unknown (info)."),
        (has(|operation| operation.outcome == Outcome::Fail), " Dashed outline: failed."),
        (has(Operation::is_assumed), " Dotted bar: assumed initial value, not recorded."),
        (
            axis.is_distorted,
            " The time axis is not linear, to make short intervals visible; the order of all events is exact.",
        ),
        (drawn < total, omitted.as_str()),
    ];
    let rest: String = rest.iter().filter(|(is_needed, _)| *is_needed).map(|(_, text)| *text).collect();
    format!("Each bar is an operation, {lasts}.{rest}")
}

#[cfg(test)]
mod tests {
    use history::{NodeId, Process};

    use super::*;
    use crate::op::example;

    #[test]
    fn answer_that_was_held_is_a_part_of_its_bar() {
        let write = Operation { call: Nanos(100), ret: Some(Nanos(900)), ..example() };
        let held = |process| RunEvent::Held {
            time: Nanos(850),
            since: Nanos(300),
            fault: 0,
            on: "acked".to_owned(),
            number: 1,
            node: NodeId::numbered(1),
            to: None,
            acknowledged: vec![process],
            detail: "it waited <here>".to_owned(),
        };
        let drawn = |process, operations: &[Operation]| {
            let background = Background { faults: &[], events: &[held(process)] };
            draw(background, "x", &Anomaly::default(), operations).unwrap()
        };
        let Diagram { wide, narrow, caption } = drawn(write.process, std::slice::from_ref(&write));
        assert!(wide.contains("<title>it waited &lt;here&gt;</title>"));
        assert!(narrow.contains("class=\"held\"") && caption.contains("was held"));
        let other = drawn(Process(2), std::slice::from_ref(&write));
        assert!(!other.wide.contains("class=\"held\"") && !other.caption.contains("was held"));

        let read = Operation { index: write.index + 1, call: Nanos(950), ret: Some(Nanos(990)), ..example() };
        let around = drawn(Process(2), &[write, read]);
        assert!(around.caption.ends_with(" it waited <here>.") && !other.caption.contains("it waited"));
    }
}
