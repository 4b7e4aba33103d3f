//! The format of messages, requests and responses: postcard, followed by its XXH3-64.

use crate::nesting::{DecodingRefusal, bounded};
use crate::stack::Nesting;
use postcard::ser_flavors::Flavor;
use postcard::{DeserializerError, UnexpectedEnd};
use seedfast_boundary::checksum::xxh3_64;
use seedfast_boundary::codec::Malformed;
use seedfast_boundary::{Buffer, BufferMut};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::type_name_of_val;
use std::convert::Infallible;
use std::fmt;

/// Maximum number of levels of a request, as in serde_json.
pub(crate) const REQUEST_LEVELS: usize = 128;
/// A value may have this many fields and elements, and more for each of its bytes. Only units take no byte.
const FREE_ELEMENTS: usize = 1 << 20;
const ELEMENTS_PER_BYTE: usize = 16;

/// Appends to a vector. Most integers have one byte, for which postcard's own flavors call `memcpy`.
struct VecFlavor<'a>(&'a mut Vec<u8>);

impl Flavor for VecFlavor<'_> {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    #[inline]
    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.0.push(byte);
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        match bytes {
            [byte] => self.0.push(*byte),
            _ => self.0.extend_from_slice(bytes),
        }
        Ok(())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}

/// Encodes `value` into an empty buffer.
///
/// # Panics
/// If postcard cannot encode the type, such as one with `#[serde(flatten)]`.
pub fn encode(value: &impl Serialize, mut buffer: BufferMut) -> Buffer {
    let bytes = &mut *buffer;
    append_encoded(value, bytes);
    bytes.extend_from_slice(&xxh3_64(bytes).to_le_bytes());
    buffer.freeze()
}

/// Appends `value` without a checksum.
#[inline]
pub fn append_encoded(value: &impl Serialize, bytes: &mut Vec<u8>) {
    if postcard::serialize_with_flavor(value, VecFlavor(bytes)).is_err() {
        unsupported(type_name_of_val(value));
    }
}

/// Returns the number of bytes that [`encode`] writes for `value`, without writing them. Limits apply to this length.
///
/// # Panics
/// If postcard cannot encode the type.
pub fn encoded_len(value: &impl Serialize) -> usize {
    let body = postcard::serialized_size(value);
    body.unwrap_or_else(|_| unsupported(type_name_of_val(value))) + size_of::<u64>()
}

#[cold]
fn unsupported(name: &str) -> ! {
    panic!(
        "postcard cannot encode a value of `{name}`: remove `#[serde(flatten)]`, and `#[serde(skip)]` on variants"
    )
}

/// Decodes what [`encode`] wrote.
///
/// # Errors
/// If the bytes were damaged, or are not exactly one value of this type.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Malformed> {
    decode_within(intact(bytes).ok_or(Malformed)?, usize::MAX, usize::MAX).map_err(|_| Malformed)
}

/// Why a stored value was not decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoredFailure {
    /// The bytes are no value of the type.
    Malformed,
    /// The value needs [`Nesting::Deep`].
    TooDeep,
    /// There is no memory for the stack that its decoding needs.
    OutOfMemory,
}

impl fmt::Display for StoredFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let failure = match self {
            StoredFailure::Malformed => {
                return f.write_str(
                    "the log contains a record of an unknown type: run the program that wrote it",
                );
            }
            StoredFailure::TooDeep => DecodeFailure::TooDeep,
            StoredFailure::OutOfMemory => DecodeFailure::OutOfMemory,
        };
        write!(f, "the log is intact, but has refused a value, because {}", failure.explain())
    }
}

impl std::error::Error for StoredFailure {}

/// Decodes a record or a checkpoint.
///
/// # Errors
/// As [`decode`], or if the stack of this thread might not suffice to drop the value, or to encode it again.
pub fn decode_stored<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, StoredFailure> {
    let levels = match Nesting::current() {
        Nesting::Ordinary => Nesting::Ordinary.message_levels(),
        // Whatever a release has written has to open.
        Nesting::Deep => usize::MAX,
    };
    let body = intact(bytes).ok_or(StoredFailure::Malformed)?;
    decode_within(body, levels, usize::MAX).map_err(|failure| match failure {
        DecodeFailure::TooDeep => StoredFailure::TooDeep,
        DecodeFailure::OutOfMemory => StoredFailure::OutOfMemory,
        _ => StoredFailure::Malformed,
    })
}

/// Decodes a value within the limits of a message from the start of bytes without a checksum. Returns the rest too.
pub fn decode_start<T: DeserializeOwned>(body: &[u8]) -> Option<(T, &[u8])> {
    let mut deserializer = postcard::Deserializer::from_bytes(body);
    let elements = FREE_ELEMENTS + ELEMENTS_PER_BYTE * body.len();
    let value = bounded(&mut deserializer, Nesting::current().message_levels(), elements).ok()?;
    Some((value, deserializer.finalize().ok()?))
}

