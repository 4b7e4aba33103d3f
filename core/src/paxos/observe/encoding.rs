//! The kinds of observations, and the bytes of each. Each layout is stated once, so that encoder and decoder cannot
//! disagree.

use super::{CommandSeen, HaltCause, MembersSeen, Observation, VoteSeen};
use crate::codec::{Malformed, Reader, Write};
use crate::id::{NodeId, ObservationKind, PeerSet, SessionId};
use crate::paxos::{Ballot, Slot, ValueId};
use crate::time::WallTime;
use alloc::string::String;
use alloc::vec::Vec;

/// Gives each variant its kind, and encodes it as these fields, in this order.
macro_rules! layouts {
    ($($kind:literal => $variant:ident $({ $($field:ident),* })? $(($($part:ident),*))?,)*) => {
        impl Observation {
            /// Returns the kind of this observation.
            #[inline(always)]
            pub fn kind(&self) -> ObservationKind {
                match self {
                    $(Observation::$variant { .. } => ObservationKind($kind),)*
                }
            }

            /// Appends the encoded fields to `out`.
            #[inline(always)]
            pub fn encode(&self, out: &mut Vec<u8>) {
                match self {
                    $(Observation::$variant $({ $($field),* })? $(($($part),*))? => {
                        $($($field.write(out);)*)?
                        $($($part.write(out);)*)?
                    })*
                }
            }

            /// Decodes an observation. Returns `None` for a kind that the core does not define, such as a probe.
            ///
            /// # Errors
            /// [`Malformed`] if the bytes do not encode an observation of this kind.
            pub fn decode(kind: ObservationKind, bytes: &[u8]) -> Result<Option<Self>, Malformed> {
                let fields = &mut Reader::new(bytes);
                let observation = match kind.0 {
                    $($kind => {
                        $($(let $field = ObservedField::read(fields)?;)*)?
                        $($(let $part = ObservedField::read(fields)?;)*)?
                        Observation::$variant $({ $($field),* })? $(($($part),*))?
                    })*
                    _ => return Ok(None),
                };
                fields.end()?;
                Ok(Some(observation))
            }
        }
    };
}

/// Passes the kind and the fields of each observation to the macro `$define`. The oracles derive their decoder, which
/// borrows instead of allocating, from the same table.
#[doc(hidden)]
#[macro_export]
macro_rules! observation_layouts {
    ($define:ident) => {
        $define! {
            1 => Prepare { ballot, from },
            2 => Promise { ballot, from, votes },
            3 => Propose { ballot, slot, value, quorum, commands },
            4 => Accept { vote },
            5 => Decide { slot, value },
            6 => Leader { ballot },
            7 => StepDown { ballot },
            8 => Restart { promised, first, votes },
            9 => Apply { slot, value, time, digest, executed },
            10 => Read { index, ballot, round, quorum },
            11 => Refused { from, why },
            12 => Halt { cause, why },
            13 => Snapshot { slot, digest },
            14 => Install { slot, digest },
            15 => Trim { below },
            16 => Amnesiac,
            17 => Durable { last, at, length },
            18 => Ask { index, ballot, round },
            19 => StopSign(value, next),
            20 => Configure(members),
            21 => RemoteVote { voter, grant, vote },
            22 => RegionClosed { ballot, grant, first, votes },
        }
    };
}

observation_layouts!(layouts);

/// A value with an encoding in observations.
pub(super) trait ObservedField: Sized {
    fn write(&self, out: &mut Vec<u8>);
    fn read(fields: &mut Reader<'_>) -> Result<Self, Malformed>;
}

/// Encodes each struct as these fields, in this order.
macro_rules! structs {
    ($($name:ident { $($field:tt),* },)*) => {$(
        impl ObservedField for $name {
            #[inline]
            fn write(&self, out: &mut Vec<u8>) {
                $(self.$field.write(out);)*
            }

            fn read(fields: &mut Reader<'_>) -> Result<Self, Malformed> {
                Ok($name { $($field: ObservedField::read(fields)?),* })
            }
        }
    )*};
}

structs! {
    VoteSeen { slot, ballot, value },
    CommandSeen { session, sequence },
    MembersSeen { epoch, first, voters, all },
    Ballot { 0 }, NodeId { 0 }, PeerSet { 0 }, SessionId { 0 }, Slot { 0 }, ValueId { 0 }, WallTime { 0 },
}

/// Encodes each integer in little-endian order.
macro_rules! integers {
    ($($name:ident),*) => {$(
        impl ObservedField for $name {
            #[inline]
            fn write(&self, out: &mut Vec<u8>) {
                out.bytes(&self.to_le_bytes());
            }

            fn read(fields: &mut Reader<'_>) -> Result<Self, Malformed> {
                fields.array().map($name::from_le_bytes)
            }
        }
    )*};
}

integers!(u8, u32, u64, i64);

impl ObservedField for HaltCause {
    fn write(&self, out: &mut Vec<u8>) {
        out.u8(*self as u8);
    }

    fn read(fields: &mut Reader<'_>) -> Result<Self, Malformed> {
        HaltCause::of(fields.u8()?).ok_or(Malformed)
    }
}

/// A text has no length, so it must be the last field.
impl ObservedField for String {
    fn write(&self, out: &mut Vec<u8>) {
        out.bytes(self.as_bytes());
    }

    fn read(fields: &mut Reader<'_>) -> Result<Self, Malformed> {
        core::str::from_utf8(fields.bytes(fields.remaining())?).map(String::from).map_err(|_| Malformed)
    }
}

/// A list has no length, so it must be the last field.
impl<T: ObservedField> ObservedField for Vec<T> {
    fn write(&self, out: &mut Vec<u8>) {
        self.iter().for_each(|item| item.write(out));
    }

    fn read(fields: &mut Reader<'_>) -> Result<Self, Malformed> {
        let mut items = Vec::with_capacity(fields.remaining() / size_of::<T>());
        while fields.remaining() > 0 {
            items.push(T::read(fields)?);
        }
        Ok(items)
    }
}
