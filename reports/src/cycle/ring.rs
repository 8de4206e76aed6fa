//! The layout of a cycle's boxes and arrows: clockwise from the top left, in two columns.
//!
//! The first box is at the top of the left column. The next ones are in the right column from top to bottom, and the others in
//! the left column from bottom to top. So arrows are vertical inside a column and horizontal at the top and at the bottom, where
//! nothing else is between the columns.
//!
//! On phones there is only one column, and the last arrow returns to the first box on its right.

use crate::diagram::{NARROW, WIDE};
use crate::svg::{Anchor, through};

/// The width of a box, in CSS pixels.
const BOX_WIDTH: f64 = 340.0;
const MARGIN: f64 = 2.0;
const RIGHT: f64 = WIDE - BOX_WIDTH - MARGIN;
/// The maximum width of a label between the columns.
const LABEL_WIDTH: f64 = 300.0;
/// The same for the drawing with one column.
const COLUMN_BOX_WIDTH: f64 = 324.0;
const COLUMN_LABEL_WIDTH: f64 = 280.0;
/// The minimum height of a box, with room for a horizontal arrow and half of its label beside it.
const MIN_HEIGHT: f64 = 66.0;
/// The distance between boxes of a column, with room for a label.
const GAP: f64 = 62.0;
/// The distance of a horizontal arrow from the upper or lower edge of a box, and of a vertical arrow from the left edge.
const PORT: f64 = 46.0;
const TURN: f64 = 40.0;
/// Half of the distance between the two arrows of a cycle of two boxes.
const APART: f64 = 9.0;
/// The distance between the head of an arrow and the box.
const CLEAR: f64 = 2.0;
/// The length of an arrow's head, and half its width.
const HEAD: (f64, f64) = (9.0, 5.0);
const CORNER: f64 = 10.0;
/// The minimum height of an arrow that turns upwards.
const RISE: f64 = 26.0;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Place {
    pub(super) x: f64,
    pub(super) y: f64,
    pub(super) height: f64,
}

impl Place {
    fn bottom(self) -> f64 {
        self.y + self.height
    }
}

type Point = (f64, f64);

/// An arrow of one straight line, or of a horizontal and a vertical line.
pub(super) struct Arrow {
    points: Vec<Point>,
    /// The position of the first line of its label.
    pub(super) label: Point,
    pub(super) anchor: Anchor,
}

/// The layout of all boxes, in the order of the cycle.
#[derive(Debug)]
pub(super) struct Ring {
    pub(super) places: Vec<Place>,
    pub(super) height: f64,
    pub(super) box_width: f64,
    pub(super) label_width: f64,
}

impl Ring {
    /// A ring of at least two boxes, with the heights that they need.
    pub(super) fn new(heights: &[f64]) -> Self {
        let heights: Vec<f64> = heights.iter().map(|height| height.max(MIN_HEIGHT)).collect();
        let last_on_right = heights.len().div_ceil(2);
        let right: Vec<usize> = (1..=last_on_right).collect();
        let left: Vec<usize> = std::iter::once(0).chain((last_on_right + 1..heights.len()).rev()).collect();
        let of_boxes = |column: &[usize]| column.iter().map(|at| heights[*at]).sum::<f64>();
        let needed = |column: &[usize]| of_boxes(column) + GAP * (column.len() - 1) as f64;
        let of_arrows = match heights.len() {
            // Both arrows are between the two boxes.
            2 => 2.0 * (PORT + APART),
            // The last arrow runs below the first box and turns up to it.
            3 => heights[0] + RISE + PORT,
            _ => 0.0,
        };
        let inner = needed(&left).max(needed(&right)).max(of_arrows);
        let mut places = vec![Place::default(); heights.len()];
        for (column, x) in [(left, MARGIN), (right, RIGHT)] {
            let free = inner - of_boxes(&column);
            let mut y = if heights.len() == 2 { MARGIN + free / 2.0 } else { MARGIN };
            let gap = free / (column.len() - 1).max(1) as f64;
            for at in column {
                places[at] = Place { x, y, height: heights[at] };
                y += heights[at] + gap;
            }
        }
        let height = inner + 2.0 * MARGIN;
        Self { places, height, box_width: BOX_WIDTH, label_width: LABEL_WIDTH }
    }

    /// The same boxes in one column.
    pub(super) fn column(heights: &[f64]) -> Self {
        let mut y = MARGIN;
        let mut place = |height: &f64| {
            let place = Place { x: MARGIN, y, height: *height };
            y = place.bottom() + GAP;
            place
        };
        let places = heights.iter().map(&mut place).collect();
        Self { places, height: y, box_width: COLUMN_BOX_WIDTH, label_width: COLUMN_LABEL_WIDTH }
    }

