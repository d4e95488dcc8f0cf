//! The unsigned LEB128 numbers and the texts that indexes are made of.

pub(crate) fn put(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

pub(crate) fn put_all<const N: usize>(out: &mut Vec<u8>, numbers: [u64; N]) {
    for number in numbers {
        put(out, number);
    }
}

pub(crate) fn put_text(out: &mut Vec<u8>, text: &str) {
    put(out, text.len() as u64);
    out.extend_from_slice(text.as_bytes());
}

/// Zigzag, so that a small step back is a small number too.
pub(crate) fn difference(value: i64, last: i64) -> u64 {
    let step = value.wrapping_sub(last);
    ((step << 1) ^ (step >> 63)) as u64
}

pub(crate) struct Input<'a>(pub(crate) &'a [u8]);

impl<'a> Input<'a> {
    pub(crate) fn text(&mut self) -> Option<&'a str> {
        let length = self.small()? as usize;
        str::from_utf8(self.0.split_off(..length)?).ok()
    }

    pub(crate) fn number(&mut self) -> Option<u64> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let byte = *self.0.split_off_first()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }

    pub(crate) fn small(&mut self) -> Option<u32> {
        self.number()?.try_into().ok()
    }

    pub(crate) fn after(&mut self, last: i64) -> Option<i64> {
        let number = self.number()?;
        Some(last.wrapping_add((number >> 1) as i64 ^ -((number & 1) as i64)))
    }
}
