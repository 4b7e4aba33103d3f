//! Proves each defect of `docs/simulating/found.md` with raft-rs alone: `MemStorage`, and the calls of its documentation.
//!
//! Every test asserts the wrong behaviour, so it fails when a release fixes the defect.

mod background;
mod group;
mod losses;
mod members;
