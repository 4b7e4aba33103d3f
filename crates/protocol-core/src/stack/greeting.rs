//! The bytes with which a node begins a client's connection.
//!
//! ```text
//! "SFCLIENT" | version u8 | XXH3-64 of the protocol's name u64 | node u8 | 1 if a password has to follow u8
//! ```
//! A client sends nothing before it has checked them. Requests do not name their type, so another protocol could
//! decode one as its own. And after a wrong address or password, the request is known not to have been executed.
//!
//! A node that serves no clients begins with "SFBACKUP" instead, so that no client of any release sends it a request.

use seedfast_boundary::NodeId;
use seedfast_boundary::checksum::xxh3_64;

const MAGIC: &[u8; 8] = b"SFCLIENT";
const ADMIN_MAGIC: &[u8; 8] = b"SFBACKUP";
const VERSION: u8 = 1;
/// The length of a greeting in bytes.
pub(crate) const LENGTH: usize = 19;

/// Returns the first bytes that a node sends to a client.
pub fn encode(protocol: &str, node: NodeId, needs_password: bool) -> Vec<u8> {
    [&MAGIC[..], &[VERSION], &hash(protocol), &[node.0, needs_password.into()]].concat()
}

/// Returns the greeting of a port that is only for backups.
pub fn of_admin_port(greeting: &[u8]) -> Vec<u8> {
    [ADMIN_MAGIC, &greeting[MAGIC.len()..]].concat()
}

/// Makes such a greeting pass the [check].
pub(crate) fn accept_admin_port(bytes: &mut [u8; LENGTH]) {
    if bytes.starts_with(ADMIN_MAGIC) {
        bytes[..MAGIC.len()].copy_from_slice(MAGIC);
    }
}

/// Checks that a greeting comes from this protocol. Returns its node, and whether that needs a password.
pub(crate) fn check(bytes: &[u8; LENGTH], protocol: &str) -> Result<(NodeId, bool), String> {
    if bytes.starts_with(ADMIN_MAGIC) {
        return Err("it serves no clients".into());
    }
    let Some([version, name @ .., id, needs_password]) = bytes.strip_prefix(MAGIC) else {
        return Err("this is not a node's port for clients: check the address".into());
    };
    if *version != VERSION {
        return Err(format!("its connections have version {version}, not {VERSION}: use a newer client"));
    }
    if name != hash(protocol) {
        return Err(format!("it runs another protocol than `{protocol}`: check the address"));
    }
    Ok((NodeId(*id), *needs_password != 0))
}

fn hash(protocol: &str) -> [u8; 8] {
    xxh3_64(protocol.as_bytes()).to_le_bytes()
}
