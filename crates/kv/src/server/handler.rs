//! Handles one request: replies at once, or adds a command for the replicas.

use super::batch::Batch;
use super::client::{ClientInfo, PasswordCheck};
use super::local::{self, AfterCommand};
use super::reads::ReadSettings;
use super::replies::Replies;
use super::rights::{NOT_ADMINISTRATOR, is_administrative};
use super::service::{Counter, RespService};
use super::transaction::{Executed, Transaction};
use crate::command::Command;
use crate::integer;
use crate::resp::reply::TransactionReply;
use crate::resp::table::{self, CommandName, Spec};
use crate::resp::{Args, ProtocolError, ReplyWriter, keyspace, slot_of, translate};
use alloc::rc::Rc;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use seedfast_core::Duration;
use seedfast_runtime::ClientRights;

/// The capacity, in bytes, above which scratch memory is released.
const MAX_IDLE_CAPACITY: usize = 16 << 10;
/// The reply to a command of the store if the replicas run another state machine.
const NO_STORE: &str = "ERR this server has no key-value store: send commands with the native protocol";

const CROSS_SLOT: &str = "CROSSSLOT Keys in request don't hash to the same slot";

/// Request handler of one connection, without its stream.
pub(super) struct RequestHandler {
    pub(super) service: RespService,
    pub(super) client: Rc<ClientInfo>,
    pub(super) batch: Batch,
    pub(super) replies: Replies,
    pub(super) transaction: Transaction,
    /// Bytes that are ready to be sent.
    pub(super) out: Vec<u8>,
    scratch: Vec<u8>,
    reads: ReadSettings,
}

/// Whether the connection stays open after a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum After {
    /// The connection stays open.
    KeepOpen,
    /// The connection closes once every pending reply is sent.
    Close,
}

impl RequestHandler {
    pub(super) fn new(service: RespService, password: Option<PasswordCheck>) -> Self {
        let client = service.connect(password);
        RequestHandler {
            service,
            client,
            batch: Batch::default(),
            replies: Replies::default(),
            transaction: Transaction::default(),
            out: Vec::new(),
            scratch: Vec::new(),
            reads: ReadSettings::default(),
        }
    }

    /// Handles one request.
    #[inline]
    pub(super) fn take(&mut self, args: Args<'_>) -> After {
        let name = args.get(0);
        let Some(spec) = table::find(name) else { return self.unknown(args) };
        self.client.last.set(spec.name);
        if !self.client.is_admitted()
            && !matches!(
                spec.verb,
                CommandName::Auth | CommandName::Hello | CommandName::Quit | CommandName::Reset
            )
        {
            self.reply(|out| out.error(local::NOT_ADMITTED));
            return After::KeepOpen;
        }
        if !spec.takes(args.len()) {
            return self.reject(spec, WrongWords(spec.name));
        }
        if is_administrative(spec.verb, args, &self.service)
            && self.client.rights.get() != Some(ClientRights::All)
        {
            return self.reject(spec, NOT_ADMINISTRATOR);
        }
        if !self.service.has_store() && (!spec.is_local() || spec.is_of_transactions()) {
            self.reply(|out| out.error(NO_STORE));
            return After::KeepOpen;
        }
        if self.service.settings().groups.groups > 1 && !spec.is_local() {
            // Cluster clients ask every master and add up the results.
            if spec.verb == CommandName::DbSize && !self.transaction.is_open() {
                self.replies.keys();
                return After::KeepOpen;
            }
            if spec.is_of_keyspace() {
                // Invalid arguments get the same error as with one group.
                if let Ok(command) = keyspace::command(spec.verb, args) {
                    return self.ask_groups(spec, command);
                }
            } else if !self.is_in_one_group(spec, args) {
                return self.reject(spec, CROSS_SLOT);
            }
        }
        if spec.is_of_transactions() {
            return self.transact(spec.verb, args);
        }
        if self.transaction.is_open() && !matches!(spec.verb, CommandName::Quit | CommandName::Reset) {
            return self.gather(spec, args);
        }
        if spec.is_local() {
            return self.local(spec, args);
        }
        self.ask(spec.verb, args);
        After::KeepOpen
    }

