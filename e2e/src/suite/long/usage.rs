//! Reads what each server uses, and writes it out as a table and as plots.
//!
//! **Invariant:** a server that is down has no sample. The files are current within a minute, so a run can be watched.

use super::growth::{Measure, Sample, Series};
use super::plot;
use super::schedule::{Clock, Schedule};
use super::site::{Server, Site};
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::time::Duration;

/// The folders of a store that retention bounds.
const LOG_FOLDERS: [&str; 4] = ["commitlog", "checksums", "consumequeue", "index"];
const BETWEEN_WRITES: Duration = Duration::from_mins(1);

/// Takes samples until the run ends.
pub(super) fn record(
    site: &Site,
    clock: &Clock,
    schedule: Schedule,
    folder: &Path,
) -> anyhow::Result<Vec<Series>> {
    let empty = |server: &Server| Series {
        server: server.name.clone(),
        samples: Vec::new(),
    };
    let mut all: Vec<Series> = site.servers.iter().map(empty).collect();
    let mut next_write = BETWEEN_WRITES;
    while clock.pause(schedule.between_samples()) {
        let time = clock.elapsed();
        for (server, series) in site.servers.iter().zip(&mut all) {
            series.samples.extend(sample(site, server, time));
        }
        if time >= next_write {
            next_write = time + BETWEEN_WRITES;
            write(&all, schedule, folder)?;
        }
    }
    write(&all, schedule, folder)?;
    Ok(all)
}

fn sample(site: &Site, server: &Server, time: Duration) -> Option<Sample> {
    let pid = site.cluster.pid_of(&server.name).ok()?;
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let memory = status.lines().find_map(|it| it.strip_prefix("RssAnon:"))?;
    let kibibytes: u64 = memory.trim_end_matches("kB").trim().parse().ok()?;
    let mut sample = Sample {
        time,
        pid,
        memory: kibibytes * 1024,
        descriptors: fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count() as u64,
        ..Sample::default()
    };
    for entry in fs::read_dir(&server.data).ok()?.flatten() {
        let bytes = measure(&entry.path(), &mut sample.files);
        if LOG_FOLDERS.iter().any(|name| entry.file_name() == *name) {
            sample.log += bytes;
        } else {
            sample.state += bytes;
        }
    }
    Some(sample)
}

/// Returns the bytes under a path, and counts its files and folders. What is deleted meanwhile is left out.
fn measure(path: &Path, files: &mut u64) -> u64 {
    *files += 1;
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|it| measure(&it.path(), files)).sum(),
        Err(_) => path.metadata().map_or(0, |it| it.len()),
    }
}

fn write(all: &[Series], schedule: Schedule, folder: &Path) -> anyhow::Result<()> {
    let measures = Measure::ALL.map(Measure::name).join(",");
    let mut table = format!("server,second,pid,{measures}\n");
    for series in all {
        for sample in &series.samples {
            let values = Measure::ALL.map(|it| sample.value(it).to_string());
            let start = format!("{},{},{}", series.server, sample.time.as_secs(), sample.pid);
            writeln!(table, "{start},{}", values.join(","))?;
        }
    }
    fs::write(folder.join("usage.csv"), table)?;
    Ok(fs::write(
        folder.join("usage.svg"),
        plot::draw(all, schedule)?,
    )?)
}
