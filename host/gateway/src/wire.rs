//! Follows the bytes of a connection, to know when part of a request has arrived whose rest is due.
//!
//! It does not read requests, which is hyper's work. Of HTTP/1 it knows where a head ends, and of HTTP/2 where a frame
//! and a block of headers end.

use stead_common::clock::{self, Instant};

pub struct Wire {
    protocol: WireProtocol,
    owed_since: Option<Instant>,
}

enum WireProtocol {
    /// Only the first `matched` bytes of HTTP/2's preface have arrived.
    Unknown {
        matched: usize,
    },
    Http1(Http1),
    Http2(Http2),
}

/// The start of HTTP/2's preface. No method of HTTP/1 starts like this.
const PREFACE: &[u8] = b"PRI";
/// The first byte of TLS.
const TLS_HANDSHAKE: u8 = 0x16;
const PREFACE_REST_BYTES: usize = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".len() - PREFACE.len();
const BLANK_LINE: u32 = u32::from_be_bytes(*b"\r\n\r\n");

impl Wire {
    /// The first request of a connection is due from the start.
    pub fn new(since: Instant) -> Self {
        Self { protocol: WireProtocol::Unknown { matched: 0 }, owed_since: Some(since) }
    }

    /// Since when part of a request has been there. `is_busy` tells whether another request is being answered.
    pub fn owed_since(&self, is_busy: bool) -> Option<Instant> {
        match &self.protocol {
            // The body of a request has a time-out of its own.
            WireProtocol::Http2(http2) if is_busy && http2.is_in_data() => None,
            _ => self.owed_since,
        }
    }

    /// More bytes have arrived.
    pub fn saw(&mut self, bytes: &[u8], is_busy: bool) {
        if bytes.is_empty() {
            return;
        }
        match &mut self.protocol {
            WireProtocol::Unknown { matched } => {
                // A client may send it byte by byte.
                let rest = &PREFACE[*matched..];
                let seen = bytes.len().min(rest.len());
                if bytes[..seen] != rest[..seen] {
                    if *matched == 0 && bytes[0] == TLS_HANDSHAKE {
                        tracing::info!(
                            "a client began TLS on a port without it; it must call http://"
                        );
                    }
                    let mut http1 = Http1 { read: *matched as u64, ..Http1::default() };
                    http1.saw(bytes, true);
                    self.protocol = WireProtocol::Http1(http1);
                } else if seen < rest.len() {
                    *matched += seen;
                } else {
                    let preface_left = PREFACE_REST_BYTES;
                    let http2 = Http2 { preface_left, ..Http2::default() };
                    self.protocol = WireProtocol::Http2(http2);
                    self.saw(&bytes[seen..], is_busy);
                }
            }
            WireProtocol::Http1(http1) => {
                let begins = !is_busy && self.owed_since.is_none();
                if begins {
                    self.owed_since = Some(clock::now());
                }
                http1.saw(bytes, begins);
            }
            WireProtocol::Http2(http2) => {
                let was_complete = http2.saw(bytes);
                if http2.is_complete() {
                    self.owed_since = None;
                } else if was_complete {
                    self.owed_since = Some(clock::now());
                }
            }
        }
    }

    /// The head of a request has arrived. `body_bytes` is none if the body has chunks.
    pub fn began(&mut self, body_bytes: Option<u64>) {
        if let WireProtocol::Http1(http1) = &mut self.protocol {
            http1.end = match (body_bytes, http1.head_end) {
                (Some(1..), None) => RequestEnd::Unknown,
                (Some(bytes @ 1..), Some(head_end)) => RequestEnd::At(head_end + bytes),
                (None | Some(0), _) => RequestEnd::BlankLine,
            };
            self.owed_since = None;
        }
    }

