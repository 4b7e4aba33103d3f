//! Logs and watches. All offsets that any client reported are merged into one log, and each consumer must have received
//! a contiguous part of it.

use super::object::{Insertions, KeyHistory};
use super::{Analysis, CompletionType, Datum, MalformedHistory};
use seedfast_sim::{BTreeMap, BTreeSet};

/// The numbers in an offset, most significant first. The empty offset precedes every record.
type StreamOffset = Vec<i64>;

/// What is known about one offset.
struct StreamRecord<'a> {
    offset: &'a Datum,
    element: usize,
    /// The first operation to complete that reported it.
    proof: u32,
}

/// The records that one operation received.
struct ConsumedBatch {
    number: u32,
    /// The offset after which it had to continue, if that is known.
    after: Option<StreamOffset>,
    offsets: Vec<StreamOffset>,
}

struct MergedLog<'a> {
    object: &'a KeyHistory<'a>,
    sent: Insertions<'a>,
    records: BTreeMap<StreamOffset, StreamRecord<'a>>,
    /// The offsets with a second element, and that element.
    diverged: BTreeSet<(StreamOffset, usize)>,
    /// The elements that a consumer received.
    delivered: BTreeSet<usize>,
}

pub(super) fn check(object: &KeyHistory<'_>, analysis: &mut Analysis) -> Result<(), MalformedHistory> {
    let sent = Insertions::new(object, "send")?;
    let mut log = MergedLog {
        object,
        sent,
        records: BTreeMap::new(),
        diverged: BTreeSet::new(),
        delivered: BTreeSet::new(),
    };
    let batches = log.merge(analysis)?;
    log.check_consumers(&batches, analysis);
    log.check_sends(&batches, analysis);
    Ok(())
}

impl<'a> MergedLog<'a> {
    fn offset(&self, number: u32, offset: &Datum) -> Result<StreamOffset, MalformedHistory> {
        let parts: Option<StreamOffset> = match offset {
            Datum::Int(offset) => Some(vec![*offset]),
            Datum::List(parts) => parts.iter().map(Datum::as_int).collect(),
            Datum::Text(text) => text.split(['-', '.', ':', '/']).map(|part| part.parse().ok()).collect(),
            _ => None,
        };
        parts.filter(|parts| !parts.is_empty()).ok_or_else(|| {
            let why = format!(
                "an offset must be an integer, an array of integers or a string like \"17-0\", not {}",
                offset.brief()
            );
            self.object.history.malformed(number, &why)
        })
    }

    fn insert(
        &mut self,
        number: u32,
        offset: &'a Datum,
        element: usize,
        analysis: &mut Analysis,
    ) -> Result<StreamOffset, MalformedHistory> {
        let object = self.object;
        let parsed = self.offset(number, offset)?;
        let record =
            self.records.entry(parsed.clone()).or_insert(StreamRecord { offset, element, proof: number });
        if record.element == element {
            if object.returned(number) < object.returned(record.proof) {
                record.proof = number;
            }
        } else if self.diverged.insert((parsed.clone(), element)) {
            object.report(analysis, "diverged", &[record.proof, number], &|| {
                let first =
                    format!("{} for {}", self.sent.name(record.element), object.describe(record.proof));
                format!(
                    "offset {offset} holds {first}, but {} for {}",
                    self.sent.name(element),
                    object.describe(number)
                )
            });
        }
        Ok(parsed)
    }

    fn merge(&mut self, analysis: &mut Analysis) -> Result<Vec<ConsumedBatch>, MalformedHistory> {
        let object = self.object;
        let mut batches = Vec::new();
        let mut watchers = BTreeMap::<u64, StreamOffset>::new();
        for (number, operation) in object.operations() {
            let is_watch = &*operation.f == "watch";
            if is_watch && operation.outcome == CompletionType::Info {
                watchers.remove(&operation.process);
            }
            if !operation.is_ok() {
                continue;
            }
            if &*operation.f == "send" {
                match operation.result.as_list() {
                    Some([offset, value]) if *value == operation.argument => {
                        let element = self.sent.element(value);
                        self.insert(number, offset, element, analysis)?;
                    }
                    _ if operation.result.is_null() || operation.result == operation.argument => {}
                    _ => {
                        return Err(object
                            .history
                            .malformed(number, "the result must be [offset, value], the value or null"));
                    }
                }
                continue;
            }
            let after = match &operation.argument {
                Datum::Null if is_watch => watchers.remove(&operation.process),
                Datum::Null => Some(StreamOffset::new()),
                offset => Some(self.offset(number, offset)?),
            };
            let mut offsets = Vec::new();
            for record in object.elements(number)? {
                let Some([offset, value]) = record.as_list() else {
                    return Err(object
                        .history
                        .malformed(number, "each record must be a pair [offset, value]"));
                };
                let element = self.sent.element(value);
                self.delivered.insert(element);
                offsets.push(self.insert(number, offset, element, analysis)?);
            }
            if is_watch && let Some(last) = offsets.iter().chain(&after).max() {
                watchers.insert(operation.process, last.clone());
            }
            analysis.add("delivered", offsets.len());
            batches.push(ConsumedBatch { number, after, offsets });
        }
        Ok(batches)
    }