/// Returns the sequence number with which a response begins.
pub fn sequence_of(response: &[u8]) -> Option<u64> {
    postcard::from_bytes(intact(response)?).ok()
}

/// Returns the bytes before a valid checksum.
#[inline]
fn intact(bytes: &[u8]) -> Option<&[u8]> {
    let (body, checksum) = bytes.split_last_chunk()?;
    (xxh3_64(body) == u64::from_le_bytes(*checksum)).then_some(body)
}

pub(crate) type PostcardError = DeserializerError<UnexpectedEnd, Infallible>;

/// Why bytes are no value of a type.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum DecodeFailure {
    Damaged,
    TooDeep,
    TooComplex,
    OutOfMemory,
    LeftOver,
    Postcard(PostcardError),
}

impl DecodeFailure {
    /// Returns what was wrong with a message, and its likely cause.
    pub(crate) fn explain(&self) -> String {
        let (what, attributes) = match self {
            DecodeFailure::Damaged => return "its checksum is wrong".to_owned(),
            DecodeFailure::TooDeep => {
                let levels = Nesting::Ordinary.message_levels();
                return format!("it has over {levels} levels of nesting: add the statement `deep_values()`");
            }
            DecodeFailure::TooComplex => {
                let levels = Nesting::current().message_levels();
                return format!(
                    "it has over {levels} levels, or millions of empty elements: send a flat list"
                );
            }
            DecodeFailure::OutOfMemory => {
                return "there is no memory for a stack of its depth: raise the limits of the process"
                    .to_owned();
            }
            DecodeFailure::LeftOver => {
                ("bytes are left over", "`skip_deserializing` or `skip_serializing_if`")
            }
            DecodeFailure::Postcard(
                PostcardError::UnsupportedDeserAny
                | PostcardError::UnsupportedDeserIdent
                | PostcardError::UnsupportedDeserIgnoredAny,
            ) => ("the type needs a format that describes itself", "`tag`, `untagged` or `flatten`"),
            DecodeFailure::Postcard(PostcardError::Custom(_)) => {
                ("the type has no such variant or value", "`skip`, `skip_serializing_if` or `try_from`")
            }
            DecodeFailure::Postcard(_) => {
                ("a field is missing", "`skip_serializing_if` or `skip_serializing`")
            }
        };
        format!("{what}; look for serde's attribute {attributes}")
    }
}

/// Decodes a message of a peer.
pub(crate) fn decode_message<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeFailure> {
    let nesting = Nesting::current();
    decode_bounded(bytes, nesting.message_levels()).map_err(|failure| match failure {
        // No statement raises this limit.
        DecodeFailure::TooDeep if nesting == Nesting::Deep => DecodeFailure::TooComplex,
        failure => failure,
    })
}

/// Decodes bytes from another process, with at most `levels` levels of nesting.
pub(crate) fn decode_bounded<T: DeserializeOwned>(bytes: &[u8], levels: usize) -> Result<T, DecodeFailure> {
    decode_body(intact(bytes).ok_or(DecodeFailure::Damaged)?, levels)
}

pub(crate) fn decode_body<T: DeserializeOwned>(body: &[u8], levels: usize) -> Result<T, DecodeFailure> {
    decode_within(body, levels, FREE_ELEMENTS + ELEMENTS_PER_BYTE * body.len())
}

fn decode_within<T: DeserializeOwned>(
    body: &[u8],
    levels: usize,
    elements: usize,
) -> Result<T, DecodeFailure> {
    let mut deserializer = postcard::Deserializer::from_bytes(body);
    match bounded(&mut deserializer, levels, elements) {
        Ok(value) if deserializer.finalize().is_ok_and(<[u8]>::is_empty) => Ok(value),
        Ok(_) => Err(DecodeFailure::LeftOver),
        Err((_, Some(DecodingRefusal::Levels))) => Err(DecodeFailure::TooDeep),
        Err((_, Some(DecodingRefusal::Elements))) => Err(DecodeFailure::TooComplex),
        Err((_, Some(DecodingRefusal::Memory))) => Err(DecodeFailure::OutOfMemory),
        Err((error, None)) => Err(DecodeFailure::Postcard(error)),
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
        assert_eq!(encoded_len(&(7_u8, 9_u8)), bytes.len());
        for at in 0..bytes.len() {
            let mut damaged = bytes.to_vec();
            damaged[at] ^= 1;
            assert_eq!(decode::<(u8, u8)>(&damaged), Err(Malformed));
            assert_eq!(decode::<(u8, u8)>(&bytes[..at]), Err(Malformed));
        }
    }
}
