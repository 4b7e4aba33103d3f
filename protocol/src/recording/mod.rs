//! Recordings of real nodes (`docs/operating/recording.md`): `tap` writes them, `format` creates a node from one,
//! `causes` explains a difference, and `command` has `replay` and `show`.

#[cfg(feature = "recordings")]
mod causes;
#[cfg(feature = "recordings")]
mod command;
#[cfg(feature = "recordings")]
mod format;
#[cfg(feature = "serve")]
mod tap;

#[cfg(feature = "recordings")]
pub(crate) use command::command;
#[cfg(feature = "serve")]
pub(crate) use tap::RecordingTap;
