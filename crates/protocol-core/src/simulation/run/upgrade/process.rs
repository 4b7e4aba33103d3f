//! A node of the old build: one more process, whose turns take place in the old program.

use crate::definition::{DeviceWrites, InspectableProcess, MessageEdit, NodeConstructor};
use crate::simulation::run::host::LibraryHost;
use crate::simulation::statements::old_build::program::{MALFORMED, OldProgram, ProgramChild};
use crate::turns::outputs::{take_note, take_op, take_output};
use crate::turns::{FactWriter, ReceivedFacts, call, put_clocks, reply, take_text};
use crate::{NodeConfig, NodeOrigin};
use seedfast_boundary::codec::{Malformed, Reader, Write};
use seedfast_boundary::{
    Buffer, Geometry, Input, Instant, Kind, Media, NodeId, Now, Outbox, Output, Process, Start,
    is_describing, note,
};
use seedfast_harness::reporting::OLD_PROGRAM_FAILED;
use seedfast_runtime::recording::put_input;
use seedfast_sim::{CLUSTER, FailureName, FailureRecord};
use seedfast_typed::{BranchOracle, MALFORMED_REQUEST, Messaging, MetricSet};
use seedfast_worker::panics::quietly;
use std::any::Any;
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

/// Returns the sequence number of the request, if this response means that an old node could not decode it.
pub(in crate::simulation) fn refused_sequence(response: &[u8]) -> Option<u64> {
    Some(u64::from_le_bytes(response.strip_prefix(MALFORMED_REQUEST)?.try_into().ok()?))
}

enum ChildState {
    /// The run has made no call yet. Many scenes only describe a trace, and never need the program.
    Unused,
    Running(ProgramChild),
    Ended,
}

/// The old program during one run.
pub(super) struct ProgramLink {
    program: Arc<OldProgram>,
    seed: u64,
    child: RefCell<ChildState>,
    message: RefCell<FactWriter>,
    pub(super) host: Rc<LibraryHost>,
    pub(super) judges_caught_panics: bool,
    /// The first panic of an old node, or else the loss of the program, which also has to end the run.
    pub(super) failure: OnceCell<FailureRecord>,
    /// Why the run has no verdict.
    pub(super) refusal: OnceCell<String>,
    /// The number of requests that old nodes could not decode, and whether the latest was among them.
    pub(super) refused_requests: Cell<u64>,
    pub(super) has_refused_latest: Cell<bool>,
}

impl ProgramLink {
    pub(super) fn new(program: Arc<OldProgram>, seed: u64, host: Rc<LibraryHost>) -> Self {
        ProgramLink {
            program,
            seed,
            child: ChildState::Unused.into(),
            message: RefCell::default(),
            host,
            judges_caught_panics: false,
            failure: OnceCell::new(),
            refusal: OnceCell::new(),
            refused_requests: Cell::new(0),
            has_refused_latest: Cell::new(false),
        }
    }

    /// Adds a fact to the next call.
    fn add(&self, tag: u8, node: NodeId, fill: impl FnOnce(&mut Vec<u8>)) {
        self.message.borrow_mut().add(tag, |bytes| {
            bytes.u8(node.0);
            fill(bytes);
        });
    }

    /// Makes the call. Its reply is empty if the program is lost.
    fn call(&self, node: NodeId) -> ReceivedFacts {
        self.try_call().unwrap_or_else(|why| {
            self.refuse(format!(
                "{why} while it ran {node}: look for an exit or an endless loop with its own `run`"
            ));
            Vec::new()
        })
    }

    fn try_call(&self) -> Result<ReceivedFacts, String> {
        // After an error the child is dropped, which kills it.
        let mut child = match self.child.replace(ChildState::Ended) {
            ChildState::Running(child) => child,
            ChildState::Ended => return Ok(Vec::new()),
            ChildState::Unused => {
                let mut child = self.program.take_child()?;
                let mut beginning = FactWriter::default();
                beginning.add(call::BEGIN_RUN, |bytes| bytes.u64(self.seed));
                child.call(&mut beginning)?;
                child
            }
        };
        let facts = child.call(&mut self.message.borrow_mut())?;
        if facts.iter().all(|(tag, _)| *tag != reply::EXITS) {
            self.child.replace(ChildState::Running(child));
        }
        Ok(facts)
    }

    fn refuse(&self, why: String) {
        let sentence =
            self.refusal.get_or_init(|| format!("{OLD_PROGRAM_FAILED}{} {why}", self.program.path.display()));
        self.failure.get_or_init(|| FailureRecord::new(FailureName::OldProgram, sentence));
    }

