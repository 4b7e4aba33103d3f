//! Formats steps as the rows of a report.

use super::episodes::is_invocation;
use super::exchanges::{MessageFate, StoryExchange};
use super::steps::{PROMPT, RunSteps, StoryStep, contents, is_same_call};
use crate::explain::call_chain;
use crate::wire::WireProtocol;
use crate::wire::timeline::{StoryMoment, StoryRow, TEXT_WIDTH, aligned, excerpt, letter, reply_text, time};
use seedfast_campaign::text::count;
use seedfast_sim::explanation::{ActionKind, ActionVerb, ProgramAction, TrafficKind};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{BTreeMap, BTreeSet};

/// Maximum number of bytes of the data of a file.
const DATA_WIDTH: usize = 64;
/// Maximum number of the user's lines that are shown for a step.
const PLACES: usize = 3;

fn place(action: &ProgramAction) -> String {
    if action.places.is_empty() {
        String::new()
    } else {
        format!("  at {}", call_chain(action.places.iter().take(PLACES)))
    }
}

/// Shortens an entry of a ready workload to `ok add 7`.
fn plain_entry(entry: &str) -> String {
    let Some((_, rest)) =
        entry.strip_prefix(r#"{"process":"#).and_then(|entry| entry.split_once(r#","type":"#))
    else {
        return entry.to_owned();
    };
    rest.strip_suffix('}')
        .unwrap_or(rest)
        .replace("\\\"", "'")
        .replace('"', "")
        .replace(",f:", " ")
        .replace(",key:", " key ")
        .replace(",value:", " ")
}

pub(super) struct StoryRows<'a> {
    run: &'a RunSteps<'a>,
    values: &'a [String],
    is_stall: bool,
    /// The occurrences of each distinct error.
    errors: BTreeMap<usize, Vec<usize>>,
    /// The exchanges with each request of each node.
    requests: BTreeMap<(Option<u8>, &'a str), Vec<usize>>,
}

impl<'a> StoryRows<'a> {
    pub(super) fn new(run: &'a RunSteps<'a>, values: &'a [String], is_stall: bool) -> Self {
        let mut rows =
            StoryRows { run, values, is_stall, errors: BTreeMap::new(), requests: BTreeMap::new() };
        for (index, step) in run.steps.iter().enumerate() {
            if step.is_error() {
                rows.errors.entry(step.shape).or_default().push(index);
            } else if step.exchange.is_some() {
                rows.requests.entry((step.action.node, &step.text)).or_default().push(index);
            }
        }
        rows
    }

    fn hosts(&self, exchange: &StoryExchange<'_>) -> [&'a str; 2] {
        exchange.nodes.map(|node| self.run.host(Some(node)))
    }

    /// Describes how a message was read, unless that was at once and as a whole.
    fn reading(&self, message: &MessageFate<'_>, reader: &str, protocol: WireProtocol) -> Option<String> {
        let Some(read) = message.read else {
            return (message.sent.at + PROMPT < self.run.end).then(|| format!("{reader} never reads it"));
        };
        let when =
            if read.at > message.sent.at + PROMPT { format!(" at {}", time(read.at)) } else { String::new() };
        let length = message.length;
        Some(match (message.pieces.iter().sum::<usize>(), &message.pieces[..]) {
            (sum, copies) if sum > length => {
                format!("{reader} receives it {} times, last at {}", copies.len(), time(read.at))
            }
            // A shell leaves the end of a line unread.
            (sum, _) if sum + 2 < length => format!("{reader} reads only {sum} of its {length} bytes{when}"),
            (_, [first, second]) if protocol == WireProtocol::Unknown => {
                format!("{reader} reads it as {first} + {second} bytes{when}")
            }
            _ if when.is_empty() => return None,
            _ => format!("{reader} reads it{when}"),
        })
    }

    /// Describes how the wait of a client ended that read no reply.
    fn failure(&self, exchange: &StoryExchange<'_>) -> String {
        let [client, server] = self.hosts(exchange);
        let sent = exchange.request.sent;
        let has_hung_up = |(end, kind)| {
            kind == Some(TrafficKind::Closed)
                && exchange.reply.is_none()
                && exchange.ends[0].is_none_or(|(own, _)| end < own)
        };
        let after = |end: StoryMoment| time(end.at.saturating_sub(sent.at));
        let is_closed = matches!(exchange.ends[0], Some((_, Some(TrafficKind::Closed))));
        match exchange.ends {
            _ if let Some(moment) = exchange.cancelled => {
                format!("{client} cancels it after {}", after(moment))
            }
            [_, Some(end)] if has_hung_up(end) => {
                format!("no reply: {server} closes the connection at {}", time(end.0.at))
            }
            _ if is_closed && let Some(expiry) = exchange.expired => {
                format!("{client} gives up after {}", after(expiry))
            }
            [Some((_, Some(TrafficKind::Reset))), _] if exchange.request.length == 0 => "refused".into(),
            [Some((end, Some(TrafficKind::Reset))), _] => {
                format!("the connection is reset at {}", time(end.at))
            }
            [Some((end, Some(TrafficKind::Closed))), _] if end.at < sent.at + PROMPT => {
                format!("{client} closes the connection at once")
            }
            // When an event loop stops waiting, no call shows that.
            [Some((end, _)), _] if is_closed => {
                format!("{client} closes the connection after {}", after(end))
            }
            [Some((end, Some(_))), _] => format!("the connection times out after {}", after(end)),
            [Some(_), _] => format!("{client} has read no reply when it goes down"),

            [None, _] => "no reply by the end of the run".into(),
        }
    }

    /// States, in a run that makes no progress, that a job stays queued, or a client has ceased to use a server or a connection.
    fn silence(&self, index: usize, exchange: &StoryExchange<'_>) -> Option<String> {
        let [client, server] = self.hosts(exchange);
        let sent = self.run.steps[index].moment.at;
        if self.run.untaken.contains_key(&index) {
            return Some(format!("no other host receives it from {server}"));
        }
        if !self.is_stall || sent > self.run.end / 2 {
            return None;
        }
        if exchange.is_left_open && exchange.completed().is_some() {
            let state =
                if exchange.traits.is_in_transaction { ", and its transaction stays open" } else { "" };
            return Some(format!("{client} never uses or closes this connection again{state}"));
        }
        (self.run.last_contacts.get(&exchange.nodes) == Some(&exchange.request.sent))
            .then(|| format!("this is the last attempt of {client} to reach {server}"))
    }

    /// Counts the repetitions of a request with the same reply, up to the next that is shown.
    fn repetitions(&self, index: usize, shown: &BTreeSet<usize>) -> Option<String> {
        let steps = &self.run.steps;
        let step = &steps[index];
        let all = &self.requests[&(step.action.node, &*step.text)];
        let later = &all[all.partition_point(|other| *other <= index)..];
        let fate = |step: &StoryStep<'_>| {
            step.exchange.as_ref().map(|one| (step.is_troubled, one.nodes, one.request.read.is_some()))
        };
        let repeats = later
            .iter()
            .take_while(|other| {
                !shown.contains(other)
                    && steps[**other].reply() == step.reply()
                    && fate(&steps[**other]) == fate(step)
            })
            .count();
        let last = steps[later[repeats.checked_sub(1)?]].moment.at;
        let is_endless = self.is_stall && last > step.moment.at + self.run.end / 2;
        (step.is_troubled || is_endless)
            .then(|| format!("likewise {} until {}", count(repeats as u64, "more time"), time(last)))
    }

    /// Returns the row of a request, and one for its reply if the story shows what the server did before that.
    fn exchange(
        &self,
        index: usize,
        exchange: &StoryExchange<'_>,
        shown: &BTreeSet<usize>,
        label: &dyn Fn(&StoryExchange<'_>) -> String,
    ) -> Vec<StoryRow> {
        let step = &self.run.steps[index];
        let [client, server] = self.hosts(exchange);
        let later = shown.range(index + 1..).map(|other| &self.run.steps[*other]);
        let rivals = later
            .clone()
            .filter_map(|other| other.exchange.as_ref())
            .filter(|other| other.nodes[1] == exchange.nodes[1] && other.connection != exchange.connection);
        let row = |moment, from, to, text, outcome| {
            StoryRow::new(moment, format!("{from} -> {to} {}", label(exchange)), text, outcome)
        };
        let mut rows = Vec::new();
        let mut parts = Vec::new();
        let is_unread = exchange.reply.is_some() && exchange.ends[0].is_none();
        let is_unanswered = !exchange.traits.is_one_way && exchange.completed().is_none() && !is_unread;
        if is_unanswered || exchange.cancelled.is_some() {
            parts.push(self.failure(exchange));
        }
        if let Some(next) = exchange.abandoned {
            parts.push(format!(
                "{client} uses the connection again at {} without having read the reply",
                time(next.at)
            ));
        }
        if exchange.request.length > 0 {
            let overtaking = rivals
                .clone()
                .rfind(|other| other.request.read.is_some() && other.request.read < exchange.request.read);
            let order = overtaking.map(|other| format!("{server} reads it after that of {}", label(other)));
            parts.extend(self.reading(&exchange.request, server, exchange.protocol).or(order));
        }
        if let Some(reply) = &exchange.reply {
            let text = reply_text(&reply.text, self.values);
            let reading = self.reading(reply, client, exchange.protocol);
            // In a row of its own, the reply could be taken for that of another stream.
            let others = shown.iter().filter(|other| **other != index);
            let is_ambiguous = others
                .filter_map(|other| self.run.steps[*other].exchange.as_ref())
                .any(|other| exchange.interleaves_with(other));
            if !is_ambiguous
                && later.clone().any(|other| {
                    other.moment < reply.sent
                        && other.action.node == reply.sender.node
                        && other.kind != ActionKind::Fault
                })
            {
                rows.push(row(
                    reply.sent,
                    server,
                    client,
                    text,
                    reading.unwrap_or_default() + &place(reply.sender),
                ));
            } else {
                let is_late = reply.sent.at > exchange.request.read.unwrap_or(step.moment).at + PROMPT
                    || (time(reply.sent.at) != time(step.moment.at)
                        && parts.is_empty()
                        && rivals.clone().any(|other| other.served() < reply.sent));
                parts.push(if is_late { format!("{text}, at {}", time(reply.sent.at)) } else { text });
                parts.extend(reading);
            }
        }
        parts.extend(self.silence(index, exchange));
        match (self.repetitions(index, shown), rows.first_mut()) {
            (Some(repetitions), Some(reply)) => reply.outcome += &format!("  ({repetitions})"),
            (repetitions, _) => parts.extend(repetitions),
        }
        let text = excerpt(&step.text, self.values, TEXT_WIDTH);
        rows.insert(0, row(step.moment, client, server, text, parts.join("; ") + &place(step.action)));
        rows
    }

    /// Describes calls on files: `open log, append; write 2 bytes to it "7\n"; fsync it`.
    fn calls(&self, calls: &[&ProgramAction]) -> String {
        let mut previous = "";
        let mut parts = Vec::new();
        for alike in calls.chunk_by(|one, next| is_same_call(one, next) && !next.has_failed) {
            let first = alike[0];
            let is_same =
                !previous.is_empty() && first.object.ends_with(previous) && first.verb != ActionVerb::Rename;
            let object = if is_same { "it" } else { &first.object };
            previous = &first.object;
            let text = match alike.len() {
                1 => first.describe(object),
                times => format!("{} {object} {times} times", first.details.call),
            };
            parts.push(match String::from_iter(alike.iter().map(|call| contents(call))) {
                data if data.is_empty() && alike.len() == 1 && calls.len() <= 3 => {
                    format!("{text} {}", first.data).trim_end().to_owned()
                }
                data if data.is_empty() => text,
                data => format!("{text} \"{}\"", excerpt(&data, self.values, DATA_WIDTH)),
            });
        }
        parts.join("; ")
    }

    fn text(&self, step: &StoryStep<'_>, before_line: &str) -> String {
        let line = |text: &str| excerpt(&text.replace(['\n', '\t'], " "), self.values, TEXT_WIDTH);
        let text = match (step.kind, step.history()) {
            (_, Some(entry)) => format!("records: {}", line(&plain_entry(entry))),
            (ActionKind::Log, _) => format!("{before_line}{}", line(&step.text)),
            (ActionKind::Fault, _) => {
                format!("FAULT {}", line(&step.text))
            }
            _ if step.calls.is_empty() => line(&step.text),
            _ => self.calls(&step.calls),
        };
        let times = self
            .errors
            .get(&step.shape)
            .filter(|all| all.len() > 1)
            .map(|all| format!("  ({} times in the run)", all.len()));
        let place =
            if step.is_error() && !step.remark.is_empty() { String::new() } else { place(step.action) };
        text + &step.remark + &place + &times.unwrap_or_default()
    }

    pub(super) fn story(&self, shown: &BTreeSet<usize>) -> Vec<String> {
        aligned(&self.rows(shown))
    }

    pub(super) fn rows(&self, shown: &BTreeSet<usize>) -> Vec<StoryRow> {
        let steps = &self.run.steps;
        let mut connections = BTreeMap::new();
        let mut threads = BTreeMap::<_, BTreeSet<_>>::new();
        for step in shown.iter().map(|index| &steps[*index]) {
            let next = connections.len();
            match &step.exchange {
                Some(exchange) => {
                    _ = exchange.connection.map(|connection| *connections.entry(connection).or_insert(next))
                }
                None if step.action.thread.is_empty() => {}
                None => _ = threads.entry(step.action.node).or_default().insert(&step.action.thread),
            }
        }
        let label = |exchange: &StoryExchange<'_>| {
            exchange.connection.map(|connection| letter(connections[&connection])).unwrap_or_default()
        };
        let mut errors = BTreeSet::new();
        let mut rows = Vec::new();
        let mut next = 0;
        for &index in shown {
            let step = &steps[index];
            let ProgramAction { node, thread, .. } = step.action;
            let is_readable = |other: &StoryStep<'_>| {
                other.exchange.as_ref().is_some_and(|one| one.protocol != WireProtocol::Unknown)
            };
            // The request shows what the operation is.
            let is_implied = step.history().is_some_and(is_invocation)
                && shown
                    .range(index + 1..)
                    .map(|other| &steps[*other])
                    .find(|other| other.action.node == *node)
                    .is_some_and(is_readable);
            if is_implied || (step.is_error() && !errors.insert(step.shape)) {
                next += usize::from(next == index);
                continue;
            }
            let first = rows.len();
            if let Some(exchange) = &step.exchange {
                rows.extend(self.exchange(index, exchange, shown, &label));
            } else {
                let is_one_of_many =
                    !thread.is_empty() && (threads[node].len() > 1 || step.kind == ActionKind::Switch);
                let thread = if is_one_of_many { format!("[{thread}] ") } else { String::new() };
                rows.push(StoryRow::new(
                    step.moment,
                    self.run.host(*node).into(),
                    thread + &self.text(step, "logs: "),
                    String::new(),
                ));
            }
            rows[first].follows_omission = steps[next..index].iter().any(|omitted| !omitted.is_minor);
            next = index + 1;
        }
        rows.shared_sort_by_key(|row| row.moment);
        rows
    }

    /// Lists the errors that the story does not show, those with a frame of the user first.
    pub(super) fn other_errors(&self, shown: &BTreeSet<usize>) -> Vec<String> {
        let steps = &self.run.steps;
        let others =
            self.errors.iter().filter(|(shape, _)| shown.iter().all(|step| steps[*step].shape != **shape));
        let mut firsts = Vec::from_iter(others.map(|(_, all)| &steps[all[0]]));
        firsts.shared_sort_by_key(|step| (step.remark.is_empty(), step.moment));
        let row = |step: &StoryStep<'_>| {
            StoryRow::new(
                step.moment,
                self.run.host(step.action.node).into(),
                self.text(step, ""),
                String::new(),
            )
        };
        aligned(&Vec::from_iter(firsts.into_iter().map(row)))
    }

    /// Lists the first of each kind of request without a reply, unless a retry got one.
    pub(super) fn unanswered(&self) -> Vec<String> {
        let steps = &self.run.steps;
        let mut kinds = BTreeMap::<_, Vec<_>>::new();
        for all in self.requests.values() {
            let mut has_later_reply = false;
            for step in all.iter().rev().map(|index| &steps[*index]) {
                let Some(exchange) = &step.exchange else { continue };
                has_later_reply |= exchange.completed().is_some();
                let is_open = exchange.ends[0].is_none() && exchange.cancelled.is_none();
                if exchange.completed().is_none()
                    && !exchange.traits.is_one_way
                    && (is_open || (!has_later_reply && exchange.request.length > 0))
                {
                    kinds.entry((step.shape, exchange.nodes[1])).or_default().push((step, exchange));
                }
            }
        }
        // A request that is merely under way when the run ends is no sign of anything.
        let is_under_way = |step: &StoryStep<'_>| {
            step.moment.at + 50 * PROMPT > self.run.end
                && self.requests[&(step.action.node, &*step.text)].len() > 20
        };
        let row = |alike: &Vec<(&StoryStep<'_>, &StoryExchange<'_>)>| {
            let (step, exchange) =
                alike.iter().min_by_key(|(step, _)| step.moment).filter(|(step, _)| !is_under_way(step))?;
            let [client, server] = self.hosts(exchange);
            let read = alike.iter().filter(|(_, exchange)| exchange.request.read.is_some()).count();
            let outcome = match (alike.len(), read) {
                (1, _) if exchange.ends[0].is_some() || exchange.cancelled.is_some() => {
                    self.failure(exchange)
                }
                (1, _) if exchange.reply.is_some() => format!("{client} never reads the reply"),
                (1, 0) => format!("{server} has not read it"),
                (1, _) => format!("{server} has read it"),
                (all, _) => format!("the first of {all} like it, of which {server} has read {read}"),
            };
            let text = excerpt(&step.text, self.values, TEXT_WIDTH);
            Some(StoryRow::new(step.moment, format!("{client} -> {server}"), text, outcome))
        };
        let mut rows = Vec::from_iter(kinds.values().filter_map(row));
        rows.shared_sort_by_key(|row| row.moment);
        aligned(&rows)
    }
}
