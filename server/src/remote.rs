//! Requests of the operator's tools to a running cluster, and the commands `leader move`, `upgrade` and `status`.

use crate::access::{Access, BlockingStream};
use crate::admin::NOT_LEADER;
use crate::cli::{AnyReplica, LeaderCommand};
use crate::exit_error::ExitError;
use crate::roster::{GroupDocument, StatusDocument};
use seedfast_core::groups::MAX_GROUPS;
use seedfast_kv::resp::answer::{RespValue, take};
use seedfast_kv::resp::ask;
use std::io::{self, Read};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Maximum time to connect to a replica, and to wait for its reply.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Lets the leader hand over, and prints the result.
///
/// # Errors
/// The leader cannot be reached, or no other replica took over.
pub(crate) fn move_leader(LeaderCommand::Move { at, to, group }: LeaderCommand) -> Result<(), ExitError> {
    let id = to.map(|to| to.0.to_string());
    let words: Vec<&str> = ["TRANSFER"].into_iter().chain(id.as_deref()).collect();
    let groups = status(&at, &at.server.to_string())?.groups;
    let index = groups.iter().position(|found| group.map_or(groups.len() == 1, |id| id == found.id));
    let unknown = || {
        ExitError::usage(format!("this cluster has the groups 1 to {}: name one with --group", groups.len()))
    };
    at_leader(&at, index.ok_or_else(unknown)?, &words)
}

/// Raises the version of every group to the newest one of its leader.
///
/// # Errors
/// A leader cannot be reached, or a replica may still run an older build.
pub(crate) fn upgrade(at: &AnyReplica, force: bool) -> Result<(), ExitError> {
    let words: &[&str] = if force { &["UPGRADE", "FORCE"] } else { &["UPGRADE"] };
    (0..status(at, &at.server.to_string())?.groups.len()).try_for_each(|index| at_leader(at, index, words))
}

/// Prints the status document of a replica.
pub(crate) fn print_status(at: &AnyReplica) -> Result<(), ExitError> {
    print_line!("{}", operate(at, &at.server.to_string(), &["JSON"])?);
    Ok(())
}

/// Returns the status of the replica at `address`, which has at least one group.
fn status(at: &AnyReplica, address: &str) -> Result<StatusDocument, ExitError> {
    let status: Option<StatusDocument> = serde_json::from_str(&operate(at, address, &["JSON"])?).ok();
    status
        .filter(|status| (1..=MAX_GROUPS).contains(&status.groups.len()))
        .ok_or_else(|| not_a_replica(address))
}

/// Returns the address of a group's leader, or the given one if no other replica is known to lead.
fn leader(at: &AnyReplica, group: &GroupDocument) -> String {
    let leader =
        group.members.iter().find(|member| group.role != "leader" && Some(member.id) == group.leader);
    leader.and_then(|leader| leader.clients.clone()).unwrap_or_else(|| at.server.to_string())
}

/// Returns the status of the cluster, with each group as its leader sees it.
pub(crate) fn status_at_leaders(at: &AnyReplica) -> Result<StatusDocument, ExitError> {
    let mut all = status(at, &at.server.to_string())?;
    for (index, group) in all.groups.iter_mut().enumerate() {
        let address = leader(at, group);
        *group =
            status(at, &address)?.groups.into_iter().nth(index).ok_or_else(|| not_a_replica(&address))?;
    }
    Ok(all)
}

/// Sends a subcommand of `SEEDFAST` to the leader of the group with this index, and prints its reply.
pub(crate) fn at_leader(at: &AnyReplica, index: usize, words: &[&str]) -> Result<(), ExitError> {
    let (address, until) = (at.server.to_string(), Instant::now() + TIMEOUT);
    loop {
        let groups = status(at, &address)?.groups;
        let group = groups.get(index).ok_or_else(|| not_a_replica(&address))?;
        let id = group.id.to_string();
        let front: &[&str] = if groups.len() > 1 { &["GROUP", &id] } else { &[] };
        match operate(at, &leader(at, group), &[front, words].concat()) {
            // The leader has changed since the status, and nothing was done.
            Err(why) if why.to_string().contains(NOT_LEADER) && Instant::now() < until => {
                sleep(TIMEOUT / 200)
            }
            reply => return reply.map(|text| print_line!("{text}")),
        }
    }
}

/// Sends a subcommand of `SEEDFAST`, and returns the text of its reply.
fn operate(at: &AnyReplica, address: &str, words: &[&str]) -> Result<String, ExitError> {
    let words: Vec<&[u8]> = ["SEEDFAST"].iter().chain(words).map(|word| word.as_bytes()).collect();
    match request(at, address, &words)? {
        RespValue::Bytes(text) => Ok(String::from_utf8_lossy(&text).into_owned()),
        RespValue::Error(why) if why.starts_with("ERR unknown subcommand") => {
            Err(ExitError::wrong(format!("{address} runs an older build: restart it with this one first")))
        }
        RespValue::Error(why) if why.starts_with("NOAUTH") => {
            Err(ExitError::usage(format!("{address} requires a valid password: check --password-file")))
        }
        RespValue::Error(why) => {
            Err(ExitError::wrong(format!("{address}: {}", why.trim_start_matches("ERR "))))
        }
        _ => Err(not_a_replica(address)),
    }
}

pub(crate) fn not_a_replica(address: &str) -> ExitError {
    ExitError::usage(format!("{address} is not a replica of seedfast-kv: check --server"))
}

fn request(at: &AnyReplica, address: &str, words: &[&[u8]]) -> Result<RespValue, ExitError> {
    let access =
        Access::from_files(at.tls_ca.as_deref(), at.password_file.as_deref()).map_err(ExitError::usage)?;
    let reply = access.connect(address, TIMEOUT).and_then(|mut stream| {
        // If the password is wrong, the reply to the request shows that too.
        for password in access.spellings() {
            if !matches!(exchange(&mut stream, &[b"AUTH", password.as_bytes()])?, RespValue::Error(_)) {
                break;
            }
        }
        exchange(&mut stream, words)
    });
    reply.map_err(|why| {
        ExitError::usage(format!(
            "{address} did not reply ({why}): check that it is the client address of a running replica, and --tls-ca"
        ))
    })
}

fn exchange(stream: &mut BlockingStream, words: &[&[u8]]) -> io::Result<RespValue> {
    let mut bytes = Vec::new();
    ask::words(words, &mut bytes);
    stream.send(&bytes)?;
    bytes.clear();
    loop {
        let mut piece = [0; 512];
        match stream.read(&mut piece)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            length => bytes.extend_from_slice(&piece[..length]),
        }
        if let Some(reply) = take(&mut bytes).map_err(|_| io::ErrorKind::InvalidData)? {
            return Ok(reply);
        }
    }
}
