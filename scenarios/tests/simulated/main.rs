//! The replicated core and the toy protocol in the simulated world.

mod bounds;
mod common;
mod components;
mod costs;
mod faults;
mod library;
mod pairs;
mod poison;
mod rdma;
mod recording;
mod releases;
mod replicated;
mod shared;
mod story_api;
mod toy;