    /// Adds a command for the replicas to the batch.
    #[inline]
    fn ask(&mut self, verb: CommandName, args: Args<'_>) {
        let start = self.batch.payloads().len();
        match translate::translate(verb, args, &mut self.scratch, self.batch.payloads()) {
            Ok(asked) => {
                let sequence = self.replies.ask(self.client.version.get(), asked, None);
                self.batch.push(start, sequence, asked, self.reads);
            }
            Err(error) => self.reply(|out| out.error(translate::message(error, args))),
        }
        self.release_scratch();
    }

    /// Handles a command on all keys in a cluster of several groups. It covers the groups of which this node is the
    /// master, because cluster clients send it to every master. A node without any redirects it: an empty reply would
    /// hide keys from a client whose view of the cluster is outdated.
    fn ask_groups(&mut self, spec: &Spec, mut command: Command<'_>) -> After {
        let (map, me) = (self.service.settings().groups, self.service.settings().node);
        let is_own = |group| self.service.last_leader(group).is_some_and(|leader| leader.node == me);
        let own = map.iter().filter(|group| is_own(group.id)).map(|group| 1 << map.index(group.id));
        let mut covered = own.reduce(|all: u64, group| all | group).unwrap_or((1 << map.groups) - 1);
        if let Command::Scan { cursor, .. } = &mut command {
            // The cursor keeps the groups, so that one whose leader changes is redirected and not skipped.
            *cursor = cursor.among(map.groups as u8, covered);
            covered = 1 << cursor.remaining().trailing_zeros();
        }
        let groups: Vec<_> = map.iter().filter(|group| covered >> map.index(group.id) & 1 == 1).collect();
        if self.transaction.is_open() {
            let earlier = self.transaction.slot();
            let slot = match &groups[..] {
                [only] if earlier.is_none_or(|slot| only.slots.contains(&slot)) => only.slots.start,
                _ => return self.reject(spec, CROSS_SLOT),
            };
            let most = self.service.settings().limits.transaction;
            let gathered =
                self.transaction.gather(|out| Ok(translate::encode_keyspace(&command, slot, out)), most);
            return self.gathered(gathered);
        }
        let version = self.client.version.get();
        if groups.len() > 1 {
            self.replies.merge(version, groups.len());
        }
        for group in groups {
            let start = self.batch.payloads().len();
            let asked = translate::encode_keyspace(&command, group.slots.start, self.batch.payloads());
            let sequence = self.replies.ask(version, asked, None);
            self.batch.push(start, sequence, asked, self.reads);
        }
        After::KeepOpen
    }

    /// Releases the scratch memory of a large command, which does not count as held for the client.
    #[inline]
    fn release_scratch(&mut self) {
        self.scratch.clear();
        self.scratch.shrink_to(MAX_IDLE_CAPACITY);
    }

    /// Whether one group serves all keys of a request, and of the transaction that it belongs to.
    fn is_in_one_group(&self, spec: &Spec, args: Args<'_>) -> bool {
        let (first @ 1.., last, step) = spec.keys else { return false };
        let keys =
            args.from(first as usize).step_by(step as usize).take(if last == first { 1 } else { usize::MAX });
        let earlier =
            self.transaction.slot().filter(|_| self.transaction.is_open() || spec.verb == CommandName::Watch);
        let mut groups =
            keys.map(slot_of).chain(earlier).map(|slot| self.service.settings().groups.group_of(slot));
        groups.next().is_none_or(|group| groups.all(|other| other == group))
    }

    /// Replies with an error, and makes sure that no transaction is executed without this request.
    fn reject(&mut self, spec: &Spec, error: impl fmt::Display) -> After {
        self.reply(|out| out.error(error));
        match spec.verb {
            // The commands that follow were meant for a transaction and must not be executed individually.
            CommandName::Multi if !self.transaction.is_open() => return After::Close,
            CommandName::Watch if !self.transaction.is_open() => self.transaction.unwatched(),
            _ => self.transaction.refuse(),
        }
        After::KeepOpen
    }

