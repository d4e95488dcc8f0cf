//! Buffers that belong to an io thread and are lent to its connections until their replies are sent.
//!
//! Invariant: a thread keeps one large buffer and a bounded number of small ones; all are empty.

use std::cell::RefCell;

use bytes::BytesMut;

/// Largest buffer a thread keeps.
const KEPT_LARGE_BYTES: usize = 1024 * 1024;
/// Largest one of those it keeps beside the first.
const KEPT_SMALL_BYTES: usize = 16 * 1024;
/// Buffers a thread keeps: as many connections as answer in one turn.
const KEPT_COUNT: usize = 128;

thread_local! {
    static KEPT: RefCell<Vec<BytesMut>> = const { RefCell::new(Vec::new()) };
}

/// A buffer that the thread has kept, or one without memory.
#[inline]
pub(crate) fn borrow() -> BytesMut {
    KEPT.with_borrow_mut(Vec::pop).unwrap_or_default()
}

/// Gives `buffer` memory that the thread has kept, unless it has some.
#[inline]
pub(crate) fn lend(buffer: &mut BytesMut) {
    if buffer.capacity() == 0 {
        *buffer = borrow();
    }
}

/// Takes all memory of `buffer` back; what it holds is dropped.
#[inline]
pub(crate) fn give_back(buffer: &mut BytesMut) {
    if buffer.capacity() > 0 {
        keep(std::mem::take(buffer));
    }
}

fn keep(mut buffer: BytesMut) {
    buffer.clear();
    KEPT.with_borrow_mut(|kept| {
        let most = if kept.is_empty() {
            KEPT_LARGE_BYTES
        } else {
            KEPT_SMALL_BYTES
        };
        if kept.len() < KEPT_COUNT && buffer.capacity() <= most {
            kept.push(buffer);
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_keeps_one_large_buffer_and_a_bounded_number_of_small_ones() {
        std::thread::spawn(|| {
            for _ in 0..3 {
                keep(BytesMut::with_capacity(64 * 1024 * 1024));
                keep(BytesMut::with_capacity(KEPT_LARGE_BYTES));
            }
            for _ in 0..2 * KEPT_COUNT {
                keep(BytesMut::with_capacity(KEPT_SMALL_BYTES));
            }
            KEPT.with_borrow(|kept| {
                let bytes: usize = kept.iter().map(BytesMut::capacity).sum();
                let most = KEPT_LARGE_BYTES + (KEPT_COUNT - 1) * KEPT_SMALL_BYTES;
                assert_eq!((kept.len(), bytes), (KEPT_COUNT, most));
            });
        })
        .join()
        .unwrap();
    }
}
