//! The story of a protocol's failure: the messages, steps, writes and operations that bear most on it.
//!
//! A row matters if it mentions what the violation mentions, triggered the failure, is rare, or lies near the failure or
//! a fault. The *principals*, the nodes that the violation names or at which it was found, count for more than the
//! others. A row like one that is already selected counts for less, so that heartbeats do not fill the story.
//!
//! *Landmarks* come before all routine deliveries, on whichever node and however long ago: the lines that nodes seldom log,
//! crashes with what they destroyed, and lost messages that were never repeated.

mod deliveries;
mod relevance;

use super::causes::EdgeKind;
use super::decisions::DecidingStep;
use super::excerpt::causal_past;
use super::mentions::concerns;
use super::messages::{Class, ShownMessage, slots};
use super::picture::Picture;
use super::record::{RecordDetail, ShownRecord};
use super::{Drawing, anomaly, is_storm};
use crate::base::text::{clipped, with_short_sets};
use crate::explain::seconds;
use crate::model::faults::{FaultCourse, InjectedFault, StopCause};
use relevance::{LINE_WEIGHT, library_line_weights, prominence, relevance, select};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{BTreeMap, BTreeSet, FailureRecord, Nanos};
use std::ops::Range;

/// Maximum number of characters of a row's text.
const WIDTH: usize = 130;
/// Maximum number of rows of a storm, whose messages are all alike.
const STORM_ROWS: usize = 8;
/// Number of kinds of messages that are shown of the last rows of a stall, and number of those rows.
const LAST_KINDS: usize = 3;
const LAST_ROWS: usize = 100;
/// Maximum number of steps that are followed back from the failure to what triggered each, and the relevance of the last.
const TRIGGERS: usize = 6;
const TRIGGER: f64 = 2.0;
/// The relevance of the request and the response of an operation that the failure names. No other row displaces them.
const NAMED: f64 = 1e6;
/// The relevance of the messages that decided such a response, and of the request that wrote its value.
const CAUSE: f64 = 20.0;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum RowRole {
    #[default]
    Routine,
    /// A line that a node or its library has logged.
    Line,
    /// A fault that leaves its node running.
    Fault,
    /// The stop of a node, or a wipe.
    Crash,
    /// Writes that a crash has lost, or a lost message that was never repeated.
    Loss,
}

#[derive(Default)]
struct ProtocolRow {
    at: Nanos,
    /// The record; `None` for a row from the history.
    record: Option<usize>,
    who: String,
    text: String,
    /// What became of an operation, or what a step changed.
    sequel: String,
    slots: Option<(u64, u64)>,
    weight: f64,
    role: RowRole,
    /// Whether the report has it already. It then only makes the rows around it relevant.
    is_repeated: bool,
    /// The places of the copies of the message that it sends.
    copies: Range<usize>,
    is_principal: bool,
    /// The text without its values.
    shape: String,
}

impl ProtocolRow {
    fn is_fault(&self) -> bool {
        matches!(self.role, RowRole::Fault | RowRole::Crash)
    }
}

impl Drawing {
    fn message_row(&self, copies: Range<usize>) -> ProtocolRow {
        let first = &self.picture.messages[copies.start];
        // A history says more than the bytes of requests and responses.
        let (text, weight) = match first.kind {
            Class::Request if first.is_client_value => (format!("requests {}", first.words), 1.2),
            Class::Response if first.is_client_value => (format!("responds {}", first.words), 1.2),
            Class::Request if !self.operations.is_empty() => ("sends a request".to_owned(), 0.5),
            Class::Response if !self.operations.is_empty() => ("responds".to_owned(), 0.5),
            _ => (format!("sends {}", first.words), 1.0),
        };
        ProtocolRow { text, copies, slots: first.slots, weight, ..ProtocolRow::default() }
    }

