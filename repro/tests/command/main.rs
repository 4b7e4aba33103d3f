//! The command `seedfast` and the library behind it, as their users call them.

mod binary;
mod browser;
mod ci;
mod explore;
mod fakes;
mod former;
mod kinds;
mod merge;
mod play;
mod recording;
mod redact;
mod replay;
mod run;
mod show;
mod shrink;
mod shrink_pasted;
mod typed;
