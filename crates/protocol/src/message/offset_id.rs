//! The broker's message id: hexadecimal text of store host and commit log offset.
//!
//! | part | bytes |
//! |---|---|
//! | ip | 4 or 16 |
//! | port | 4 |
//! | commit log offset | 8 |
//!
//! **Invariant:** `parse(to_string(id)) == id`. Does not say whether a message is there.

use std::{
    fmt,
    net::{IpAddr, SocketAddr},
};

use super::hex::{self, HexError, ID_BYTES_MAX, IdRoom};

/// Where a message lies: the broker's address and the offset in its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct OffsetId {
    /// Address of the broker.
    pub host: SocketAddr,
    /// Offset in its commit log.
    pub offset: i64,
}

impl OffsetId {
    /// Appends the text to `out`.
    pub fn write(&self, out: &mut String) {
        hex::push(self.digits(&mut [0; 2 * ID_BYTES_MAX]), out);
    }

    /// The text, in `room`: for answers that keep nothing.
    pub fn digits<'a>(&self, room: &'a mut IdRoom) -> &'a [u8] {
        let mut bytes = [0; ID_BYTES_MAX];
        let ip_bytes = match self.host.ip() {
            IpAddr::V4(ip) => {
                bytes[..4].copy_from_slice(&ip.octets());
                4
            }
            IpAddr::V6(ip) => {
                bytes[..16].copy_from_slice(&ip.octets());
                16
            }
        };
        let port = i32::from(self.host.port()).to_be_bytes();
        bytes[ip_bytes..ip_bytes + 4].copy_from_slice(&port);
        bytes[ip_bytes + 4..ip_bytes + 12].copy_from_slice(&self.offset.to_be_bytes());
        hex::fill(&bytes[..ip_bytes + 12], room)
    }

    /// Reads 32 or 56 characters of either case.
    pub fn parse(text: &str) -> Result<Self, HexError> {
        if text.len() != 32 && text.len() != 56 {
            return Err(HexError::Length { length: text.len() });
        }
        if let Some(at) = text.bytes().position(|byte| !byte.is_ascii_hexdigit()) {
            return Err(HexError::Digit { at });
        }
        let range = |field| move |_| HexError::Range { field };
        let (ip, rest) = text.split_at(text.len() - 24);
        let bits = u128::from_str_radix(ip, 16).map_err(range("ip"))?;
        let ip = match ip.len() {
            8 => IpAddr::V4((bits as u32).into()),
            _ => IpAddr::V6(bits.into()),
        };
        let port = u16::from_str_radix(&rest[..8], 16).map_err(range("port"))?;
        let offset = i64::from_str_radix(&rest[8..], 16).map_err(range("offset"))?;
        Ok(Self {
            host: SocketAddr::new(ip, port),
            offset,
        })
    }
}

impl fmt::Display for OffsetId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = String::with_capacity(56);
        self.write(&mut text);
        f.write_str(&text)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_v4_id_has_the_known_text() {
        let id = OffsetId {
            host: "127.0.0.1:10911".parse().unwrap(),
            offset: 0x1234,
        };
        assert_eq!(id.to_string(), "7F00000100002A9F0000000000001234");
        assert_eq!(OffsetId::parse(&id.to_string().to_lowercase()), Ok(id));
    }

    proptest! {
        #[test]
        fn ids_read_back(v6 in any::<Option<[u8; 16]>>(), v4 in any::<[u8; 4]>(), port in any::<u16>(), offset in 0..i64::MAX) {
            let ip = v6.map_or(IpAddr::from(v4), IpAddr::from);
            let id = OffsetId { host: SocketAddr::new(ip, port), offset };
            prop_assert_eq!(OffsetId::parse(&id.to_string()), Ok(id));
        }

        #[test]
        fn no_text_panics(text in ".{0,60}") {
            let _ = OffsetId::parse(&text);
        }
    }
}