    fn rows(
        &self,
        deciding: &[DecidingStep],
        is_listed: &dyn Fn(&InjectedFault) -> bool,
    ) -> Vec<ProtocolRow> {
        let picture = &self.picture;
        let mut copies = 0..0;
        let mut rows = Vec::new();
        // The nodes that have not restarted since their disks were wiped.
        let mut wiped = BTreeSet::new();
        // The builds to which nodes change at their next starts.
        let mut builds = BTreeMap::<u8, &str>::new();
        for (number, record) in picture.records.iter().enumerate() {
            let plain = |text: String, weight| ProtocolRow { text, weight, ..ProtocolRow::default() };
            let with_role = |role, text: String, weight| ProtocolRow { role, ..plain(text, weight) };
            let mut lane = record.lane;
            let rest = || record.text.trim_start().split_once(' ').map_or("", |(_, rest)| rest.trim_start());
            copies.start = copies.end;
            while picture.messages.get(copies.end).is_some_and(|message| message.sent as usize == number) {
                copies.end += 1;
            }
            let row = match record.code {
                "client-close" | "set-timer" | "end-of-burst" => continue,
                _ if picture.messages[copies.clone()].iter().any(ShownMessage::is_link_control) => continue,
                _ if !copies.is_empty() => self.message_row(copies.clone()),
                _ if record.detail == Some(RecordDetail::IdleMark) => continue,
                "observe" if let Some(step) = &record.sentence => {
                    plain(step.clone(), if self.failing_record() == Some(number) { NAMED } else { 1.5 })
                }
                "observe" => {
                    let Some(step) = picture.steps.get(&(number as u32)) else { continue };
                    ProtocolRow { slots: step.slot.map(|slot| (slot, slot)), ..plain(step.text.clone(), 1.3) }
                }
                "log" => {
                    let row = with_role(RowRole::Line, format!("logs: {}", rest()), LINE_WEIGHT);
                    ProtocolRow { slots: slots(rest()), ..row }
                }
                "probe" => plain(format!("reaches `{}`", rest()), 0.7),
                "halt" => with_role(RowRole::Crash, format!("halts: {}", rest()), 3.0),
                "start" if record.incarnation > 1 || wiped.contains(&lane) => {
                    let build = builds.remove(&lane).unwrap_or_default();
                    let disk = if wiped.remove(&lane) { " with an empty disk" } else { "" };
                    plain(
                        format!("restarts{build}{disk}"),
                        if build.is_empty() && disk.is_empty() { 2.0 } else { 3.0 },
                    )
                }
                // The world executes a wipe as a power loss.
                "down" | "image" | "vanished" if wiped.contains(&lane) => continue,
                "submit" | "vanished" | "completed" => {
                    let weight = match (record.code, record.detail) {
                        ("submit", _) => 0.7,
                        ("vanished", _) => 1.5,
                        (_, Some(RecordDetail::Data)) => continue,
                        (_, Some(RecordDetail::Done)) => 0.6,
                        _ => 2.0,
                    };
                    let (_, detail) = rest().split_once(' ').unwrap_or_default();
                    let sentence = record.sentence.clone();
                    plain(sentence.unwrap_or_else(|| format!("an operation ends: {detail}")), weight)
                }
                "timer" if let Some(sentence) = &record.sentence => plain(sentence.clone(), 0.6),
                "image" => {
                    let Some(losses) = picture.losses(number as u32) else { continue };
                    with_role(RowRole::Loss, losses, 3.0)
                }
                // The row of a halt has its reason.
                "down"
                    if let Some(RecordDetail::Stop(cause)) = record.detail
                        && cause != StopCause::Halt =>
                {
                    with_role(RowRole::Crash, cause.predicate().to_uppercase(), 3.0)
                }
                "fault" => {
                    let event = picture.left_out + number as u64 + 1;
                    let fault = picture.faults.iter().find(|fault| fault.event == event && fault.has_effect);
                    let Some(fault) = fault else { continue };
                    match fault.stopped_nodes()[..] {
                        [(node, StopCause::Upgrade)] => _ = builds.insert(node, " as the new build"),
                        [(node, StopCause::Rollback)] => _ = builds.insert(node, " as the old build"),
                        _ => {}
                    }
                    let as_planned = |role| ProtocolRow {
                        is_repeated: is_listed(fault),
                        ..with_role(role, fault.sentence.clone(), 2.0)
                    };
                    match (fault.course, fault.target) {
                        (_, Some(node)) if fault.is_wipe() => {
                            lane = node;
                            wiped.insert(node);
                            with_role(RowRole::Crash, "LOSES ITS DISK, with all data on it".to_owned(), 3.0)
                        }
                        (FaultCourse::Crash, _) => continue,
                        (FaultCourse::Heal, _) => as_planned(RowRole::Routine),
                        _ => as_planned(RowRole::Fault),
                    }
                }
                _ => continue,
            };
            rows.push(ProtocolRow { at: record.at, record: Some(number), who: self.lane_name(lane), ..row });
        }
        for DecidingStep { record, input, change } in deciding {
            let ShownRecord { at, lane, .. } = picture.records[*record];
            let row = ProtocolRow {
                at,
                record: Some(*record),
                who: self.lane_name(lane),
                text: input.clone(),
                sequel: change.clone(),
                weight: 1.0,
                ..ProtocolRow::default()
            };
            match rows.binary_search_by_key(&row.record, |row| row.record) {
                // The row of a restart says more than its step.
                Ok(place) if picture.records[*record].code == "start" => rows[place].sequel = row.sequel,
                Ok(place) => rows[place] = row,
                Err(place) => rows.insert(place, row),
            }
        }
        let mut line_weight = library_line_weights();
        for (number, record) in picture.records.iter().enumerate() {
            let lines = record.library_lines.iter().filter_map(|line| Some((line, line_weight(line)?)));
            rows.extend(lines.map(|(line, weight)| ProtocolRow {
                at: record.at,
                record: Some(number),
                who: self.lane_name(record.lane),
                text: format!("logs: {line}"),
                weight,
                role: RowRole::Line,
                ..ProtocolRow::default()
            }));
        }
        // The history would repeat the values of the messages, in other terms.
        let has_values = picture.messages.iter().any(|message| message.is_client_value);
        rows.extend(self.operations.iter().filter(|_| !has_values && !is_storm(&self.outcome)).map(
            |operation| ProtocolRow {
                at: operation.began,
                who: operation.client.clone(),
                // A reply that breaks an invariant may not have reached the history.
                text: match operation.ended {
                    Some(_) => format!("{}: {}", operation.request, operation.reply),
                    None => format!("begins {}", operation.request),
                },
                sequel: operation.ended.map(|at| format!(", at {}", seconds(at))).unwrap_or_default(),
                weight: 1.2,
                ..ProtocolRow::default()
            },
        ));
        rows.extend(self.failing_record().map(|number| ProtocolRow {
            at: picture.records[number].at,
            record: Some(number),
            text: "THE VIOLATION IS FOUND".to_owned(),
            weight: 100.0,
            ..ProtocolRow::default()
        }));
        if let Some(end) = anomaly::end(&self.outcome).filter(|_| self.is_judged_at_end) {
            rows.retain(|row| row.at <= end);
        }
        rows.shared_sort_by_key(|row| (row.at, row.record));
        rows
    }

