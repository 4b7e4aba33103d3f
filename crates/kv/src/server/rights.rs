//! Decides which commands need an administrator's password.
//!
//! A command is administrative if it changes the cluster or a replica, and not only keys or its own connection. The
//! native protocol has no such command: its requests reach only the state machine.

use super::service::RespService;
use crate::resp::Args;
use crate::resp::table::CommandName;

/// The reply to an administrative command of another client.
pub(super) const NOT_ADMINISTRATOR: &str =
    "NOPERM this command needs an administrator: send a password of the replica's --admin-password-file";

/// Whether only an administrator may send this request. Its number of arguments has been checked.
#[inline]
pub(super) fn is_administrative(verb: CommandName, args: Args<'_>, service: &RespService) -> bool {
    use CommandName::*;
    match verb {
        Seedfast => service.is_administrative(args.get(1)),
        // Their subcommands only report, or change the client's own connection.
        Client | Cluster | Command | Config | Info => false,
        // A client can remove every key with `DEL` too.
        FlushAll | FlushDb => false,
        Append | DbSize | Decr | DecrBy | Del | DelEx | Digest | Exists | Expire | ExpireAt | Get
        | GetDel | GetSet | Incr | IncrBy | Keys | LLen | LRange | Mget | Mset | PExpire | PExpireAt
        | PSetEx | PTtl | Persist | RPush | Scan | Set | SetEx | SetNx | StrLen | Ttl | Type | Unlink => {
            false
        }
        // Each command of a transaction is checked before it is queued.
        Discard | Exec | Multi | Unwatch | Watch => false,
        Asking | Auth | Echo | Hello | Ping | Quit | ReadOnly | ReadWrite | Reset | Select | Wait => false,
    }
}
