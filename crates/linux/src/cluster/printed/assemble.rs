//! Pairs the printed entries into a history.
//!
//! That happens after the run, because the meaning of a line can depend on later ones: they show which fields a logger
//! adds, whether the line is a copy, and whether a read returns one value or several.

use super::envelope::{self, Marking};
use super::words::{self, ResultForm, split_word};
use super::{HistoryLine, MARKER};
use seedfast_campaign::jepsen::JepsenEntry;
use seedfast_harness::checkers::{ClientHistory, CompletionType, ConsistencyModel, Datum, EntrySource};
use seedfast_sim::{BTreeMap, BTreeSet};

/// Maximum number of different fields that are cut off the entries of one node.
const MOST_FIELDS: usize = 16;
/// The functions of the histories whose keys are exported as `register-0` and `list-1`.
const NUMBERED: [&str; 6] = ["read", "write", "cas", "delete", "append", "list"];

/// A history, and the lines that did not become part of it.
#[derive(Default)]
pub(super) struct AssembledHistory<'a> {
    pub(super) history: ClientHistory,
    /// The line of each entry.
    pub(super) sources: Vec<&'a HistoryLine>,
    /// The lines that were meant as entries, and why each is none.
    pub(super) unread: Vec<(&'a HistoryLine, String)>,
    /// The number of each printed key, if the history has numbered keys.
    pub(super) key_numbers: Option<BTreeMap<&'a str, usize>>,
}

/// A logical client, which a node's lines name by an ID.
#[derive(Default)]
struct PrintingProcess {
    /// `None` after an operation in doubt, because Jepsen's checkers expect a new process then.
    number: Option<u64>,
    pending: Option<(u32, ResultForm)>,
    /// Whether a causal model judges it, for which it stays one session.
    is_session: bool,
}

/// What all lines of a node show.
#[derive(Default)]
struct NodeHabits<'a> {
    added_fields: BTreeSet<String>,
    has_plain_lines: bool,
    has_wrapped_lines: bool,
    /// Its plain entries, if it also has others that may be copies of them.
    plain: BTreeSet<&'a str>,
    /// Whether some line reports `ok`, so that its other lines with the marker are no prose.
    has_results: bool,
    model: Option<ConsistencyModel>,
}

#[derive(Default)]
struct HistoryAssembler<'a> {
    assembled: AssembledHistory<'a>,
    functions: BTreeSet<&'a str>,
    processes: BTreeMap<(u8, Datum), PrintingProcess>,
    process_count: u64,
    causal_nodes: BTreeSet<u8>,
    appended: BTreeSet<(Datum, Datum)>,
    /// Whether some operation may have stored a text.
    has_texts: bool,
}

/// Builds the history of these lines. `is_expected` means that the cluster has a judge of histories, and `model`
/// returns the one that judges a node.
pub(super) fn assemble<'a>(
    lines: &[&'a HistoryLine],
    is_expected: bool,
    model: &dyn Fn(u8) -> Option<ConsistencyModel>,
) -> AssembledHistory<'a> {
    let mut assembler = HistoryAssembler::default();
    let nodes = assembler.survey(lines, is_expected, model);
    let causal = nodes.iter().filter(|(_, habits)| habits.model.is_some_and(ConsistencyModel::is_causal));
    assembler.causal_nodes.extend(causal.map(|(node, _)| *node));
    for line in lines {
        let node = &nodes[&line.node];
        let entry = line.entry();
        let is_json = envelope::is_json(entry);
        let ends = node.added_fields.iter().filter(|_| !is_json).filter_map(|field| entry.find(field));
        let entry = ends.min().map_or(entry, |end| entry[..end].trim_end_matches([' ', '\t', ',', '|']));
        let result = match line.marking {
            _ if !node.is_meant(line) => continue,
            Marking::Wrapped if node.plain.contains(entry) => continue,
            Marking::Misspelt => Err("spell the marker as `[history]`".to_owned()),
            Marking::Missing if !is_expected => {
                Err("begin it with `[history]`, or add a judge with a `model`".to_owned())
            }
            _ if is_json => assembler.json(line, entry),
            Marking::Wrapped if entry.contains(MARKER) => {
                Err("print each entry on a line of its own".to_owned())
            }
            _ => assembler.words(line, entry, node.model),
        };
        if let Err(why) = result {
            assembler.assembled.unread.push((line, why));
        }
    }
    assembler.assembled
}

