//! `member add`, `remove`, `replace` and `list`: changes the members of a running cluster.
//!
//! The groups change one after another. A command that was interrupted continues with the others when it is repeated,
//! and [no other one is accepted](crate::unfinished) until then.

mod add;
mod list;

use crate::cli::{AnyReplica, MemberCommand};
use crate::exit_error::ExitError;
use crate::remote;
use crate::unfinished::{self, ChangeRequest};
use seedfast_core::NodeId;

/// Runs the command and prints its result.
///
/// # Errors
/// The leader cannot be reached or refuses the change, or the data directory cannot be created.
pub(crate) fn run(command: MemberCommand) -> Result<(), ExitError> {
    match command {
        MemberCommand::Add(join) => add::run(&join, None),
        MemberCommand::Replace { old, join } => add::run(&join, Some(old)),
        MemberCommand::Remove { id, at } => remove(&at, id),
        MemberCommand::List(at) => list::run(&at),
    }
}

fn remove(at: &AnyReplica, node: NodeId) -> Result<(), ExitError> {
    let (status, id) = (remote::status_at_leaders(at)?, node.0);
    let open = remote::groups_where(&status, |group| group.member(id).is_some());
    if open.is_empty() && status.groups.iter().any(|group| group.removed.contains(&id)) {
        print_line!("replica {id} was removed already, and may be stopped");
        return Ok(());
    }
    if open.is_empty() {
        return Err(ExitError::wrong(format!("replica {id} is not a member: `member list` shows the ids")));
    }
    unfinished::check(&status.progress(), ChangeRequest::Remove(node)).map_err(ExitError::wrong)?;
    remote::in_groups(at, &open, &["MEMBER", "REMOVE", &id.to_string()])
}
