//! The timeline: one row per kind of fault, one for all generated scenarios, and rows for anomalies, leaders, availability and incidents.
//!
//! An anomaly is a cross at the moment of the contradiction, with a line back to the first operation of its proof, and links to its
//! section. Another row shows when the lost writes had been acknowledged.

use checker::{Affected, Anomaly};
use history::{Nanos, NodeId, RunEvent, RunPhase};
use internal::lists::{Order, distinct};
use internal::situations::is_case;
use judge::text::fault_name;

use crate::events::{incident, leaders};
use crate::faults::{Fault, Role};
use crate::load::Run;
use crate::metrics::Metrics;
use crate::op::decisive;
use crate::plots::{Bars, Drawing, Frame, LEFT, MIN_BAR, RIGHT, WIDTH, guarded, is_shaded};
use crate::proof::MAX_ANOMALIES;
use crate::roles::LeaderTrack;
use crate::svg::{Anchor, Svg, text_width, through};
use crate::text::{clip, grouped, plural, shortened, span};

const ROW: f64 = 19.0;
const BASELINE: f64 = 13.5;
const TOP: f64 = 24.0;
const BOTTOM: f64 = 24.0;
/// How many incidents and phases are drawn.
const MAX_MARKS: usize = 1000;
/// In how many lines anomalies, and the faults of a kind, are drawn, and how many rows of lost writes there are.
const MAX_LINES: usize = 6;
const MAX_AFFECTED: usize = 3;
/// The maximum length of the name of a row.
const NAME_CHARACTERS: usize = 18;
/// The room on each side of a label.
const MARGIN: f64 = 4.0;
/// Half of the width of a cross.
const CROSS: f64 = 5.0;
/// The class of the one bar that is drawn even where another one is.
const LONGEST_GAP: &str = "gap longest";

pub(super) fn draw(frame: &Frame, run: &Run, metrics: &Metrics) -> Drawing {
    let mut caption = "Faults last from their injection until they were healed.".to_owned();
    if run.faults.iter().any(|fault| fault.hit == Some(Role::Leader)) {
        caption += " ★ marks a fault that hit the leader.";
    }
    guarded("timeline", "Timeline of the run", caption, &|title, caption| {
        let mut rows =
            Rows { frame, run, svg: Svg::default(), y: TOP - ROW, bars: Bars::default(), labels: Vec::new() };
        rows.anomalies();
        let affected =
            run.verdict.anomalies.iter().filter_map(|found| Some((found, found.affected.as_ref()?)));
        affected.take(MAX_AFFECTED).for_each(|(anomaly, writes)| rows.affected(anomaly, writes));
        distinct(run.faults.iter().filter(|fault| fault.window.is_some()).map(row_of))
            .into_iter()
            .for_each(|name| rows.faults(name));
        if !run.has_commands() || run.info.nodes.len() > 1 {
            LeaderTrack::all(&run.origin.roles, &run.entries).iter().for_each(|track| rows.leaders(track));
        }

        // The time between two successes of a command is mostly its own duration.
        if !run.has_commands() {
            rows.gaps(metrics);
        }
        rows.incidents();
        rows.stalls();
        let height = rows.y + ROW + BOTTOM;
        let mut svg = Svg::new("timeline", "timeline", WIDTH, height, title, caption);
        svg.text(LEFT - 8.0, 16.0, Anchor::End, "heading", "Timeline");
        phases(&mut svg, frame, run, height);
        svg.append(&rows.svg);
        ticks(&mut svg, frame, height);
        Ok(svg.finish())
    })
}

/// The rows, which are drawn from top to bottom.
struct Rows<'a> {
    frame: &'a Frame,
    run: &'a Run,
    svg: Svg,
    /// The upper edge of the last row, and its bars.
    y: f64,
    bars: Bars,
    /// Where that row has text.
    labels: Vec<(f64, f64)>,
}

