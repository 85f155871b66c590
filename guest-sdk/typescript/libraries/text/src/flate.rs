//! The formats `gzip`, `deflate` (zlib's) and `deflate-raw`.

use zlib_rs::{Deflate, DeflateFlush, Inflate, InflateFlush, Status};

use crate::Stream;

const STEP_BYTES: usize = 16 * 1024;

/// Whether there is a header, and the bits of the window. As in zlib, 16 more mean gzip.
fn framing(format: &[u8]) -> (bool, u8) {
    (format != b"deflate-raw", if format == b"gzip" { 31 } else { 15 })
}

pub struct Compressor(Deflate);

impl Compressor {
    pub fn new(format: &[u8], level: &str) -> Result<Self, String> {
        let level = level.parse().ok().filter(|level| (-1..=9).contains(level));
        let level = level.ok_or("the level of compression must be -1 to 9")?;
        let (has_header, window_bits) = framing(format);
        Ok(Self(Deflate::new(level, has_header, window_bits)))
    }
}

impl Stream for Compressor {
    fn push(&mut self, mut input: &[u8], is_last: bool) -> Result<Vec<u8>, String> {
        let flush = if is_last { DeflateFlush::Finish } else { DeflateFlush::NoFlush };
        let (mut output, mut step) = (Vec::new(), vec![0; STEP_BYTES]);
        loop {
            let (read, written) = (self.0.total_in(), self.0.total_out());
            let status =
                self.0.compress(input, &mut step, flush).map_err(|error| error.as_str())?;
            input = &input[(self.0.total_in() - read) as usize..];
            let count = (self.0.total_out() - written) as usize;
            output.extend(&step[..count]);
            if status == Status::StreamEnd || (count < STEP_BYTES && input.is_empty()) {
                return Ok(output);
            }
        }
    }
}

pub struct Decompressor {
    inflate: Inflate,
    is_gzip: bool,
    has_ended: bool,
}

impl Decompressor {
    pub fn new(format: &[u8]) -> Self {
        let (has_header, window_bits) = framing(format);
        let inflate = Inflate::new(has_header, window_bits);
        Self { inflate, is_gzip: format == b"gzip", has_ended: false }
    }
}

impl Stream for Decompressor {
    fn push(&mut self, mut input: &[u8], is_last: bool) -> Result<Vec<u8>, String> {
        let (mut output, mut step) = (Vec::new(), vec![0; STEP_BYTES]);
        let mut is_full = false;
        while !input.is_empty() || (is_full && !self.has_ended) {
            if self.has_ended {
                // A file of gzip may have several members.
                if !self.is_gzip || input[0] != 0x1f {
                    return Err("something follows the end of the compressed data".into());
                }
                *self = Self::new(b"gzip");
            }
            let inflate = &mut self.inflate;
            let (read, written) = (inflate.total_in(), inflate.total_out());
            let status = inflate.decompress(input, &mut step, InflateFlush::NoFlush);
            let status =
                status.map_err(|error| inflate.error_message().unwrap_or(error.as_str()))?;
            input = &input[(inflate.total_in() - read) as usize..];
            let count = (inflate.total_out() - written) as usize;
            output.extend(&step[..count]);
            (is_full, self.has_ended) = (count == STEP_BYTES, status == Status::StreamEnd);
        }
        if is_last && !self.has_ended { Err("unexpected end of file".into()) } else { Ok(output) }
    }
}
