//! The Kafka workload of Jepsen and Maelstrom, without transactions. Unlike in a stream, one poll covers several logs,
//! assignments move a consumer, and only the sends of one process are ordered.

use super::datum::keyword;
use super::object::KeyHistory;
use super::{Analysis, Datum, MalformedHistory};
use seedfast_sim::{BTreeMap, BTreeSet};

/// A record that an operation has sent or polled.
#[derive(Clone, Copy)]
struct KafkaRecord<'a> {
    operation: u32,
    is_polled: bool,
    key: &'a Datum,
    offset: i64,
    value: &'a Datum,
}

struct KafkaLogs<'a> {
    object: &'a KeyHistory<'a>,
    /// The keys and values of the sends that did not fail, with their number.
    attempts: BTreeMap<(&'a Datum, &'a Datum), usize>,
    /// The records of each operation that succeeded.
    records: BTreeMap<u32, Vec<KafkaRecord<'a>>>,
    /// The first report of each key and offset.
    offsets: BTreeMap<(&'a Datum, i64), KafkaRecord<'a>>,
    /// JSON turns an integer key into a string where it names a field of a poll.
    integer_keys: BTreeMap<String, &'a Datum>,
}

pub(super) fn check(object: &KeyHistory<'_>, analysis: &mut Analysis) -> Result<(), MalformedHistory> {
    const SHAPE: &str = r#"the value must be a list of steps ["send",KEY,VALUE] or ["poll"], which return ["send",KEY,[OFFSET,VALUE]] and ["poll",{KEY:[[OFFSET,VALUE],..]}]"#;
    let mut logs = KafkaLogs {
        object,
        attempts: BTreeMap::new(),
        records: BTreeMap::new(),
        offsets: BTreeMap::new(),
        integer_keys: BTreeMap::new(),
    };
    for number in [object.calls(&["send"]), object.calls(&["poll"])].concat() {
        logs.add(number).ok_or_else(|| object.history.malformed(number, SHAPE))?;
    }
    logs.merge(analysis);
    logs.check_losses(analysis);
    logs.check_processes(analysis);
    Ok(())
}

impl<'a> KafkaLogs<'a> {
    fn add(&mut self, operation: u32) -> Option<()> {
        let call = self.object.get(operation);
        for step in call.argument.as_list()? {
            if let [_, key, value] = step.as_list()? {
                *self.attempts.entry((key, value)).or_default() += usize::from(!call.is_failed());
                self.integer_keys.extend(key.as_int().map(|number| (number.to_string(), key)));
            }
        }
        if !call.is_ok() {
            return Some(());
        }
        let records = self.records.entry(operation).or_default();
        let record = |is_polled, key, pair: &'a Datum| match pair.as_list()? {
            [Datum::Int(offset), value] => {
                Some(KafkaRecord { operation, is_polled, key, offset: *offset, value })
            }
            _ => None,
        };
        for step in call.result.as_list()? {
            let (f, rest) = step.as_list()?.split_first()?;
            match (keyword(f)?, rest) {
                // A producer that awaits no acknowledgement gets no offset.
                ("send", [key, pair]) => records.extend(record(false, key, pair)),
                ("poll", [] | [Datum::Null]) => {}
                ("poll", [Datum::Map(logs)]) => {
                    for (key, pairs) in logs {
                        let key = key
                            .as_text()
                            .and_then(|name| self.integer_keys.get(name).copied())
                            .unwrap_or(key);
                        for pair in pairs.as_list()? {
                            records.push(record(true, key, pair)?);
                        }
                    }
                }
                _ => return None,
            }
        }
        Some(())
    }

    /// Reports that the first record stands in a `relation` to the second, if there is one.
    fn report(
        &self,
        analysis: &mut Analysis,
        name: &'static str,
        records: &[KafkaRecord<'_>],
        relation: &str,
    ) {
        let describe = |record: &KafkaRecord<'_>| {
            let f = if record.is_polled { "poll" } else { "send" };
            let place = self.object.history.locate(record.operation);
            format!(" the {f} of {} at offset {} ({place})", record.value.brief(), record.offset)
        };
        analysis.report(name, &Vec::from_iter(records.iter().map(|record| record.operation)), &|| {
            let second = records.get(1).map(describe).unwrap_or_default();
            format!("in key {},{} {relation}{second}", records[0].key.brief(), describe(&records[0]))
        });
    }

    fn merge(&mut self, analysis: &mut Analysis) {
        let mut known = BTreeSet::new();
        let mut copies = BTreeMap::<_, Vec<_>>::new();
        for &record in self.records.values().flatten() {
            analysis.add("delivered", usize::from(record.is_polled));
            if !known.insert((record.key, record.offset, record.value)) {
                continue;
            }
            let first = *self.offsets.entry((record.key, record.offset)).or_insert(record);
            let copies = copies.entry((record.key, record.value)).or_default();
            copies.push(record);
            let attempts = self.attempts.get(&(record.key, record.value)).copied().unwrap_or(0);
            if attempts == 0 {
                self.report(analysis, "unexpected", &[record], "has no send that may have succeeded");
            } else if first.value != record.value {
                self.report(analysis, "diverged", &[record, first], "contradicts");
            } else if copies.len() > attempts {
                self.report(analysis, "duplicated", &[record, copies[0]], "repeats");
            }
        }
    }

    fn check_losses(&self, analysis: &mut Analysis) {
        let all = || self.records.values().flatten();
        let polled = all().filter(|record| record.is_polled);
        let polled = BTreeMap::from_iter(polled.map(|record| ((record.key, record.offset), *record)));
        for &sent in all().filter(|record| !record.is_polled) {
            match polled.range((sent.key, sent.offset)..=(sent.key, i64::MAX)).next() {
                None => analysis.add("unread", 1),
                Some((_, next)) if next.offset == sent.offset => {}
                Some((_, next)) => {
                    self.report(analysis, "lost", &[sent, *next], "reached no consumer, despite")
                }
            }
        }
    }

    fn check_processes(&self, analysis: &mut Analysis) {
        // A group may rebalance between any two polls.
        let has_groups = !self.object.calls(&["subscribe"]).is_empty();
        let mut latest = BTreeMap::<u64, BTreeMap<(bool, &Datum), KafkaRecord<'_>>>::new();
        let mut assignments = BTreeMap::new();
        for (number, call) in self.object.operations() {
            let latest = latest.entry(call.process).or_default();
            if has_groups || (!call.is_ok() && &*call.f != "send") {
                latest.retain(|(is_polled, _), _| !is_polled);
            } else if &*call.f == "assign" {
                let keys = call.argument.as_list().unwrap_or_default();
                latest.retain(|(is_polled, key), _| !is_polled || keys.contains(key));
                assignments.insert(call.process, number);
            }
            for &record in self.records.get(&number).into_iter().flatten() {
                let Some(previous) = latest.insert((record.is_polled, record.key), record) else { continue };
                if record.offset <= previous.offset {
                    // An assignment may seek to the beginning, which a log does not show.
                    let may_rewind =
                        record.is_polled && assignments.get(&call.process) > Some(&previous.operation);
                    if !may_rewind {
                        self.report(analysis, "reordered", &[record, previous], "follows");
                    }
                } else if record.is_polled {
                    let between = (record.key, previous.offset + 1)..(record.key, record.offset);
                    if let Some((_, missed)) = self.offsets.range(between).next() {
                        self.report(analysis, "skipped", &[record, *missed], "passes over");
                    }
                }
            }
        }
    }
}