impl Rows<'_> {
    /// Begins a row if it is needed.
    fn begin(&mut self, name: &str, is_needed: bool) {
        if is_needed {
            self.y += ROW;
            self.bars = Bars::default();
            self.labels.clear();
            self.svg.line(LEFT, self.y + ROW, WIDTH - RIGHT, self.y + ROW, "grid");
            self.svg.text(
                LEFT - 8.0,
                self.y + BASELINE,
                Anchor::End,
                "label",
                &shortened(name, NAME_CHARACTERS),
            );
        }
    }

    /// Draws a label unless another one is there. The tooltip of its mark says the same.
    fn text(&mut self, x: f64, anchor: Anchor, class: &str, text: &str) {
        let width = text_width(text);
        let from = match anchor {
            Anchor::Start => x,
            Anchor::Middle => x - width / 2.0,
            Anchor::End => x - width,
        };

        if self.labels.iter().all(|(left, right)| from + width <= *left || *right <= from) {
            self.labels.push((from, from + width));
            self.svg.text(x, self.y + BASELINE, anchor, class, text);
        }
    }

    /// Draws a bar with a tooltip, and the first of the labels that fits inside.
    fn bar(&mut self, interval: (Nanos, Nanos), class: &str, labels: &[&str], tooltip: &dyn Fn() -> String) {
        let (from, to) = self.frame.extent(interval);
        if self.bars.shows((from, to)) || class == LONGEST_GAP {
            self.svg.open_tooltip(&tooltip());
            self.svg.rounded(from, self.y + 2.0, (to - from).max(MIN_BAR), ROW - 4.0, 2.0, class);
            if let Some(label) = labels.iter().find(|label| fits(label, to - from)) {
                self.text(from + 4.0, Anchor::Start, "inside", label);
            }
            self.svg.close();
        }
    }

    fn cross(&mut self, x: f64, class: &str) {
        let y = self.y + ROW / 2.0;
        let strokes = [CROSS, -CROSS].map(|half| through(&[(x - half, y - CROSS), (x + half, y + CROSS)]));
        self.svg.path(&strokes.concat(), class);
    }

    /// Draws the contradictions in as many rows as their labels need.
    fn anomalies(&mut self) {
        let mut free_from = [f64::MIN; MAX_LINES];
        let mut lines = [const { Vec::new() }; MAX_LINES];
        for (number, anomaly) in (1..=MAX_ANOMALIES).zip(&self.run.verdict.anomalies) {
            let Some((first, end)) = period(self.run, anomaly) else { continue };
            let x = self.frame.x(end.as_secs_f64());
            let line = free_from.iter().position(|free| *free <= x - 2.0 * CROSS).unwrap_or(MAX_LINES - 1);
            free_from[line] = x + 2.0 * CROSS + text_width(&shortened(&anomaly.id, 8));
            lines[line].push((number, anomaly, (first, end)));
        }
        for (line, marks) in lines.into_iter().enumerate() {
            self.begin(if line == 0 { "anomalies" } else { "" }, !marks.is_empty());
            marks.into_iter().for_each(|(number, anomaly, proof)| self.contradiction(number, anomaly, proof));
        }
    }

    /// `proof` is the time from the first operation to the contradiction.
    fn contradiction(&mut self, number: usize, anomaly: &Anomaly, proof: (Nanos, Nanos)) {
        let ((from, x), y) = (self.frame.extent(proof), self.y + ROW / 2.0);
        let tooltip = format!("{} {}, {}", anomaly.id, clip(anomaly.name(), 60), proof.1);
        self.svg.open_link(&format!("anomaly-{number}"), &tooltip);
        self.svg.line(from, y, x, y, "back");
        self.svg.line(from, y - 3.0, from, y + 3.0, "back");
        self.cross(x, "contradiction");
        let label = shortened(&anomaly.id, 8);
        let is_at_edge = x + 2.0 * CROSS + text_width(&label) > WIDTH;
        let (x, anchor) = if is_at_edge { (x - 8.0, Anchor::End) } else { (x + 8.0, Anchor::Start) };
        self.text(x, anchor, "inside strong", &label);
        self.svg.close_link();
    }

    /// Draws when the lost writes of an anomaly had been acknowledged.
    fn affected(&mut self, Anomaly { id, kind, .. }: &Anomaly, Affected { number, times }: &Affected) {
        self.begin(&format!("{} writes", if kind == "lost" { kind } else { id }), true);
        let (Some(first), Some(last)) = (times.first(), times.last()) else { return };
        let writes = plural(*number as usize, "write");
        self.svg.open_tooltip(&format!("{writes} of {id}, acknowledged from {first} to {last}"));
        for x in times.iter().map(|time| self.frame.x(time.as_secs_f64())) {
            self.svg.line(x, self.y + 3.0, x, self.y + ROW - 3.0, "affected");
        }
        let (label, x) = (grouped(*number), self.frame.x(last.as_secs_f64()) + 6.0);
        let (x, anchor) =
            if x + text_width(&label) > WIDTH { (x - 12.0, Anchor::End) } else { (x, Anchor::Start) };
        self.text(x, anchor, "inside strong", &label);
        self.svg.close();
    }

    /// Faults that are active at once get a line each. So do scenarios whose names would meet, because nothing else tells them apart.
    fn faults(&mut self, name: &str) {
        let own = self.run.faults.iter().filter(|fault| row_of(fault) == name);
        let mut own = Vec::from_iter(own.filter_map(|fault| Some((fault, fault.window?))));
        own.order_by_key(|(_, window)| window.0);

        let mut free_from = [f64::MIN; MAX_LINES];
        let mut lines = [const { Vec::new() }; MAX_LINES];
        for (fault, window) in own {
            let (left, right) = self.frame.extent(window);
            let label = label_of(fault);
            let is_beside = fault.is_scenario() && is_shaded(self.run) && !fits(&label, right - left);

            let line = free_from.iter().position(|free| *free <= left).unwrap_or(MAX_LINES - 1);
            free_from[line] = right + if is_beside { text_width(&label) + 2.0 * MARGIN + 1.0 } else { 0.0 };
            lines[line].push((fault, window));
        }

        for (line, faults) in lines.iter().enumerate() {
            self.begin(if line == 0 { name } else { "" }, !faults.is_empty());
            self.line_of_faults(faults);
        }
    }

    fn line_of_faults(&mut self, own: &[(&Fault, (Nanos, Nanos))]) {
        for (index, &(fault, (from, to))) in own.iter().enumerate() {
            let label = label_of(fault);
            let tooltip = || format!("{}, {from} to {to}", clip(&fault.label(), 120));
            self.bar((from, to), &format!("fault fault-{}", fault.style), &[&label], &tooltip);

            // A bar without room for its label has it at its side, or else only the star.
            let (left, right) = self.frame.extent((from, to));
            let next = own.get(index + 1).map_or(WIDTH, |(_, window)| self.frame.extent(*window).0);
            if fits(&label, right - left) || !is_shaded(self.run) {
                continue;
            }
            if fits(&label, next - right) {
                self.text(right + 4.0, Anchor::Start, "inside", &label);
            } else if fault.hit == Some(Role::Leader) {
                self.text(f64::midpoint(left, right), Anchor::Middle, "inside", &fault.starred(""));
            }
        }
    }

    fn leaders(&mut self, track: &LeaderTrack) {
        self.leaders_of_shards(track);

        let seen: Vec<_> = leaders(&track.events).collect();
        self.begin(&track.title(), !seen.is_empty());
        for (index, &(from, node, term)) in seen.iter().enumerate() {
            let to = seen.get(index + 1).map_or(Nanos(u64::MAX), |next| next.0);
            let Some(NodeId(node)) = node else {
                self.bar((from, to), "leaderless", &["none"], &|| format!("no leader detected from {from}"));
                continue;
            };
            let long = if term > 0 { &format!("{node} (term {term})") } else { node };
            let tooltip = || format!("{node} is the leader{}, from {from}", crate::events::term_suffix(term));
            self.bar((from, to), "leads", &[&shortened(long, 30), &shortened(node, 30)], &tooltip);
        }
    }

    /// The members of shards are unknown, so each node that has led gets a row.
    fn leaders_of_shards(&mut self, track: &LeaderTrack) {
        let changes = track.events.iter().filter(|event| matches!(event, RunEvent::Leaders { .. }));
        let changes = Vec::from_iter(changes.filter_map(|event| Some((event.time(), event.leaders()?))));

        for node in distinct(changes.iter().flat_map(|(_, leaders)| *leaders)) {
            self.begin(&format!("{} leads", shortened(&node.0, 12)), true);

            let mut turns =
                Vec::from_iter(changes.iter().map(|(time, leaders)| (*time, leaders.contains(node))));
            turns.dedup_by_key(|(_, leads)| *leads);
            for (index, &(from, _)) in turns.iter().enumerate().filter(|(_, (_, leads))| *leads) {
                let to = turns.get(index + 1).map_or(Nanos(u64::MAX), |next| next.0);
                self.bar((from, to), "leads", &[&shortened(&node.0, 30)], &|| {
                    format!("{node} leads a shard, from {from}")
                });
            }
        }
    }

    fn gaps(&mut self, metrics: &Metrics) {
        let longest = metrics.availability.longest;
        self.begin("not served", longest.is_some());
        for outage in &metrics.availability.outages {
            let (from, to) = outage.window;
            let class = if Some(*outage) == longest { LONGEST_GAP } else { "gap" };
            let tooltip =
                || format!("no {} served for {}, from {from}", outage.access.name(), span(to - from));
            self.bar((from, to), class, &[&span(to - from)], &tooltip);
        }
    }

    fn incidents(&mut self) {
        let all = self.run.events.iter().filter_map(|event| Some((event.time(), incident(event)?)));
        let (incidents, frame): (Vec<_>, _) = (all.take(MAX_MARKS).collect(), self.frame);
        self.begin("incidents", !incidents.is_empty());
        let mut free_from = LEFT;
        for (index, (time, description)) in incidents.iter().enumerate() {
            let x = frame.x(time.as_secs_f64());
            self.svg.open_tooltip(&format!("{time}: {}", clip(description, 200)));
            self.cross(x, "incident");
            // Beside the cross, on the side where there is room.
            let label = shortened(description.split(':').next().unwrap_or(description), 60);
            let width = text_width(&label) + 3.0 * CROSS;
            let next = incidents.get(index + 1).map_or(WIDTH, |next| frame.x(next.0.as_secs_f64()) - CROSS);
            if x + width < next {
                self.text(x + 2.0 * CROSS, Anchor::Start, "inside", &label);
                free_from = x + width;
            } else if x - width > free_from {
                self.text(x - 2.0 * CROSS, Anchor::End, "inside", &label);
            }
            self.svg.close();
        }
    }

    fn stalls(&mut self) {
        let stalls = checker::events::stalls(&self.run.events);
        self.begin("harness stall", !stalls.is_empty());
        for (from, to) in stalls {
            let when = format!("from {:.3} s to {:.3} s", self.frame.inside(from), self.frame.inside(to));
            let tooltip = || format!("the test harness was stalled {when}; latencies are not reliable");
            self.bar((from, to), "stall", &[""], &tooltip);
        }
    }
}

