//! Requests of the operator's tools to a running cluster, and the commands `leader move`, `upgrade` and `status`.

use crate::access::{Access, RespConnection};
use crate::admin::{IN_DOUBT, NOT_LEADER};
use crate::cli::{AnyReplica, LeaderCommand};
use crate::election;
use crate::exit_error::ExitError;
use crate::machine::ServedMachine;
use crate::roster::{GroupDocument, MemberDocument, StatusDocument};
use crate::unfinished::{self, ChangeRequest};
use seedfast_core::groups::MAX_GROUPS;
use seedfast_kv::resp::answer::RespValue;
use seedfast_node::access::spellings;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Maximum time to connect to a replica, and to wait for its reply. It is [`scaled`] for a command to the leader.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum time to wait until every group has a leader, before it is [`scaled`]. Each change of the members is followed by an election.
const ELECTION: Duration = Duration::from_secs(3);
/// The version from which the store distinguishes relative deadlines from absolute ones.
const WITH_ELAPSED_TIME: u8 = 5;
/// What an error states if a request may have arrived.
const NO_REPLY: &str = "did not reply";

/// Adapts a wait to the election timeout of the replica with this status.
fn scaled(wait: Duration, status: &StatusDocument) -> Duration {
    let timeout = election::timeout_in(&status.flags);
    let wait = seedfast_core::Duration::from_nanos(wait.as_nanos() as u64);
    Duration::from_nanos(election::scaled(wait, timeout).as_nanos())
}

