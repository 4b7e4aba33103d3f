//! Converts an attempt to spans: that of its client, that of its node, and one for each wait on its critical path.

use super::lines::AttributeValue::{Name, Number, Text};
use super::lines::{OpenSpan, OtlpLines, OtlpSpan, SpanAddress, SpanAttribute, SpanKind};
use crate::base::markup::JsonString;
use crate::model::requests::{CriticalPath, LabelPolicy, SpanLabel, TracedAttempt, TracedTurn};
use seedfast_boundary::checksum::xxh3_64_with_seed;
use seedfast_boundary::random::mix;
use seedfast_sim::trace::Actor;
use std::fmt::NumBuffer;
use std::io::{self, Write};
use std::ops::RangeInclusive;

/// Maximum number of faults that a trace names.
const MAX_FAULTS: usize = 20;
/// The places of the spans within a trace, from which their ids follow.
const CLIENT_SPAN: u64 = 0;
const SERVER_SPAN: u64 = 1;
const FIRST_WAIT: u64 = 2;

/// What all traces of an export have in common.
pub struct ExportedRun {
    /// A hash of the run. The ids follow from it, so the same run has the same ones.
    pub id: u64,
    /// The attributes of every service.
    pub resource: Vec<(&'static str, String)>,
    /// The faults, each with the time in which it is in effect.
    pub faults: Vec<(RangeInclusive<u64>, String)>,
    /// Whether values are exported.
    pub policy: LabelPolicy,
}

/// What an export has written.
#[derive(Debug, Default)]
pub struct ExportSummary {
    /// The number of traces.
    pub traces: u64,
    /// The number of spans.
    pub spans: u64,
    /// The number of traces without a response.
    pub unanswered: u64,
    /// The number of traces that are errors.
    pub rejected: u64,
    /// The duration and the id of the slowest trace with a response.
    pub slowest: Option<(u64, u128)>,
}

pub(super) struct SpanWriter {
    run: ExportedRun,
    lines: OtlpLines,
    summary: ExportSummary,
}

impl ExportedRun {
    fn trace_id(&self, attempt: u64) -> [u64; 2] {
        // OTLP reserves the id 0.
        [self.id, !self.id].map(|seed| xxh3_64_with_seed(&attempt.to_le_bytes(), seed).max(1))
    }

    fn faults_during(&self, start: u64, end: u64) -> Option<JsonString> {
        let active = self.faults.iter().filter(|(time, _)| *time.start() <= end && *time.end() >= start);
        let sentences: Vec<&str> = active.map(|(_, sentence)| sentence.as_str()).take(MAX_FAULTS).collect();
        (!sentences.is_empty()).then(|| JsonString::new(&sentences.join("; ")))
    }

    fn description<'a>(&self, label: &'a SpanLabel) -> [SpanAttribute<'a>; 1] {
        [("seedfast.description", self.policy.text(label).map(Text))]
    }

    fn add_events(&self, span: &mut OpenSpan<'_>, turn: &TracedTurn, at: u64) {
        let events = turn.events.borrow();
        for event in &events.kept {
            span.add_event(at, &event.name, &self.description(event));
        }
        span.dropped += events.dropped;
    }

    /// Returns the text of a value, or its name if values are left out.
    fn value<'a>(&self, key: &'static str, label: &'a SpanLabel) -> SpanAttribute<'a> {
        (key, Some(self.policy.text(label).map_or(Name(&label.name), Text)))
    }
}

fn address(trace: [u64; 2], place: u64) -> SpanAddress {
    SpanAddress { trace, span: mix(trace[0].wrapping_add(place)).max(1) }
}

/// Returns the time of the trigger and the time of each turn on a path.
///
/// The clocks of real nodes differ. Those of `request`'s node stay as they are, and each visit to another node is moved
/// only as far as causality demands: a message arrives after it was sent.
fn causal_times(request: &TracedTurn, path: &CriticalPath) -> Vec<[u64; 2]> {
    let mut moments = Vec::with_capacity(2 * path.turns.len());
    let mut previous = request.node;
    for turn in &path.turns {
        let cause = turn.cause.filter(|_| path.is_complete || !moments.is_empty());
        moments.extend([(previous, cause.map_or(request.at, |cause| cause.at)), (turn.node, turn.at)]);
        previous = turn.node;
    }
    let is_remote = |visit: &[(u8, u64)]| visit[0].0 != request.node;
    let mut earliest = request.at;
    for visit in moments.chunk_by_mut(|one, other| one.0 == other.0) {
        let delay = if is_remote(visit) { earliest.saturating_sub(visit[0].1) } else { 0 };
        visit.iter_mut().for_each(|(_, at)| *at += delay);
        earliest = visit[visit.len() - 1].1;
    }
    let mut latest = u64::MAX;
    for visit in moments.chunk_by_mut(|one, other| one.0 == other.0).rev() {
        let excess = if is_remote(visit) { visit[visit.len() - 1].1.saturating_sub(latest) } else { 0 };
        visit.iter_mut().for_each(|(_, at)| *at = at.saturating_sub(excess).max(request.at));
        latest = visit[0].1;
    }
    moments.as_chunks().0.iter().map(|[(_, trigger), (_, at)]| [*trigger, *at]).collect()
}

impl SpanWriter {
    pub(super) fn new(run: ExportedRun, out: Box<dyn Write>) -> Self {
        let resource = run.resource.iter().map(|(key, text)| (*key, JsonString::new(text))).collect();
        SpanWriter { run, lines: OtlpLines::new(out, resource), summary: ExportSummary::default() }
    }

