//! Classes of what a process does. They need no knowledge of its protocol.

use seedfast_boundary::{ObservationKind, Output};

/// Events that differ only in their values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventClass {
    /// An incarnation starts.
    Start,
    /// A message of this kind is sent.
    Send(u8),
    /// A write or a sync is submitted.
    Write,
    /// A client gets a response.
    Response,
    /// A line is logged, or a probe is reached. The number is a hash of its words.
    Line(u32),
}

impl EventClass {
    /// Returns the class of an output. Timers, reads and binary observations have none.
    #[inline]
    pub(crate) fn of(output: &Output) -> Option<Self> {
        match output {
            Output::Send { kind, .. } => Some(Self::Send(kind.0)),
            Output::Submit { .. } => Some(Self::Write),
            Output::Respond { .. } => Some(Self::Response),
            Output::Observe { kind: ObservationKind::LOG | ObservationKind::PROBE, bytes } => {
                Some(Self::of_line(bytes))
            }
            _ => None,
        }
    }

    /// Returns the class of a line. Words with a digit are values, and so is all from the first bracket or quote on.
    pub(crate) fn of_line(line: &[u8]) -> Self {
        let mut hash = 0_u32;
        // The hash including the current word, unless that has a digit.
        let mut with_word = Some(hash);
        for &byte in line {
            match byte {
                b'0'..=b'9' => with_word = None,
                b'a'..=b'z' | b'A'..=b'Z' => {
                    with_word = with_word.map(|hash| hash.wrapping_mul(31).wrapping_add(byte.into()));
                }
                b'(' | b'[' | b'{' | b'"' if with_word.unwrap_or(hash) != 0 => break,
                _ => {
                    hash = with_word.unwrap_or(hash);
                    with_word = Some(hash);
                }
            }
        }
        Self::Line(with_word.unwrap_or(hash))
    }

    /// Returns a number that no other class has. Plans store it, so neither it nor the hash of a line may change.
    #[inline]
    pub(crate) fn key(self) -> u64 {
        match self {
            Self::Start => 0,
            Self::Write => 1,
            Self::Response => 2,
            Self::Send(kind) => 1 << 8 | u64::from(kind),
            Self::Line(hash) => 1 << 32 | u64::from(hash),
        }
    }
}