    pub(super) fn failing_record(&self) -> Option<usize> {
        self.picture.broke.map(|record| record as usize).filter(|record| *record < self.picture.records.len())
    }

    /// Returns the first records of a record's step, of the step whose message or write caused that, and so on.
    fn triggers(&self, record: usize) -> Vec<u32> {
        let records = &self.picture.records;
        let trigger = |head: &u32| {
            let mut edges = self.picture.edges.iter().filter(|edge| edge.to == *head);
            let edge = edges.find(|edge| matches!(edge.why, EdgeKind::Message | EdgeKind::Storage))?;
            Some(records[edge.from as usize].head)
        };
        std::iter::successors(Some(records[record].head), trigger).take(TRIGGERS).collect()
    }

    /// Returns the records that sent the message which a record's step has received, and the like ones just before it.
    /// A response usually follows the last reply of a quorum.
    fn deciding_messages(&self, record: usize) -> Vec<usize> {
        let Picture { records, messages, nodes, .. } = &self.picture;
        let ShownRecord { head, lane, .. } = records[record];
        let is_of_peer = |message: &&ShownMessage| message.to == lane && message.from < *nodes;
        let last = messages.iter().filter(is_of_peer).find(|message| message.received.contains(&Some(head)));
        let Some(last) = last else { return Vec::new() };
        // An operation's id, or a term, usually comes first.
        let subject = |text| words(text).find(|word| has_digit(word));
        let name = words(&last.words).next();
        let is_alike =
            |text| words(text).any(|word| Some(word) == name) && subject(text) == subject(&last.words);
        let of_peer = |peer| {
            let mut earlier = messages.iter().filter(is_of_peer).filter(|message| {
                message.from == peer && message.received[0].is_some_and(|received| received <= head)
            });
            earlier.rfind(|message| is_alike(&message.words)).map(|message| message.sent as usize)
        };
        let own = records[..head as usize].iter().rposition(|record| {
            record.lane == lane && record.code == "timer" && record.sentence.as_deref().is_some_and(is_alike)
        });
        (0..*nodes)
            .filter(|peer| *peer != last.from)
            .filter_map(of_peer)
            .chain(own)
            .chain([last.sent as usize])
            .collect()
    }

