//! When a key expires, as commands state it.

use alloc::vec::Vec;
use seedfast_core::codec::{Malformed, Reader, Write};

/// The deadline of a key that does not expire.
pub const NEVER: i64 = i64::MAX;

/// What a command does with the deadline of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    /// The key does not expire.
    Never,
    /// The key keeps its deadline, if it has one.
    Keep,
    /// The key expires this many milliseconds after the command.
    After(i64),
    /// The key expires at this time, in milliseconds since the Unix epoch.
    At(i64),
}

impl Expiry {
    /// The two bits for a command's flags.
    pub(crate) fn code(self) -> u8 {
        match self {
            Expiry::Never => 0,
            Expiry::Keep => 1,
            Expiry::After(_) => 2,
            Expiry::At(_) => 3,
        }
    }

    /// Appends the time, if there is one.
    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        if let Expiry::After(time) | Expiry::At(time) = self {
            out.u64(time.cast_unsigned());
        }
    }

    #[inline]
    pub(crate) fn decode(code: u8, fields: &mut Reader<'_>) -> Result<Self, Malformed> {
        match code {
            0 => Ok(Expiry::Never),
            1 => Ok(Expiry::Keep),
            2 => Ok(Expiry::After(fields.u64()?.cast_signed())),
            3 => Ok(Expiry::At(fields.u64()?.cast_signed())),
            _ => Err(Malformed),
        }
    }
}

/// The condition under which a key gets a new deadline. A key without one counts as expiring last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpireIf {
    /// In any case.
    Always,
    /// The key has no deadline: `NX`.
    Persistent,
    /// The key has a deadline: `XX`.
    Volatile,
    /// The new deadline is later: `GT`.
    Later,
    /// The new deadline is earlier: `LT`.
    Earlier,
    /// The key has a deadline, and the new one is earlier: `XX LT`.
    VolatileAndEarlier,
}

impl ExpireIf {
    /// All conditions, in the order of their codes.
    pub const ALL: [Self; 6] = [
        Self::Always,
        Self::Persistent,
        Self::Volatile,
        Self::Later,
        Self::Earlier,
        Self::VolatileAndEarlier,
    ];

    pub(crate) fn holds(self, old: i64, new: i64) -> bool {
        match self {
            Self::Always => true,
            Self::Persistent => old == NEVER,
            Self::Volatile => old != NEVER,
            Self::Later => new > old,
            Self::Earlier => new < old,
            Self::VolatileAndEarlier => old != NEVER && new < old,
        }
    }
}