/// From the first operation of a proof to the contradiction, or else the time that the record of the failure has.
fn period(run: &Run, anomaly: &Anomaly) -> Option<(Nanos, Nanos)> {
    if let Some(failure) = run.assertions.failure(anomaly) {
        return Some((failure.time, failure.time));
    }

    let operations = run.operations(anomaly);
    let Some(decisive) = decisive(anomaly, &operations) else {
        let period = run.failures.iter().find(|failure| failure.id == anomaly.id)?.period?;
        return Some((period.began, period.seen));
    };
    let first = operations.iter().map(|operation| operation.call).fold(decisive.call, Nanos::min);
    Some((first, decisive.ret.unwrap_or(decisive.call)))
}

/// The name of the row of a fault.
fn row_of(fault: &Fault) -> &str {
    if is_case(&fault.kind) { "scenarios" } else { fault_name(fault.kind.trim_start_matches("operation:")) }
}

fn label_of(fault: &Fault) -> String {
    match fault.is_scenario() {
        true => shortened(fault_name(&fault.kind), 40),
        false => fault.starred(&shortened(&fault.extent(), 24)),
    }
}

fn fits(label: &str, bar_width: f64) -> bool {
    text_width(label) + 2.0 * MARGIN < bar_width
}

/// Draws a vertical line at the start of each phase of the run. If there is not enough room for all names, the important phases
/// have precedence.
fn phases(svg: &mut Svg, frame: &Frame, run: &Run, height: f64) {
    let important = [RunPhase::Load, RunPhase::Heal, RunPhase::FinalReads];
    let phase = |event: &RunEvent| match event {
        RunEvent::Phase { time, name } if time.as_secs_f64() >= frame.start_s => {
            let rank = important.iter().take_while(|phase| !phase.begins_with(event)).count();

            // A fault has the name of that phase.
            let name = if RunPhase::Pause.begins_with(event) { "no load" } else { name };
            Some((rank, frame.x(time.as_secs_f64()), shortened(name, 16)))
        }
        _ => None,
    };
    let mut phases: Vec<_> = run.events.iter().filter_map(phase).take(MAX_MARKS).collect();
    phases.order_by_key(|(rank, ..)| *rank);

    let mut taken: Vec<(f64, f64)> = Vec::new();
    for (_, x, name) in phases {
        svg.line(x, TOP - 6.0, x, height - BOTTOM, "phase");
        let from = x.min(WIDTH - RIGHT - text_width(&name));
        let to = from + text_width(&name) + 6.0;
        if taken.iter().all(|(left, right)| to <= *left || from >= *right) {
            svg.text(from, 16.0, Anchor::Start, "phase-name", &name);
            taken.push((from, to));
        }
    }
}

/// Labels the time axis at round values, at most a dozen.
fn ticks(svg: &mut Svg, frame: &Frame, height: f64) {
    let rough = (frame.end_s - frame.start_s) / 11.0;
    let power = 10f64.powf(rough.log10().floor());
    let step = [1.0, 2.0, 5.0, 10.0].into_iter().map(|factor| factor * power).find(|step| *step >= rough);
    let step = step.unwrap_or(frame.end_s);
    let first = (frame.start_s / step).ceil();
    let times = (0..=12).map(|index| (first + f64::from(index)) * step);
    for time in times.take_while(|time| *time <= frame.end_s) {
        let x = frame.x(time);
        svg.line(x, height - BOTTOM, x, height - BOTTOM + 4.0, "tick");
        svg.text(x, height - 6.0, Anchor::Middle, "tick-label", &frame.label(time));
    }
}
