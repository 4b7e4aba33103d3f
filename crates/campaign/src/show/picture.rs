//! Everything that a picture shows, collected from the model of its run in one pass.

use super::causes::{Causes, Edge};
use super::messages::{Class, ShownMessage};
use super::record::{self, RecordDetail, ShownRecord, WORLD};
use super::steps::{self, ExplainedStep, RawObservation};
use super::{columns, spans};
use crate::model::faults::{FaultWording, InjectedFault, NodeStop, RunPeriods};
use crate::model::{
    self, Descriptions, MessageKind, ModelEvent, OperationKind, RunFact, RunMessage, StorageOperation,
    TurnInput,
};
use seedfast_boundary::{IDLE_MARK, ObservationKind};
use seedfast_sim::trace::{Actor, ImageWrite, TraceReader};
use seedfast_sim::{BTreeMap, Broken, Nanos, Plan, Scenario, Schedule, WALL_EPOCH};
use serde::Serialize;
use std::collections::HashSet;
use std::rc::Rc;

/// The results of one run from which a picture is made.
pub(crate) struct RunResults<'a> {
    pub(crate) scenario: &'a dyn Scenario,
    pub(crate) trace: &'a [u8],
    /// The scene's protocol trace.
    pub(crate) lines: &'a str,
    pub(crate) plan: &'a Plan,
    pub(crate) words: &'a Descriptions,
    pub(crate) broken: Option<&'a Broken>,
    /// Whether the run was judged broken only after it had ended, so that no single record broke it.
    pub(crate) is_judged_at_end: bool,
}

/// What a picture is made for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PictureUse {
    Page,
    /// It prints a few rows in words of its own, so most records need no text.
    Timeline,
}

/// A picture's contents.
#[derive(Default)]
pub(crate) struct Picture {
    pub(crate) nodes: u8,
    pub(crate) clients: u8,
    /// When the run ended, in nanoseconds of true time.
    pub(crate) end: u64,
    pub(crate) records: Vec<ShownRecord>,
    /// Number of records of the trace before the first one here.
    pub(crate) left_out: u64,
    pub(crate) clocks: Vec<Clocks>,
    pub(crate) messages: Vec<ShownMessage>,
    pub(crate) edges: Vec<Edge>,
    pub(crate) steps: BTreeMap<u32, ExplainedStep>,
    /// The faults of the whole run.
    pub(crate) faults: Vec<InjectedFault>,
    pub(crate) images: Vec<CrashImage>,
    /// The record in which the run broke.
    pub(crate) broke: Option<u32>,
}

/// The readings of a node's clocks in a turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Clocks {
    pub(crate) record: u32,
    /// Local monotonic time, in nanoseconds.
    pub(crate) monotonic: u64,
    /// Local wall time minus the wall time of a perfect clock, in nanoseconds.
    pub(crate) wall_ahead: i64,
}

/// What one device kept after a power loss.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct CrashImage {
    record: u32,
    device: u8,
    writes: Vec<CrashImageWrite>,
}

/// What a device kept of one write after a power loss.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct CrashImageWrite {
    op: String,
    contents: String,
    step: u16,
    at: u64,
    /// Number of units of the write; below, the number of those that survived.
    units: u32,
    kept: u32,
    /// A letter for each of the first units: `#` survived, `.` did not.
    map: String,
}

/// Maximum number of units of a write that are drawn.
const UNITS: u32 = 128;

/// Maximum number of records in a page. These are the last ones, because what broke is at the end.
pub(crate) const MOST_RECORDS: usize = 300_000;

impl Picture {
    /// Describes the writes that a power loss has not left whole, if the record of its image has any.
    pub(super) fn losses(&self, record: u32) -> Option<String> {
        let image = self.images.iter().find(|image| image.record == record)?;
        let lost =
            image.writes.iter().filter(|write| write.kept < write.units && write.contents != IDLE_MARK);
        let mut lost =
            Vec::from_iter(lost.map(|write| {
                format!("{}{}", if write.kept == 0 { "" } else { "a part of " }, write.contents)
            }));
        lost.dedup();
        (!lost.is_empty()).then(|| format!("loses what was not yet durable: {}", lost.join(", ")))
    }

    /// Creates the picture of a run from its last `most` records.
    pub(crate) fn of(ran: &RunResults<'_>, most: usize) -> Self {
        Self::around(ran, most, None, None, PictureUse::Page)
    }

