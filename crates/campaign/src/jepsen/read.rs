//! Reads a whole history: recognises its format, and pairs each completion with its invocation.

use super::JepsenEntry;
use encoding_rs_io::DecodeReaderBytesBuilder;
use seedfast_harness::checkers::{
    ClientHistory, CompletionType, ConsistencyModel, Datum, EntrySource, MalformedHistory,
};
use seedfast_harness::{DatumParser, keyword, malformed_text, mark_final};
use seedfast_sim::BTreeMap;
use std::io::{self, BufRead, BufReader, ErrorKind};

/// The number of the first process that has a name instead of a number.
const FIRST_NAMED_PROCESS: u64 = 1_000_000_000;

/// The loggers of operations, in earlier and in later versions of Jepsen.
const LOGGERS: [&str; 2] = ["jepsen.util", "jepsen.print"];

/// A history that was read from text.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct HistoryFile {
    /// The operations of the clients.
    pub history: ClientHistory,
    /// Number of entries of the nemesis, which are left out.
    pub nemesis_entries: u64,
    /// Number of lines of a log that are no entries.
    pub other_lines: u64,
    /// Whether the text has only completions of transactions. All of them then count as concurrent.
    pub lacks_invocations: bool,
}

impl HistoryFile {
    /// Reads maps of JSON or EDN, one after another or in an array, or the lines of `jepsen.log` or `history.txt`.
    ///
    /// # Errors
    /// If the source cannot be read or is malformed. The sentence begins with the line.
    pub fn read(source: &mut dyn BufRead) -> Result<HistoryFile, MalformedHistory> {
        Self::read_for(source, None)
    }

    /// Does the same for a model. One that ignores real time needs no invocations.
    pub(crate) fn read_for(
        source: &mut dyn BufRead,
        model: Option<ConsistencyModel>,
    ) -> Result<HistoryFile, MalformedHistory> {
        let is_utf16 = begins_as_utf16(source)
            .map_err(|error| malformed_text(format!("line 1: cannot read further: {error}")))?;
        // UTF-8 passes unchanged, so that the parser refuses damage where a decoder would replace it.
        let decoded = DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(source);
        let mut decoded = BufReader::with_capacity(1 << 16, decoded);
        let mut parser = DatumParser::new(&mut decoded);
        parser.was_utf16 = is_utf16;
        let ignores_time = model.is_some_and(ConsistencyModel::is_causal);
        let mut reader = HistoryReader { line: 1, ignores_time, ..HistoryReader::default() };
        let mut result = reader.read(&mut parser);
        if let Some(error) = parser.read_error {
            result = Err(format!("cannot read further: {error}"));
        }
        match result {
            Ok(()) => Ok(reader.finish()),
            Err(why) => Err(malformed_text(format!("line {}: {why}", reader.line))),
        }
    }
}

#[derive(Default)]
struct HistoryReader {
    file: HistoryFile,
    /// The line on which the current entry begins.
    line: u32,
    ignores_time: bool,
    last_index: Option<i64>,
    named_processes: BTreeMap<Datum, u64>,
    /// The pending operation of each process, with its line.
    pending: BTreeMap<u64, (u32, u32)>,
    /// The completions of a history without invocations, with their lines, by operation.
    deferred: Vec<(u32, CompletionType, JepsenEntry)>,
}

/// Returns whether the next byte belongs to a byte order mark of UTF-16. Neither of its bytes occurs in UTF-8.
fn begins_as_utf16(source: &mut dyn BufRead) -> io::Result<bool> {
    loop {
        match source.fill_buf() {
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            result => return result.map(|bytes| matches!(bytes, [0xfe | 0xff, ..])),
        }
    }
}

/// Returns whether a message begins with a process, as an entry of a log does.
fn begins_with_process(message: &str) -> bool {
    message.split_whitespace().next().is_some_and(|word| word == ":nemesis" || word.parse::<u64>().is_ok())
}

/// Returns whether a line is meant as an entry, even a malformed one, and is no prose such as `3 retries left`.
fn resembles_entry(message: &str) -> bool {
    let is_type = |word: &str| matches!(word, "invoke" | "ok" | "fail" | "info");
    let mut words = message.split_whitespace().skip(1);
    let second = words.next().unwrap_or_default();
    if begins_with_process(message) {
        second.starts_with(':') || is_type(second)
    } else {
        second.strip_prefix(':').is_some_and(is_type) && words.nth(1).is_some()
    }
}

/// Returns the entry in a line that one of Jepsen's loggers of operations wrote.
fn logged_message(line: &str) -> Option<&str> {
    let (_, rest) =
        LOGGERS.iter().filter_map(|name| line.split_once(name)).min_by_key(|(before, _)| before.len())?;
    // The separator depends on the version and the appender. The console has none.
    let messages = [Some(rest), rest.trim_start().strip_prefix(['-', ':'])];
    messages.into_iter().flatten().find(|message| begins_with_process(message) && resembles_entry(message))
}

