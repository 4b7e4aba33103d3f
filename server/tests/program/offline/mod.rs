//! `inspect`, `verify`, `backup` and `restore`, as an operator runs them.

mod backup;
mod damage;
mod image;
mod meaning;
mod quarantine;
mod releases;
mod unknown;
mod versions;
