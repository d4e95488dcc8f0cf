//! Server CPU per message as an SVG bar chart, with one panel for each load. Pure.
//!
//! **Invariant:** bars start at zero and carry their value. The chart has its own background, so it is legible
//! on light and dark pages.

use super::{label, rows, title};
use crate::results::{Figure, OURS, Results, Row, number};

const BAR_LEFT: f64 = 150.0;
const BAR_WIDTH_MAX: f64 = 490.0;
const LINE_HEIGHT: u32 = 22;

/// The families of scenarios whose rows are drawn.
const SET_UPS: [(&str, &str); 3] = [
    ("recommended", "the recommended settings"),
    ("proxied", "gRPC and pop"),
    ("group", "async flush"),
];

struct Bar<'a> {
    server: &'a str,
    micros: f64,
}

/// Shortest first.
fn bars(row: &Row) -> Vec<Bar<'_>> {
    let bars = row.series.iter().filter_map(|it| {
        Some(Bar {
            server: &it.name,
            micros: it.value(Figure::CpuMicrosPerMessage)?,
        })
    });
    let mut bars: Vec<_> = bars.collect();
    bars.sort_by(|a, b| a.micros.total_cmp(&b.micros));
    bars
}

impl Bar<'_> {
    fn draw(&self, baseline: u32, longest: f64) -> String {
        let label = label(self.server);
        let color = if self.server == OURS {
            "#0969da"
        } else {
            "#8c959f"
        };
        let width = BAR_WIDTH_MAX * self.micros / longest;
        format!(
            r#"<text x="{}" y="{baseline}" text-anchor="end">{label}</text>
<rect x="{BAR_LEFT}" y="{}" width="{width:.1}" height="16" fill="{color}"/>
<text x="{:.1}" y="{baseline}">{} µs</text>"#,
            BAR_LEFT - 8.0,
            baseline - 13,
            BAR_LEFT + width + 6.0,
            number(self.micros)
        )
    }
}

pub(super) fn draw(results: &Results) -> Option<String> {
    let (mut elements, mut y) = (Vec::new(), 50);
    for (family, set_up) in SET_UPS {
        for row in rows(results, family) {
            let bars = bars(row);
            let Some(longest) = bars.last() else { continue };
            y += LINE_HEIGHT * 3 / 2;
            elements.push(format!(
                r#"<text x="16" y="{y}" font-weight="bold">{}, {set_up}</text>"#,
                title(row)
            ));
            for bar in &bars {
                y += LINE_HEIGHT;
                elements.push(bar.draw(y, longest.micros.max(f64::EPSILON)));
            }
        }
    }
    if elements.is_empty() {
        return None;
    }
    let (height, elements) = (y + LINE_HEIGHT, elements.join("\n"));
    Some(format!(
        r##"<svg xmlns="http://www.w3.org/2000/svg" width="720" height="{height}" viewBox="0 0 720 {height}" role="img"
 font-family="sans-serif" font-size="13" fill="#1f2328">
<title>Server CPU per message, by load and server</title>
<rect width="720" height="{height}" rx="6" fill="#f6f8fa"/>
<text x="16" y="28" font-size="16" font-weight="bold">Server CPU per message of 1 KiB</text>
<text x="16" y="48">Lower is better. Each load has its own scale.</text>
{elements}
</svg>
"##
    ))
}
