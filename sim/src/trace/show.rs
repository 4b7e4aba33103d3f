//! Formats each event as one aligned line. This is the only printer of inputs and outputs: traces, the picture and
//! recordings all use it.

use super::codec::parse::fired_strike;
use super::event::{Actor, Event, EventKind, RemoteAction, SendOutcome, TracedStep, TurnCause};
use crate::strike::sentence::traced_sentence;
use core::fmt;
use seedfast_boundary::{OperationId, one_line};

/// The id of a message that has none, because it is not from a trace. Lines omit it.
pub const UNNUMBERED: u64 = u64::MAX;

/// Formats the length and the first bytes of a payload.
pub fn shown_bytes(bytes: &[u8]) -> impl fmt::Display {
    fmt::from_fn(move |f| {
        write!(f, "{} bytes", bytes.len())?;
        for (index, byte) in bytes.iter().take(12).enumerate() {
            write!(f, "{}{byte:02x}", if index == 0 { " " } else { "" })?;
        }
        if bytes.len() > 12 { f.write_str("..") } else { Ok(()) }
    })
}

/// Formats bytes that a process has chosen.
fn shown_text(bytes: &[u8]) -> String {
    one_line(&String::from_utf8_lossy(bytes))
}

/// Formats the id of a message as the first word of a phrase.
fn shown_id(message: u64) -> impl fmt::Display {
    fmt::from_fn(move |f| if message == UNNUMBERED { Ok(()) } else { write!(f, "#{message} ") })
}

impl fmt::Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Actor::World => f.pad("-"),
            Actor::Node(node) => f.pad(&format!("n{node}")),
            Actor::Client(client) => f.pad(&format!("c{client}")),
        }
    }
}

/// Formats an operation as `incarnation.number`.
struct ShownOperation(OperationId);

impl fmt::Display for ShownOperation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.0.incarnation.0, self.0.number)
    }
}

impl fmt::Display for SendOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.to {
            255 => write!(f, "#{}", self.message)?,
            to => write!(f, "{}to n{to}", shown_id(self.message))?,
        }
        if self.fate != "on its way" {
            write!(f, " {}", self.fate)?;
        }
        if let Some(at) = self.at {
            write!(f, " at {at}")?;
        }
        if let Some(copy) = self.copy {
            write!(f, " again at {copy}")?;
        }
        Ok(())
    }
}

impl fmt::Display for TurnCause<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TurnCause::Start { devices, .. } => write!(f, "start         {} devices", devices.len()),
            TurnCause::Receive { message, from, kind, changed } => {
                write!(f, "receive       {}from n{from} kind {kind}", shown_id(*message))?;
                match changed {
                    Some(bytes) => write!(f, " damaged: {}", shown_bytes(bytes)),
                    None => Ok(()),
                }
            }
            TurnCause::Timer { id } => write!(f, "timer         {id}"),
            TurnCause::EndOfBurst => f.write_str("end-of-burst"),
            TurnCause::Completed { op, result, data } => {
                write!(f, "completed     {} {result}", ShownOperation(*op))?;
                match data {
                    Some((length, hash)) => write!(f, " {length} bytes, hash {hash:016x}"),
                    None => Ok(()),
                }
            }
            TurnCause::Request { message, connection, session, sequence } => {
                let id = shown_id(*message);
                write!(f, "request       {id}connection {connection} session {session} sequence {sequence}")
            }
            TurnCause::Closed { connection } => write!(f, "closed        connection {connection}"),
            TurnCause::Control { bytes, .. } => write!(f, "control       {}", shown_bytes(bytes)),
            TurnCause::Writable { peer } => write!(f, "writable      n{peer}"),
            TurnCause::QueueRelease { peer, bytes } => write!(f, "queue-release n{peer} {bytes} bytes"),
            TurnCause::Landed { from, region, range } => {
                write!(f, "landed        from n{from} region {region} at {}+{}", range.at, range.length)
            }
        }
    }
}

