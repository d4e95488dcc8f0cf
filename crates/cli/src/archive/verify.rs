//! `archive verify`: reads every page, object and compacted segment, and compares every checksum.
//!
//! **Invariant:** the exit code is 0 only if every selected group can be restored and has neither damage nor a
//! gap. Memory holds one page and `--parallel` objects, beside the findings.

use std::{fmt::Write as _, sync::Arc};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use rmq_archive::{
    ArchiveError, Catalogue, Entry, Incarnation, IndexCache, Line, Object, Piece, Place, Reader,
    Storage,
};
use rmq_protocol::body::{ArchiveGap, ArchiveWindow};
use serde::Serialize;

use super::{
    Source,
    source::missing_groups,
    walk::{self, CACHE_BYTES, Stretch, patiently},
    words::{self, Meter},
};
use crate::{
    admin::output::{Output, Table, write_line},
    say::visible,
};

#[derive(Debug, clap::Args)]
pub(super) struct VerifyArgs {
    /// Verify only this broker group
    #[arg(long = "broker-group", visible_alias = "group", value_name = "NAME")]
    group: Option<String>,
    /// Objects to download and check at a time
    #[arg(
        long,
        value_name = "COUNT",
        default_value_t = 4,
        value_parser = clap::value_parser!(u16).range(1..=64)
    )]
    parallel: u16,
}

#[derive(Default, Serialize)]
struct View {
    cluster: String,
    incarnation: String,
    group: String,
    ok: bool,
    objects: u64,
    bytes: u64,
    /// Objects and pages that left the catalogue while they were being checked.
    expired: usize,
    damaged: Vec<Damaged>,
    gaps: Vec<ArchiveGap>,
    /// The folder that holds retained messages which the group has not copied yet.
    #[serde(rename = "dependsOn", skip_serializing_if = "Option::is_none")]
    depends_on: Option<String>,
}

#[derive(Default, Serialize)]
struct Damaged {
    key: Option<String>,
    error: String,
    stored: Option<ArchiveWindow>,
    #[serde(skip)]
    stretch: Option<Stretch>,
}

impl Damaged {
    fn of(error: &ArchiveError) -> Self {
        let key = match error {
            ArchiveError::Damaged { key, .. } => Some(key.clone()),
            _ => None,
        };
        Self {
            key,
            error: error.to_string(),
            ..Self::default()
        }
    }
}

/// The check of one group.
struct Check<'a, S> {
    storage: &'a S,
    place: &'a Place,
    parallel: usize,
    meter: &'a mut Meter,
    view: &'a mut View,
}

