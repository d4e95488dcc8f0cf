//! The body of a batch send (`MessageDecoder.encodeMessage`): per message
//! `total i32, magic i32, crc i32, flag i32, body length i32, body, properties length i16, properties`.
//!
//! **Invariant:** the lengths of body and properties alone delimit an item; the first error ends the iteration.
//! The total is ignored, as in Java: EMQX's Erlang client states it 4 bytes too small.
//! Does not hold topic or queue: those stand in the request header.

/// One message of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchItem<'a> {
    /// The user's flag.
    pub flag: i32,
    /// Its body.
    pub body: &'a [u8],
    /// Its properties text.
    pub properties: &'a [u8],
}

/// Why a body is no batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// The body ends inside an item.
    #[error("batch item {item} needs {needed} bytes, but only {have} remain")]
    Truncated {
        /// Index of the item.
        item: usize,
        /// Bytes needed.
        needed: usize,
        /// Bytes left.
        have: usize,
    },
    /// A length that cannot be.
    #[error("batch item {item}: {field} length {value} is out of range")]
    Length {
        /// Index of the item.
        item: usize,
        /// Which length.
        field: &'static str,
        /// Its value.
        value: i64,
    },
}

/// Bytes of an item beside its body and properties.
pub const ITEM_OVERHEAD: usize = 22;

/// The messages of a batch body, in order.
#[must_use]
pub const fn iter(body: &[u8]) -> Items<'_> {
    Items {
        rest: body,
        item: 0,
    }
}

/// Iterator of [`iter`].
#[derive(Clone, Debug)]
pub struct Items<'a> {
    rest: &'a [u8],
    item: usize,
}

impl<'a> Items<'a> {
    fn read(&mut self) -> Result<BatchItem<'a>, BatchError> {
        let item = self.item;
        let have = self.rest.len();
        let truncated = |needed| BatchError::Truncated { item, needed, have };
        let length = |field, stated: i32| {
            let value = i64::from(stated);
            usize::try_from(stated).map_err(|_| BatchError::Length { item, field, value })
        };
        let flag = number(self.rest, 12).ok_or(truncated(ITEM_OVERHEAD))?;
        let body_len = number(self.rest, 16).ok_or(truncated(ITEM_OVERHEAD))?;
        let body_len = length("body", body_len)?;
        let too_short = truncated(ITEM_OVERHEAD + body_len);
        let rest = self.rest.get(20..).ok_or(too_short)?;
        let (body, rest) = rest.split_at_checked(body_len).ok_or(too_short)?;
        let (properties_len, rest) = rest.split_first_chunk().ok_or(too_short)?;
        let properties_len = length("properties", i16::from_be_bytes(*properties_len).into())?;
        let too_short = truncated(ITEM_OVERHEAD + body_len + properties_len);
        let (properties, rest) = rest.split_at_checked(properties_len).ok_or(too_short)?;
        self.rest = rest;
        self.item += 1;
        Ok(BatchItem {
            flag,
            body,
            properties,
        })
    }
}

fn number(bytes: &[u8], at: usize) -> Option<i32> {
    Some(i32::from_be_bytes(*bytes.get(at..)?.first_chunk()?))
}

impl<'a> Iterator for Items<'a> {
    type Item = Result<BatchItem<'a>, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        let item = self.read();
        if item.is_err() {
            self.rest = &[];
        }
        Some(item)
    }
}

/// Appends one message to a batch body; `false` if its properties are too long for the form.
pub fn push(out: &mut Vec<u8>, item: &BatchItem<'_>) -> bool {
    let total = ITEM_OVERHEAD + item.body.len() + item.properties.len();
    let (Ok(total), Ok(properties)) = (i32::try_from(total), i16::try_from(item.properties.len()))
    else {
        return false;
    };
    out.extend_from_slice(&total.to_be_bytes());
    out.extend_from_slice(&[0; 8]);
    out.extend_from_slice(&item.flag.to_be_bytes());
    out.extend_from_slice(&(item.body.len() as i32).to_be_bytes());
    out.extend_from_slice(item.body);
    out.extend_from_slice(&properties.to_be_bytes());
    out.extend_from_slice(item.properties);
    true
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_pushed_batch_is_read_back(items in proptest::collection::vec(
            (any::<i32>(), proptest::collection::vec(any::<u8>(), 0..40), proptest::collection::vec(any::<u8>(), 0..40)), 0..6)) {
            let mut body = Vec::new();
            for (flag, bytes, properties) in &items {
                let fits = push(&mut body, &BatchItem { flag: *flag, body: bytes, properties });
                prop_assert!(fits);
            }
            let read: Result<Vec<_>, _> = iter(&body).collect();
            let read: Vec<_> = read.unwrap().iter().map(|i| (i.flag, i.body.to_vec(), i.properties.to_vec())).collect();
            prop_assert_eq!(&read, &items);
            for cut in 0..body.len() {
                let whole = iter(&body[..cut]).flatten().count();
                prop_assert!(whole <= items.len());
            }
        }

        #[test]
        fn no_body_panics(body in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = iter(&body).count();
        }
    }

    const HELLO: BatchItem<'_> = BatchItem {
        flag: 7,
        body: b"hello",
        properties: b"k\x01v",
    };

    fn hello() -> Vec<u8> {
        let mut body = Vec::new();
        assert!(push(&mut body, &HELLO));
        body
    }

    #[test]
    fn the_stated_total_of_an_item_is_ignored() {
        let mut item = hello();
        for total in [item.len() as i32 - 4, 0, -1, i32::MAX] {
            item[..4].copy_from_slice(&total.to_be_bytes());
            assert!(iter(&item.repeat(2)).eq([Ok(HELLO); 2]), "{total}");
        }
    }

    #[test]
    fn an_item_that_is_cut_short_or_has_a_negative_length_is_refused() {
        let whole = hello();
        for cut in 1..whole.len() {
            let items: Vec<_> = iter(&whole[..cut]).collect();
            assert!(matches!(items[..], [Err(BatchError::Truncated { .. })]));
        }
        for (at, name) in [(16, "body"), (25, "properties")] {
            let mut body = hello();
            body[at] = 0x80;
            let items: Vec<_> = iter(&body).collect();
            assert!(matches!(items[..], [Err(BatchError::Length { field, .. })] if field == name));
        }
    }
}
