//! A connection for millions of requests from a runner that is not optimised.
//!
//! **Invariant:** a request is encoded and signed once, however often it is sent. Of a response, only the code and the
//! number are read unless the caller wants more.

use crate::access::Login;
use crate::poll::patience;
use anyhow::Context as _;
use rmq_protocol::remoting::{Command, RawFrame, Serializer, Split, response_code, split_frame};
use rmq_types::limits::FRAME_BYTES_MAX;
use std::borrow::Borrow;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// Requests in flight. Their responses fit into a socket's buffer.
const WAVE: usize = 250;
const WAVE_LIMIT: Duration = Duration::from_mins(2);
const WHEN_BUSY: Duration = Duration::from_millis(100);
const READ_BYTES: usize = 16 << 10;

/// An encoded request.
#[derive(Debug)]
pub(super) struct Frame {
    pub(super) opaque: i32,
    pub(super) bytes: Vec<u8>,
    is_oneway: bool,
}

impl Frame {
    pub(super) fn new(mut request: Command, login: Option<Login>) -> Self {
        if let Some(credentials) = login.and_then(|it| it.security().credentials) {
            credentials.sign(&mut request);
        }
        let mut bytes = "".into();
        request.encode(Serializer::Json, &mut bytes);
        Self {
            opaque: request.opaque,
            bytes: bytes.to_vec(),
            is_oneway: request.is_oneway(),
        }
    }
}

/// A frame from the server.
pub(super) struct Response<'a> {
    pub(super) code: i32,
    pub(super) opaque: i32,
    pub(super) raw: RawFrame<'a>,
}

pub(super) struct Link {
    stream: TcpStream,
    received: Vec<u8>,
}

impl Link {
    pub(super) async fn open(address: &str) -> anyhow::Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let received = Vec::new();
        Ok(Self { stream, received })
    }

    pub(super) async fn write(&mut self, bytes: &[u8]) -> anyhow::Result<()> {
        Ok(self.stream.write_all(bytes).await?)
    }

    /// Reads once, and passes on the frames that are complete. It can be cancelled.
    pub(super) async fn read(
        &mut self,
        mut take: impl FnMut(&Response<'_>) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        self.received.reserve(READ_BYTES);
        let count = self.stream.read_buf(&mut self.received).await?;
        anyhow::ensure!(count > 0, "the broker closed the connection");
        let mut used = 0;
        while let Split::Frame { frame, consumed } =
            split_frame(&self.received[used..], FRAME_BYTES_MAX)?
        {
            let (code, opaque) = match code_and_opaque(frame.header) {
                Some(both) => both,
                None => Command::decode(frame).map(|it| (it.code, it.opaque))?,
            };
            take(&Response {
                code,
                opaque,
                raw: frame,
            })?;
            used += consumed;
        }
        self.received.drain(..used);
        Ok(())
    }

    /// Makes requests that must all succeed. A frame may come again after [`WAVE`] others.
    pub(super) async fn call_all(
        &mut self,
        mut frames: impl Iterator<Item = impl Borrow<Frame>>,
        mut check: impl FnMut(RawFrame<'_>) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        loop {
            let wave: Vec<_> = frames.by_ref().take(WAVE).collect();
            if wave.is_empty() {
                return Ok(());
            }
            let calls = self.call_wave(wave.iter().map(Borrow::borrow).collect(), &mut check);
            let outcome = timeout(WAVE_LIMIT * patience(), calls).await;
            outcome.context("the broker is silent or stays busy")??;
        }
    }

    async fn call_wave(
        &mut self,
        mut wave: Vec<&Frame>,
        check: &mut impl FnMut(RawFrame<'_>) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        loop {
            let parts: Vec<_> = wave.iter().map(|it| it.bytes.as_slice()).collect();
            self.write(&parts.concat()).await?;
            let mut awaited = wave.iter().filter(|it| !it.is_oneway).count();
            let mut busy = Vec::new();
            while awaited > 0 {
                let take = |response: &Response<'_>| {
                    awaited -= 1;
                    match response.code {
                        // The second is stored too, and the replicas catch up.
                        response_code::SUCCESS | response_code::FLUSH_SLAVE_TIMEOUT => {
                            check(response.raw)?;
                        }
                        response_code::SYSTEM_BUSY => busy.push(response.opaque),
                        _ => anyhow::bail!("refused: {:?}", Command::decode(response.raw)?),
                    }
                    Ok(())
                };
                self.read(take).await?;
            }
            if busy.is_empty() {
                return Ok(());
            }
            wave.retain(|it| busy.contains(&it.opaque));
            sleep(WHEN_BUSY).await;
        }
    }
}

/// Java's servers and ours write the code first, and the number near the end. Slice patterns are fast in any build.
fn code_and_opaque(header: &[u8]) -> Option<(i32, i32)> {
    let code = leading_number(header.strip_prefix(b"{\"code\":")?);
    let mut before = header;
    while let [shorter @ .., _] = before {
        if matches!(before, [.., b'a', b'q', b'u', b'e', b'"', b':']) {
            return Some((code, leading_number(&header[before.len()..])));
        }
        before = shorter;
    }
    None
}

fn leading_number(mut text: &[u8]) -> i32 {
    let mut number = 0;
    while let [digit @ b'0'..=b'9', rest @ ..] = text {
        number = 10 * number + i32::from(*digit - b'0');
        text = rest;
    }
    number
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_code_and_the_number_of_a_response_are_found_whatever_its_remark_says() {
        let response = Command::response(4711, 19).with_remark("\"opaque\":5");
        let frame = Frame::new(response, None);
        assert_eq!(code_and_opaque(&frame.bytes[8..]), Some((19, 4711)));
    }
}