impl<S: Storage> Check<'_, S> {
    async fn catalogue(mut self, catalogue: &Catalogue) -> anyhow::Result<()> {
        let (storage, place) = (self.storage, self.place);
        let heads = catalogue.damaged_heads.iter();
        self.view.damaged.extend(heads.map(Damaged::of));
        if catalogue.head.window().is_none() {
            let folder = place.folder();
            let error = ArchiveError::NoWindow { folder };
            self.view.damaged.push(Damaged::of(&error));
        }
        for (line, own_start) in walk::lines(&catalogue.head) {
            self.line(line, own_start).await?;
        }
        // A replaced log can hold the only copy of a retained message.
        let mut lines: Vec<&Line> = catalogue.head.lines().rev().collect();
        lines.dedup_by(|a, b| a.compacted == b.compacted);
        for line in lines {
            self.compacted(line).await?;
        }
        self.origin(&catalogue.head.line).await?;
        self.view.gaps.extend(catalogue.head.set_aside());
        if self.view.damaged.is_empty() {
            return Ok(());
        }
        // A writer deletes only what its published catalogue no longer lists.
        if let Some(later) = patiently(|| Catalogue::open(storage, place)).await? {
            let is_listed = |stretch: &Stretch| {
                let found = stretch.find(&later.head);
                found.is_some_and(|(_, range)| !range.is_empty())
            };
            let (damaged, before) = (&mut self.view.damaged, &catalogue.head);
            let count = damaged.len();
            damaged.retain(|it| later.head == *before || it.stretch.as_ref().is_none_or(is_listed));
            self.view.expired = count - damaged.len();
        }
        Ok(())
    }

    /// A source under another URL cannot be verified from here, so it does not pass either.
    async fn origin(&mut self, line: &Line) -> anyhow::Result<()> {
        let Some(origin) = line.compacted.as_ref().and_then(|it| it.origin.as_ref()) else {
            return Ok(());
        };
        let folder = origin.place.folder();
        let stores = &[self.storage];
        let traced = patiently(|| async move { origin.trace(stores).await.1.map_or(Ok(()), Err) });
        let is_gone = match traced.await {
            Err(ArchiveError::Damaged { .. }) => true,
            outcome => outcome.map(|()| false)?,
        };
        if is_gone {
            self.view.damaged.push(Damaged {
                error: format!("its source {folder} is not readable under this URL; put it back, or verify it where it is"),
                ..Damaged::default()
            });
        }
        self.view.depends_on = Some(folder);
        Ok(())
    }

    /// Below `own_start` only its pages are read: an earlier log has the same objects.
    async fn line(&mut self, line: &Line, own_start: u64) -> anyhow::Result<()> {
        let (storage, place) = (self.storage, self.place);
        let (mut next, mut previous) = (line.start, None);
        while next < line.end {
            let pieces = match patiently(|| line.pieces(storage, place, next..line.end)).await {
                Err(error @ ArchiveError::Damaged { .. }) => {
                    self.view.damaged.push(Damaged::of(&error));
                    return Ok(());
                }
                pieces => pieces?,
            };
            let mut entries = Vec::new();
            for piece in pieces {
                next = piece.range().end;
                match piece {
                    Piece::Object(entry) => {
                        let before = previous;
                        previous = (!entry.is_replacement()).then_some(entry.checksum);
                        entries.extend((next > own_start).then_some((entry, before)));
                    }
                    Piece::Gap(gap) => {
                        previous = None;
                        self.gap(line, gap);
                    }
                }
            }
            let mut checked = stream::iter(&entries)
                .map(|(entry, before)| async move {
                    anyhow::Ok((entry, object(storage, place, entry, *before).await?))
                })
                .buffered(self.parallel);
            while let Some((entry, damage)) = checked.try_next().await? {
                self.view.objects += 1;
                self.view.bytes = self.view.bytes.saturating_add(entry.bytes);
                self.view.damaged.extend(damage.map(|error| Damaged {
                    key: Some(place.object(&entry.name)),
                    error,
                    stored: Some(entry.stored),
                    stretch: Some(Stretch::of(line, entry.from..entry.to)),
                }));
                self.meter.advance(entry.bytes, || "verifying".to_owned());
            }
        }
        Ok(())
    }

    /// Compaction replaces objects, so damage counts only if a later catalogue has the same compacted part.
    async fn compacted(&mut self, line: &Line) -> anyhow::Result<()> {
        let (storage, place) = (self.storage, self.place);
        let cache = Arc::new(IndexCache::new(CACHE_BYTES));
        let (mut line, mut next) = (line.clone(), 0);
        let mut reader = Reader::new(place.clone(), line.clone(), cache.clone());
        for gap in line.compacted.iter().flat_map(|it| &it.gaps) {
            if self.view.gaps.iter().all(|it| it.from != gap.from) {
                self.view.gaps.push(gap.clone());
            }
        }
        loop {
            let found = patiently(|| reader.segment_from(storage, next)).await;
            let is_sound = match &found {
                Ok(segment) => segment.as_ref().is_none_or(|it| it.lost.is_empty()),
                Err(error) => !matches!(error, ArchiveError::Damaged { .. }),
            };
            if !is_sound && let Some(later) = patiently(|| Catalogue::open(storage, place)).await? {
                let same = later
                    .head
                    .lines()
                    .find(|it| it.replaced_at == line.replaced_at);
                let Some(same) = same else { return Ok(()) };
                if same.compacted != line.compacted {
                    line.clone_from(same);
                    reader = Reader::new(place.clone(), line.clone(), cache.clone());
                    continue;
                }
            }
            let segment = match found {
                Ok(Some(segment)) => segment,
                Ok(None) => return Ok(()),
                Err(error) if is_sound => return Err(error.into()),
                // Without its index node the later segments cannot be found.
                Err(error) => {
                    self.view.damaged.push(Damaged::of(&error));
                    return Ok(());
                }
            };
            next = segment.log.end;
            self.view.objects += 1;
            self.view.bytes = self.view.bytes.saturating_add(segment.bytes);
            self.meter.advance(segment.bytes, || "verifying".to_owned());
            let lost = segment.lost.into_iter().map(|gap| Damaged {
                stored: Some(gap.stored).filter(|it| it.to != 0),
                error: gap.reason,
                ..Damaged::default()
            });
            self.view.damaged.extend(lost);
        }
    }

    /// A gap that the catalogue does not record stands for a damaged page.
    fn gap(&mut self, line: &Line, gap: ArchiveGap) {
        let covers = |it: &ArchiveGap| it.from <= gap.from && gap.to <= it.to;
        let is_known = |it: &Damaged| it.error == gap.reason;
        if line.gaps.iter().any(covers) {
            if !self.view.gaps.contains(&gap) {
                self.view.gaps.push(gap);
            }
        } else if !self.view.damaged.iter().any(is_known) {
            self.view.damaged.push(Damaged {
                key: None,
                error: gap.reason,
                stored: Some(gap.stored),
                stretch: Some(Stretch::of(line, gap.from..gap.to)),
            });
        }
    }
}