impl fmt::Display for EventKind<'_> {
    // This and its callers are inline because of `fired_strike`: see `codec/parse.rs`.
    #[inline]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EventKind::Turn { reason, .. } => write!(f, "{reason}"),
            EventKind::SlowTurnEnded => f.write_str("slow turn ended"),
            EventKind::Send { kind, frame, messages, .. } => {
                write!(f, "  send        kind {kind}, {}", shown_bytes(frame))?;
                messages.iter().try_for_each(|sent| write!(f, "; {sent}"))
            }
            EventKind::SetTimer { id, due: Some(due) } => write!(f, "  set timer   {id} to {due} local"),
            EventKind::SetTimer { id, due: None } => write!(f, "  cancel      timer {id}"),
            EventKind::Submit { op, device, durable, steps } => {
                write!(f, "  submit      {} device {device}", ShownOperation(*op))?;
                for step in steps {
                    match step {
                        TracedStep::Write { at, bytes } => {
                            write!(f, "; write {} at {at}", shown_bytes(bytes))?
                        }
                        TracedStep::Barrier => f.write_str("; barrier")?,
                        TracedStep::Drain => f.write_str("; drain")?,
                        TracedStep::Persist(range) => write!(f, "; persist {}+{}", range.at, range.length)?,
                    }
                }
                if *durable { f.write_str("; durable") } else { Ok(()) }
            }
            EventKind::Read { op, device, range } => {
                write!(
                    f,
                    "  read        {} device {device} at {}+{}",
                    ShownOperation(*op),
                    range.at,
                    range.length
                )
            }
            EventKind::Respond { connection, sent, bytes } => {
                write!(f, "  respond     connection {connection}, {}; {sent}", shown_bytes(bytes))
            }
            EventKind::Observe { kind: 255, bytes } => {
                write!(f, "  probe       {}", shown_text(bytes))
            }
            EventKind::Observe { kind: 253, bytes } => {
                write!(f, "  log         {}", shown_text(bytes))
            }
            EventKind::Observe { kind, bytes } => {
                write!(f, "  observe     kind {kind}, {}", shown_bytes(bytes))
            }
            EventKind::Remote { op, action, peer, region, range, .. } => {
                let (op, end) = (ShownOperation(*op), range.at.saturating_add(range.length));
                let at = format_args!("region {region} at {}..{end}", range.at);
                match action {
                    RemoteAction::Grant => write!(f, "  grant       {op} to n{peer} {at}"),
                    RemoteAction::Revoke => write!(f, "  revoke      {op} region {region}"),
                    RemoteAction::Write => write!(f, "  remote      {op} to n{peer} {at}"),
                    RemoteAction::WriteAndFlush => write!(f, "  remote      {op} to n{peer} {at}, flushed"),
                }
            }
            EventKind::Placed { from, op, placement } => {
                let how = ["in part", "whole", "durably"][*placement as usize];
                write!(f, "placed        {} of n{from} {how}", ShownOperation(*op))
            }
            EventKind::Peer { node, address } => match address {
                Some(address) => {
                    write!(f, "  peer        n{node} is at {}", shown_text(address))
                }
                None => write!(f, "  peer        remove n{node}"),
            },
            EventKind::Halt { why } => write!(f, "  halt        {}", shown_text(why)),
            EventKind::Stopped { message, why } => write!(f, "stopped       #{message}: {why}"),
            EventKind::Fault { number, target, text } => {
                match fired_strike(text) {
                    Some(fired) => write!(f, "fault {number:<7} {}", traced_sentence(&fired))?,
                    None => write!(f, "fault {number:<7} {text}")?,
                }
                match target {
                    Some(target) => write!(f, " (n{target})"),
                    None => Ok(()),
                }
            }
            EventKind::FaultEnded { number } => write!(f, "fault {number:<7} ended"),
            EventKind::Down { power, dropped } => {
                f.write_str(if *power { "power lost" } else { "crashed" })?;
                if *dropped > 0 { write!(f, "; {dropped} outputs never existed") } else { Ok(()) }
            }
            EventKind::Image { device, writes } => {
                write!(f, "image         device {device}")?;
                for write in writes {
                    let kept: u32 = write.survived.iter().map(|byte| byte.count_ones()).sum();
                    write!(
                        f,
                        "; {} step {} kept {kept} of {}",
                        ShownOperation(write.op),
                        write.step,
                        write.units
                    )?;
                }
                Ok(())
            }
            EventKind::Landed { device, op, step } => {
                write!(f, "landed        {} step {step} device {device}", ShownOperation(*op))
            }
            EventKind::Durable { device, op, step } => {
                write!(f, "durable       {} step {step} device {device}", ShownOperation(*op))
            }
            EventKind::Vanished { device, op, step } => {
                write!(f, "vanished      {} step {step} device {device}", ShownOperation(*op))
            }
            EventKind::ClientStart { .. } => f.write_str("start"),
            EventKind::ClientResponse { connection, message } => {
                write!(f, "response      #{message} connection {connection}")
            }
            EventKind::ClientClosed { connection } => write!(f, "closed        connection {connection}"),
            EventKind::ClientTimer { id } => write!(f, "timer         {id}"),
            EventKind::ClientRequest { connection, session, sequence, sent, bytes } => write!(
                f,
                "  request     connection {connection} session {session} sequence {sequence}, {}; {sent}",
                shown_bytes(bytes)
            ),
            EventKind::ClientClose { connection, sent } => {
                write!(f, "  close       connection {connection}; {sent}")
            }
            EventKind::ClientSetTimer { id, due: Some(due) } => write!(f, "  set timer   {id} to {due}"),
            EventKind::ClientSetTimer { id, due: None } => write!(f, "  cancel      timer {id}"),
            EventKind::Verdict { invariant: "", .. } => f.write_str("verdict       all held"),
            EventKind::Verdict { invariant, what } => {
                write!(f, "verdict       {}: {}", one_line(invariant), one_line(what))
            }
        }
    }
}