    /// Makes the call, and passes the facts of its reply to `take`, except for those of panics and errors.
    fn execute(&self, node: NodeId, mut take: impl FnMut(u8, &Buffer) -> Result<(), Malformed>) {
        let result = self.call(node).iter().try_for_each(|(tag, fact)| {
            let failure = match *tag {
                reply::PANIC => Some(take_panic(node, fact)?),
                reply::CAUGHT_PANIC => {
                    self.host.panics.judge_as(take_panic(node, fact)?, self.judges_caught_panics)
                }
                reply::ERROR => {
                    self.refuse(format!("cannot run {node}: {}", take_text(&mut Reader::new(fact))?));
                    None
                }
                other => return take(other, fact),
            };
            if let Some(failure) = failure {
                self.failure.get_or_init(|| failure);
            }
            Ok(())
        });
        if result.is_err() {
            self.refuse(MALFORMED.to_owned());
        }
    }

    pub(super) fn format(&self, node: NodeId, geometry: &Geometry, interval: u32) -> DeviceWrites {
        self.add(call::FORMAT, node, |bytes| {
            bytes.u32(interval);
            bytes.u128(CLUSTER.0);
            bytes.u8((geometry.media == Media::Nvm).into());
            bytes.u32(geometry.atomic);
            bytes.u32(geometry.alignment);
            bytes.u64(geometry.capacity);
        });
        let mut writes = Vec::new();
        self.execute(node, |tag, fact| {
            let mut reader = Reader::new(fact);
            if tag == reply::WRITE {
                writes.push((reader.u64()?, reader.block()?.to_vec()));
            }
            Ok(())
        });
        writes
    }

    /// Returns the answer to a query. A panic is no answer. It fails the run, unless only replays make the query.
    pub(super) fn query(&self, tag: u8, node: NodeId, arguments: &[u8]) -> Option<Vec<u8>> {
        self.add(tag, node, |bytes| bytes.bytes(arguments));
        let facts = self.call(node);
        if facts.iter().any(|(tag, _)| *tag == reply::EXITS) {
            self.refuse(format!("has panicked when it was asked about {node}, and cannot unwind"));
        }
        if let Some((_, panic)) = facts.iter().find(|(kind, _)| *kind == reply::PANIC)
            && tag != call::STATE
            && let Ok(failure) = take_panic(node, panic)
        {
            self.failure.get_or_init(|| failure);
        }
        let (_, answer) = facts.iter().find(|(tag, _)| *tag == reply::ANSWER)?;
        Reader::new(answer).block().ok().map(<[u8]>::to_vec)
    }
}

impl Drop for ProgramLink {
    fn drop(&mut self) {
        if let ChildState::Running(child) = self.child.replace(ChildState::Ended) {
            self.program.return_child(child);
        }
    }
}

fn take_panic(node: NodeId, fact: &[u8]) -> Result<FailureRecord, Malformed> {
    let reader = &mut Reader::new(fact);
    let message = take_text(reader)?;
    let path = take_text(reader)?;
    // The directories depend on the machine that has built it, and the sentence is part of the trace.
    let file = path.rsplit(['/', '\\']).next().unwrap_or_default();
    let what = format!("{node}, in the old build: {message} ({file}:{})", reader.u32()?);
    let mut failure = FailureRecord {
        node: Some(node.0),
        ..FailureRecord::new(FailureName::Panic, what).quoting(&message)
    };
    failure.identity.program = "old build".to_owned();
    failure.identity.set_panic(&message, &path, Some(reader.u32()?));
    Ok(failure)
}

/// One incarnation of an old node.
pub(super) struct OldNodeProcess {
    pub(super) link: Rc<ProgramLink>,
    /// It has the settings of the new build.
    pub(super) config: NodeConfig,
    pub(super) old_settings: BTreeMap<String, u64>,
    /// Whether each input is a burst of its own, as it may be on a real node. That halves the calls.
    pub(super) has_single_bursts: bool,
    /// The configuration that the old program has yet to get.
    pub(super) messaging: Option<Messaging>,
    /// Creates `describer`: a node of the new build, which takes no turn, and knows the values of both builds.
    pub(super) new_build: NodeConstructor,
    pub(super) describer: OnceCell<Option<Box<dyn InspectableProcess>>>,
}

