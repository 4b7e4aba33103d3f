//! A replicated register on openraft 0.9, as an ordinary program. Only [`scenarios`] knows Seedfast.
//!
//! The log and the state machine are written independently of each other, as openraft's second storage interface
//! allows: appends return before they are durable, and the state machine is durable only in its snapshots.

mod log;
mod machine;
mod node;
pub mod scenarios;

use std::fs::{self, File};
use std::io::{self, Cursor, Write};

openraft::declare_raft_types!(
    /// A command is the next value of the register.
    Register: D = u64, R = (), Node = openraft::EmptyNode
);

type Stored<T = ()> = Result<T, openraft::StorageError<u64>>;

/// Returns the contents of a file, which are empty if it does not exist.
fn read_file(name: &str) -> io::Result<Vec<u8>> {
    if fs::exists(name)? { fs::read(name) } else { Ok(Vec::new()) }
}

/// Replaces a file atomically and durably.
fn replace_file(name: &str, contents: &[u8]) -> io::Result<File> {
    let draft = format!("{name}.new");
    let mut file = File::create(&draft)?;
    file.write_all(contents)?;
    file.sync_all()?;
    fs::rename(draft, name)?;
    File::open(".")?.sync_all()?;
    Ok(file)
}

/// Ends the program after an error of its disk: what a failed sync has left is unknown.
fn or_exit<T>(result: io::Result<T>) -> T {
    result.unwrap_or_else(|error| {
        eprintln!("the disk failed: {error}");
        std::process::exit(1)
    })
}