    /// Returns the record that sent the latest request with all numbers of a read and of its result: the value's source.
    fn source_of_value(&self, [request, response]: [Option<u32>; 2]) -> Option<usize> {
        let messages = &self.picture.messages;
        let numbers = |record: Option<u32>| {
            let message =
                messages.iter().find(|message| Some(message.sent) == record && message.is_client_value)?;
            Some(words(&message.words).filter(|word| has_digit(word)).collect::<Vec<_>>())
        };
        let result = numbers(response).filter(|result| !result.is_empty())?;
        let wanted = [numbers(request)?, result].concat();
        let source = messages.iter().rfind(|message| {
            let mut own = words(&message.words);
            message.kind == Class::Request
                && Some(message.sent) < response
                && wanted.iter().all(|number| own.any(|word| word == *number))
        });
        source.map(|message| message.sent as usize)
    }

    /// Returns the records that sent the last delivered message of a few kinds, which show what a stalled cluster repeats.
    fn last_exchanges(&self, rows: &[ProtocolRow]) -> Vec<usize> {
        let mut last: Vec<&ProtocolRow> = Vec::new();
        for row in rows.iter().rev().take(LAST_ROWS) {
            let is_delivered =
                self.picture.messages[row.copies.clone()].iter().any(|copy| copy.received[0].is_some());
            if is_delivered && last.iter().all(|later| later.shape != row.shape) {
                last.push(row);
            }
        }
        last.iter().filter_map(|row| row.record).take(LAST_KINDS).collect()
    }

    /// Returns the record that revealed the violation.
    fn revealing_record(&self) -> Option<usize> {
        let records = &self.picture.records;
        // A scene reports the finding of a client only with the next observation, which may be of any node.
        let client = self.outcome.failures.first().and_then(|failure| failure.client);
        let lane = client.and_then(|client| client.checked_add(self.picture.nodes));
        let response =
            records.iter().rposition(|record| Some(record.lane) == lane && record.code == "client-response");
        response.or(self.failing_record())
    }