impl OldNodeProcess {
    fn add_creation(&self, now: Now, start: &Start, is_described: bool) {
        self.link.add(call::CREATE, self.config.node, |bytes| {
            bytes.u64(self.config.nodes.0);
            bytes.u8(match self.config.origin {
                NodeOrigin::Founder => 0,
                NodeOrigin::Spare => 1,
                NodeOrigin::LostData => 2,
            });
            put_clocks(bytes, now);
            bytes.bytes(&start.entropy);
            bytes.u8(is_described.into());
            bytes.u32(self.old_settings.len() as u32);
            for (name, value) in &self.old_settings {
                bytes.block(name.as_bytes());
                bytes.u64(*value);
            }
            bytes.u64(self.config.present_members.0);
        });
    }

    /// The refusal of a request does not say which one it means, so the simulated clients get its sequence number too.
    fn number_refusal(&self, sequence: u64, outputs: &mut [Output]) {
        self.link.has_refused_latest.set(false);
        if let [Output::Respond { bytes, .. }, ..] = outputs
            && **bytes == *MALFORMED_REQUEST
        {
            *bytes = [MALFORMED_REQUEST, &sequence.to_le_bytes()].concat().into();
            self.link.refused_requests.update(|count| count + 1);
            self.link.has_refused_latest.set(true);
        }
    }

    fn describer(&self) -> Option<&dyn InspectableProcess> {
        self.describer.get_or_init(|| quietly(|| (self.new_build)(&self.config)).ok()).as_deref()
    }

    fn query_text(&self, tag: u8, arguments: &[u8]) -> Option<String> {
        Some(String::from_utf8_lossy(&self.link.query(tag, self.config.node, arguments)?).into_owned())
    }
}

impl Process for OldNodeProcess {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        if self.has_single_bursts && matches!(input, Input::EndOfBurst) {
            return;
        }
        let node = self.config.node;
        let is_described = is_describing(out);
        if let Input::Start(start) = &input {
            self.add_creation(now, start, is_described);
        }
        if let Some(messaging) = self.messaging.take() {
            self.link.add(call::MESSAGING, node, |bytes| {
                bytes.u64(messaging.link_timeout.as_nanos());
                bytes.u8(messaging.has_inner_kinds.into());
            });
        }
        for input in std::iter::once(&input).chain(self.has_single_bursts.then_some(&Input::EndOfBurst)) {
            self.link.add(call::TURN, node, |bytes| {
                bytes.u8(is_described.into());
                put_clocks(bytes, now);
                put_input(bytes, input);
            });
        }
        let first = out.outputs().len();
        self.link.execute(node, |tag, fact| {
            match tag {
                reply::OUTPUT => out.push(take_output(fact)?),
                reply::NOTE => take_note(fact)?.into_iter().for_each(|taken| note(out, taken)),
                reply::DESCRIBED => {
                    let reader = &mut Reader::new(fact);
                    let op = take_op(reader)?;
                    let text = take_text(reader)?;
                    out.describe_write(op, || text);
                }
                _ => {}
            }
            Ok(())
        });
        if let Input::Request { sequence, .. } = input {
            self.number_refusal(sequence, &mut out.outputs_mut()[first..]);
        }
    }

    fn describe(&self, kind: Kind, frame: &[u8]) -> Option<String> {
        self.describer()?.describe(kind, frame)
    }

    fn describe_request(&self, request: &[u8]) -> Option<String> {
        self.describer()?.describe_request(request)
    }

    fn describe_response(&self, response: &[u8]) -> Option<String> {
        match refused_sequence(response) {
            Some(_) => Some("(the old build cannot decode the request)".to_owned()),
            None => self.describer()?.describe_response(response),
        }
    }

    fn describe_state(&self) -> Option<String> {
        Some(format!("(old build) {}", self.query_text(call::STATE, &[])?))
    }
}

impl InspectableProcess for OldNodeProcess {
    fn set_messaging(&mut self, messaging: Messaging) {
        self.messaging = Some(messaging);
    }

    // An old program cannot ask within its turn.
    fn set_branch_oracle(&mut self, _: BranchOracle) {}

    // A run with old nodes has no Byzantine ones.
    fn intercept_messages(&mut self) {}

    fn release_messages(&mut self, _: Now, _: &mut Outbox, _: MessageEdit<'_>) {}

    fn state(&self) -> &dyn Any {
        &()
    }

    fn state_digest(&self) -> Option<u64> {
        Some(u64::from_le_bytes(*self.link.query(call::DIGEST, self.config.node, &[])?.first_chunk()?))
    }

    fn report_metrics(&self, _: &mut MetricSet) {}

    fn check_readiness(&self, now: Instant) -> Result<(), String> {
        self.query_text(call::UNREADY, &now.as_nanos().to_le_bytes()).map_or(Ok(()), Err)
    }
}