/// Parses `PROCESS TYPE F VALUE [ERROR]`.
fn logged_entry(message: &str) -> Result<JepsenEntry, String> {
    let mut bytes = message.as_bytes();
    let mut parser = DatumParser::new(&mut bytes);
    let mut fields = Vec::new();
    for name in ["process", "type", "f", "value"] {
        let value = parser.edn(0).map_err(|why| format!("{why}: write PROCESS :TYPE :F VALUE"))?;
        fields.push((name.into(), value));
    }
    if parser.skip_space().is_some() {
        fields.push(("error".into(), parser.rest_of_line()?.trim_end().into()));
    }
    Datum::map(fields).try_into()
}

/// Returns the steps of a value that has the shape of a transaction.
fn steps(value: &Datum) -> Option<&[Datum]> {
    let is_step = |step: &Datum| matches!(step.as_list(), Some([f, _, ..]) if matches!(keyword(f), Some("r" | "w" | "append")));
    value.as_list().filter(|steps| !steps.is_empty() && steps.iter().all(is_step))
}

/// Returns the invocation that a completion implies. That of a read lacks the value, but not the key in a pair.
fn invocation_of(completion: &JepsenEntry) -> JepsenEntry {
    let value = match (completion.f.as_deref(), completion.value.as_list()) {
        _ if steps(&completion.value).is_some() => completion.value.clone(),
        (Some("read" | "get"), Some([key, _])) if completion.key.is_null() => {
            Datum::list([key.clone(), Datum::Null])
        }
        (Some("read" | "get"), _) => Datum::Null,
        _ => completion.value.clone(),
    };
    JepsenEntry { value, ..completion.clone() }
}

impl HistoryReader {
    fn read(&mut self, parser: &mut DatumParser<'_>) -> Result<(), String> {
        if parser.peek() == Some(0x1f) {
            return Err("the file is compressed: decompress it first".into());
        }
        match parser.skip_ignored(0)? {
            None | Some(b'{' | b'[' | b'(' | b'#') => self.read_maps(parser),
            Some(_) => self.read_log(parser),
        }
    }

    fn read_maps(&mut self, parser: &mut DatumParser<'_>) -> Result<(), String> {
        let mut closing = None;
        loop {
            let next = parser.skip_ignored(0).inspect_err(|_| self.line = parser.line)?;
            let Some(next) = next else { break };
            self.line = parser.line;
            match (next, closing) {
                (b'[', None) => closing = Some(b']'),
                (b'(', None) => closing = Some(b')'),
                _ if Some(next) == closing => closing = None,
                _ => {
                    let map = parser.entry().map_err(|why| match parser.line {
                        line if line == self.line => format!("{why}: correct this entry"),
                        line => format!("{why} on line {line}: correct the entry that begins here"),
                    })?;
                    self.add_map(map)?;
                    continue;
                }
            }
            parser.accept(next);
        }
        match closing.map(char::from) {
            Some(closing) => {
                Err(format!("the history ends without its `{closing}`: check that the file is complete"))
            }
            None => Ok(()),
        }
    }

    fn add_map(&mut self, map: Datum) -> Result<(), String> {
        let text = |name| map.get(name).and_then(Datum::as_text);
        match text("logger_name").filter(|_| map.get("type").is_none()) {
            // With `--logging-json`, each line of the log is an object.
            Some(logger) => {
                let line = format!("{logger} {}", text("message").unwrap_or_default());
                self.add_line(logged_message(&line)).map(|_| ())
            }
            None => self.add(map.try_into()?),
        }
    }

    /// Adds the entry of a line, if it has one. Returns whether further lines may belong to it, because Jepsen prints
    /// errors without escapes.
    fn add_line(&mut self, entry: Option<&str>) -> Result<bool, String> {
        match entry {
            None => self.file.other_lines += 1,
            Some(text) if text.trim_start().starts_with(":nemesis") => self.file.nemesis_entries += 1,
            Some(text) => {
                let entry = logged_entry(text)?;
                let has_error = entry.error.is_some() || text.ends_with('\t');
                return self.add(entry).map(|()| has_error);
            }
        }
        Ok(true)
    }

    fn read_log(&mut self, parser: &mut DatumParser<'_>) -> Result<(), String> {
        let first_line = parser.line;
        // `history.txt` has only entries. `jepsen.log` has prefixes, and other messages in between.
        let mut has_only_entries = None;
        let mut may_continue = false;
        while parser.skip_space().is_some() {
            self.line = parser.line;
            let line = parser.rest_of_line()?;
            let is_bare = *has_only_entries
                .get_or_insert_with(|| begins_with_process(&line) && logged_message(&line).is_none());
            let is_entry = is_bare && (!may_continue || resembles_entry(&line));
            may_continue = self.add_line(logged_message(&line).or(is_entry.then_some(&line)))?;
        }
        if self.file.history.operations().is_empty() && self.file.nemesis_entries == 0 {
            self.line = first_line;
            return Err("this is neither JSON, EDN nor a log of Jepsen: begin with an entry such as \
                {\"process\":0,\"type\":\"invoke\",\"f\":\"read\",\"value\":null}"
                .into());
        }
        Ok(())
    }