    /// Creates a picture of `most` records: the last ones, unless the time `focus` would be in their first half or before.
    /// With a `total`, the trace ends after that many.
    pub(super) fn around(
        ran: &RunResults<'_>,
        most: usize,
        total: Option<usize>,
        focus: Option<Nanos>,
        purpose: PictureUse,
    ) -> Self {
        let Ok(reader) = TraceReader::new(ran.trace) else { return Picture::default() };
        let (nodes, clients) = (reader.nodes(), reader.clients());
        let records = model::records(ran.trace);
        let total = total.unwrap_or_else(|| records.clone().count());
        let most = most.min(total);
        let mut left_out = total.saturating_sub(most);
        if let Some(focus) = focus {
            let earlier = records.clone().take_while(|record| record.at.as_nanos() <= focus);
            left_out = left_out.min(earlier.count().saturating_sub(most / 2));
        }
        let mut picture = Picture { nodes, clients, left_out: left_out as u64, ..Picture::default() };
        // Messages and operations that were sent or submitted in omitted records are unknown here. Records that refer
        // to them are shown without the other half.
        let broke = ran.broken.and_then(|broken| broken.event.checked_sub(left_out as u64 + 1));
        picture.broke = broke.filter(|_| !ran.is_judged_at_end).map(|record| record as u32);
        let skipped = match purpose {
            PictureUse::Page => 0,
            // An operation that was submitted that early has completed.
            PictureUse::Timeline => left_out.saturating_sub(most),
        };
        let mut gather = PictureBuilder::new(purpose);
        for event in model::read_records(records.take(left_out + most).skip(skipped)) {
            if event.index > picture.left_out {
                gather.add_event(&event, ran.words, &mut picture);
            }
        }
        picture.steps = steps::explain(ran.lines, &gather.seen);
        gather.finish(&mut picture);
        picture.add_faults(ran);
        for (record, step) in &picture.steps {
            picture.records[*record as usize].text = format!("  observe     {}", step.text);
        }
        picture
    }

    /// Returns the record of an event that is not left out.
    pub(super) fn number_of(&self, event: u64) -> u32 {
        (event - self.left_out - 1) as u32
    }

    /// Returns the record of an event of the trace, unless it is left out.
    pub(super) fn record_of(&self, event: u64) -> Option<usize> {
        let record = event.checked_sub(self.left_out + 1)? as usize;
        (record < self.records.len()).then_some(record)
    }

    /// Returns the wording of faults, with the names of the messages here.
    pub(crate) fn wording<'a>(&self, scenario: &'a dyn Scenario, schedule: &Schedule) -> FaultWording<'a> {
        let mut wording = FaultWording::new(scenario, schedule);
        for (class, name) in columns::common_words(self) {
            if let (Class::Kind(number), Some(name)) = (class, name) {
                wording.message_names.push((number, name.to_owned()));
            }
        }
        wording
    }

    fn add_faults(&mut self, ran: &RunResults<'_>) {
        let wording = self.wording(ran.scenario, &ran.plan.schedule);
        let RunPeriods { faults, stops, .. } = RunPeriods::of(&ran.plan.schedule, ran.trace, &wording);
        self.faults = faults;
        for NodeStop { event, cause, .. } in stops {
            let Some(number) = self.record_of(event) else { continue };
            let ShownRecord { text, detail, .. } = &mut self.records[number];
            // What follows counts the outputs that the stop has cut off.
            text.replace_range(..text.find(';').unwrap_or(text.len()), cause.predicate());
            *detail = Some(RecordDetail::Stop(cause));
        }
        for fault in &self.faults {
            let Some(number) = self.record_of(fault.event) else { continue };
            let record = &mut self.records[number];
            let number = fault.number.map(|number| number.to_string()).unwrap_or_default();
            record.text = format!("fault {number:<7} {}", fault.label(record.at));
        }
    }

    /// Returns the bars of the faults that are in effect during its records.
    pub(super) fn spans(&self) -> Vec<serde_json::Value> {
        let begin = self.records.first().map_or(0, |record| record.at);
        let shown = self.faults.iter().filter(|fault| fault.has_effect && fault.end >= begin);
        shown.map(|fault| spans::span(fault, self.record_of(fault.event), self.end)).collect()
    }
}

pub(super) struct PictureBuilder {
    purpose: PictureUse,
    /// In the order of their sends. In a trace, that is the order of their ids.
    messages: Vec<(ShownMessage, Rc<RunMessage>)>,
    /// The connections on which a client sends within the picture. It shows the clients of no others.
    connections: HashSet<u64>,
    causes: Causes,
    seen: Vec<RawObservation>,
    /// The record that began the current step, by lane.
    heads: [u32; 256],
}

impl PictureBuilder {
    pub(super) fn new(purpose: PictureUse) -> Self {
        PictureBuilder {
            purpose,
            messages: Vec::new(),
            connections: HashSet::new(),
            causes: Causes::default(),
            seen: Vec::new(),
            heads: [0; 256],
        }
    }

