//! A log of real records, and a broker that archives it.

use rmq_protocol::message::{Record, body_crc, record};
use rmq_protocol::retention::AgreedTime;

use crate::*;

pub(super) const HOUR: i64 = 3_600_000;
pub(super) const FILE_BYTES: u64 = 1024;
pub(super) const POLICY: Policy = Policy {
    interval_millis: 1000,
    window_millis: 10 * HOUR,
    grace_millis: HOUR,
};

pub(super) fn done<T>(future: impl Future<Output = T>) -> T {
    at_once(future).unwrap()
}

pub(super) fn place(incarnation: &str) -> Place {
    Place {
        cluster: "orders".into(),
        incarnation: incarnation.into(),
        group: "a".into(),
    }
}

/// Appends a record, behind a filler if it does not fit its file.
pub(super) fn push(log: &mut Vec<u8>, (topic, queue_id): (&str, i32), body: &[u8], time: i64) {
    let host = "127.0.0.1:1".parse().unwrap();
    let mut record = Record {
        body_crc: body_crc(body),
        queue_id,
        flag: 0,
        queue_offset: log.len() as i64,
        physical_offset: 0,
        sys_flag: if topic == "half" { 4 } else { 0 },
        born_at: time,
        born_host: host,
        stored_at: time,
        store_host: host,
        reconsume_times: 0,
        prepared_transaction_offset: 0,
        body,
        topic,
        properties: b"",
    };
    let left = FILE_BYTES as usize - log.len() % FILE_BYTES as usize;
    if record.encoded_len() + 8 > left && left >= 8 {
        log.extend(
            [left as i32, record::MAGIC_FILLER]
                .map(i32::to_be_bytes)
                .concat(),
        );
        log.resize(log.len() + left - 8, 0);
    }
    let at = log.len();
    record.physical_offset = at as i64;
    log.resize(at + record.encoded_len(), 0);
    record.encode_into(&mut log[at..]).unwrap();
}

pub(super) struct Master<'a> {
    pub(super) storage: &'a MemoryStorage,
    pub(super) log: Vec<u8>,
    pub(super) source: Source,
    pub(super) writer: Writer,
}

impl<'a> Master<'a> {
    /// With an empty volume. Epoch 0 is a broker without replicas.
    pub(super) fn first(storage: &'a MemoryStorage, place: Place, epoch: u32, now: i64) -> Self {
        let history = now as u64;
        let lineage = Lineage(vec![Branch {
            epoch,
            name: history,
            start: 0,
        }]);
        let source = Source {
            history,
            lineage,
            log: 0..0,
            file_bytes: FILE_BYTES,
            restored_from: None,
        };
        Self::open(storage, place, Vec::new(), source, now)
    }

    pub(super) fn open(
        storage: &'a MemoryStorage,
        place: Place,
        log: Vec<u8>,
        source: Source,
        now: i64,
    ) -> Self {
        let writer = done(Writer::open(
            storage,
            place,
            source.clone(),
            now as u64 * 1000,
            now,
        ))
        .unwrap();
        Self {
            storage,
            log,
            source,
            writer,
        }
    }

    pub(super) fn successor(&self, end: usize, now: i64) -> Self {
        let mut source = self.source.clone();
        let (epoch, name) = match source.lineage.epoch() {
            0 => (0, now as u64),
            epoch => (epoch + 1, source.history),
        };
        source.lineage.push(Branch {
            epoch,
            name,
            start: end as u64,
        });
        source.log.end = end as u64;
        Self::open(
            self.storage,
            place("i"),
            self.log[..end].to_vec(),
            source,
            now,
        )
    }

    /// Stores two records at `time` that count as a snapshot, and uploads them as one object.
    pub(super) fn send(&mut self, time: i64) -> Result<(), ArchiveError> {
        let from = self.log.len() as u64;
        for time in [time - 1, time] {
            push(&mut self.log, ("t", 0), &time.to_be_bytes(), time);
        }
        let log_start = (from / FILE_BYTES).saturating_sub(1) * FILE_BYTES;
        self.writer.note_base(Base {
            at: time,
            log_start,
            from,
            to: self.log.len() as u64,
        });
        let rest = &self.log[self.writer.next() as usize..];
        done(self.writer.append(self.storage, rest, time))?;
        self.writer.note_complete(time);
        done(
            self.writer
                .publish(self.storage, POLICY, AgreedTime::assumed(time)),
        )
    }

    /// Sends once at each of these hours, and returns the end of the log after each.
    pub(super) fn send_at(&mut self, hours: std::ops::RangeInclusive<i64>) -> Vec<usize> {
        let send = |hour| {
            self.send(hour * HOUR).unwrap();
            self.log.len()
        };
        hours.map(send).collect()
    }
}

pub(super) fn catalogue(storage: &MemoryStorage) -> Catalogue {
    done(Catalogue::open(storage, &place("i")))
        .unwrap()
        .unwrap()
}

pub(super) fn plan(
    storage: &MemoryStorage,
    time: Option<i64>,
) -> Result<RestorePlan, ArchiveError> {
    done(RestorePlan::new(storage, &catalogue(storage), time))
}

/// Checks that a restore gives `log` from the plan's start on.
#[track_caller]
pub(super) fn assert_restores(storage: &MemoryStorage, time: Option<i64>, log: &[u8]) {
    let plan = plan(storage, time).unwrap();
    let mut restored = log[..plan.start() as usize].to_vec();
    while (restored.len() as u64) < plan.end {
        for piece in done(
            plan.line
                .pieces(storage, &plan.place, restored.len() as u64..plan.end),
        )
        .unwrap()
        {
            let Piece::Object(entry) = &piece else {
                unreachable!("{piece:?}")
            };
            let object = done(Object::fetch(storage, &plan.place, entry)).unwrap();
            restored.extend(object.log(piece.range()).unwrap());
        }
    }
    assert_eq!(plan.gaps, []);
    // A filler has no time, so the one before the first later record belongs to the restore.
    if record::peek(&restored[log.len()..]).is_some_and(|(size, magic)| {
        magic == record::MAGIC_FILLER && log.len() + size as usize == restored.len()
    }) {
        restored.truncate(log.len());
    }
    assert_eq!(restored.len(), log.len());
    assert!(restored == log);
}

/// The keys that contain `part`, in ascending order.
pub(super) fn keys(storage: &MemoryStorage, part: &str) -> Vec<String> {
    storage
        .objects()
        .keys()
        .filter(|key| key.contains(part))
        .cloned()
        .collect()
}