    /// Handles `MULTI`, `EXEC`, `DISCARD`, `WATCH` and `UNWATCH`.
    fn transact(&mut self, verb: CommandName, args: Args<'_>) -> After {
        let is_open = self.transaction.is_open();
        let result = match verb {
            CommandName::Exec => {
                self.execute();
                return After::KeepOpen;
            }
            CommandName::Watch if is_open => Err("ERR WATCH inside MULTI is not allowed"),
            CommandName::Watch => {
                let most = self.service.settings().limits.transaction;
                match self.transaction.watch(args.from(1), most) {
                    Ok(()) => {
                        self.ask(verb, args);
                        return After::KeepOpen;
                    }
                    refused => refused,
                }
            }
            CommandName::Discard if !is_open => Err("ERR DISCARD without MULTI"),
            CommandName::Unwatch if is_open => return self.gather_reply(b"+OK\r\n".to_vec()),
            CommandName::Discard | CommandName::Unwatch => {
                self.transaction.forget();
                Ok(())
            }
            _ => self.transaction.begin(),
        };
        self.reply(|out| match result {
            Ok(()) => out.ok(),
            Err(error) => out.error(error),
        });
        After::KeepOpen
    }

    fn execute(&mut self) {
        let start = self.batch.payloads().len();
        let most = self.service.settings().limits.transaction;
        match self.transaction.execute(most, self.batch.payloads()) {
            Executed::Asked(asked, parts) => {
                let sequence = self.replies.ask(self.client.version.get(), asked, Some(parts));
                self.batch.push(start, sequence, asked, self.reads);
            }
            Executed::Written(parts) => self.reply(|out| {
                out.array(parts.len());
                parts.iter().for_each(|part| match part {
                    TransactionReply::Written(reply) => out.written(reply),
                    TransactionReply::Replicas(_) => {}
                });
            }),
            Executed::Refused(error) => self.reply(|out| out.error(error)),
        }
    }

    /// Queues a command in the open transaction.
    fn gather(&mut self, spec: &Spec, args: Args<'_>) -> After {
        if matches!(spec.verb, CommandName::Ping | CommandName::Echo) {
            let mut reply = Vec::new();
            local::answer(spec.verb, args, &self.service, &self.client, &mut reply);
            return self.gather_reply(reply);
        }
        let gathered = if spec.is_local() {
            self.transaction.refuse();
            Err("ERR Command not allowed inside a transaction")
        } else {
            let most = self.service.settings().limits.transaction;
            let gathered = self.transaction.gather(
                |out| {
                    translate::translate(spec.verb, args, &mut self.scratch, out)
                        .map_err(|error| translate::message(error, args))
                },
                most,
            );
            self.release_scratch();
            gathered
        };
        self.gathered(gathered)
    }

    fn gather_reply(&mut self, reply: Vec<u8>) -> After {
        let gathered = self.transaction.write(reply, self.service.settings().limits.transaction);
        self.gathered(gathered)
    }

    fn gathered(&mut self, gathered: Result<(), &str>) -> After {
        self.reply(|out| match gathered {
            Ok(()) => out.simple("QUEUED"),
            Err(error) => out.error(error),
        });
        After::KeepOpen
    }

    /// Handles `SEEDFAST STALENESS`.
    fn staleness(&mut self, args: Args<'_>) {
        let millis = || integer::parse(args.get(2)).and_then(|millis| u32::try_from(millis).ok());
        if args.len() == 2 {
            self.replies.last_staleness();
        } else if let (3, Some(millis)) = (args.len(), millis()) {
            self.reads.staleness = Some(Duration::from_millis(millis.into()));
            self.reply(|out| out.ok());
        } else {
            self.reply(|out| {
                out.error("ERR the staleness is one number of milliseconds, from 0 to 4294967295")
            });
        }
    }

    fn local(&mut self, spec: &Spec, args: Args<'_>) -> After {
        match spec.verb {
            CommandName::ReadOnly => self.reads.is_anywhere = true,
            CommandName::ReadWrite => self.reads.is_anywhere = false,
            CommandName::Reset => self.reads = ReadSettings::default(),
            CommandName::Seedfast if args.get(1).eq_ignore_ascii_case(b"STALENESS") => {
                self.staleness(args);
                return After::KeepOpen;
            }
            _ => {}
        }
        if spec.verb == CommandName::Reset {
            self.transaction.forget();
        }
        let (service, client) = (self.service.clone(), self.client.clone());
        let mut next = AfterCommand::Continue;
        self.reply_with(|out| next = local::answer(spec.verb, args, &service, &client, out));
        match next {
            AfterCommand::Continue => After::KeepOpen,
            AfterCommand::Close => After::Close,
            AfterCommand::Wait(operated) => {
                self.replies.later(self.client.version.get(), operated);
                After::KeepOpen
            }
        }
    }