impl Event<'_> {
    /// Formats the event as a line, in which the `description` of a message or a write replaces its kind and bytes.
    #[inline]
    pub fn described(&self, description: Option<&str>) -> impl fmt::Display {
        fmt::from_fn(move |f| {
            write!(f, "{:>14} {:<4}", self.at.to_string(), self.who)?;
            match self.incarnation {
                0 => f.write_str("    ")?,
                incarnation => write!(f, "/{incarnation:<3}")?,
            }
            let Some(text) = description.map(one_line) else { return write!(f, "{}", self.what) };
            match &self.what {
                EventKind::Turn { reason: TurnCause::Receive { message, from, .. }, .. } => {
                    write!(f, "receive       {}from n{from}: {text}", shown_id(*message))
                }
                EventKind::Turn { reason: TurnCause::Timer { .. }, .. } => {
                    write!(f, "receive       from itself: {text}")
                }
                EventKind::Send { messages, .. } if !messages.is_empty() => {
                    write!(f, "  send        {text}")?;
                    messages.iter().try_for_each(|sent| write!(f, "; {sent}"))
                }
                EventKind::Respond { connection, sent, .. } => {
                    write!(f, "  respond     connection {connection}, {text}")?;
                    if sent.message == UNNUMBERED { Ok(()) } else { write!(f, "; {sent}") }
                }
                EventKind::ClientRequest { connection, session, sequence, sent, .. } => write!(
                    f,
                    "  request     connection {connection} session {session} sequence {sequence}, {text}; {sent}"
                ),
                EventKind::Submit { op, device, durable, .. } => {
                    write!(f, "  submit      {} device {device}; write {text}", ShownOperation(*op))?;
                    if *durable { f.write_str("; durable") } else { Ok(()) }
                }
                EventKind::Observe { kind: ..253, .. } => write!(f, "  step        {text}"),
                what => write!(f, "{what}: {text}"),
            }
        })
    }
}

impl fmt::Display for Event<'_> {
    #[inline]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.described(None))
    }
}