/// What is wrong with an object that the catalogue lists after one with the checksum `before`.
async fn object(
    storage: &impl Storage,
    place: &Place,
    entry: &Entry,
    before: Option<u32>,
) -> anyhow::Result<Option<String>> {
    let previous = match patiently(|| Object::fetch(storage, place, entry)).await {
        Ok(object) => {
            let check = move || object.log(object.range()).map(|_| object.previous());
            tokio::task::spawn_blocking(check).await?
        }
        Err(error) => Err(error),
    };
    match previous {
        // 0 names no predecessor.
        Ok(previous) if previous == 0 || before.is_none_or(|it| it == previous) => Ok(None),
        Ok(_) => Ok(Some(format!(
            "the object {} does not continue the one before it",
            place.object(&entry.name)
        ))),
        Err(error @ ArchiveError::Damaged { .. }) => Ok(Some(error.to_string())),
        Err(error) => Err(error.into()),
    }
}

/// The groups that have no catalogue to check.
fn absent(incarnation: &Incarnation) -> Vec<(String, Damaged)> {
    let unreadable = incarnation.unreadable.iter();
    let unreadable = unreadable.map(|(group, error)| (group.clone(), Damaged::of(error)));
    let missing = missing_groups(incarnation).into_iter().map(|group| {
        let damaged = Damaged {
            error: "the manifest names this group, but the archive lacks it".to_owned(),
            ..Damaged::default()
        };
        (group, damaged)
    });
    unreadable.chain(missing).collect()
}

fn text(views: &[View]) -> String {
    let mut text = Table::of(views)
        .column("CLUSTER", |it| &it.cluster)
        .column("INCARNATION", |it| &it.incarnation)
        .column("GROUP", |it| &it.group)
        .column("OBJECTS", |it| it.objects)
        .column("SIZE", |it| words::size(it.bytes))
        .column("RESULT", |it| match (it.damaged.len(), it.gaps.len()) {
            (0, 0) if it.depends_on.is_some() => "needs its source",
            (0, 0) => "intact",
            (0, _) => "gaps",
            _ => "damaged",
        })
        .render();
    for view in views {
        let group = format!("{}/{}", view.incarnation, view.group);
        let damaged = view.damaged.iter().map(|it| match it.stored {
            Some(stored) => format!(
                "{group}: {}; it holds messages stored from {}",
                it.error,
                words::span(stored)
            ),
            None => format!("{group}: {}", it.error),
        });
        let sources = view.depends_on.iter().map(|it| {
            format!("{group}: older retained messages have not been copied from {it} yet")
        });
        for line in sources
            .chain(damaged)
            .chain(view.gaps.iter().map(|gap| words::gap(&group, gap)))
        {
            let _ = write!(text, "\n{}", visible(&line));
        }
    }
    text
}

