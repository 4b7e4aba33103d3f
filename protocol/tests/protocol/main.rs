//! The tests of this crate, in one program.

#[cfg(feature = "serve")]
mod bounds;
#[cfg(feature = "serve")]
mod commands;
#[cfg(feature = "serve")]
mod connections;
#[cfg(feature = "serve")]
mod processes;
#[cfg(all(feature = "serve", feature = "recordings"))]
mod recording;
#[cfg(feature = "serve")]
mod types;
#[cfg(all(feature = "serve", feature = "recordings"))]
mod worlds;
