//! The types into which the words of a call are decoded before the model sees them.
//!
//! A word of flags or a command has a [`Vocabulary`], in which each constant is modelled, ignored for a stated reason,
//! or refused. What it does not list is refused too, so an unknown bit cannot pass, unless Linux discards it.

use super::{CallResult, CallStop};

/// The type of an argument in a table of calls, or of a field of a structure that a call reads.
pub(crate) trait CallArgument {
    type Value;
    const VOCABULARY: Option<&'static Vocabulary> = None;

    fn decode(word: usize) -> CallResult<Self::Value>;
}

macro_rules! quantities {
    ($($(#[$doc:meta])* $name:ident: $value:ty $(= $adjust:ident)?;)*) => {$(
        $(#[$doc])*
        pub(crate) enum $name {}

        impl CallArgument for $name {
            type Value = $value;

            #[inline(always)]
            fn decode(word: usize) -> CallResult<$value> {
                $(let word = $adjust(word);)?
                Ok(word as $value)
            }
        }
    )*};
}

quantities! {
    /// A file descriptor, or `AT_FDCWD`.
    Fd: i32;
    /// An address in the program's memory.
    Address: usize = with_room_above;
    /// A `size_t`.
    Length: usize;
    /// An `off_t`.
    Offset: i64;
    /// An `int` that is a quantity or an id, never flags or a command.
    Signed: i32;
    /// An `unsigned int` that is a quantity or an id, never flags or a command.
    Unsigned: u32;
    /// A word whose type depends on another argument. The call decodes it.
    Dependent: usize;
}

/// Keeps an address in the kernel's half there, but so far from the end that adding an offset cannot overflow.
#[inline(always)]
fn with_room_above(word: usize) -> usize {
    if (word as isize) < 0 { word & !(1 << 62) } else { word }
}

/// What Linux does with a value that it does not define.
pub(crate) mod otherwise {
    pub(crate) use libc::*;

    /// It discards such flags.
    pub(crate) const IGNORED: i32 = 0;
}

/// The name of a constant of Linux, and its value.
pub(crate) type NamedConstant = (&'static str, u32);

/// What the model does with the values of one argument or field.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Vocabulary {
    /// Whether the constants are bits that combine, rather than alternatives.
    pub(crate) is_flags: bool,
    pub(crate) modelled: &'static [NamedConstant],
    /// The constants that have no effect, with the reason why that is harmless.
    pub(crate) ignored: &'static [(&'static [NamedConstant], &'static str)],
    pub(crate) refused: &'static [NamedConstant],
    /// The error of Linux for any other value, or `IGNORED`, if the lists contain every constant that Linux defines.
    pub(crate) otherwise: Option<NamedConstant>,
}

impl Vocabulary {
    fn refused_name(&self, value: u32) -> Option<&'static str> {
        let matches = |own: u32| if self.is_flags { own & value != 0 } else { own == value };
        self.refused.iter().find(|(_, own)| matches(*own)).map(|(name, _)| *name)
    }

    /// Whether a call proceeds without these unlisted bits.
    #[cold]
    pub(crate) fn discards(&self, bits: u32) -> bool {
        self.otherwise.is_some_and(|(_, error)| error as i32 == otherwise::IGNORED)
            && self.refused_name(bits).is_none()
    }

    /// Returns how a call ends that passes a value, or bits, which are neither modelled nor ignored.
    #[cold]
    pub(crate) fn reject(&'static self, value: u32) -> CallStop {
        let is_undefined = match self.is_flags {
            true => self.refused.iter().fold(value, |left, (_, bits)| left & !bits) != 0,
            false => self.refused_name(value).is_none(),
        };
        match self.otherwise {
            Some((_, error @ 1..)) if is_undefined => CallStop::Errno(error as i32),
            _ => CallStop::Unmodelled(self, value),
        }
    }

    /// Names a value that was refused.
    pub(crate) fn describe(&self, value: u32) -> String {
        let kin =
            self.modelled.first().map(|(name, _)| format!(" (of the kind of `{name}`)")).unwrap_or_default();
        match self.refused_name(value) {
            Some(name) => format!("`{name}`"),
            None if self.is_flags => format!("the flag {value:#x}{kin}"),
            None => format!("the value {value}{kin}"),
        }
    }
}

macro_rules! vocabulary {
    ($is_flags:expr, [$($modelled:ident)*], [$($($ignored:ident)+ $reason:literal)*], [$($refused:ident)*], $($error:ident)?) => {
        $crate::kernel::base::arguments::Vocabulary {
            is_flags: $is_flags,
            modelled: &[$((stringify!($modelled), $modelled as u32)),*],
            ignored: &[$((&[$((stringify!($ignored), $ignored as u32)),+], $reason)),*],
            refused: &[$((stringify!($refused), $refused as u32)),*],
            otherwise: [$(Some((stringify!($error), $crate::kernel::base::arguments::otherwise::$error as u32)),)? None][0],
        }
    };
}

/// Declares types for words of flags. The constants have to be in scope, and all lists but the first are optional.
///
/// ```text
/// pub(super) struct RandomFlags {
///     modelled: [GRND_RANDOM],
///     ignored: [GRND_NONBLOCK | GRND_INSECURE => "the generator is always ready"],
///     refused: [GRND_OTHER],
///     otherwise: EINVAL,
/// }
/// ```
macro_rules! flags {
    ($($(#[$doc:meta])* $visibility:vis struct $name:ident {
        modelled: [$($modelled:ident),* $(,)?]
        $(, ignored: [$($($ignored:ident)|+ => $reason:literal),* $(,)?])?
        $(, refused: [$($refused:ident),* $(,)?])?
        $(, otherwise: $error:ident)? $(,)?
    })*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        $visibility struct $name(u32);

        #[allow(dead_code, reason = "not every type needs every method")]
        impl $name {
            const WORDS: &$crate::kernel::base::arguments::Vocabulary = &$crate::kernel::base::arguments::vocabulary!(
                true, [$($modelled)*], [$($($($ignored)+ $reason)*)?], [$($($refused)*)?], $($error)?
            );

            /// Whether any of these bits is set.
            #[inline(always)]
            $visibility fn has(self, bits: impl Into<i128>) -> bool {
                self.0 & bits.into() as u32 != 0
            }

            #[inline(always)]
            $visibility fn bits(self) -> i32 {
                self.0 as i32
            }
        }

        impl $crate::kernel::base::arguments::CallArgument for $name {
            type Value = Self;
            const VOCABULARY: Option<&$crate::kernel::base::arguments::Vocabulary> = Some(Self::WORDS);

            #[inline(always)]
            fn decode(word: usize) -> $crate::kernel::base::CallResult<Self> {
                const ACCEPTED: u32 = 0 $(| $modelled as u32)* $($($(| $ignored as u32)+)*)?;
                match word as u32 & !ACCEPTED {
                    0 => Ok($name(word as u32)),
                    others if Self::WORDS.discards(others) => Ok($name(word as u32 & ACCEPTED)),
                    others => Err(Self::WORDS.reject(others)),
                }
            }
        }
    )*};
}

