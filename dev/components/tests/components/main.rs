//! The scenarios of single components, the explorer of crash images, and their program.

mod explorer;
mod program;
mod scenarios;
