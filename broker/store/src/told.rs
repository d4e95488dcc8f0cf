//! What a start found, in one sentence for people.

use std::fmt;

use crate::RecoveryReport;

const MIB: u64 = 1 << 20;

/// A count with its noun.
fn count(number: usize, noun: &str) -> String {
    let plural = if number == 1 { "" } else { "s" };
    format!("{number} {noun}{plural}")
}

impl fmt::Display for RecoveryReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stopped = if self.clean {
            "after a clean shutdown"
        } else {
            "after a crash"
        };
        write!(
            f,
            "{} and {} {stopped}, {} MiB of log from offset {} to {}; {} records ({} MiB) were \
             checked and {} queue entries rebuilt",
            count(self.topics, "topic"),
            count(self.queues, "queue"),
            self.log_end.saturating_sub(self.log_min) / MIB,
            self.log_min,
            self.log_end,
            self.records,
            self.scanned_bytes / MIB,
            self.rebuilt_entries,
        )?;
        if self.torn_tail {
            f.write_str("; an incomplete record at the end was removed")?;
        }
        if !self.damaged.is_empty() {
            let damaged = count(self.damaged.len(), "damaged part");
            write!(
                f,
                "; {damaged} of the log cannot be read and will be left in place"
            )?;
        }
        for (from, to) in &self.lost {
            write!(f, "; the log has lost its bytes from offset {from} to {to}")?;
        }
        if self.may_lack_acknowledged {
            f.write_str("; acknowledged messages may be missing")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_is_told_with_its_numbers() {
        let mut report = RecoveryReport {
            clean: true,
            log_min: 0,
            log_end: 3 * MIB,
            scanned_bytes: MIB,
            records: 1000,
            rebuilt_entries: 2,
            torn_tail: false,
            damaged: Vec::new(),
            lost: Vec::new(),
            topics: 1,
            queues: 8,
            confirmed: rmq_types::CommitLogOffset::default(),
            may_lack_acknowledged: false,
        };
        assert_eq!(
            report.to_string(),
            "1 topic and 8 queues after a clean shutdown, 3 MiB of log from offset 0 to 3145728; \
             1000 records (1 MiB) were checked and 2 queue entries rebuilt"
        );
        report.clean = false;
        report.torn_tail = true;
        report.damaged.push((0, 10));
        let said = report.to_string();
        assert!(said.contains("after a crash") && said.contains("incomplete record"));
        assert!(
            said.ends_with("1 damaged part of the log cannot be read and will be left in place")
        );
    }
}