/// Declares enums for commands and options, with the lists of [`flags`]. Each constant that is modelled or ignored
/// becomes a variant of the same name and value, so that a `match` has to handle it.
macro_rules! choices {
    ($($(#[$doc:meta])* $visibility:vis enum $name:ident {
        modelled: [$($modelled:ident),* $(,)?]
        $(, ignored: [$($($ignored:ident)|+ => $reason:literal),* $(,)?])?
        $(, refused: [$($refused:ident),* $(,)?])?
        $(, otherwise: $error:ident)? $(,)?
    })*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[allow(non_camel_case_types, clippy::upper_case_acronyms, reason = "these are the names of Linux")]
        #[repr(u32)]
        $visibility enum $name {
            $($modelled = $modelled as u32,)*
            $($($($ignored = $ignored as u32,)+)*)?
        }

        impl $name {
            const WORDS: &$crate::kernel::base::arguments::Vocabulary = &$crate::kernel::base::arguments::vocabulary!(
                false, [$($modelled)*], [$($($($ignored)+ $reason)*)?], [$($($refused)*)?], $($error)?
            );
        }

        impl $crate::kernel::base::arguments::CallArgument for $name {
            type Value = Self;
            const VOCABULARY: Option<&$crate::kernel::base::arguments::Vocabulary> = Some(Self::WORDS);

            #[inline]
            fn decode(word: usize) -> $crate::kernel::base::CallResult<Self> {
                match word as u32 {
                    $(value if value == $modelled as u32 => Ok(Self::$modelled),)*
                    $($($(value if value == $ignored as u32 => Ok(Self::$ignored),)+)*)?
                    value => Err(Self::WORDS.reject(value)),
                }
            }
        }
    )*};
}

pub(crate) use {choices, flags, vocabulary};

#[cfg(test)]
mod tests {
    use super::*;
    use libc::{EINVAL, O_APPEND, O_ASYNC, O_CREAT, O_NOCTTY, SEEK_END, SEEK_SET};

    flags! {
        struct Partial { modelled: [O_CREAT], ignored: [O_NOCTTY => "no terminal"], refused: [O_ASYNC] }
        struct Complete { modelled: [O_CREAT], refused: [O_ASYNC], otherwise: EINVAL }
    }

    choices! {
        enum Origin { modelled: [SEEK_SET], refused: [SEEK_END] }
    }

    fn refusal<T: CallArgument>(word: i32) -> Option<String> {
        match T::decode(word as usize) {
            Err(CallStop::Unmodelled(vocabulary, value)) => Some(vocabulary.describe(value)),
            _ => None,
        }
    }

    #[test]
    fn only_listed_bits_pass() {
        let passing: Vec<i32> =
            (0..32).map(|bit| 1 << bit).filter(|bit| refusal::<Partial>(*bit).is_none()).collect();
        assert_eq!(passing, [O_CREAT, O_NOCTTY]);
        assert_eq!(refusal::<Partial>(O_CREAT | O_ASYNC).unwrap(), "`O_ASYNC`");
        assert_eq!(refusal::<Partial>(O_APPEND).unwrap(), "the flag 0x400 (of the kind of `O_CREAT`)");
    }

    #[test]
    fn a_bit_that_linux_lacks_gets_its_error() {
        assert_eq!(Complete::decode(O_APPEND as usize), Err(CallStop::Errno(EINVAL)));
        assert_eq!(refusal::<Complete>(O_ASYNC).unwrap(), "`O_ASYNC`");
    }

    #[test]
    fn only_listed_choices_pass() {
        assert_eq!(Origin::decode(0), Ok(Origin::SEEK_SET));
        assert_eq!(refusal::<Origin>(SEEK_END).unwrap(), "`SEEK_END`");
        assert_eq!(refusal::<Origin>(3).unwrap(), "the value 3 (of the kind of `SEEK_SET`)");
    }
}
