//! Writing a response frame straight into the outgoing buffer: no map, no text per number.
//!
//! **Invariant:** a frame that its reader could not take is never written: see [`fits`].

use bytes::{BufMut, BytesMut};
use rmq_types::limits::FRAME_BYTES_MAX;

use super::{Command, Serializer, VERSION, response_code};

/// Longest header that the 24 bits of its length can name.
pub(super) const HEADER_LENGTH_MAX: usize = 0x00FF_FFFF;

/// Text fields as a header holds them: written once, put into many responses.
#[derive(Clone, Debug, Default)]
pub struct ReadyFields(BytesMut);

impl ReadyFields {
    /// Names must need no escapes.
    #[must_use]
    pub fn new(fields: &[(&'static str, &str)]) -> Self {
        let mut out = BytesMut::new();
        for (name, value) in fields {
            let open: &[u8] = if out.is_empty() { b"\"" } else { b",\"" };
            out.put_slice(open);
            out.put_slice(name.as_bytes());
            out.put_slice(b"\":\"");
            push_escaped(&mut out, value);
            out.put_u8(b'"');
        }
        Self(out)
    }
}

/// Writes one JSON response: code first, then fields, then [`ResponseWriter::finish`].
#[derive(Debug)]
pub struct ResponseWriter<'a> {
    out: &'a mut BytesMut,
    start: usize,
    has_fields: bool,
    opaque: i32,
}

#[expect(
    clippy::inline_always,
    reason = "names then have lengths that are known, and are copied without a call"
)]
impl<'a> ResponseWriter<'a> {
    /// Begins a response to request `opaque`.
    pub fn new(out: &'a mut BytesMut, opaque: i32, code: i32) -> Self {
        let start = out.len();
        out.put_u64(0);
        out.put_slice(b"{\"code\":");
        push_number(out, i64::from(code));
        Self {
            out,
            start,
            has_fields: false,
            opaque,
        }
    }

    #[inline]
    fn open_field(&mut self) {
        if self.has_fields {
            self.out.put_u8(b',');
        } else {
            self.has_fields = true;
            self.out.put_slice(b",\"extFields\":{");
        }
    }

    #[inline(always)]
    fn key(&mut self, name: &'static str) {
        self.open_field();
        self.out.put_u8(b'"');
        self.out.put_slice(name.as_bytes());
        self.out.put_slice(b"\":\"");
    }

    /// Fields that were written before; at least one.
    #[inline]
    pub fn ready(&mut self, fields: &ReadyFields) -> &mut Self {
        self.open_field();
        self.out.put_slice(&fields.0);
        self
    }

    /// A text field; `name` must need no escapes.
    #[inline(always)]
    pub fn text(&mut self, name: &'static str, value: &str) -> &mut Self {
        self.key(name);
        push_escaped(self.out, value);
        self.out.put_u8(b'"');
        self
    }

    /// A field of ASCII that the caller made itself: neither `name` nor `value` must need escapes.
    #[inline(always)]
    pub fn plain(&mut self, name: &'static str, value: &[u8]) -> &mut Self {
        self.key(name);
        self.out.put_slice(value);
        self.out.put_u8(b'"');
        self
    }

    /// A number field.
    #[inline(always)]
    pub fn number(&mut self, name: &'static str, value: i64) -> &mut Self {
        self.key(name);
        push_number(self.out, value);
        self.out.put_u8(b'"');
        self
    }

    /// Closes the header, appends the parts of the body and sets both length words.
    pub fn finish<'b>(self, remark: Option<&str>, body: impl IntoIterator<Item = &'b [u8]>) {
        let Self {
            out,
            start,
            has_fields,
            opaque,
        } = self;
        if has_fields {
            out.put_u8(b'}');
        }
        out.put_slice(b",\"flag\":1,\"language\":\"JAVA\",\"opaque\":");
        push_number(out, i64::from(opaque));
        if let Some(remark) = remark {
            out.put_slice(b",\"remark\":\"");
            push_escaped(out, &super::remark::shortened(remark.into()));
            out.put_u8(b'"');
        }
        out.put_slice(b",\"serializeTypeCurrentRPC\":\"JSON\",\"version\":");
        push_number(out, i64::from(VERSION));
        out.put_u8(b'}');
        let header_bytes = out.len() - start - 8;
        for part in body {
            out.put_slice(part);
        }
        if fits(out, start, header_bytes) {
            close_frame(out, start, header_bytes, 0);
        } else {
            let answer = too_long(opaque, out.len() - start);
            out.truncate(start);
            answer.encode(Serializer::Json, out);
        }
    }
}

/// Whether a reader takes the frame that began at `start`: a length that does not fit into its field
/// would make rubbish of this frame and all that follow, and a client closes its connection over a
/// frame beyond the common limit.
pub(super) fn fits(out: &BytesMut, start: usize, header_bytes: usize) -> bool {
    header_bytes <= HEADER_LENGTH_MAX && out.len() - start - 4 <= FRAME_BYTES_MAX
}

/// What a client hears instead of an answer that it could not read.
pub(super) fn too_long(opaque: i32, bytes: usize) -> Command {
    let remark =
        format!("the response has {bytes} bytes, which exceeds the frame limit; request less data");
    Command::response(opaque, response_code::SYSTEM_ERROR).with_remark(remark)
}

/// Sets the two words before a header that began at `start + 8`.
pub(super) fn close_frame(out: &mut BytesMut, start: usize, header_bytes: usize, serializer: u8) {
    let length = (out.len() - start - 4) as u32;
    let mark = (u32::from(serializer) << 24) | header_bytes as u32;
    if let Some(prefix) = out.get_mut(start..start + 8) {
        prefix[..4].copy_from_slice(&length.to_be_bytes());
        prefix[4..].copy_from_slice(&mark.to_be_bytes());
    }
}

/// Appends a number in decimal digits.
#[inline]
pub(crate) fn push_number(out: &mut BytesMut, value: i64) {
    // Codes, flags and queues mostly have one digit, which needs no copy of unknown length.
    match u8::try_from(value) {
        Ok(digit @ 0..10) => out.put_u8(b'0' + digit),
        _ => out.put_slice(itoa::Buffer::new().format(value).as_bytes()),
    }
}

/// Appends text as the inside of a JSON string.
pub(crate) fn push_escaped(out: &mut BytesMut, text: &str) {
    let bytes = text.as_bytes();
    let is_plain = |byte: u8| byte >= 0x20 && byte != b'"' && byte != b'\\';
    // Nearly every text is plain; a loop without an early end becomes vector instructions.
    if bytes
        .iter()
        .fold(true, |plain, byte| plain & is_plain(*byte))
    {
        out.put_slice(bytes);
        return;
    }
    let mut from = 0;
    for (at, &byte) in bytes.iter().enumerate() {
        if is_plain(byte) {
            continue;
        }
        out.put_slice(&bytes[from..at]);
        from = at + 1;
        match byte {
            b'"' | b'\\' => out.put_slice(&[b'\\', byte]),
            b'\n' => out.put_slice(b"\\n"),
            b'\r' => out.put_slice(b"\\r"),
            b'\t' => out.put_slice(b"\\t"),
            _ => {
                const HEX: &[u8; 16] = b"0123456789abcdef";
                out.put_slice(b"\\u00");
                out.put_slice(&[HEX[usize::from(byte >> 4)], HEX[usize::from(byte & 15)]]);
            }
        }
    }
    out.put_slice(&bytes[from..]);
}
