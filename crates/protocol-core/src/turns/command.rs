//! The old program's side: it creates nodes and runs their turns, until the simulator ends.

use super::channels::{self, TurnSocket};
use super::description::BuildDescription;
use super::outputs::{put_note, put_op, put_output};
use super::{FactWriter, MAGIC, VERSION, call, receive, reply, take_clocks, take_text, take_turn};
use crate::definition::{InspectableProcess, ProtocolDefinition};
use crate::{NodeConfig, NodeOrigin};
use seedfast_boundary::codec::{Malformed, Reader, Write};
use seedfast_boundary::{
    Buffer, ClusterId, Duration, Geometry, HostNote, Input, Instant, Media, NodeId, Now, Outbox, Output,
    PeerSet, Process, described_writes, with_notes,
};
use seedfast_typed::Messaging;
use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::{self, BufReader, PipeReader, Write as _};
use std::panic::{self, AssertUnwindSafe};
use std::process::ExitCode;
use std::rc::Rc;

/// The circumstances in which a node is created.
pub struct NodeCreation {
    pub(crate) now: Now,
    pub(crate) entropy: [u8; 32],
    pub(crate) is_described: bool,
}

/// Calls a node's constructor, and returns the process that takes its turns.
pub(crate) type NodeEnclosure<'a> =
    &'a dyn Fn(NodeCreation, &mut dyn FnMut() -> Box<dyn Process>) -> Box<dyn Process>;

/// What the feature `sim` adds to the command. The defaults are those of a production build.
pub trait TurnSupport {
    /// Adds what only the simulator knows to the description of this build.
    fn describe(&self, _description: &mut BuildDescription) {}

    /// Whether `max_down` counts a node as recovering; `None` without such a statement.
    fn is_recovering(&self, _state: &dyn Any) -> Option<bool> {
        None
    }

    /// Calls `run` in the surroundings that the nodes of a seed have.
    fn host_run(&self, _seed: u64, run: &mut dyn FnMut(NodeEnclosure<'_>)) -> Result<(), String> {
        run(&|_, create| create());
        Ok(())
    }
}

impl TurnSupport for () {}

thread_local! {
    /// The panics since the last reply, each as the fields of its fact.
    static PANICS: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) };
}

/// Runs the command.
pub fn main(definition: &ProtocolDefinition, support: &dyn TurnSupport) -> ExitCode {
    let result = match channels::of_parent() {
        Ok((calls, replies)) => serve(definition, support, calls, replies),
        Err(_) => Err(io::Error::other("this is the other end of `run --upgrade-from`, which starts it")),
    };
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    match result {
        Err(why) if !matches!(why.kind(), BrokenPipe | ConnectionReset | UnexpectedEof) => {
            let _ = writeln!(io::stderr(), "{} turns: {why}", definition.name);
            ExitCode::from(2)
        }
        _ => ExitCode::SUCCESS,
    }
}

fn serve(
    definition: &ProtocolDefinition,
    support: &dyn TurnSupport,
    calls: PipeReader,
    replies: TurnSocket,
) -> io::Result<()> {
    exit_with_parent();
    // Version 1 is the first, so every simulator accepts it.
    (&replies).write_all(&[&MAGIC[..], &[VERSION]].concat())?;
    let mut server = TurnServer {
        definition,
        support,
        calls: BufReader::with_capacity(64 << 10, calls),
        replies,
        reply: FactWriter::default(),
        out: Outbox::new(true),
        has_halted: false,
        nodes: BTreeMap::new(),
    };
    let mut description = BuildDescription::of(definition);
    support.describe(&mut description);
    description.write(&mut server.reply);
    let mut seed = 0;
    loop {
        let mut next = Ok(seed);
        support.host_run(seed, &mut |enclosure| next = server.run(enclosure)).map_err(io::Error::other)?;
        seed = next?;
    }
}

/// A node that loops forever never sees its channel close, and the simulator may be killed before it can stop this process.
#[expect(clippy::disallowed_methods, reason = "the thread has no part in a run")]
fn exit_with_parent() {
    let parent = channels::parent_id();
    std::thread::spawn(move || {
        while channels::parent_id() == parent {
            std::thread::sleep(std::time::Duration::from_millis(500));
        }
        std::process::exit(0);
    });
}