/// Lets the leader hand over, and prints the result.
///
/// # Errors
/// The leader cannot be reached, or no other replica took over.
pub(crate) fn move_leader(LeaderCommand::Move { at, to, group }: LeaderCommand) -> Result<(), ExitError> {
    let id = to.map(|to| to.0.to_string());
    let words: Vec<&str> = ["TRANSFER"].into_iter().chain(id.as_deref()).collect();
    let groups = status(&at)?.groups;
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
pub(crate) fn upgrade(at: &AnyReplica, force: bool, machine: &ServedMachine) -> Result<(), ExitError> {
    let words: &[&str] = if force { &["UPGRADE", "FORCE"] } else { &["UPGRADE"] };
    let status = status_at_leaders(at)?;
    unfinished::check(&status.progress(), ChangeRequest::Upgrade).map_err(ExitError::wrong)?;
    in_groups(at, &groups_where(&status, |_| true), words)?;
    if machine.name.is_none() && status.groups.iter().any(|group| group.version < WITH_ELAPSED_TIME) {
        // Scripts compare the standard output.
        eprintln!(
            "note: from version {WITH_ELAPSED_TIME} on, existing deadlines do not count the time of an outage, even those of \
             EXAT and EXPIREAT: repeat EXPIREAT for keys that must be gone by a date"
        );
    }
    Ok(())
}

/// Prints the status document of a replica.
pub(crate) fn print_status(at: &AnyReplica) -> Result<(), ExitError> {
    print_line!("{}", operate(at, &at.server.to_string(), &["JSON"], TIMEOUT)?);
    Ok(())
}

/// Returns the status of the given replica.
pub(crate) fn status(at: &AnyReplica) -> Result<StatusDocument, ExitError> {
    status_of(at, &at.server.to_string())
}

/// Returns the status of the replica at `address`, which has at least one group.
fn status_of(at: &AnyReplica, address: &str) -> Result<StatusDocument, ExitError> {
    let status: Option<StatusDocument> =
        serde_json::from_str(&operate(at, address, &["JSON"], TIMEOUT)?).ok();
    status
        .filter(|status| (1..=MAX_GROUPS).contains(&status.groups.len()))
        .ok_or_else(|| not_a_replica(address))
}

/// Returns the address of a group's leader and its view of the group, or those of the given replica, whose status is
/// `own`, if it follows no other one.
///
/// # Errors
/// The leader does not reply at its address. A replica of another cluster that does gets no command.
pub(crate) fn leader(
    at: &AnyReplica,
    own: &StatusDocument,
    index: usize,
) -> Result<(String, GroupDocument), ExitError> {
    let group = own.groups.get(index).ok_or_else(|| not_a_replica(&at.server.to_string()))?;
    let leader = group.leader.filter(|leader| *leader != own.node).and_then(|leader| group.member(leader));
    let Some((leader, address)) = leader.and_then(|leader| Some((leader, leader.clients.as_ref()?))) else {
        return Ok((at.server.to_string(), group.clone()));
    };
    let ask = |address: &String| {
        let found = status_of(at, address)?;
        let is_leader = (&found.cluster, found.node) == (&own.cluster, leader.id);
        let other = format!("{address} is replica {} of cluster {}", found.node, found.cluster);
        let group = found.groups.into_iter().nth(index).filter(|_| is_leader);
        Ok((address.clone(), group.ok_or(ExitError::usage(other))?))
    };
    ask(address).or_else(|why: ExitError| {
        leader.listens.as_ref().and_then(|listens| ask(listens).ok()).ok_or_else(|| {
            ExitError::usage(format!(
                "replica {} led last, but {why}; if it runs at another address, name that one with --server",
                leader.id
            ))
        })
    })
}

/// Returns the advice for a member that was found at `address`, and not at the one to which clients are redirected.
pub(crate) fn misdirected(member: &MemberDocument, address: &str) -> String {
    let (id, [peers, clients]) =
        (member.id, [&member.peers, &member.clients].map(|text| text.as_deref().unwrap_or("?")));
    format!(
        "replica {id} replies at {address} and not at {clients}, to which clients are redirected: restart it with --peer \
         {id}={peers}/{address}"
    )
}

/// Returns the status of the cluster, with each group as its leader sees it.
///
/// # Errors
/// A group has no leader, so that its members are not certain.
pub(crate) fn status_at_leaders(at: &AnyReplica) -> Result<StatusDocument, ExitError> {
    // It is set after the first round, whose lookups of names may be slow.
    let mut began = None;
    loop {
        let mut all = status(at)?;
        for index in 0..all.groups.len() {
            all.groups[index] = leader(at, &all, index)?.1;
        }
        let began = began.get_or_insert_with(Instant::now);
        match all.groups.iter().find(|group| group.role != "leader") {
            None => return Ok(all),
            Some(_) if began.elapsed() < scaled(ELECTION, &all) => sleep(TIMEOUT / 200),
            Some(group) if group.role == "removed" => {
                return Err(ExitError::wrong(format!(
                    "{} was removed: name a member with --server",
                    at.server
                )));
            }
            Some(group) => {
                return Err(ExitError::wrong(format!(
                    "{}: no leader is known in group {}: check that a majority of the voters runs, and try again",
                    at.server, group.id
                )));
            }
        }
    }
}

/// Returns the indexes of the groups for which `holds` is true.
pub(crate) fn groups_where(status: &StatusDocument, holds: impl Fn(&GroupDocument) -> bool) -> Vec<usize> {
    (0..status.groups.len()).filter(|index| holds(&status.groups[*index])).collect()
}

/// Makes a change in the groups with these indexes, one after another.
///
/// # Errors
/// That of the first group that does not make it. The exit code is 1 if anything may have changed.
pub(crate) fn in_groups(at: &AnyReplica, indexes: &[usize], words: &[&str]) -> Result<(), ExitError> {
    indexes.iter().enumerate().try_for_each(|(done, index)| {
        at_leader(at, *index, words).map_err(|why| match done > 0 || is_in_doubt(&why) {
            true => ExitError::wrong(format!("{why}; the change is unfinished: repeat this command")),
            false => why,
        })
    })
}

/// Whether a request that failed with this error may take effect all the same.
pub(crate) fn is_in_doubt(why: &ExitError) -> bool {
    [NO_REPLY, IN_DOUBT].iter().any(|words| why.to_string().contains(words))
}

/// Sends a subcommand of `SEEDFAST` to the leader of the group with this index, and prints its reply.
pub(crate) fn at_leader(at: &AnyReplica, index: usize, words: &[&str]) -> Result<(), ExitError> {
    let mut began = None;
    loop {
        let own = status(at)?;
        let (address, group) = leader(at, &own, index)?;
        let began = began.get_or_insert_with(Instant::now);
        let id = group.id.to_string();
        let front: &[&str] = if own.groups.len() > 1 { &["GROUP", &id] } else { &[] };
        let timeout = scaled(TIMEOUT, &own);
        match operate(at, &address, &[front, words].concat(), timeout) {
            // The leader has changed since the status, and nothing was done.
            Err(why) if why.to_string().contains(NOT_LEADER) && began.elapsed() < timeout => {
                sleep(TIMEOUT / 200)
            }
            reply => return reply.map(|text| print_line!("{text}")),
        }
    }
}

/// Sends a subcommand of `SEEDFAST`, and returns the text of its reply.
fn operate(at: &AnyReplica, address: &str, words: &[&str], timeout: Duration) -> Result<String, ExitError> {
    let words: Vec<&[u8]> = ["SEEDFAST"].iter().chain(words).map(|word| word.as_bytes()).collect();
    match request(at, address, &words, timeout)? {
        RespValue::Bytes(text) => Ok(String::from_utf8_lossy(&text).into_owned()),
        RespValue::Error(why) if why.starts_with("ERR unknown subcommand") => {
            Err(ExitError::wrong(format!("{address} runs an older build: restart it with this one first")))
        }
        RespValue::Error(why) if why.starts_with("NOAUTH") => {
            Err(ExitError::usage(format!("{address} requires a valid password: check --password-file")))
        }
        RespValue::Error(why) if why.starts_with("NOPERM") => Err(ExitError::usage(format!(
            "{address} requires an administrator: serve it with --admin-password-file, and give that file to this \
             command as --password-file"
        ))),
        RespValue::Error(why) => {
            Err(ExitError::wrong(format!("{address}: {}", why.trim_start_matches("ERR "))))
        }
        _ => Err(not_a_replica(address)),
    }
}

pub(crate) fn not_a_replica(address: &str) -> ExitError {
    ExitError::usage(format!("{address} is not a replica of seedfast-kv 0.1.7 or later: check --server"))
}

fn request(
    at: &AnyReplica,
    address: &str,
    words: &[&[u8]],
    timeout: Duration,
) -> Result<RespValue, ExitError> {
    let access =
        Access::from_files(at.tls_ca.as_deref(), at.password_file.as_deref()).map_err(ExitError::usage)?;
    let reply = access.connect(address, timeout).and_then(|stream| {
        let mut connection = RespConnection::new(stream);
        let mut exchange = |words: &[&[u8]]| connection.send(words).and_then(|()| connection.receive());
        // If the password is wrong, the reply to the request shows that too.
        for password in spellings(&access) {
            if !matches!(exchange(&[b"AUTH", password.as_bytes()])?, RespValue::Error(_)) {
                break;
            }
        }
        exchange(words)
    });
    reply.map_err(|why| {
        ExitError::usage(format!(
            "{address} {NO_REPLY} ({why}): check that it is the client address of a running replica, and --tls-ca"
        ))
    })
}