    /// Returns at most `most` lines about the violation `what`, in the order of the run. Listed faults are left out.
    pub(crate) fn story(
        &self,
        what: &str,
        is_listed: &dyn Fn(&InjectedFault) -> bool,
        most: usize,
    ) -> Vec<String> {
        let records = &self.picture.records;
        let most = if is_storm(&self.outcome) { most.min(STORM_ROWS) } else { most };
        let operations = anomaly::operations(&self.outcome);
        let sent = operations.iter().map(|operation| anomaly::sending_records(&self.picture, operation));
        let named: Vec<usize> = sent.clone().flatten().flatten().map(|record| record as usize).collect();
        let revealing = self.revealing_record().filter(|_| named.is_empty());
        let by_nodes = named.iter().copied().filter(|record| records[*record].lane < self.picture.nodes);
        let mut causes: Vec<_> = sent.filter_map(|records| self.source_of_value(records)).collect();
        causes.extend(by_nodes.clone().flat_map(|record| self.deciding_messages(record)));
        let chains: Vec<_> = by_nodes.chain(revealing).map(|record| self.triggers(record)).collect();
        let last_node = |chain: &Vec<u32>| {
            let mut lanes = chain.iter().map(|head| records[*head as usize].lane);
            lanes.find(|lane| *lane < self.picture.nodes).map(|lane| self.lane_name(lane))
        };
        let last_nodes: Vec<String> = chains.iter().filter_map(last_node).collect();
        let none = FailureRecord::default();
        let failure = self.outcome.failures.first().unwrap_or(&none);
        let is_principal = |lane: &u8| {
            let name = self.lane_name(*lane);
            concerns(failure, *lane, &name) || last_nodes.contains(&name)
        };
        let lanes = 0..self.picture.nodes + self.picture.clients;
        let principals: Vec<u8> = lanes.filter(is_principal).collect();
        let deciding = self.deciding_steps(failure, &principals, most / 3);
        causes.extend(deciding.iter().map(|step| step.record));
        let principals: Vec<String> = principals.into_iter().map(|lane| self.lane_name(lane)).collect();
        let mut rows = self.rows(&deciding, is_listed);
        let unrepeated = self.unrepeated_losses();
        for row in &mut rows {
            if unrepeated.range(row.copies.clone()).next().is_some() {
                row.role = RowRole::Loss;
            }
            row.is_principal = principals.contains(&row.who);
            row.shape = words(&row.text).filter(|word| !has_digit(word)).take(4).collect();
        }
        if self.is_judged_at_end && operations.is_empty() {
            causes.extend(self.last_exchanges(&rows));
        }
        let past = causal_past(&self.picture);
        let mut scores = relevance(&rows, what);
        let prominence = prominence(&rows, &|row| {
            let head = row.record.map(|record| records[record].head as usize);
            deciding.iter().any(|step| Some(step.record) == head)
        });
        for ((score, row), prominence) in scores.iter_mut().zip(&rows).zip(prominence) {
            let head = row.record.map(|record| records[record].head);
            let is_named = match row.record {
                Some(record) => named.contains(&record),
                None => operations.iter().any(|operation| operation.invoked == row.at),
            };
            if is_named {
                *score += NAMED;
            } else if row.record.is_some_and(|record| causes.contains(&record)) {
                *score += CAUSE;
            }
            let distance = |chain: &Vec<u32>| chain.iter().position(|trigger| Some(*trigger) == head);
            if let Some(steps) = chains.iter().filter_map(distance).min() {
                *score += TRIGGER / (1.0 + steps as f64 / 2.0);
            }
            *score *= row.weight
                * match row.record {
                    _ if row.is_principal || row.who.is_empty() => 1.0,
                    Some(record) if !past[record] => 0.4,
                    _ => 0.6,
                };
            *score += prominence;
        }
        let selected = select(&rows, scores, most);
        let width = selected.iter().map(|index| rows[*index].who.len()).max().unwrap_or(0);
        // A turn shows its input once: in a row of its own, or after its first line.
        let mut has_input: BTreeSet<usize> =
            selected.iter().filter_map(|index| rows[*index].record).collect();
        has_input.retain(|record| deciding.iter().any(|step| step.record == *record));
        let line = |&index: &usize| {
            let ProtocolRow { at, who, text, sequel, copies, role, record, .. } = &rows[index];
            let turn = record.map(|record| records[record].head as usize);
            let sequel = match turn {
                _ if !copies.is_empty() => &self.fates(copies.clone(), &unrepeated),
                Some(turn) if *role == RowRole::Line && has_input.insert(turn) => &self.input_of(turn),
                _ => sequel,
            };
            let mark = if index == 0 || selected.contains(&(index - 1)) { "  " } else { ".." };
            let [text, sequel] = [text, sequel].map(|part| clipped(&with_short_sets(part), WIDTH));
            format!("{mark}{:>10} {who:width$}  {text}{sequel}", seconds(*at))
        };
        selected.iter().map(line).collect()
    }
}

pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    // This crate is built without optimisation, and then `split` takes most of the time of a report.
    let (bytes, mut at) = (text.as_bytes(), 0);
    std::iter::from_fn(move || {
        let (mut start, mut end) = (at, at);
        while at < bytes.len() {
            at += 1;
            match bytes[at - 1] {
                b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z' | b'-' | b'_' | 0x80.. => end = at,
                // A word may contain a full stop, but does not end in one.
                b'.' => {}
                _ if start < end => break,
                _ => start = at,
            }
        }
        (start < end).then(|| &text[start..end])
    })
}

fn has_digit(word: &str) -> bool {
    word.as_bytes().iter().any(u8::is_ascii_digit)
}