    pub(super) fn finish(self, picture: &mut Picture) {
        picture.end = picture.records.last().map_or(0, |record| record.at);
        let messages = self.messages.into_iter().map(|(shown, message)| shown.finish(&message, picture));
        picture.messages = messages.collect();
        picture.edges = self.causes.into_edges();
    }

    pub(super) fn add_event(&mut self, event: &ModelEvent<'_>, words: &Descriptions, picture: &mut Picture) {
        let ModelEvent { at, incarnation, ref fact, .. } = *event;
        let number = picture.number_of(event.index);
        let mut lane = record::lane(event.who, picture.nodes);
        self.causes.add_event(lane, event, picture, &self.connections);
        match fact {
            RunFact::Turn { clocks: Some(local), .. } if self.purpose == PictureUse::Page => {
                picture.clocks.push(Clocks {
                    record: number,
                    monotonic: local.monotonic.as_nanos(),
                    wall_ahead: local.wall.0.wrapping_sub(WALL_EPOCH).saturating_sub_unsigned(at),
                })
            }
            RunFact::Send { kind, bytes, messages } => {
                if let MessageKind::Request { connection, .. } | MessageKind::Close { connection } = kind {
                    self.connections.insert(*connection);
                }
                let has_lane = match kind {
                    MessageKind::Response { connection } => self.connections.contains(connection),
                    _ => true,
                };
                let description = event.description(words);
                for message in messages {
                    let to = if has_lane { message.to } else { Actor::World };
                    let shown = ShownMessage::new(message, to, bytes, description.clone(), picture);
                    self.messages.push((shown, message.clone()));
                }
            }
            RunFact::Image { device, writes, operations } => {
                let writes = writes
                    .iter()
                    .zip(operations)
                    .map(|(write, operation)| image_write(write, operation.as_deref(), words));
                picture.images.push(CrashImage { record: number, device: *device, writes: writes.collect() });
            }
            RunFact::Observe { kind, .. } if *kind < ObservationKind::LOG => {
                self.seen.push(RawObservation { record: number, at, node: lane, incarnation, kind: kind.0 });
            }
            // A stopped message belongs to the lane where it would have arrived.
            RunFact::Intercept(Some(message)) => {
                let place =
                    self.messages.binary_search_by_key(&message.outcome.message, |(shown, _)| shown.id);
                lane = place.map_or(WORLD, |place| self.messages[place].0.to);
            }
            _ => {}
        }
        let sentence = match fact {
            RunFact::Turn { input: TurnInput::Timer(_), .. } => {
                event.description(words).map(|text| format!("receives its own {text}"))
            }
            RunFact::Observe { .. } => event.description(words).map(|text| format!("step: {text}")),
            _ => storage_sentence(fact, words),
        };
        let code = event.name();
        let is_quoted = || sentence.is_none() && matches!(code, "log" | "probe" | "halt" | "completed");
        let has_text = self.purpose == PictureUse::Page || is_quoted();
        if !fact.is_output() {
            self.heads[usize::from(lane)] = number;
        }
        picture.records.push(ShownRecord {
            at,
            lane,
            incarnation,
            head: self.heads[usize::from(lane)],
            code,
            text: if has_text { event.text(words) } else { String::new() },
            detail: RecordDetail::of(fact, words),
            sentence,
            library_lines: words.library_lines(event.index).to_vec(),
        });
    }
}

fn storage_sentence(fact: &RunFact<'_>, words: &Descriptions) -> Option<String> {
    let submission = fact.submission()?;
    let contents = submission.contents(words);
    Some(match fact {
        RunFact::Turn { input: TurnInput::Completion { failure, .. }, .. } => {
            let result = failure.map_or_else(|| "done".to_owned(), |why| format!("failed ({why})"));
            format!(
                "{} {result}: {contents}",
                if submission.kind == OperationKind::Sync { "sync" } else { "write" }
            )
        }
        RunFact::Progress { .. } => format!("loses {contents}"),
        _ if submission.writes.is_empty() => format!("syncs {contents}"),
        _ => format!("writes {contents}"),
    })
}

fn image_write(
    write: &ImageWrite<'_>,
    operation: Option<&StorageOperation>,
    words: &Descriptions,
) -> CrashImageWrite {
    let survived = |unit: u32| write.survived[unit as usize / 8] >> (unit % 8) & 1 == 1;
    CrashImageWrite {
        op: format!("{}.{}", write.op.incarnation.0, write.op.number),
        contents: match operation {
            Some(operation) if operation.writes.iter().any(|(at, _)| *at == write.at) => {
                operation.contents(words)
            }
            _ => format!("the write at {}", write.at),
        },
        step: write.step,
        at: write.at,
        units: write.units,
        kept: (0..write.units).filter(|unit| survived(*unit)).count() as u32,
        map: (0..write.units.min(UNITS)).map(|unit| if survived(unit) { '#' } else { '.' }).collect(),
    }
}