    fn unknown(&mut self, args: Args<'_>) -> After {
        // A browser that is made to connect to this port sends lines like these. None of them must take effect.
        let name = args.get(0);
        if name.eq_ignore_ascii_case(b"POST") || name.eq_ignore_ascii_case(b"Host:") {
            return After::Close;
        }
        self.transaction.refuse();
        if MODAL_COMMANDS.iter().any(|known| name.eq_ignore_ascii_case(known.as_bytes())) {
            self.reply(|out| out.error(format_args!("{}; the connection ends here", Unknown(args))));
            return After::Close;
        }
        match SCRIPT_COMMANDS.iter().find(|known| name.eq_ignore_ascii_case(known.as_bytes())) {
            Some(name) => {
                self.reply(|out| out.error(format_args!("ERR unknown command '{name}', {NO_SCRIPTS}")))
            }
            None => self.reply(|out| out.error(Unknown(args))),
        }
        After::KeepOpen
    }

    /// Replies with an error because a request was not complete in time.
    pub(super) fn refuse_half_sent(&mut self, seconds: u64) {
        self.reply(|out| {
            out.error(format_args!(
                "ERR the request was not complete within {seconds} s; the connection ends here"
            ));
        });
    }

    /// Replies with an error because the client sent an invalid request.
    pub(super) fn refuse(&mut self, error: ProtocolError) {
        self.service.add(Counter::ProtocolErrors, 1);
        self.reply(|out| out.error(format_args!("ERR {error}")));
    }

    fn reply(&mut self, write: impl FnOnce(&mut ReplyWriter<'_>)) {
        let version = self.client.version.get();
        self.reply_with(|out| write(&mut ReplyWriter::new(out, version)));
    }

    /// Writes a reply: directly to `out`, or behind the pending replies. An empty reply is discarded.
    fn reply_with(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        self.service.add(Counter::Commands, 1);
        if self.replies.is_empty() {
            return write(&mut self.out);
        }
        let mut buffer = self.service.buffer();
        write(&mut buffer);
        if buffer.is_empty() {
            return self.service.recycle(buffer.freeze());
        }
        self.replies.written(buffer.freeze());
    }
}

impl Drop for RequestHandler {
    fn drop(&mut self) {
        self.service.disconnect(&self.client);
    }
}

/// Unsupported commands that would change the meaning of the following ones, or how the client assigns their replies.
/// The client may have pipelined further commands, none of which must be executed, so the connection is closed.
const MODAL_COMMANDS: [&str; 7] =
    ["subscribe", "psubscribe", "ssubscribe", "monitor", "swapdb", "sync", "psync"];

/// The commands that run Lua. Client libraries send them above all for their locks.
const SCRIPT_COMMANDS: [&str; 8] =
    ["EVAL", "EVALSHA", "EVAL_RO", "EVALSHA_RO", "SCRIPT", "FCALL", "FCALL_RO", "FUNCTION"];
const NO_SCRIPTS: &str = "because this server runs no scripts: release a lock with DELEX key IFEQ token, and extend \
                          it with SET key token IFEQ token PX milliseconds (docs/operating/commands.md#locks)";

struct WrongWords(&'static str);

impl fmt::Display for WrongWords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ERR wrong number of arguments for '{}' command", self.0)
    }
}

struct Unknown<'a>(Args<'a>);

/// The maximum number of bytes of an unknown command's name, and of all its arguments, in the error message.
const MAX_SHOWN: usize = 128;

impl fmt::Display for Unknown<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cut =
            |word: &[u8], most: usize| String::from_utf8_lossy(&word[..word.len().min(most)]).into_owned();
        write!(f, "ERR unknown command '{}', with args beginning with: ", cut(self.0.get(0), MAX_SHOWN))?;
        let mut shown = 0;
        for word in self.0.from(1) {
            if shown >= MAX_SHOWN {
                break;
            }
            let word = cut(word, MAX_SHOWN - shown);
            shown += word.len() + 3;
            write!(f, "'{word}' ")?;
        }
        Ok(())
    }
}