pub(super) async fn run(source: &Source, args: &VerifyArgs, out: Output) -> anyhow::Result<()> {
    let found = source.all().await?;
    let is_wanted = |group: &str| args.group.as_deref().is_none_or(|it| it == group);
    let all = found.iter().flat_map(|(_, it)| &it.groups);
    let wanted = all.filter(|it| is_wanted(&it.place.group));
    let sizes = wanted.map(|it| walk::stored_bytes(&it.head));
    let mut meter = Meter::new(sizes.fold(0, u64::saturating_add));
    let mut views = Vec::new();
    for (cluster, incarnation) in &found {
        let absent = absent(incarnation).into_iter();
        let absent = absent.map(|(group, damaged)| (group, None, Some(damaged)));
        let groups = incarnation.groups.iter();
        let groups = groups.map(|it| (it.place.group.clone(), Some(it), None));
        for (group, catalogue, damaged) in groups.chain(absent).filter(|it| is_wanted(&it.0)) {
            let mut view = View {
                cluster: cluster.clone(),
                incarnation: incarnation.id.clone(),
                group,
                damaged: Vec::from_iter(damaged),
                ..View::default()
            };
            if let Some(catalogue) = catalogue {
                let check = Check {
                    storage: &source.bucket,
                    place: &catalogue.place,
                    parallel: args.parallel.into(),
                    meter: &mut meter,
                    view: &mut view,
                };
                check.catalogue(catalogue).await?;
            }
            view.ok = view.damaged.is_empty() && view.gaps.is_empty();
            if out == Output::Json {
                out.answer(&view, |_| String::new())?;
            }
            views.push(view);
        }
    }
    anyhow::ensure!(
        !views.is_empty(),
        "the archive holds no group {}: see `rocketmq archive list`",
        args.group.as_deref().unwrap_or_default()
    );
    if out == Output::Table {
        write_line(&text(&views))?;
    }
    let failed = views.iter().filter(|it| !it.ok).count();
    anyhow::ensure!(
        failed == 0,
        "{failed} of {} groups have damage or gaps; a restore that needs those ranges must accept \
         their loss",
        views.len()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use rmq_archive::{Base, Branch, Lineage, MemoryStorage, Policy, Writer};
    use rmq_protocol::message::record::MAGIC_FILLER;

    use super::*;

    const DAY: i64 = 86_400_000;

    /// Uploads one file of 8 bytes, with a snapshot that needs no earlier file.
    async fn upload(writer: &mut Writer, storage: &MemoryStorage, at: i64) {
        let from = writer.next();
        let filler = [8_i32.to_be_bytes(), MAGIC_FILLER.to_be_bytes()].concat();
        writer.append(storage, &filler, at).await.unwrap();
        writer.note_base(Base {
            at,
            log_start: from,
            from,
            to: from + 8,
        });
        writer
            .publish(
                storage,
                Policy::default(),
                rmq_types::AgreedTime::assumed(at),
            )
            .await
            .unwrap();
    }

    async fn open(storage: &MemoryStorage) -> (Place, Writer) {
        let place = Place {
            cluster: "c".to_owned(),
            incarnation: "i".to_owned(),
            group: "g".to_owned(),
        };
        let branch = Branch {
            epoch: 1,
            name: 1,
            start: 0,
        };
        let source = rmq_archive::Source {
            history: 1,
            lineage: Lineage(vec![branch]),
            log: 0..0,
            file_bytes: 8,
            restored_from: None,
        };
        let opened = Writer::open(storage, place.clone(), source, 0, DAY).await;
        (place, opened.unwrap())
    }

    async fn verify(storage: &MemoryStorage, catalogue: &Catalogue) -> View {
        let mut view = View::default();
        let check = Check {
            storage,
            place: &catalogue.place,
            parallel: 1,
            meter: &mut Meter::new(0),
            view: &mut view,
        };
        check.catalogue(catalogue).await.unwrap();
        view
    }

    #[tokio::test]
    async fn a_source_that_is_gone_before_it_was_copied_is_named() {
        let storage = MemoryStorage::default();
        let (place, mut writer) = open(&storage).await;
        upload(&mut writer, &storage, DAY).await;
        let mut catalogue = Catalogue::open(&storage, &place).await.unwrap().unwrap();
        let plan = rmq_archive::RestorePlan::new(&storage, &catalogue, None).await;
        let mut origin = plan.unwrap().origin();
        for (incarnation, result) in [("i", "needs its source"), ("gone", "damaged")] {
            origin.place.incarnation = incarnation.to_owned();
            catalogue.head.line.compacted.get_or_insert_default().origin = Some(origin.clone());
            let shown = text(&[verify(&storage, &catalogue).await]);
            assert!(
                shown.contains(result) && shown.contains(&origin.place.folder()),
                "{shown}"
            );
        }
    }

    #[tokio::test]
    async fn an_object_that_expires_during_the_check_is_not_damage() {
        let storage = MemoryStorage::default();
        let (place, mut writer) = open(&storage).await;
        upload(&mut writer, &storage, DAY).await;
        let catalogue = Catalogue::open(&storage, &place).await.unwrap().unwrap();
        upload(&mut writer, &storage, 2 * DAY).await;
        assert_eq!(writer.sweep(&storage).await, Ok(1));
        let view = verify(&storage, &catalogue).await;
        assert_eq!((view.expired, view.damaged.len()), (1, 0));
    }
}