/// Records the panics of nodes instead of printing them. A build that cannot unwind has to reply from within the hook.
fn record_panics(socket: TurnSocket) {
    panic::set_hook(Box::new(move |info| {
        let mut fields = Vec::new();
        fields.block(info.payload_as_str().unwrap_or("(a panic without a message)").as_bytes());
        fields.block(info.location().map_or("", |place| place.file()).as_bytes());
        fields.u32(info.location().map_or(0, |place| place.line()));
        fields.u32(info.location().map_or(0, |place| place.column()));
        if cfg!(panic = "abort") {
            let mut last = FactWriter::default();
            last.add(reply::PANIC, |bytes| bytes.bytes(&fields));
            last.add(reply::EXITS, |_| {});
            let _ = last.send(&socket);
            std::process::exit(0);
        }
        PANICS.with_borrow_mut(|panics| panics.push(fields));
    }));
}

/// A node that takes its turns within its enclosure, and answers queries outside of it.
#[derive(Clone)]
struct QueriedNode(Rc<RefCell<Box<dyn InspectableProcess>>>);

impl Process for QueriedNode {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        self.0.borrow_mut().turn(now, input, out);
    }
}

struct TurnServer<'a> {
    definition: &'a ProtocolDefinition,
    support: &'a dyn TurnSupport,
    calls: BufReader<PipeReader>,
    replies: TurnSocket,
    reply: FactWriter,
    out: Outbox,
    /// Whether a turn of the present call has halted its node.
    has_halted: bool,
    nodes: BTreeMap<NodeId, (QueriedNode, Box<dyn Process>)>,
}

