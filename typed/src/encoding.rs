//! The format of messages, requests and responses: postcard, followed by its XXH3-64.

use postcard::ser_flavors::Flavor;
use seedfast_boundary::checksum::xxh3_64;
use seedfast_boundary::codec::Malformed;
use seedfast_boundary::{Buffer, BufferMut};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Appends to a vector. Most integers have one byte, for which postcard's own flavors call `memcpy`.
struct VecFlavor<'a>(&'a mut Vec<u8>);

impl Flavor for VecFlavor<'_> {
    type Output = ();

    #[inline]
    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.0.push(byte);
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        match bytes {
            [byte] => self.0.push(*byte),
            _ => self.0.extend_from_slice(bytes),
        }
        Ok(())
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}

/// Encodes `value` into an empty buffer.
///
/// # Panics
/// If postcard cannot encode the type, such as one with `#[serde(flatten)]`.
pub fn encode(value: &impl Serialize, mut buffer: BufferMut) -> Buffer {
    let bytes = &mut *buffer;
    postcard::serialize_with_flavor(value, VecFlavor(bytes)).expect("postcard supports the type");
    bytes.extend_from_slice(&xxh3_64(bytes).to_le_bytes());
    buffer.freeze()
}

/// Decodes what [`encode`] wrote.
///
/// # Errors
/// If the bytes were damaged, or are not exactly one value of this type.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Malformed> {
    let (body, checksum) = bytes.split_last_chunk().ok_or(Malformed)?;
    if xxh3_64(body) != u64::from_le_bytes(*checksum) {
        return Err(Malformed);
    }
    match postcard::take_from_bytes(body) {
        Ok((value, [])) => Ok(value),
        _ => Err(Malformed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_bytes_and_other_types_are_refused() {
        let bytes = encode(&(7_u8, 9_u8), BufferMut::new());
        assert_eq!(decode(&bytes), Ok((7_u8, 9_u8)));
        assert_eq!(decode::<u8>(&bytes), Err(Malformed));
        for at in 0..bytes.len() {
            let mut damaged = bytes.to_vec();
            damaged[at] ^= 1;
            assert_eq!(decode::<(u8, u8)>(&damaged), Err(Malformed));
            assert_eq!(decode::<(u8, u8)>(&bytes[..at]), Err(Malformed));
        }
    }
}
