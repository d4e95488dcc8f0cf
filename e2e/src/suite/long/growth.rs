//! Whether what a server uses levels off.
//!
//! **Invariant:** pure. The samples are cut into four parts, and a measure keeps growing if the median of each part
//! exceeds that of the one before by more than an allowance. So a spike is no growth, and neither is a single step,
//! which can raise the medians of two parts.

use std::fmt;
use std::time::Duration;

const PARTS: usize = 4;
const KIB: u64 = 1024;
const MIB: u64 = 1024 * KIB;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Measure {
    /// Anonymous resident memory. The page cache is the kernel's to reclaim.
    Memory,
    Descriptors,
    Files,
    /// The bytes of the commit log and of the indexes over it.
    Log,
    /// The bytes of all other files, which the log would hide in one sum.
    State,
}

impl Measure {
    pub(super) const ALL: [Self; 5] = [
        Self::Memory,
        Self::Descriptors,
        Self::Files,
        Self::Log,
        Self::State,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Memory => "memory",
            Self::Descriptors => "descriptors",
            Self::Files => "files",
            Self::Log => "log",
            Self::State => "state",
        }
    }

    /// The step between two parts that chance explains.
    fn allowance(self, level: u64) -> u64 {
        match self {
            Self::Memory => 1536 * KIB,
            // A broker has a quarter more as master, and its role changes every few minutes.
            Self::Descriptors => (level / 20).max(4),
            Self::Files => 8,
            // Its size follows the rate, and the time for which waiting messages hold it.
            Self::Log => level / 6,
            Self::State => 96 * KIB,
        }
    }

    pub(super) fn show(self, value: u64) -> String {
        match self {
            Self::Descriptors | Self::Files => value.to_string(),
            _ if value < MIB => format!("{} KiB", value / KIB),
            _ => format!("{:.1} MiB", value as f64 / MIB as f64),
        }
    }
}

/// What one server used at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Sample {
    pub(super) time: Duration,
    pub(super) pid: u32,
    pub(super) memory: u64,
    pub(super) descriptors: u64,
    pub(super) files: u64,
    pub(super) log: u64,
    pub(super) state: u64,
}

impl Sample {
    pub(super) fn value(&self, measure: Measure) -> u64 {
        match measure {
            Measure::Memory => self.memory,
            Measure::Descriptors => self.descriptors,
            Measure::Files => self.files,
            Measure::Log => self.log,
            Measure::State => self.state,
        }
    }
}

/// The samples of one server, in the order of time.
#[derive(Clone, Debug)]
pub(super) struct Series {
    pub(super) server: String,
    pub(super) samples: Vec<Sample>,
}

/// A measure that has not levelled off.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Growth {
    pub(super) server: String,
    pub(super) measure: Measure,
    medians: [u64; PARTS],
}

impl fmt::Display for Growth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let medians = self.medians.map(|it| self.measure.show(it)).join(", ");
        let measure = self.measure.name();
        write!(f, "{measure} of {} keeps growing: {medians}", self.server)
    }
}

impl Series {
    /// The measures that keep growing between two times. It is an error if the samples cannot show that.
    pub(super) fn growth(&self, from: Duration, to: Duration) -> anyhow::Result<Vec<Growth>> {
        let server = &self.server;
        let judged = self.samples.iter();
        let judged: Vec<&Sample> = judged.filter(|it| (from..to).contains(&it.time)).collect();
        anyhow::ensure!(judged.len() >= 30, "{server} has too few samples");
        if let Some(later) = judged.iter().find(|it| it.pid != judged[0].pid) {
            let seconds = later.time.as_secs();
            anyhow::bail!("{server} ended by itself, before second {seconds}: see its log");
        }
        let size = judged.len() / PARTS;
        let growth = Measure::ALL.into_iter().filter_map(|measure| {
            let medians =
                std::array::from_fn(|part| median(&judged[part * size..][..size], measure));
            let rises = |pair: &[u64]| pair[1] > pair[0] + measure.allowance(pair[0]);
            medians.windows(2).all(rises).then(|| Growth {
                server: server.clone(),
                measure,
                medians,
            })
        });
        Ok(growth.collect())
    }
}

fn median(samples: &[&Sample], measure: Measure) -> u64 {
    let mut values: Vec<u64> = samples.iter().map(|it| it.value(measure)).collect();
    values.sort_unstable();
    values[values.len() / 2]
}

#[cfg(test)]
mod tests {
    use super::*;

    const END: Duration = Duration::from_mins(5);

    fn series(sample: impl Fn(u64) -> Sample) -> Series {
        let at = |second| Sample {
            time: Duration::from_secs(second),
            ..sample(second)
        };
        Series {
            server: "mq-0-0".to_owned(),
            samples: (0..END.as_secs()).map(at).collect(),
        }
    }

    fn growing(sample: impl Fn(u64) -> Sample) -> Vec<Measure> {
        let growth = series(sample).growth(Duration::ZERO, END).unwrap();
        growth.iter().map(|it| it.measure).collect()
    }

    fn memory(memory: u64) -> Sample {
        Sample {
            memory,
            ..Sample::default()
        }
    }

    #[test]
    fn a_steady_rise_of_each_measure_is_growth() {
        let rising = growing(|second| Sample {
            memory: 40 * MIB + second * 50 * KIB,
            descriptors: 100 + second / 10,
            files: 100 + second / 5,
            log: MIB + second * 10 * KIB,
            state: second * 2 * KIB,
            ..Sample::default()
        });
        assert_eq!(rising, Measure::ALL);
    }

    #[test]
    fn a_rise_that_ends_a_single_step_and_spikes_are_no_growth() {
        assert_eq!(growing(|second| memory(second.min(120) * MIB)), []);
        assert_eq!(growing(|second| memory(second / 200 * 50 * MIB)), []);
        let spikes = |second| memory(if second % 10 == 0 { second * MIB } else { 0 });
        assert_eq!(growing(spikes), []);
    }

    #[test]
    fn a_gradual_step_is_no_growth_wherever_it_lies() {
        // As when a member becomes master for the first time, and fills its buffers.
        for start in 0..END.as_secs() {
            let step = |second: u64| memory(second.saturating_sub(start).min(30) * 200 * KIB);
            assert_eq!(growing(step), [], "from second {start}");
        }
    }

    #[test]
    fn a_rise_under_a_sawtooth_is_growth() {
        let sample = |second| memory(second % 25 * MIB + second * 50 * KIB);
        assert_eq!(growing(sample), [Measure::Memory]);
    }

    #[test]
    fn a_restart_and_missing_samples_are_errors_since_they_could_hide_growth() {
        let restarted = series(|second| Sample {
            pid: u32::from(second > 200),
            ..Sample::default()
        });
        let error = restarted.growth(Duration::ZERO, END).unwrap_err();
        assert!(error.to_string().contains("second 201"), "{error}");
        assert!(restarted.growth(Duration::from_secs(201), END).is_ok());
        assert!(restarted.growth(Duration::from_secs(290), END).is_err());
    }
}