    fn process_number(&mut self, entry: &JepsenEntry) -> u64 {
        let name = match &entry.process {
            Datum::Int(number @ 0..) => return *number as u64,
            // Without processes, only the function connects a completion with its invocation.
            Datum::Null => Datum::list(entry.f.as_deref()),
            name => name.clone(),
        };
        let first = if entry.process.is_null() { 0 } else { FIRST_NAMED_PROCESS };
        let unused = first + self.named_processes.len() as u64;
        *self.named_processes.entry(name).or_insert(unused)
    }

    fn add(&mut self, mut entry: JepsenEntry) -> Result<(), String> {
        if let (Some(last), Some(index)) = (self.last_index, entry.index)
            && index < last
        {
            return Err(format!("index {index} follows index {last}: sort the entries into real-time order"));
        }
        self.last_index = entry.index;
        if keyword(&entry.process) == Some("nemesis") || entry.process == Datum::Int(-1) {
            self.file.nemesis_entries += 1;
            return Ok(());
        }
        // Jepsen's causal test has this name for the first read of a key.
        if entry.f.as_deref() == Some("read-init") {
            entry.f = Some("read".into());
        }
        // This reverses what the export to EDN does for Elle.
        if entry.f.as_deref().is_some_and(|f| f != "txn")
            && let Some([step]) = steps(&entry.value)
            && let Some([_, key, value]) = step.as_list()
            && *key == entry.key
        {
            entry.value = value.clone();
        }
        if self.ignores_time && entry.process.is_null() {
            return Err("the entry has no `process`: a causal model needs that to know its session".into());
        }
        let process = self.process_number(&entry);
        let subject = || match &entry.process {
            Datum::Null => "an entry without a `process`".into(),
            name => format!("process {}", name.brief()),
        };
        match (entry.completion, self.pending.remove(&process)) {
            (None, Some((_, line))) => Err(format!(
                "{} invokes an operation while that of line {line} is pending: complete that first, or use another process",
                subject()
            )),
            (None, None) => {
                if let Some((line, ..)) = self.deferred.first() {
                    self.line = *line;
                    return Err("this operation was not invoked: add its `invoke` before it".into());
                }
                let is_final = entry.is_final;
                let number = self.invoke(process, entry)?;
                if is_final {
                    mark_final(&mut self.file.history, number);
                }
                self.pending.insert(process, (number, self.line));
                Ok(())
            }
            (Some(outcome), Some((number, line))) => {
                let invoked = &self.file.history.operations()[number as usize];
                let has_other_key = !entry.key.is_null() && entry.key != invoked.key;
                if has_other_key || entry.f.as_deref().is_some_and(|f| f != &*invoked.f) {
                    return Err(format!(
                        "{} completes another operation than it invoked on line {line}: give both the same `f` and `key`",
                        subject()
                    ));
                }
                self.complete(number, outcome, entry);
                Ok(())
            }
            (Some(outcome), None) => {
                let needs_invocation = !self.ignores_time && steps(&entry.value).is_none();
                if self.deferred.len() < self.file.history.operations().len() || needs_invocation {
                    return Err(format!(
                        "{} completes an operation that it has not invoked: add its `invoke` before it",
                        subject()
                    ));
                }
                self.invoke(process, invocation_of(&entry))?;
                self.deferred.push((self.line, outcome, entry));
                Ok(())
            }
        }
    }

    fn invoke(&mut self, process: u64, entry: JepsenEntry) -> Result<u32, String> {
        let is_transaction = || steps(&entry.value).is_some() || entry.value.as_list() == Some(&[]);
        let f = entry.f.as_deref().or_else(|| is_transaction().then_some("txn"));
        let f = f.ok_or("the entry has no `f`: name its function, such as read")?;
        Ok(self.file.history.invoke(
            entry.time,
            EntrySource::Line(self.line),
            process,
            f,
            entry.key,
            entry.value,
        ))
    }

    fn complete(&mut self, number: u32, outcome: CompletionType, entry: JepsenEntry) {
        self.file.history.complete(entry.time, EntrySource::Line(self.line), number, outcome, entry.value);
        if entry.is_final {
            mark_final(&mut self.file.history, number);
        }
        if let Some(error) = entry.error {
            self.file.history.set_error(number, &error);
        }
    }

    fn finish(mut self) -> HistoryFile {
        self.file.lacks_invocations = !self.deferred.is_empty() && !self.ignores_time;
        for (number, (line, outcome, entry)) in (0..).zip(std::mem::take(&mut self.deferred)) {
            self.line = line;
            self.complete(number, outcome, entry);
        }
        self.file
    }
}
