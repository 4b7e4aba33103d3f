//! The conditions of a set and of a removal.

use seedfast_core::checksum::xxh3_64;
use seedfast_core::codec::{Malformed, Reader};

/// The length of a string's digest.
pub(crate) const DIGEST_LEN: usize = 16;
/// The bits of a command's flags that hold its condition.
pub(crate) const CONDITION_BITS: u8 = 0x63;

/// Returns the digest of a string as Redis does: its XXH3-64 in hexadecimal digits.
pub(crate) fn digest_of(text: &[u8]) -> [u8; DIGEST_LEN] {
    let hash = xxh3_64(text);
    core::array::from_fn(|index| b"0123456789abcdef"[(hash >> (60 - 4 * index)) as usize & 15])
}

/// The condition under which a [set](crate::Command::Set) takes effect. Those with an operand are *comparisons*, which
/// a [removal](crate::Command::DeleteIf) can have too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition<'a> {
    /// The value is always set.
    Always,
    /// The value is set only if the key does not exist.
    IfAbsent,
    /// The value is set only if the key exists, with a value of any type.
    IfPresent,
    /// The value is set only if the key holds exactly this string: compare-and-set.
    IfEqual(&'a [u8]),
    /// The value is set only if the key is absent or holds another string.
    IfNotEqual(&'a [u8]),
    /// The value is set only if the key holds a string with this [digest](crate::Command::Digest).
    IfDigestEqual(&'a [u8]),
    /// The value is set only if the key is absent or holds a string with another digest.
    IfDigestNotEqual(&'a [u8]),
}

impl<'a> Condition<'a> {
    /// What a comparison compares the stored string with.
    #[inline]
    pub(crate) fn operand(self) -> Option<&'a [u8]> {
        match self {
            Self::Always | Self::IfAbsent | Self::IfPresent => None,
            Self::IfEqual(operand)
            | Self::IfNotEqual(operand)
            | Self::IfDigestEqual(operand)
            | Self::IfDigestNotEqual(operand) => Some(operand),
        }
    }

    /// Whether the condition holds for a key that `exists` or not, and that may hold the string `text`.
    #[inline]
    pub(crate) fn holds(self, exists: bool, text: Option<&[u8]>) -> bool {
        let has_digest = |digest| text.is_some_and(|text| digest_of(text).eq_ignore_ascii_case(digest));
        match self {
            Self::Always => true,
            Self::IfAbsent => !exists,
            Self::IfPresent => exists,
            Self::IfEqual(expected) => text == Some(expected),
            Self::IfNotEqual(other) => text != Some(other),
            Self::IfDigestEqual(digest) => has_digest(digest),
            Self::IfDigestNotEqual(digest) => !has_digest(digest),
        }
    }

    /// The bits for a command's flags.
    #[inline]
    pub(crate) fn code(self) -> u8 {
        match self {
            Self::Always => 0,
            Self::IfAbsent => 1,
            Self::IfPresent => 2,
            Self::IfEqual(_) => 3,
            Self::IfNotEqual(_) => 0x23,
            Self::IfDigestEqual(_) => 0x43,
            Self::IfDigestNotEqual(_) => 0x63,
        }
    }

    #[inline]
    pub(crate) fn decode(code: u8, fields: &mut Reader<'a>) -> Result<Self, Malformed> {
        match code {
            0 => Ok(Self::Always),
            1 => Ok(Self::IfAbsent),
            2 => Ok(Self::IfPresent),
            _ => Self::decode_comparison(code, fields),
        }
    }

    #[inline]
    pub(crate) fn decode_comparison(code: u8, fields: &mut Reader<'a>) -> Result<Self, Malformed> {
        let operand = fields.block()?;
        match code {
            3 => Ok(Self::IfEqual(operand)),
            0x23 => Ok(Self::IfNotEqual(operand)),
            0x43 => Ok(Self::IfDigestEqual(operand)),
            0x63 => Ok(Self::IfDigestNotEqual(operand)),
            _ => Err(Malformed),
        }
    }
}