    /// No request is being answered any more. What has arrived behind the last one is the start of the next.
    pub fn answered(&mut self) {
        let is_owed = match &self.protocol {
            WireProtocol::Unknown { .. } => return,
            WireProtocol::Http1(http1) => !http1.is_complete(),
            WireProtocol::Http2(http2) if http2.is_in_data() => true,
            WireProtocol::Http2(_) => return,
        };
        self.owed_since = is_owed.then(clock::now);
    }
}

#[derive(Default)]
struct Http1 {
    /// Bytes of the connection so far, and the last four of them.
    read: u64,
    last: u32,
    /// Where the head of the newest request ends.
    head_end: Option<u64>,
    end: RequestEnd,
}

/// Where the newest request ends.
#[derive(Default)]
enum RequestEnd {
    #[default]
    Unknown,
    At(u64),
    /// With a blank line: that of the head, or that behind the last chunk of the body.
    BlankLine,
}

impl Http1 {
    fn saw(&mut self, bytes: &[u8], begins: bool) {
        if begins {
            self.head_end = None;
            self.end = RequestEnd::Unknown;
        }
        // The last four bytes of the connection up to a place in these.
        let last_at = |end: usize| {
            let newest = bytes[end.saturating_sub(4)..end].iter();
            newest.fold(self.last, |last, byte| last << 8 | u32::from(*byte))
        };
        if self.head_end.is_none() {
            let mut line_ends = memchr::memchr_iter(b'\n', bytes).map(|at| at + 1);
            let end = line_ends.find(|end| last_at(*end) == BLANK_LINE);
            self.head_end = end.map(|end| self.read + end as u64);
        }
        self.last = last_at(bytes.len());
        self.read += bytes.len() as u64;
    }

    fn is_complete(&self) -> bool {
        match self.end {
            RequestEnd::Unknown => true,
            RequestEnd::At(end) => self.read == end,
            RequestEnd::BlankLine => self.last == BLANK_LINE,
        }
    }
}

#[derive(Default)]
struct Http2 {
    preface_left: usize,
    /// The header of the newest frame, as far as it is there.
    header: [u8; FRAME_HEADER_BYTES],
    header_len: usize,
    payload_left: usize,
    /// Between the first frame of a block of headers and its last.
    is_in_block: bool,
}

const FRAME_HEADER_BYTES: usize = 9;
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
const END_HEADERS: u8 = 4;

impl Http2 {
    /// Whether everything was complete at any time since before these bytes.
    fn saw(&mut self, mut bytes: &[u8]) -> bool {
        let mut was_complete = self.is_complete();
        while !bytes.is_empty() {
            if self.preface_left > 0 {
                skip(&mut bytes, &mut self.preface_left);
            } else if self.payload_left > 0 {
                skip(&mut bytes, &mut self.payload_left);
            } else {
                let taken = bytes.len().min(FRAME_HEADER_BYTES - self.header_len);
                self.header[self.header_len..][..taken].copy_from_slice(&bytes[..taken]);
                self.header_len += taken;
                bytes = &bytes[taken..];
                if self.header_len == FRAME_HEADER_BYTES {
                    let [a, b, c, kind, flags, ..] = self.header;
                    self.payload_left = u32::from_be_bytes([0, a, b, c]) as usize;
                    if matches!(kind, HEADERS | CONTINUATION) {
                        self.is_in_block = flags & END_HEADERS == 0;
                    }
                }
            }
            if self.payload_left == 0 && self.header_len == FRAME_HEADER_BYTES {
                self.header_len = 0;
            }
            was_complete |= self.is_complete();
        }
        was_complete
    }

    fn is_complete(&self) -> bool {
        self.preface_left == 0 && self.header_len == 0 && !self.is_in_block
    }

    fn is_in_data(&self) -> bool {
        self.header_len == FRAME_HEADER_BYTES && self.header[3] == DATA
    }
}

fn skip(bytes: &mut &[u8], left: &mut usize) {
    let skipped = bytes.len().min(*left);
    *left -= skipped;
    *bytes = &bytes[skipped..];
}

