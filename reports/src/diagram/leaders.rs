//! The row above the operations of a drawing that shows which node was seen to lead.

use history::{Nanos, RunEvent};

use super::scene::Axis;
use crate::events;
use crate::svg::{Anchor, Svg, text_width};
use crate::text::shortened;

pub(super) const LEADER_ROW: f64 = 24.0;

/// The time from which a node led, and its name; without a name there was no leader.
type LeaderChange = (Nanos, Option<String>);

/// The leaders between two times, the first one from the beginning.
pub(super) fn leaders(events: &[RunEvent], first: Nanos, last: Nanos) -> Vec<LeaderChange> {
    let mut leaders = Vec::new();
    for (time, node, _) in events::leaders(events).filter(|(time, ..)| *time <= last) {
        if time <= first {
            leaders.clear();
        }
        leaders.push((time.max(first), node.map(|node| shortened(&node.0, 12))));
    }
    leaders
}

pub(super) fn draw_leaders(svg: &mut Svg, axis: &Axis, leaders: &[LeaderChange], width: f64) {
    for (at, (from, name)) in leaders.iter().enumerate() {
        let to = leaders.get(at + 1).map_or(width - 12.0, |next| axis.at(next.0));
        let from = axis.at(*from);
        let class = if name.is_some() { "leads" } else { "leaderless" };
        let label = name.as_ref().map_or_else(|| "no leader".to_owned(), |name| format!("{name} leads"));

        // A gap separates two leaders in a row.
        svg.open_tooltip(&label);
        svg.rect(from, 28.0, (to - from - 1.0).max(2.0), 18.0, class);
        if let Some(text) = [&label].into_iter().chain(name).find(|text| text_width(text) + 8.0 < to - from) {
            svg.text(from + 4.0, 41.0, Anchor::Start, "inside", text);
        }
        svg.close();
    }
}