    fn is_drain(&self, batch: &ConsumedBatch) -> bool {
        &*self.object.get(batch.number).f == "drain"
    }

    fn check_consumers(&self, batches: &[ConsumedBatch], analysis: &mut Analysis) {
        let object = self.object;
        // A record counts once, however many consumers miss it.
        let mut unreported: BTreeSet<&StreamOffset> = self.records.keys().collect();
        for batch in batches {
            let mut received = BTreeSet::new();
            let mut last = batch.after.as_ref();
            for offset in &batch.offsets {
                let is_new = received.insert(offset) && Some(offset) > batch.after.as_ref();
                if Some(offset) <= last {
                    object.report(
                        analysis,
                        if is_new { "reordered" } else { "duplicated" },
                        &[batch.number],
                        &|| {
                            format!(
                                "{} returned offset {}, which the consumer had already passed",
                                object.describe(batch.number),
                                self.records[offset].offset
                            )
                        },
                    );
                }
                last = last.max(Some(offset));
            }
            let Some(start) = batch.after.as_ref().or(batch.offsets.first()) else { continue };
            let expected = unreported
                .range::<&StreamOffset, _>(start..)
                .copied()
                .take_while(|offset| Some(*offset) < last || self.is_drain(batch));
            let missing: Vec<&StreamOffset> =
                expected.filter(|offset| *offset != start && !received.contains(offset)).collect();
            for offset in missing {
                let record = &self.records[offset];
                if Some(offset) > last && object.returned(record.proof) > object.invoked(batch.number) {
                    continue;
                }
                unreported.remove(offset);
                let is_lost = self.is_drain(batch) || !self.delivered.contains(&record.element);
                object.report(
                    analysis,
                    if is_lost { "lost" } else { "skipped" },
                    &[record.proof, batch.number],
                    &|| {
                        format!(
                            "{} lacks offset {}, which holds {} according to {}",
                            object.describe(batch.number),
                            record.offset,
                            self.sent.name(record.element),
                            object.describe(record.proof)
                        )
                    },
                );
            }
        }
    }

    /// Returns the latest operation such that consumers must have received everything that was acknowledged before it:
    /// a drain or a send, up to which they have read the log from its start.
    fn horizon(&self, batches: &[ConsumedBatch]) -> Option<u32> {
        let by_start: BTreeSet<(&StreamOffset, usize)> = batches
            .iter()
            .zip(0..)
            .filter_map(|(batch, place)| Some((batch.after.as_ref()?, place)))
            .collect();
        let start = StreamOffset::new();
        let mut covered = &start;
        let mut horizon = None;
        for (after, place) in by_start {
            if after > covered {
                break;
            }
            let batch = &batches[place];
            horizon = horizon.max(self.is_drain(batch).then_some(batch.number));
            for offset in &batch.offsets {
                covered = covered.max(offset);
                horizon = horizon.max(self.sent.attempts[self.records[offset].element].first().copied());
            }
        }
        horizon
    }

    fn check_sends(&self, batches: &[ConsumedBatch], analysis: &mut Analysis) {
        let object = self.object;
        let mut copies: Vec<Vec<&StreamRecord<'_>>> = vec![Vec::new(); self.sent.attempts.len()];
        let mut ranked = Vec::new();
        for (record, rank) in self.records.values().zip(0..) {
            let attempts = &self.sent.attempts[record.element];
            let earlier = &mut copies[record.element];
            match earlier.first() {
                None if self.sent.check_origin(record.element, record.proof, analysis)
                    && attempts.len() == 1 =>
                {
                    ranked.push((attempts[0], rank))
                }
                Some(first) if earlier.len() >= attempts.len() => {
                    object.report(analysis, "duplicated", &[first.proof, record.proof], &|| {
                        format!(
                            "{} is at offset {}, and again at offset {} according to {}",
                            self.sent.name(record.element),
                            first.offset,
                            record.offset,
                            object.describe(record.proof)
                        )
                    })
                }
                _ => {}
            }
            earlier.push(record);
        }
        for pair in object.inversions(&ranked) {
            object.report(analysis, "reordered", &pair, &|| {
                format!(
                    "{} began after {}, but has a lower offset",
                    object.describe(pair[1]),
                    object.describe(pair[0])
                )
            });
        }
        let horizon = self.horizon(batches);
        for (element, copies) in
            copies.iter().enumerate().filter(|(element, _)| !self.delivered.contains(element))
        {
            let Some(send) = self.sent.acknowledged(element) else { continue };
            match horizon.filter(|later| object.returned(send) < object.invoked(*later)) {
                None => analysis.add("unread", 1),
                Some(later) if copies.is_empty() => object.report(analysis, "lost", &[send, later], &|| {
                    format!(
                        "{} was never delivered, although consumers read everything up to the later {}",
                        object.describe(send),
                        object.describe(later)
                    )
                }),
                // It has an offset, so the consumer that missed it was reported.
                Some(_) => {}
            }
        }
    }
}