#[cfg(test)]
mod tests {
    use super::*;

    const GET: &[u8] = b"GET / HTTP/1.1\r\nhost: a\r\n\r\n";

    fn wire(reads: &[&[u8]]) -> Wire {
        let mut wire = Wire::new(clock::now());
        reads.iter().for_each(|bytes| wire.saw(bytes, false));
        wire
    }

    fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
        let length = (payload.len() as u32).to_be_bytes();
        let header = [length[1], length[2], length[3], kind, flags, 0, 0, 0, 1];
        [&header, payload].concat()
    }

    /// Whether something is owed once a connection with these requests is idle.
    fn is_owed_after(reads: &[&[u8]], body_bytes: Option<u64>) -> bool {
        let mut wire = wire(reads);
        wire.began(body_bytes);
        assert!(wire.owed_since(true).is_none());
        wire.answered();
        wire.owed_since(false).is_some()
    }

    #[test]
    fn the_rest_of_a_preface_is_due() {
        let all = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
        for length in 0..all.len() {
            assert!(wire(&[&all[..length]]).owed_since(false).is_some(), "{length}");
            assert!(wire(&[&all[..length], &all[length..]]).owed_since(false).is_none());
        }
        assert!(wire(&[b"PUT", b"PRI"]).owed_since(false).is_some());
    }

    #[test]
    fn what_follows_a_request_of_http1_is_the_start_of_the_next() {
        assert!(!is_owed_after(&[GET], Some(0)));
        assert!(!is_owed_after(&[&GET[..9], &GET[9..]], Some(0)));
        assert!(is_owed_after(&[GET, b"GET /"], Some(0)));
        assert!(is_owed_after(&[&[GET, b"G"].concat()], Some(0)));
        assert!(!is_owed_after(&[&[GET, b"{}"].concat()], Some(2)));
        assert!(!is_owed_after(&[&GET[..GET.len() - 2], b"\r\n{", b"}"], Some(2)));
        assert!(is_owed_after(&[GET, b"{}G"], Some(2)));
        assert!(!is_owed_after(&[GET, b"2\r\n{}\r\n0\r\n\r\n"], None));
        assert!(is_owed_after(&[GET, b"2\r\n{}\r\n0\r\n\r\nG"], None));
    }

    #[test]
    fn a_second_request_is_followed_like_the_first() {
        let mut wire = wire(&[&[GET, b"{}"].concat()]);
        for _ in 0..3 {
            wire.began(Some(2));
            wire.answered();
            assert!(wire.owed_since(false).is_none());
            wire.saw(&GET[..10], false);
            assert!(wire.owed_since(false).is_some());
            wire.saw(&[&GET[10..], b"{}"].concat(), false);
        }
    }

    #[test]
    fn frames_and_blocks_of_headers_must_end() {
        let mut wire = wire(&[b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"]);
        let mut is_owed = |bytes: &[u8], is_busy| {
            wire.saw(bytes, is_busy);
            wire.owed_since(is_busy).is_some()
        };
        assert!(!is_owed(&frame(4, 0, b""), false));
        let headers = frame(HEADERS, 5, b"block");
        for (index, byte) in headers.iter().enumerate() {
            assert_eq!(is_owed(&[*byte], false), index + 1 < headers.len(), "{index}");
        }
        assert!(is_owed(&frame(HEADERS, 1, b"half"), false));
        assert!(is_owed(&frame(CONTINUATION, 0, b"a"), true));
        assert!(!is_owed(&frame(CONTINUATION, END_HEADERS, b"rest"), true));
        let data = frame(DATA, 0, &[0; 100]);
        assert!(!is_owed(&data[..50], true), "a body has its own time-out");
        wire.answered();
        assert!(wire.owed_since(false).is_some());
        wire.saw(&data[50..], false);
        assert!(wire.owed_since(false).is_none());
    }
}
