//! The framing of requests and responses on a stream.
//!
//! ```text
//! request: length u32 | session u64 | sequence u64 | request
//! answer:  length u32 | response
//! ```
//! The length is the number of bytes after it. Integers are little-endian.

use crate::buffer::{Buffer, Pool};
use crate::codec::{Reader, Write};
use crate::id::SessionId;
use alloc::vec::Vec;

/// The maximum length of a response, in bytes.
pub const LONGEST_ANSWER: usize = 22 << 20;
/// The maximum length of a request, in bytes. A client that announces a longer one is disconnected.
pub const LONGEST_REQUEST: usize = 2 << 20;
/// The size of the length field in bytes.
pub(super) const LENGTH: usize = 4;

/// A request received from a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FramedRequest {
    /// The client's session.
    pub session: SessionId,
    /// The sequence number within the session.
    pub sequence: u64,
    /// The encoded request.
    pub bytes: Buffer,
}

/// Appends a request to `out`.
pub fn put_request(out: &mut Vec<u8>, session: SessionId, sequence: u64, bytes: &[u8]) {
    out.u32(bytes.len() as u32 + 16);
    out.u64(session.0);
    out.u64(sequence);
    out.bytes(bytes);
}

/// Appends a response to `out`.
pub fn put_answer(out: &mut Vec<u8>, bytes: &[u8]) {
    out.block(bytes);
}

/// The error for bytes that cannot be a valid frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvalidFrame;

/// Returns the contents of the first frame in `received`, if it is complete.
fn whole(received: &[u8], longest: usize) -> Result<Option<&[u8]>, InvalidFrame> {
    let Ok(length) = Reader::new(received).u32() else { return Ok(None) };
    let length = length as usize;
    if length > longest {
        return Err(InvalidFrame);
    }
    Ok(received[LENGTH..].get(..length))
}

/// Finds the first complete request in `received`, and returns it with the length of its frame. The request is copied into
/// a buffer of `pool`.
///
/// # Errors
/// The bytes are not a valid frame, so the rest of the stream cannot be decoded either.
pub fn find_request(
    received: &[u8],
    pool: &mut Pool,
) -> Result<Option<(FramedRequest, usize)>, InvalidFrame> {
    let Some(frame) = whole(received, LONGEST_REQUEST)? else { return Ok(None) };
    let mut fields = Reader::new(frame);
    let (Ok(session), Ok(sequence)) = (fields.u64(), fields.u64()) else { return Err(InvalidFrame) };
    let bytes = pool.copy_from(&frame[fields.position()..]);
    Ok(Some((FramedRequest { session: SessionId(session), sequence, bytes }, LENGTH + frame.len())))
}

/// Removes the first complete response from `received` and returns it.
///
/// # Errors
/// The bytes are not a valid frame, so the rest of the stream cannot be decoded either.
pub fn take_answer(received: &mut Vec<u8>) -> Result<Option<Buffer>, InvalidFrame> {
    let Some(frame) = whole(received, LONGEST_ANSWER)? else { return Ok(None) };
    let (answer, end) = (Buffer::copy_from(frame), LENGTH + frame.len());
    received.drain(..end);
    Ok(Some(answer))
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    #[test]
    fn frames_are_parsed_however_the_stream_is_split() {
        let mut bytes = Vec::new();
        put_request(&mut bytes, SessionId(3), 9, b"first");
        put_request(&mut bytes, SessionId(4), 1, b"");
        let (mut received, mut requests, mut pool) = (Vec::new(), Vec::new(), Pool::new(1));
        for byte in bytes {
            received.push(byte);
            if let Some((request, length)) = find_request(&received, &mut pool).expect("it makes sense") {
                received.drain(..length);
                requests.push(request);
            }
        }
        let (bytes, empty) = (Buffer::copy_from(b"first"), Buffer::new());
        let first = FramedRequest { session: SessionId(3), sequence: 9, bytes };
        assert_eq!(requests, [first, FramedRequest { session: SessionId(4), sequence: 1, bytes: empty }]);
        assert!(received.is_empty());
    }

    #[test]
    fn an_impossible_frame_is_refused_at_once() {
        let mut pool = Pool::new(1);
        assert_eq!(find_request(&[255; 4], &mut pool), Err(InvalidFrame));
        let announced = |length: usize| (length as u32).to_le_bytes();
        assert_eq!(find_request(&announced(LONGEST_REQUEST), &mut pool), Ok(None));
        assert_eq!(find_request(&announced(LONGEST_REQUEST + 1), &mut pool), Err(InvalidFrame));
        assert_eq!(find_request(&[3, 0, 0, 0, 1, 2, 3], &mut pool), Err(InvalidFrame));
        assert_eq!(take_answer(&mut vec![255; 4]), Err(InvalidFrame));
    }
}