    /// The arrow from a box to the next one.
    pub(super) fn arrow(&self, at: usize) -> Arrow {
        let (from, to) = (self.places[at], self.places[(at + 1) % self.places.len()]);
        let is_pair = self.places.len() == 2;
        if self.box_width == COLUMN_BOX_WIDTH {
            return if from.y < to.y { vertical(from, to) } else { returning(from, to) };
        }
        if at == 0 {
            let y = if is_pair { self.height / 2.0 - APART } else { from.y + PORT };
            let points = vec![(from.x + BOX_WIDTH, y), (to.x - CLEAR, y)];
            return Arrow { points, label: (WIDE / 2.0, y - 26.0), anchor: Anchor::Middle };
        }
        if from.x < RIGHT || to.x >= RIGHT {
            return vertical(from, to);
        }
        let y = if is_pair { self.height / 2.0 + APART } else { from.bottom() - PORT };
        let points = if is_pair || y < to.bottom() {
            vec![(from.x, y), (to.x + BOX_WIDTH + CLEAR, y)]
        } else {
            vec![(from.x, y), (to.x + TURN, y), (to.x + TURN, to.bottom() + CLEAR)]
        };
        Arrow { points, label: (WIDE / 2.0, y + 20.0), anchor: Anchor::Middle }
    }
}

/// An arrow between adjacent boxes of a column.
fn vertical(from: Place, to: Place) -> Arrow {
    let x = from.x + TURN;
    let (start, end) =
        if from.y < to.y { (from.bottom(), to.y - CLEAR) } else { (from.y, to.bottom() + CLEAR) };
    let label = (x + 16.0, f64::midpoint(start, end) - 3.0);
    Arrow { points: vec![(x, start), (x, end)], label, anchor: Anchor::Start }
}

/// The arrow from the last box of a single column to the first.
fn returning(from: Place, to: Place) -> Arrow {
    let (x, below, beside) = (from.x + TURN, from.bottom() + GAP - CLEAR, NARROW - 2.0 * MARGIN);
    let (port, edge) = (to.y + to.height / 2.0, to.x + COLUMN_BOX_WIDTH + CLEAR);
    let points = vec![(x, from.bottom()), (x, below), (beside, below), (beside, port), (edge, port)];
    Arrow { points, label: (x + 16.0, from.bottom() + GAP / 2.0 - 3.0), anchor: Anchor::Start }
}

impl Arrow {
    /// The SVG path of the line, with a rounded corner.
    pub(super) fn line(&self) -> String {
        if let [(x, y), (corner, _), (_, end)] = self.points[..] {
            let (before, after) = (corner + CORNER, y - CORNER);
            return format!("M{x:.1} {y:.1}H{before:.1}Q{corner:.1} {y:.1} {corner:.1} {after:.1}V{end:.1}");
        }
        through(&self.points)
    }

    pub(super) fn head(&self) -> String {
        let [.., (from_x, from_y), (x, y)] = self.points[..] else { return String::new() };
        let sign = |length: f64| if length == 0.0 { 0.0 } else { length.signum() };
        let (right, down) = (sign(x - from_x), sign(y - from_y));
        let (length, half) = HEAD;
        let (base_x, base_y) = (x - length * right, y - length * down);
        let (across_x, across_y) = (half * down, half * right);
        through(&[(x, y), (base_x + across_x, base_y + across_y), (base_x - across_x, base_y - across_y)])
            + "Z"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rings() -> impl Iterator<Item = Ring> {
        (2..30).flat_map(|nodes| {
            [40.0, 90.0, 182.0].into_iter().flat_map(move |most| {
                let heights: Vec<f64> = (0..nodes).map(|at| most - (at * 37 % 100) as f64 / 3.0).collect();
                [Ring::new(&heights), Ring::column(&heights)]
            })
        })
    }

    #[test]
    fn boxes_have_room_for_a_label_between_them() {
        for ring in rings() {
            for (at, place) in ring.places.iter().enumerate() {
                assert!(place.y >= MARGIN && place.bottom() <= ring.height - MARGIN + 0.1, "{ring:?}");
                let below = ring.places[at + 1..].iter().filter(|other| other.x == place.x);
                for other in below {
                    let is_apart =
                        other.y >= place.bottom() + GAP - 0.1 || place.y >= other.bottom() + GAP - 0.1;
                    assert!(is_apart, "{ring:?}");
                }
            }
        }
    }

    #[test]
    fn labels_do_not_overlap() {
        const LABEL_HEIGHT: f64 = 34.0;
        for ring in rings() {
            let labels: Vec<Point> = (0..ring.places.len()).map(|at| ring.arrow(at).label).collect();
            for (at, (x, y)) in labels.iter().enumerate() {
                assert!(*y > 12.0 && *y + LABEL_HEIGHT - 12.0 < ring.height, "{ring:?}");
                let is_near = |other: &&Point| other.0 == *x && (other.1 - y).abs() < LABEL_HEIGHT;
                assert_eq!(labels[at + 1..].iter().find(is_near), None, "{ring:?}");
            }
        }
    }

    #[test]
    fn arrows_end_at_the_next_box() {
        for ring in rings() {
            for at in 0..ring.places.len() {
                let arrow = ring.arrow(at);
                let (x, y) = arrow.points[arrow.points.len() - 1];
                let to = ring.places[(at + 1) % ring.places.len()];
                let near = |start: f64, length: f64, point: f64| {
                    point >= start - CLEAR - 0.1 && point <= start + length + CLEAR + 0.1
                };
                assert!(near(to.x, ring.box_width, x) && near(to.y, to.height, y), "{at} of {ring:?}");
            }
        }
    }
}