impl NodeHabits<'_> {
    /// Whether a line was meant as an entry. A server may well have a component that is called `history`.
    fn is_meant(&self, line: &HistoryLine) -> bool {
        let resembles = || envelope::resembles_entry(line.entry());
        match line.marking {
            Marking::Plain => true,
            // Beside marked entries, it is a copy that was printed for debugging.
            Marking::Missing => !self.has_plain_lines && !self.has_wrapped_lines,
            Marking::Wrapped => self.has_results || resembles(),
            Marking::Misspelt | Marking::Unbracketed => self.has_results && resembles(),
        }
    }
}

impl<'a> HistoryAssembler<'a> {
    fn survey(
        &mut self,
        lines: &[&'a HistoryLine],
        is_expected: bool,
        model: &dyn Fn(u8) -> Option<ConsistencyModel>,
    ) -> BTreeMap<u8, NodeHabits<'a>> {
        let mut nodes = BTreeMap::new();
        for line in lines {
            let node = nodes
                .entry(line.node)
                .or_insert_with(|| NodeHabits { model: model(line.node), ..NodeHabits::default() });
            node.has_plain_lines |= line.marking == Marking::Plain;
            node.has_wrapped_lines |= line.marking == Marking::Wrapped;
            node.has_results = node.has_results || line.verb() == "ok" || line.entry().contains("\"ok\"");
            if node.added_fields.len() < MOST_FIELDS {
                node.added_fields.extend(envelope::added_field(line.marking, line.entry()));
            }
        }
        let mut has_json = false;
        for line in lines {
            let Some(node) = nodes.get_mut(&line.node).filter(|node| node.is_meant(line)) else { continue };
            if node.has_wrapped_lines && line.marking == Marking::Plain {
                node.plain.insert(line.entry());
            }
            has_json |= envelope::is_json(line.entry()) && line.marking != Marking::Missing;
            self.functions.extend(Some(line.verb()).filter(|verb| words::is_function(verb)));
        }
        if !is_expected && !has_json && self.functions.iter().all(|f| NUMBERED.contains(f)) {
            self.assembled.key_numbers = Some(BTreeMap::new());
        }
        nodes
    }

    fn json(&mut self, line: &'a HistoryLine, text: &str) -> Result<(), String> {
        let map: Datum = text.parse().or_else(|why: String| {
            // A logger may have added fields, which can have braces of their own.
            let mut shorter = text.rmatch_indices('}').take(MOST_FIELDS);
            shorter
                .find_map(|(end, _)| text[..=end].parse().ok())
                .ok_or_else(|| format!("write valid JSON ({why})"))
        })?;
        let JepsenEntry { completion, process, f, key, value, error, .. } = map.try_into()?;
        if process.as_text() == Some("nemesis") {
            return Ok(());
        }
        if process.is_null() {
            return Err("add the field `process`, which connects a completion with its invocation".to_owned());
        }
        let Some(outcome) = completion else {
            let f = f.ok_or("add the field `f`, the name of the function")?;
            self.invoke(line, process, &f, key, value, ResultForm::One);
            return Ok(());
        };
        let (operation, _) = self.take_pending(line, process, outcome)?;
        let invoked = &self.assembled.history.operations()[operation as usize].f;
        if f.is_some_and(|f| *f != **invoked) {
            return Err(format!(
                "this process has invoked `{invoked}`, so give each thread its own `process`"
            ));
        }
        self.complete(line, operation, outcome, value, error.as_deref().unwrap_or_default());
        Ok(())
    }

    fn words(
        &mut self,
        line: &'a HistoryLine,
        text: &'a str,
        model: Option<ConsistencyModel>,
    ) -> Result<(), String> {
        let (id, rest) = split_word(text);
        let (verb, rest) = split_word(rest);
        let is_numbered = self.assembled.key_numbers.is_some();
        let Some(outcome) = words::completion(verb) else {
            let (argument, name) = words::invocation(verb, rest)?;
            // If reads print the same placeholder, any store would pass.
            if !argument.is_null() && words::is_placeholder(split_word(rest).0) {
                return Err(
                    "the value is the name of a variable, so check the quotes and the format".to_owned()
                );
            }
            let key = self.key(verb, name);
            if is_numbered && verb == "append" && !self.appended.insert((key.clone(), argument.clone())) {
                return Err("each element may be appended only once".to_owned());
            }
            self.has_texts |= has_text(&argument);
            let form = self.result_form(verb, model);
            self.invoke(line, id.into(), if verb == "list" { "read" } else { verb }, key, argument, form);
            return Ok(());
        };
        let (operation, form) = self.take_pending(line, id.into(), outcome)?;
        if outcome != CompletionType::Ok {
            self.complete(line, operation, outcome, Datum::Null, rest);
            return Ok(());
        }
        let result = form.read(rest, &self.assembled.history.operations()[operation as usize].argument)?;
        if is_numbered && !self.has_texts && has_text(&result) {
            return Err("only numbers were written, so print no `ok` if the reply is an error".to_owned());
        }
        self.complete(line, operation, outcome, result, "");
        Ok(())
    }

