//! The encoding of frames on a connection, and a decoder that accepts the bytes in pieces of any size.
//!
//! ```text
//!  0 checksum u64 over bytes 8..32 | 8 checksum u64 over the frame | 16 length u32 | 20 group u32
//! 24 kind u8 | 25 position u56 | 32 the frame
//! ```
//! Both checksums are XXH3-64, seeded with the cluster and the sender, so that no bytes of another cluster or of
//! another node pass for a frame of this one. The header has a checksum of its own, so that a damaged length is
//! detected before the decoder waits for, or allocates, that many bytes. A header is the same for all receivers and
//! encoded once. The position is that of the sender's journal, or 0 if the sender states none; version 4 ignores it.

use super::Refused;
use crate::buffer::{Buffer, BufferMut, Pool};
use crate::checksum::xxh3_64_with_seed;
use crate::codec::{Write, long, word};
use crate::id::{ClusterId, GroupId, Kind, NodeId};
use crate::random::mix;

/// Length in bytes of the header before each frame.
pub const HEADER: usize = 32;

/// The encoded header of a frame.
pub type HeaderBytes = [u8; HEADER];

/// The seed of the checksums in the frames of one sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seal(u64);

#[derive(Clone, Copy, Debug)]
struct TransportHeader {
    checksum: u64,
    length: u32,
    group: GroupId,
    kind: Kind,
    position: u64,
}

impl Seal {
    /// The seal of `from` in `cluster`.
    pub fn new(cluster: ClusterId, from: NodeId) -> Self {
        let cluster = mix(cluster.0 as u64) ^ (cluster.0 >> 64) as u64;
        Seal(mix(mix(cluster) ^ u64::from(from.0)))
    }

    /// Encodes the header of a frame.
    ///
    /// # Panics
    /// If the frame has 4 GiB or more.
    pub fn header(&self, kind: Kind, group: GroupId, frame: &[u8]) -> HeaderBytes {
        self.header_at(0, kind, group, frame)
    }

    /// Encodes the header of a frame whose sender's journal has this position.
    pub(super) fn header_at(&self, position: u64, kind: Kind, group: GroupId, frame: &[u8]) -> HeaderBytes {
        let length = u32::try_from(frame.len()).expect("a frame is below 4 GiB");
        let mut header = [0; HEADER];
        let mut put = |at: usize, bytes: &[u8]| header[at..at + bytes.len()].copy_from_slice(bytes);
        put(8, &xxh3_64_with_seed(frame, self.0).to_le_bytes());
        put(16, &length.to_le_bytes());
        put(20, &group.0.to_le_bytes());
        put(24, &(position << 8 | u64::from(kind.0)).to_le_bytes());
        let checksum = xxh3_64_with_seed(&header[8..], self.0);
        header[..8].copy_from_slice(&checksum.to_le_bytes());
        header
    }

    /// Appends the header and the frame.
    pub fn encode(&self, kind: Kind, group: GroupId, frame: &[u8], into: &mut alloc::vec::Vec<u8>) {
        into.bytes(&self.header(kind, group, frame));
        into.bytes(frame);
    }

    fn open(&self, header: &HeaderBytes, limit: u32) -> Result<TransportHeader, Refused> {
        if xxh3_64_with_seed(&header[8..], self.0) != long(header, 0) {
            return Err(Refused::Damaged);
        }
        let length = word(header, 16);
        if length > limit {
            return Err(Refused::Oversize { length, limit });
        }
        Ok(TransportHeader {
            checksum: long(header, 8),
            length,
            group: GroupId(word(header, 20)),
            kind: Kind(header[24]),
            position: long(header, 24) >> 8,
        })
    }
}

/// Decodes the frame at the beginning of `bytes` for display in a trace: its kind, its group, the part of the frame
/// that is present, and the number of missing bytes. Checksums are not verified, because they depend on the sender,
/// which is not given here.
pub fn peek(bytes: &[u8]) -> Option<(Kind, GroupId, &[u8], usize)> {
    let (header, rest) = bytes.split_at_checked(HEADER)?;
    // No simulated journal reaches a position that needs these bytes.
    if header[28..] != [0; HEADER - 28] {
        return None;
    }
    let length = word(header, 16) as usize;
    let here = length.min(rest.len());
    Some((Kind(header[24]), GroupId(word(header, 20)), &rest[..here], length - here))
}

/// Decodes the frames in a stream of bytes. It buffers only the frame that is not complete yet, and allocates no more
/// than the limit for it.
pub struct Decoder {
    seal: Seal,
    limit: u32,
    header: HeaderBytes,
    /// Number of bytes of `header` received so far.
    have: usize,
    open: Option<(TransportHeader, BufferMut)>,
    refused: Option<Refused>,
    /// The highest position in a header so far.
    pub(super) position: u64,
}

impl Decoder {
    /// Creates a decoder for the frames of a connection. `limit` is the maximum length of a frame in bytes.
    pub fn new(seal: Seal, limit: u32) -> Self {
        Decoder { seal, limit, header: [0; HEADER], have: 0, open: None, refused: None, position: 0 }
    }

    /// Decodes the next bytes and passes every frame that they complete to `each`, in order.
    ///
    /// # Errors
    /// The bytes are damaged or from another sender, or a frame is too long. The frames before it have been passed on.
    /// No more bytes are accepted, because it is unknown where the next frame begins.
    pub fn push(
        &mut self,
        mut bytes: &[u8],
        pool: &mut Pool,
        mut each: impl FnMut(Kind, GroupId, Buffer),
    ) -> Result<(), Refused> {
        if let Some(refused) = self.refused {
            return Err(refused);
        }
        loop {
            let Some((header, _)) = &self.open else {
                if bytes.is_empty() {
                    return Ok(());
                }
                let taken = bytes.len().min(HEADER - self.have);
                self.header[self.have..self.have + taken].copy_from_slice(&bytes[..taken]);
                self.have += taken;
                bytes = &bytes[taken..];
                if self.have == HEADER {
                    let header = self.seal.open(&self.header, self.limit).map_err(|why| self.refuse(why))?;
                    let mut frame = pool.take();
                    frame.reserve(header.length as usize);
                    self.position = self.position.max(header.position);
                    self.open = Some((header, frame));
                }
                continue;
            };
            let length = header.length as usize;
            let Some((_, frame)) = &mut self.open else { continue };
            let taken = bytes.len().min(length - frame.len());
            frame.extend_from_slice(&bytes[..taken]);
            bytes = &bytes[taken..];
            if frame.len() < length {
                return Ok(());
            }
            self.have = 0;
            if let Some((header, frame)) = self.open.take() {
                if xxh3_64_with_seed(&frame, self.seal.0) != header.checksum {
                    return Err(self.refuse(Refused::Damaged));
                }
                each(header.kind, header.group, frame.freeze());
            }
        }
    }

    /// Number of bytes allocated for the frame that is not complete yet.
    #[cfg(test)]
    pub(super) fn held(&self) -> usize {
        self.open.as_ref().map_or(0, |(_, frame)| frame.capacity())
    }

    fn refuse(&mut self, why: Refused) -> Refused {
        self.refused = Some(why);
        self.open = None;
        why
    }
}
