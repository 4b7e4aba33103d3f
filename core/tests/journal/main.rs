//! Tests of the journal over an in-memory device.

mod image;
mod large_areas;
mod log_rows;
mod read_ahead;
mod reads;
mod rows;
mod survey;
mod writes;
