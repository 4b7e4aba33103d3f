//! The replicated core and the toy protocol in the simulated world.

mod bounds;
mod common;
mod costs;
mod faults;
mod full_stack;
mod library;
mod pairs;
mod poison;
mod rdma;
mod recording;
mod releases;
mod replicated;
mod shared;
mod stories;
mod story_api;
mod toy;
