//! `Get` and `Put` of the example Raft, in the format of `docs/protocols/wire.md`.

use super::{Protocol, Received};
use twox_hash::XxHash3_64;

const GREETING_BYTES: usize = 19;
/// The variants of `StoreRequest`.
const GET: u8 = 0;
const PUT: u8 = 1;
/// The variants of `StoreResponse` that are no errors.
const VALUE: u8 = 0;
const WRITTEN: u8 = 1;

/// A client of the leader.
#[derive(Default)]
pub(crate) struct RaftWire {
    sequence: u64,
    is_greeted: bool,
}

fn varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 128 {
        out.push(number as u8 | 128);
        number >>= 7;
    }
    out.push(number as u8);
}

impl Protocol for RaftWire {
    fn greet(&mut self, _: &mut Vec<u8>) {}

    fn ask(&mut self, key: u64, value: Option<&[u8]>, out: &mut Vec<u8>) {
        self.sequence += 1;
        let start = out.len();
        out.extend_from_slice(&[0; 12]);
        out.extend_from_slice(&self.sequence.to_le_bytes());
        let request = out.len();
        out.push(if value.is_some() { PUT } else { GET });
        varint(out, key);
        if let Some(value) = value {
            let Ok(bytes) = value.try_into() else { super::fail("Raft stores numbers: add --value 8") };
            varint(out, u64::from_le_bytes(bytes));
        }
        let checksum = XxHash3_64::oneshot(&out[request..]);
        out.extend_from_slice(&checksum.to_le_bytes());
        let length = (out.len() - start - 4) as u32;
        out[start..start + 4].copy_from_slice(&length.to_le_bytes());
    }

    fn receive(&mut self, bytes: &[u8], received: &mut Received, _: &mut Vec<u8>) -> usize {
        let mut used = if self.is_greeted { 0 } else { GREETING_BYTES };
        if bytes.len() < used {
            return 0;
        }
        self.is_greeted = true;
        while let Some((length, rest)) = bytes[used..].split_first_chunk()
            && let Some(frame) = rest.get(..u32::from_le_bytes(*length) as usize)
        {
            // The variant follows the last byte of the sequence number.
            let variant = frame.iter().copied().skip_while(|byte| *byte >= 128).nth(1);
            received.answers += 1;
            received.errors += u64::from(!matches!(variant, Some(VALUE | WRITTEN)));
            used += 4 + frame.len();
        }
        used
    }
}
