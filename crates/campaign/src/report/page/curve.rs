//! The number of distinct behaviours over the number of seeds, as SVG.

use super::chart::{BOTTOM, LEFT, RIGHT, TOP};
use super::paragraph;
use crate::base::text::grouped;
use crate::engine::behaviours::BehaviourCurve;
use crate::report::behaviours::sentence;
use std::fmt::Write as _;

/// Returns a round distance between the lines of a grid, of which at most ten fit up to `highest`.
fn grid_step(highest: u64) -> u64 {
    let unit = 10_u64.pow(highest.max(10).ilog10() - 1);
    unit * [1, 2, 5].into_iter().find(|factor| highest / (unit * factor) < 10).unwrap_or(10)
}

pub(super) fn figure(curve: &BehaviourCurve) -> String {
    let x = |seeds: u64| LEFT + (RIGHT - LEFT) * seeds as f64 / curve.seeds as f64;
    let y = |distinct: u64| BOTTOM - (BOTTOM - TOP) * distinct as f64 / curve.distinct() as f64;
    let grid = |highest: u64| (0..=highest).step_by(grid_step(highest) as usize);

    let mut svg = String::new();
    let mut labelled_line = |class: &str, shape: String, (x, y): (f64, f64), anchor: &str, label: &str| {
        let _ = writeln!(
            svg,
            "<path class=\"{class}\" d=\"{shape}\"/><text x=\"{x:.1}\" y=\"{y:.1}\" class=\"soft {anchor}\">{label}</text>"
        );
    };
    let vertical = |seeds| format!("M{:.1} {}V{}", x(seeds), TOP - 4.0, BOTTOM + 4.0);
    for seeds in grid(curve.seeds) {
        labelled_line("grid", vertical(seeds), (x(seeds), BOTTOM + 17.0), "middle", &grouped(seeds));
    }
    for distinct in grid(curve.distinct()) {
        let shape = format!("M{LEFT} {:.1}H{RIGHT}", y(distinct));
        labelled_line("grid", shape, (LEFT - 8.0, y(distinct) + 4.0), "end", &grouped(distinct));
    }
    let last_new = curve.seeds - curve.seeds_since_new();
    labelled_line("last-new", vertical(last_new), (x(last_new), TOP - 9.0), "middle", "last new");

    let mut points = curve.points();
    points.insert(points.partition_point(|(seeds, _)| *seeds < last_new), (last_new, curve.distinct()));
    let shape: String =
        points.iter().map(|(seeds, distinct)| format!("L{:.1} {:.1}", x(*seeds), y(*distinct))).collect();
    format!(
        "{}<figure><figcaption class=\"soft\">Distinct behaviours by the number of seeds. A behaviour is two successive \
         turns of a node, without their values.</figcaption>\n\
         <svg role=\"img\" aria-label=\"Distinct behaviours by the number of seeds\" viewBox=\"0 0 {} {}\">\n\
         {svg}<path class=\"curve\" d=\"M{LEFT} {BOTTOM}{shape}\"/></svg></figure>\n",
        paragraph("", &(sentence(curve) + ".")),
        RIGHT + 30.0,
        BOTTOM + 24.0
    )
}