impl TurnServer<'_> {
    /// Sends the pending reply, and executes calls until the next run begins. Returns its seed.
    fn run(&mut self, enclosure: NodeEnclosure<'_>) -> io::Result<u64> {
        let malformed = |Malformed| io::Error::other("a call is malformed");
        // The simulator's own hook, which the host may have installed since, would hide the panics.
        record_panics(self.replies.try_clone()?);
        loop {
            self.reply.send(&self.replies)?;
            let facts = receive(&mut self.calls)?;
            if let [(call::BEGIN_RUN, fact)] = &facts[..] {
                self.nodes.clear();
                return Reader::new(fact).u64().map_err(malformed);
            }
            let execute = || facts.iter().try_for_each(|(tag, fact)| self.execute(*tag, fact, enclosure));
            let result = panic::catch_unwind(AssertUnwindSafe(execute));
            let panics = PANICS.take();
            self.has_halted = false;
            if let Ok(result) = result {
                result.map_err(malformed)?;
                if let Some(first) = panics.first() {
                    self.reply.add(reply::CAUGHT_PANIC, |bytes| bytes.bytes(first));
                }
                continue;
            }
            self.out = Outbox::new(true);
            // `resume_unwind` bypasses the hook. These zeros are an empty message without a place.
            self.reply.add(reply::PANIC, |bytes| bytes.bytes(panics.last().map_or(&[0; 16], |last| last)));
        }
    }

    fn execute(&mut self, tag: u8, fact: &Buffer, enclosure: NodeEnclosure<'_>) -> Result<(), Malformed> {
        if !(call::FORMAT..=call::UNREADY).contains(&tag) {
            return Ok(());
        }
        let reader = &mut Reader::new(fact);
        let node = NodeId(reader.u8()?);
        match tag {
            call::FORMAT => self.format(node, reader),
            call::CREATE => self.create(node, reader, enclosure),
            call::TURN if self.has_halted => Ok(()),
            call::TURN => self.turn(node, reader, fact),
            call::MESSAGING => {
                let messaging = Messaging {
                    link_timeout: Duration::from_nanos(reader.u64()?),
                    has_inner_kinds: reader.u8()? != 0,
                    ..self.definition.messaging
                };
                self.nodes.get(&node).ok_or(Malformed)?.0.0.borrow_mut().set_messaging(messaging);
                Ok(())
            }
            query => self.answer(query, node, reader),
        }
    }

    fn format(&mut self, node: NodeId, reader: &mut Reader<'_>) -> Result<(), Malformed> {
        let interval = Some(reader.u32()?).filter(|records| *records > 0);
        let cluster = ClusterId(reader.u128()?);
        let media = if reader.u8()? == 0 { Media::Disk } else { Media::Nvm };
        let geometry =
            Geometry { media, atomic: reader.u32()?, alignment: reader.u32()?, capacity: reader.u64()? };
        match self.definition.format_simulated(cluster, node, &geometry, interval) {
            Ok(writes) => writes.iter().for_each(|(at, written)| {
                self.reply.add(reply::WRITE, |bytes| {
                    bytes.u64(*at);
                    bytes.block(written);
                })
            }),
            Err(why) => self.reply.add(reply::ERROR, |bytes| bytes.block(why.as_bytes())),
        }
        Ok(())
    }

    fn create(
        &mut self,
        node: NodeId,
        reader: &mut Reader<'_>,
        enclosure: NodeEnclosure<'_>,
    ) -> Result<(), Malformed> {
        self.nodes.remove(&node);
        let nodes = PeerSet(reader.u64()?);
        let origins = [NodeOrigin::Founder, NodeOrigin::Spare, NodeOrigin::LostData];
        let origin = *origins.get(usize::from(reader.u8()?)).ok_or(Malformed)?;
        let creation = NodeCreation {
            now: take_clocks(reader)?,
            entropy: reader.array()?,
            is_described: reader.u8()? != 0,
        };
        let mut settings = self.definition.default_settings();
        for _ in 0..reader.u32()? {
            settings.insert(take_text(reader)?, reader.u64()?);
        }
        let present_members = PeerSet(reader.u64()?);
        let config = NodeConfig {
            node,
            nodes,
            present_members,
            origin,
            refounding: None,
            settings,
            has_transport: false,
        };
        let mut created = None;
        let process = enclosure(creation, &mut || {
            let queried = QueriedNode(Rc::new(RefCell::new(self.definition.process(&config))));
            Box::new(created.insert(queried).clone())
        });
        self.nodes.insert(node, (created.expect("the enclosure calls the constructor"), process));
        Ok(())
    }

    fn turn(&mut self, node: NodeId, reader: &mut Reader<'_>, fact: &Buffer) -> Result<(), Malformed> {
        let (_, process) = self.nodes.get_mut(&node).ok_or(Malformed)?;
        let is_described = reader.u8()? != 0;
        let (now, input) = take_turn(reader, fact)?;
        let mut described = Vec::new();
        let mut result = Ok(());
        let notes = with_notes(&mut self.out, |out| {
            if !is_described {
                return process.turn(now, input, out);
            }
            // The lines before a panic are the most useful ones.
            described = described_writes(out, |out| {
                result = panic::catch_unwind(AssertUnwindSafe(|| process.turn(now, input, out)));
            });
        });
        for (op, text) in described {
            self.reply.add(reply::DESCRIBED, |bytes| {
                put_op(bytes, op);
                bytes.block(text.as_bytes());
            });
        }
        result.unwrap_or_else(|payload| panic::resume_unwind(payload));
        // Format 1 has no note for the position of a log.
        let notes = notes.iter().filter(|note| !matches!(note, HostNote::LogPosition(_)));
        notes.for_each(|note| self.reply.add(reply::NOTE, |bytes| put_note(bytes, note)));
        for output in self.out.outputs_mut().drain(..) {
            self.has_halted |= matches!(output, Output::Halt { .. });
            self.reply.add(reply::OUTPUT, |bytes| put_output(bytes, &output));
        }
        Ok(())
    }

    fn answer(&mut self, query: u8, node: NodeId, reader: &mut Reader<'_>) -> Result<(), Malformed> {
        let Some((queried, _)) = self.nodes.get(&node) else { return Ok(()) };
        let process = queried.0.borrow();
        let answer = match query {
            call::STATE => process.describe_state().map(String::into_bytes),
            call::DIGEST => process.state_digest().map(|digest| digest.to_le_bytes().to_vec()),
            call::RECOVERING => self.support.is_recovering(process.state()).map(|is| vec![is.into()]),
            _ => process.check_readiness(Instant::from_nanos(reader.u64()?)).err().map(String::into_bytes),
        };
        if let Some(answer) = answer {
            self.reply.add(reply::ANSWER, |bytes| bytes.block(&answer));
        }
        Ok(())
    }
}
