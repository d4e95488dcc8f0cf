//! End-to-end p99 against the rate as an SVG chart, with one curve for each system. Pure.
//!
//! **Invariant:** only rates that a system sustained are drawn, and no point is cut off. The chart has its own
//! background, so it is legible on light and dark pages.

use super::{SYSTEMS, rows};
use crate::results::{Figure, HIGHEST, OURS, Results, Row};

const LEFT: f64 = 72.0;
const RIGHT: f64 = 730.0;
const TOP: f64 = 124.0;
const BOTTOM: f64 = 410.0;
const LEGEND_WIDTH: f64 = 184.0;
const RATE_TICKS_MAX: f64 = 8.0;

/// Messages a second, and milliseconds.
type Point = (f64, f64);

fn points(rows: &[&Row], system: &str) -> Vec<Point> {
    let point = |row: &&Row| {
        let micros = row.value(system, Figure::P99Micros)?;
        Some((f64::from(row.rate?), micros.max(1.0) / 1000.0))
    };
    rows.iter()
        .filter(|row| row.is_sustained(system))
        .filter_map(point)
        .collect()
}

/// 0.001, 0.002, 0.005, 0.01 and so on.
fn round_numbers() -> impl Iterator<Item = f64> {
    (0..12).flat_map(|power| [1.0, 2.0, 5.0].map(|digit| digit * 10_f64.powi(power) / 1000.0))
}

/// The rate is linear from zero, and latency is logarithmic.
struct Axes {
    rate_step: f64,
    rate_max: f64,
    millis_min: f64,
    millis_max: f64,
}

impl Axes {
    fn around(points: &[Point]) -> Self {
        let rate = points.iter().map(|it| it.0).fold(1000.0, f64::max);
        let millis = points.iter().map(|it| it.1);
        let least = millis.clone().reduce(f64::min).unwrap_or(1.0);
        let most = millis.fold(least, f64::max);
        let rate_step = round_numbers()
            .find(|step| step * RATE_TICKS_MAX >= rate)
            .unwrap_or(rate);
        Self {
            rate_step,
            rate_max: (rate / rate_step).ceil() * rate_step,
            millis_min: round_numbers()
                .filter(|it| *it <= least)
                .last()
                .unwrap_or(least),
            millis_max: round_numbers().find(|it| *it > most).unwrap_or(most),
        }
    }

    fn x(&self, rate: f64) -> f64 {
        LEFT + (RIGHT - LEFT) * rate / self.rate_max
    }

    fn y(&self, millis: f64) -> f64 {
        BOTTOM - (BOTTOM - TOP) * (millis / self.millis_min).log(self.millis_max / self.millis_min)
    }

    fn grid(&self) -> Vec<String> {
        let latencies =
            round_numbers().filter(|it| (self.millis_min..=self.millis_max).contains(it));
        let lines = latencies.map(|millis| {
            let y = self.y(millis);
            format!(
                r##"<path d="M{LEFT} {y:.1}H{RIGHT}" stroke="#d8dee4"/><text x="{}" y="{:.1}" text-anchor="end">{millis} ms</text>"##,
                LEFT - 8.0,
                y + 4.0
            )
        });
        let rates = (0..=RATE_TICKS_MAX as u8).map(|step| f64::from(step) * self.rate_step);
        let ticks = rates.filter(|rate| *rate <= self.rate_max).map(|rate| {
            format!(
                r##"<path d="M{x:.1} {BOTTOM}v5" stroke="#8c959f"/><text x="{x:.1}" y="{}" text-anchor="middle">{}</text>"##,
                BOTTOM + 20.0,
                thousands(rate),
                x = self.x(rate)
            )
        });
        lines.chain(ticks).collect()
    }

    fn curve(&self, system: &str, color: &str, points: &[Point]) -> String {
        let (width, radius) = if system == OURS {
            (3.5, 4.5)
        } else {
            (2.0, 3.5)
        };
        let places = points.iter().map(|it| (self.x(it.0), self.y(it.1)));
        let line: Vec<_> = places
            .clone()
            .map(|(x, y)| format!("{x:.1},{y:.1}"))
            .collect();
        let dots = places.map(|(x, y)| {
            format!(r#"<circle cx="{x:.1}" cy="{y:.1}" r="{radius}" fill="{color}"/>"#)
        });
        format!(
            r#"<polyline points="{}" fill="none" stroke="{color}" stroke-width="{width}" stroke-linejoin="round"/>{}"#,
            line.join(" "),
            dots.collect::<String>()
        )
    }
}

fn thousands(rate: f64) -> String {
    if rate < 1000.0 {
        return format!("{rate:.0}");
    }
    format!("{}k", (rate / 100.0).round() / 10.0)
}

fn legend(place: u8, label: &str, color: &str, highest: f64) -> String {
    let x = 20.0 + f64::from(place) * LEGEND_WIDTH;
    let detail = format!("at most {} a second", thousands(highest));
    format!(
        r##"<rect x="{x}" y="73" width="5" height="32" rx="2" fill="{color}"/>
<text x="{0}" y="85" font-weight="bold" fill="{color}">{label}</text><text x="{0}" y="103" font-size="12" fill="#57606a">{detail}</text>"##,
        x + 12.0
    )
}

pub(super) fn draw(results: &Results) -> Option<String> {
    let rows = rows(results, "secured");
    let all: Vec<_> = SYSTEMS.iter().flat_map(|it| points(&rows, it.0)).collect();
    if all.is_empty() {
        return None;
    }
    let axes = Axes::around(&all);
    let mut elements = axes.grid();
    let highest = rows.iter().find(|row| row.name == HIGHEST);
    let measured = SYSTEMS
        .iter()
        .filter_map(|it| Some((it, highest?.value(it.0, Figure::MessagesPerSecond)?)));
    elements.extend(
        (0..)
            .zip(measured)
            .map(|(place, (it, rate))| legend(place, it.1, it.2, rate)),
    );
    // Ours is drawn last, on top.
    for (system, _, color) in SYSTEMS.into_iter().rev() {
        let points = points(&rows, system);
        elements.extend((!points.is_empty()).then(|| axes.curve(system, color, &points)));
    }
    let elements = elements.join("\n");
    Some(format!(
        r##"<svg xmlns="http://www.w3.org/2000/svg" width="760" height="466" viewBox="0 0 760 466" role="img"
 font-family="sans-serif" font-size="13" fill="#1f2328">
<title>End-to-end p99 latency against the rate, with three replicas, TLS and credentials</title>
<rect width="760" height="466" rx="6" fill="#f6f8fa"/>
<text x="20" y="32" font-size="17" font-weight="bold">End-to-end p99 latency with three replicas, TLS and credentials</text>
<text x="20" y="54" fill="#57606a">Official clients, messages of 1 KiB, one shared host. Lower is better; the scale is logarithmic.</text>
{elements}
<text x="401" y="453" text-anchor="middle" fill="#57606a">Messages sent and consumed a second</text>
</svg>
"##
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_point_lies_inside_axes_that_end_at_round_numbers() {
        let points = [(2500.0, 0.7), (65_000.0, 180.0)];
        let axes = Axes::around(&points);
        let ends = [axes.rate_max, axes.millis_min, axes.millis_max];
        assert_eq!(format!("{ends:?}"), "[70000.0, 0.5, 200.0]");
        for (rate, millis) in points {
            assert!(
                (LEFT..RIGHT).contains(&axes.x(rate)) && (TOP..BOTTOM).contains(&axes.y(millis))
            );
        }
    }
}
