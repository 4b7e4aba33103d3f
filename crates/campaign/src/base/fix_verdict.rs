//! The verdicts of the command `fixed`.

/// Whether a failure is gone.
#[derive(Clone, Copy, PartialEq)]
pub enum FixVerdict {
    /// The runs rule it out.
    Fixed,
    /// It has recurred.
    NotFixed,
    /// Another failure has appeared.
    Broken,
    /// The evidence does not suffice.
    Undecided,
}

impl FixVerdict {
    pub(crate) fn code_and_word(self) -> (u8, &'static str) {
        match self {
            Self::Fixed => (0, "FIXED"),
            Self::NotFixed => (1, "NOT FIXED"),
            Self::Broken => (1, "BROKEN"),
            Self::Undecided => (2, "UNDECIDED"),
        }
    }
}
