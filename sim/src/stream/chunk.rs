//! Chunks of streams, each of which is one message of the world.
//!
//! ```text
//! checksum u64 | version u8 | flags u8 | port u16 | stream u64 | at u64 | received u64 | limit u64 | payload ...
//! ```
//! The checksum is XXH3-64 of everything after it. Integers are little-endian.

use seedfast_boundary::checksum::xxh3_64;
use seedfast_boundary::codec::{Malformed, Reader, Write};
use std::fmt;

const VERSION: u8 = 1;
/// The length of the header before the payload, in bytes.
pub const CHUNK_HEADER: usize = 44;

/// Flags of a chunk.
pub mod flag {
    /// The first chunk of a stream, which requests a connection to `port`.
    pub const OPEN: u8 = 1;
    /// No byte follows after the payload.
    pub const END: u8 = 2;
    /// The stream does not exist, or no longer does.
    pub const RESET: u8 = 4;
    /// The receiver must respond at once.
    pub const PROBE: u8 = 8;
}

/// One chunk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StreamChunk<'a> {
    /// A combination of the flags in [`flag`].
    pub flags: u8,
    /// The port that the stream was opened to.
    pub port: u16,
    /// Identifier of the stream, chosen by the end that opened it.
    pub stream: u64,
    /// The offset of the payload in the sender's half.
    pub at: u64,
    /// The offset up to which the sender has received the other half, whose end counts as one byte.
    pub received: u64,
    /// The offset up to which the sender accepts bytes of the other half.
    pub limit: u64,
    /// The bytes of the stream.
    pub payload: &'a [u8],
}

impl<'a> StreamChunk<'a> {
    /// Whether any of these flags is set.
    pub fn has(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// Appends the encoding.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let start = out.len();
        out.reserve(CHUNK_HEADER + self.payload.len());
        out.u64(0);
        out.u8(VERSION);
        out.u8(self.flags);
        out.u16(self.port);
        out.u64(self.stream);
        out.u64(self.at);
        out.u64(self.received);
        out.u64(self.limit);
        out.bytes(self.payload);
        let checksum = xxh3_64(&out[start + 8..]);
        out[start..start + 8].copy_from_slice(&checksum.to_le_bytes());
    }

    /// Decodes a chunk, unless it is damaged.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut fields = Reader::new(bytes);
        if fields.u64()? != xxh3_64(&bytes[8..]) || fields.u8()? != VERSION {
            return Err(Malformed);
        }
        Ok(StreamChunk {
            flags: fields.u8()?,
            port: fields.u16()?,
            stream: fields.u64()?,
            at: fields.u64()?,
            received: fields.u64()?,
            limit: fields.u64()?,
            payload: fields.bytes(fields.remaining())?,
        })
    }
}

impl fmt::Display for StreamChunk<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "stream {:x} to port {}", self.stream, self.port)?;
        let flags = [
            (flag::OPEN, " opens"),
            (flag::END, " ends"),
            (flag::RESET, " is reset"),
            (flag::PROBE, " requests a response"),
        ];
        for (_, name) in flags.iter().filter(|(flag, _)| self.has(*flag)) {
            f.write_str(name)?;
        }
        match self.payload.len() {
            0 => write!(f, ", received up to {}", self.received),
            length => write!(f, ", {length} bytes from {}", self.at),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chunk_comes_back_as_it_went_in_and_a_damaged_one_is_refused() {
        let chunk = StreamChunk {
            flags: flag::OPEN,
            port: 7,
            stream: 9,
            at: 1,
            received: 2,
            limit: 3,
            payload: b"some bytes",
        };
        let mut bytes = Vec::new();
        chunk.encode(&mut bytes);
        assert_eq!(bytes.len(), CHUNK_HEADER + chunk.payload.len());
        assert_eq!(StreamChunk::decode(&bytes), Ok(chunk));
        for bit in 0..bytes.len() * 8 {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(StreamChunk::decode(&damaged), Err(Malformed), "bit {bit}");
        }
    }
}
