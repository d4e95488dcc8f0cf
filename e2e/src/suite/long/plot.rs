//! The samples as one picture: a row for each server, and a column for each measure.
//!
//! **Invariant:** pure. Every plot begins at zero and names its highest value, and the judged time is shaded.

use super::growth::{Measure, Series};
use super::schedule::Schedule;
use std::fmt::{self, Write as _};
use std::time::Duration;

const NAME_WIDTH: usize = 100;
const HEADING_HEIGHT: usize = 50;
const WIDTH: usize = 240;
const HEIGHT: usize = 56;
const GAP: usize = 18;

pub(super) fn draw(all: &[Series], schedule: Schedule) -> Result<String, fmt::Error> {
    let left = |column: usize| NAME_WIDTH + column * (WIDTH + GAP);
    let top = |row: usize| HEADING_HEIGHT + row * (HEIGHT + GAP);
    let mut svg = String::new();
    writeln!(
        svg,
        r#"<svg xmlns="http://www.w3.org/2000/svg" width="{}" height="{}" font-family="sans-serif" font-size="11">
<rect width="100%" height="100%" fill="white"/>
<text x="4" y="14">Each plot spans {} minutes. Growth is judged in its shaded part.</text>"#,
        left(Measure::ALL.len()),
        top(all.len()),
        schedule.length.as_secs() / 60
    )?;
    for (column, measure) in Measure::ALL.into_iter().enumerate() {
        let x = left(column);
        let name = measure.name();
        writeln!(
            svg,
            r#"<text x="{x}" y="32" font-weight="bold">{name}</text>"#
        )?;
        for (row, series) in all.iter().enumerate() {
            writeln!(svg, r#"<g transform="translate({x} {})">"#, top(row))?;
            draw_one(&mut svg, series, measure, schedule)?;
            writeln!(svg, "</g>")?;
        }
    }
    for (row, series) in all.iter().enumerate() {
        let y = top(row) + HEIGHT / 2;
        writeln!(svg, r#"<text x="4" y="{y}">{}</text>"#, series.server)?;
    }
    Ok(svg + "</svg>\n")
}

fn draw_one(
    svg: &mut String,
    series: &Series,
    measure: Measure,
    schedule: Schedule,
) -> fmt::Result {
    let samples = series.samples.iter();
    let samples = samples.filter(|it| it.time <= schedule.length);
    let highest = samples.clone().map(|it| it.value(measure)).max();
    let highest = highest.unwrap_or_default();
    let x = |time: Duration| time.div_duration_f64(schedule.length) * WIDTH as f64;
    let y = |value: u64| (1.0 - value as f64 / highest.max(1) as f64) * HEIGHT as f64;
    let mut points = String::new();
    for sample in samples {
        let value = sample.value(measure);
        write!(points, "{:.1},{:.1} ", x(sample.time), y(value))?;
    }
    let judged_from = x(schedule.end_of_warm_up());
    writeln!(
        svg,
        r#"<rect x="{judged_from}" width="{}" height="{HEIGHT}" fill="whitesmoke"/>
<rect width="{WIDTH}" height="{HEIGHT}" fill="none" stroke="silver"/>
<polyline points="{points}" fill="none" stroke="steelblue"/>
<text y="-3" fill="dimgray">{}</text>"#,
        WIDTH as f64 - judged_from,
        measure.show(highest)
    )
}

#[cfg(test)]
mod tests {
    use super::super::growth::Sample;
    use super::*;

    #[test]
    fn a_plot_is_scaled_to_the_run_and_to_its_highest_value() {
        let sample = |minutes, files| Sample {
            time: Duration::from_mins(minutes),
            files,
            ..Sample::default()
        };
        let series = Series {
            server: "proxy-0".to_owned(),
            samples: vec![sample(0, 0), sample(5, 40), sample(10, 80), sample(11, 999)],
        };
        let length = Duration::from_mins(10);
        let svg = draw(&[series], Schedule { length }).unwrap();
        assert!(svg.contains(r#""0.0,56.0 120.0,28.0 240.0,0.0 ""#), "{svg}");
        assert!(svg.contains(">80<") && svg.contains(">proxy-0<"), "{svg}");
    }
}