    pub(super) fn finish(mut self) -> io::Result<ExportSummary> {
        self.lines.finish()?;
        Ok(ExportSummary { spans: self.lines.spans, ..self.summary })
    }

    /// Writes the trace of an attempt. One that has not ended lasts until `now`.
    pub(super) fn write(&mut self, attempt: &TracedAttempt, now: u64) -> io::Result<()> {
        let TracedAttempt { handle, request, sender, arrival, response, .. } = attempt;
        let trace = self.run.trace_id(handle.number);
        let responded = response.as_ref().map(|response| response.at);
        let server_end =
            responded.or(attempt.abandoned.into_iter().chain(attempt.given_up).min()).unwrap_or(now);
        let (start, answered, end) = match (sender, arrival) {
            (Some(sender), _) => (sender.at, attempt.delivered, attempt.given_up.unwrap_or(now)),
            (None, Some(turn)) => (turn.at, responded, server_end),
            (None, None) => return Ok(()),
        };
        let end = answered.unwrap_or(end);
        let faults = self.run.faults_during(start, end);
        let error = sender.as_ref().and_then(|sender| sender.rejection.as_deref()).map(JsonString::new);
        let node = Actor::Node(handle.channel.node);
        let attributes = [
            self.run.value("seedfast.request", request),
            response
                .as_ref()
                .map_or(("", None), |response| self.run.value("seedfast.response", &response.label)),
            ("seedfast.outcome", answered.is_none().then_some(Name("no response"))),
            ("seedfast.connection", Some(Number(handle.channel.connection))),
            ("seedfast.sequence", Some(Number(handle.sequence))),
            ("seedfast.faults", faults.as_ref().map(Text)),
        ];
        let root = OtlpSpan {
            service: sender.as_ref().map_or(node, |sender| Actor::Client(sender.client)),
            address: address(trace, CLIENT_SPAN),
            parent: None,
            name: &[&request.name],
            kind: SpanKind::Client,
            start,
            end,
            attributes: &attributes,
            link: None,
            error: error.as_ref(),
            key: None,
        };
        if sender.is_some() {
            self.lines.add_span(&root, |_| {})?;
        }
        if let Some(arrival) = arrival {
            let server = OtlpSpan {
                service: node,
                address: address(trace, SERVER_SPAN),
                parent: sender.is_some().then_some(root.address.span),
                kind: SpanKind::Server,
                start: arrival.at,
                end: server_end,
                attributes: if sender.is_some() { &[] } else { &attributes },
                error: None,
                ..root
            };
            let no_path = CriticalPath::default();
            let path = response.as_ref().map_or(&no_path, |response| &response.path);
            self.write_server(&server, handle.number, arrival, path)?;
        }
        self.summary.traces += 1;
        self.summary.unanswered += u64::from(answered.is_none());
        self.summary.rejected += u64::from(error.is_some());
        let id = u128::from(trace[0]) << 64 | u128::from(trace[1]);
        self.summary.slowest = self.summary.slowest.max(answered.map(|end| (end.saturating_sub(start), id)));
        self.lines.end_trace()
    }

    /// Writes the span of the node and its children.
    fn write_server(
        &mut self,
        server: &OtlpSpan<'_>,
        attempt: u64,
        request: &TracedTurn,
        path: &CriticalPath,
    ) -> io::Result<()> {
        let SpanWriter { run, lines, .. } = self;
        let times = causal_times(request, path);
        // A turn that only continues its burst has no span, and its events join those of the turn before it.
        let has_span = |index: usize| path.turns[index].wait.is_some() || (index == 0 && !path.is_complete);
        let add_events = |span: &mut OpenSpan<'_>, first: usize| {
            for index in (first..times.len()).take_while(|index| !has_span(*index)) {
                run.add_events(span, &path.turns[index], times[index][1]);
            }
        };
        lines.add_span(server, |span| {
            run.add_events(span, request, request.at);
            add_events(span, 0);
        })?;
        for index in (0..times.len()).filter(|index| has_span(*index)) {
            let (turn, [start, end]) = (&path.turns[index], times[index]);
            let last = (index + 1..times.len()).take_while(|next| !has_span(*next)).last().unwrap_or(index);
            let is_other_work = index == 0 && !path.is_complete;
            let from = turn.wait.as_ref().and_then(|wait| wait.from);
            let mut digits = NumBuffer::new();
            let name = [
                if is_other_work { "waits for " } else { "" },
                turn.wait.as_ref().map_or("earlier work", |wait| &wait.label.name),
                if from.is_some() { " from n" } else { "" },
                from.map_or("", |from| from.format_into(&mut digits)),
            ];
            let description = turn.wait.as_ref().map(|wait| run.description(&wait.label));
            let origin = turn.origin.get().filter(|origin| is_other_work && *origin != attempt);
            let wait = OtlpSpan {
                service: Actor::Node(turn.node),
                address: address(server.address.trace, FIRST_WAIT + index as u64),
                parent: Some(server.address.span),
                name: &name,
                kind: if from.is_some() && !is_other_work { SpanKind::Consumer } else { SpanKind::Internal },
                start,
                end,
                attributes: description.as_ref().map_or(&[], |description| description),
                link: origin.map(|origin| address(run.trace_id(origin), SERVER_SPAN)),
                error: None,
                key: (!is_other_work).then_some([turn.number, path.turns[last].number, start, end]),
            };
            lines.add_span(&wait, |span| {
                run.add_events(span, turn, end);
                add_events(span, index + 1);
            })?;
        }
        Ok(())
    }
}