    fn key(&mut self, f: &str, name: &'a str) -> Datum {
        let Some(numbers) = &mut self.assembled.key_numbers else {
            let number = name.parse::<i64>().ok().filter(|number| number.to_string() == name);
            return number.map_or_else(|| Some(name).filter(|name| !name.is_empty()).into(), Datum::Int);
        };
        let unused = numbers.len();
        let kind = if matches!(f, "append" | "list") { "list" } else { "register" };
        Datum::Text(format!("{kind}-{}", numbers.entry(name).or_insert(unused)).into())
    }

    fn result_form(&self, f: &str, model: Option<ConsistencyModel>) -> ResultForm {
        use ConsistencyModel::{Bank, LinearizableSet, Set, SetFull, Stream};
        let reads_elements = model.map_or(self.functions.contains("transfer"), |model| {
            matches!(model, Set | SetFull | LinearizableSet | Bank)
        });
        match f {
            "read" if reads_elements => ResultForm::Elements,
            "drain" if model.map_or(self.functions.contains("send"), |model| model == Stream) => {
                ResultForm::Records
            }
            "read" | "get" | "dequeue" | "generate" | "acquire" => ResultForm::One,
            "list" | "drain" => ResultForm::Elements,
            "cas" | "delete" => ResultForm::Truth,
            "poll" | "watch" => ResultForm::Records,
            "send" => ResultForm::Offset,
            "txn" => ResultForm::Steps,
            _ => ResultForm::Nothing,
        }
    }

    fn invoke(
        &mut self,
        line: &'a HistoryLine,
        id: Datum,
        f: &str,
        key: Datum,
        argument: Datum,
        form: ResultForm,
    ) {
        let process = self.processes.entry((line.node, id)).or_default();
        process.is_session = self.causal_nodes.contains(&line.node);
        let history = &mut self.assembled.history;
        if let Some((abandoned, _)) = process.pending {
            process.leave_in_doubt(history, abandoned);
        }
        let number = *process.number.get_or_insert(self.process_count);
        self.process_count = self.process_count.max(number + 1);
        let source = EntrySource::Node(line.node.into());
        process.pending = Some((history.invoke(line.at, source, number, f, key, argument), form));
        self.assembled.sources.push(line);
    }

    fn take_pending(
        &mut self,
        line: &HistoryLine,
        id: Datum,
        outcome: CompletionType,
    ) -> Result<(u32, ResultForm), &'static str> {
        let process = self.processes.entry((line.node, id)).or_default();
        let pending = process.pending.take().ok_or("no such operation has begun")?;
        if outcome == CompletionType::Info {
            process.leave_in_doubt(&self.assembled.history, pending.0);
        }
        Ok(pending)
    }

    fn complete(
        &mut self,
        line: &'a HistoryLine,
        operation: u32,
        outcome: CompletionType,
        result: Datum,
        error: &str,
    ) {
        let history = &mut self.assembled.history;
        history.complete(line.at, EntrySource::Node(line.node.into()), operation, outcome, result);
        if !error.is_empty() {
            history.set_error(operation, error);
        }
        self.assembled.sources.push(line);
    }
}

impl PrintingProcess {
    fn leave_in_doubt(&mut self, history: &ClientHistory, operation: u32) {
        // A watch has no late effect, and its process stands for the position of the consumer.
        if &*history.operations()[operation as usize].f != "watch" && !self.is_session {
            self.number = None;
        }
    }
}

fn has_text(value: &Datum) -> bool {
    value.as_list().map_or(value.as_text().is_some(), |elements| elements.iter().any(has_text))
}
