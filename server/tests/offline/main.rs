//! `inspect`, `verify`, `backup` and `restore`, as an operator runs them.

mod backup;
#[path = "../common/mod.rs"]
mod common;
mod damage;
mod image;
mod releases;
mod unknown;
