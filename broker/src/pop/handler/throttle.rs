//! Pops that would get messages while a quota is used up.
//!
//! **Invariant:** the pop has taken nothing while it waits, and is answered within its own polling time.

use std::time::Duration;

use bytes::BytesMut;
use rmq_types::Moment;

use super::{Asker, answer_nothing, fail, look_again};
use crate::{
    pop::{Pops, Wish, WishKind, is_ready},
    shared::limits::Turn,
};

/// Whether the pop has to wait for its turn. It is then served again by itself.
pub(super) fn delays(pops: &Pops, asker: &Asker, wish: &Wish, until: Option<Moment>) -> bool {
    // One that comes back from the disk has been here before.
    if asker.has_turn
        || asker.on_disk.is_some()
        || !wish.reading.is_in_debt()
        || !is_ready(pops, wish)
    {
        return false;
    }
    let mut wish = wish.clone();
    let (Some(owned), WishKind::Pop { max, .. }) = (pops.this.upgrade(), &mut wish.kind) else {
        return false;
    };
    *max = wish.reading.shorten(*max as i32) as usize;
    let messages = *max as u64;
    let left = until.map(|until| Duration::from_millis(until.since(pops.now().steady)));
    // One that has waited and has no deadline is at the end of its polling time.
    let poll = left.or(asker.held.then_some(Duration::ZERO));
    let asker = Asker {
        held: true,
        has_turn: true,
        ..asker.clone()
    };
    let reading = wish.reading.clone();
    reading.note_wait(
        &pops.shared.access,
        &wish.topic.topic_name,
        &wish.group.group_name,
    );
    reading.wait_for_turn(&pops.shared, (messages, poll), move |turn| {
        let (shared, mut out) = (&owned.shared, BytesMut::new());
        match turn {
            Turn::Due if shared.role.keeps_progress() && !shared.role.is_stopping() => {
                look_again(&owned, &asker, wish, until);
                return;
            }
            Turn::Due | Turn::Missed => answer_nothing(&shared.stats, &asker, &wish, &mut out),
            Turn::Refused(failure) => fail(&shared.stats, &asker, &failure, &mut out),
        }
        // A connection that has closed needs no response.
        let _ = asker.conn.send_frame(&out);
    });
    true
}
