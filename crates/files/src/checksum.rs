//! Checksums that stand inside a file which Java also reads and rewrites.
//!
//! **Invariant:** other programs ignore the checksum and drop it when they rewrite the file. So bytes without
//! one are accepted, and bytes with a wrong one are damaged. A checksum in a second file could not tell the two apart.

use std::borrow::Cow;

const MEMBER: &str = "\"rmqChecksum\"";
const TRAILER_MAGIC: [u8; 4] = *b"RMQF";

/// Where a file has its CRC-32.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checksum {
    /// The format has its own checksum, or no place for one.
    None,
    /// In the first member of a JSON object. Other content is left as it is.
    Json,
    /// In the last eight bytes, behind a magic number. Java extends such a file with zeros before it writes.
    Trailer,
}

/// The bytes do not match their checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("its content does not match its checksum")]
pub struct Mismatch;

impl Checksum {
    /// `content` with its checksum.
    pub fn attach(self, content: &[u8]) -> Cow<'_, [u8]> {
        let crc = crc32fast::hash(content);
        match (self, content.strip_prefix(b"{")) {
            (Self::Json, Some(members)) => {
                let is_empty = members.trim_ascii_start().starts_with(b"}");
                let head = format!("{{{MEMBER}:{crc}{}", if is_empty { "" } else { "," });
                [head.as_bytes(), members].concat().into()
            }
            (Self::Trailer, _) => [content, &TRAILER_MAGIC, &crc.to_be_bytes()]
                .concat()
                .into(),
            (Self::None | Self::Json, _) => content.into(),
        }
    }

    /// The content of `bytes`, verified if they have a checksum.
    pub fn verify(self, bytes: &[u8]) -> Result<Cow<'_, [u8]>, Mismatch> {
        let found = match self {
            Self::None => None,
            Self::Json => split_json(bytes),
            Self::Trailer => split_trailer(bytes),
        };
        match found {
            None => Ok(bytes.into()),
            Some((content, crc)) if crc == Some(crc32fast::hash(&content)) => Ok(content),
            Some(_) => Err(Mismatch),
        }
    }
}

fn split_json(bytes: &[u8]) -> Option<(Cow<'_, [u8]>, Option<u32>)> {
    let rest = [b"{", MEMBER.as_bytes(), b":"]
        .into_iter()
        .try_fold(bytes, |rest, token| {
            rest.trim_ascii_start().strip_prefix(token)
        })?;
    let (digits, rest) = rest.split_at(rest.iter().take_while(|it| it.is_ascii_digit()).count());
    let crc = str::from_utf8(digits).ok().and_then(|it| it.parse().ok());
    let members = rest.strip_prefix(b",").unwrap_or(rest);
    Some(([b"{", members].concat().into(), crc))
}

fn split_trailer(bytes: &[u8]) -> Option<(Cow<'_, [u8]>, Option<u32>)> {
    let (rest, crc) = bytes.split_last_chunk()?;
    let content = rest.strip_suffix(&TRAILER_MAGIC)?;
    Some((content.into(), Some(u32::from_be_bytes(*crc))))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_checksum_is_a_member_of_the_object_and_only_the_first_member_is_one() {
        assert_eq!(
            *Checksum::Json.attach(b"{}"),
            *br#"{"rmqChecksum":2745614147}"#
        );
        assert_eq!(*Checksum::Json.attach(b"17"), *b"17");
        let nested = br#"{"table":{"rmqChecksum":1}}"#;
        assert_eq!(*Checksum::Json.verify(nested).unwrap(), *nested);
    }

    #[test]
    fn no_changed_bit_yields_other_content() {
        let content = br#"{"T@G":{0:100}}"#;
        for checksum in [Checksum::Json, Checksum::Trailer] {
            let sound = checksum.attach(content);
            for bit in 0..sound.len() * 8 {
                let mut bytes = sound.to_vec();
                bytes[bit / 8] ^= 1 << (bit % 8);
                // A changed marker hides the checksum, and leaves the content as it was.
                if let Ok(read) = checksum.verify(&bytes) {
                    let rest = &content[1..];
                    assert!(read.windows(rest.len()).any(|it| it == rest), "bit {bit}");
                }
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn any_bytes_are_read_without_a_panic_and_come_back_as_they_were_saved(
            head in r#"(\{ ?("rmqChecksum":[0-9]{0,12},?)?)?"#,
            tail in proptest::collection::vec(any::<u8>(), 0..40),
        ) {
            let bytes = [head.as_bytes(), &tail].concat();
            for checksum in [Checksum::Json, Checksum::Trailer] {
                let _ = checksum.verify(&bytes);
                let object = [b"{\"", bytes.as_slice()].concat();
                let saved = checksum.attach(&object);
                let read = checksum.verify(&saved).unwrap();
                prop_assert_eq!(&*read, object.as_slice());
            }
        }
    }
}
