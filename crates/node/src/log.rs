//! Log messages of the running program: lines on standard error, as text or JSON.
//!
//! Nothing is logged per command. Frequent events are counted instead (`INFO`, `/metrics`).
//!
//! A thread of its own writes the lines. Writing to standard error blocks while a terminal is stopped or a log
//! collector hangs, and the replica's only thread must continue: otherwise its peers would elect another leader, and
//! log that to the same place. Only the last words of a process or a thread are written directly, by [`write_error`].

use clap::{Args, ValueEnum};
use seedfast_boundary::{breaks_line, one_line};
use std::backtrace::{Backtrace, BacktraceStatus};
use std::ffi::OsString;
use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};
use std::{panic, thread};
use tracing::Level;
use tracing::level_filters::LevelFilter;

/// Maximum number of lines that wait to be written; further ones are dropped and counted.
const MOST_WAITING: usize = 1024;
/// The longest time that [`flush`] waits for standard error.
const PATIENCE: Duration = Duration::from_secs(1);
/// The queue of the thread that writes, once it runs.
static LINES: OnceLock<LogQueue> = OnceLock::new();
/// Whether the command line asks for JSON.
static IS_JSON: AtomicBool = AtomicBool::new(false);

/// The options for log messages.
#[derive(Args, Clone, Copy)]
pub struct LogOptions {
    /// Log level of the messages on standard error [default: info, and warn for `local`]
    #[arg(long = "log", value_enum, value_name = "LEVEL")]
    pub level: Option<LogLevel>,
    /// Format of log messages
    #[arg(long = "log-format", value_enum, value_name = "FORMAT", default_value = "text")]
    pub format: LogFormat,
}

/// The log level. Each level includes the messages of those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[expect(missing_docs, reason = "clap would put a doc comment into the help")]
pub enum LogLevel {
    Off,
    Error,
    Warn,
    Info,
    Debug,
}

/// The format of log messages, which take one line each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[expect(missing_docs, reason = "clap would put a doc comment into the help")]
pub enum LogFormat {
    Text,
    Json,
}

/// Returns the name of a level or a format on the command line.
pub fn word(value: impl ValueEnum) -> String {
    value.to_possible_value().expect("no value is skipped").get_name().to_owned()
}

/// Makes errors and panics appear as JSON if the arguments ask for that. It looks at the words themselves, so that this
/// includes the error of a command line that cannot be parsed.
pub fn choose_format(arguments: &[OsString]) {
    let is_json = arguments.iter().any(|word| word == "--log-format=json")
        || arguments.array_windows().any(|[flag, value]| flag == "--log-format" && value == "json");
    if !is_json {
        return;
    }
    IS_JSON.store(true, Ordering::Relaxed);
    panic::set_hook(Box::new(|info| {
        let backtrace = Backtrace::capture();
        let mut text = format!("thread '{}' {info}", thread::current().name().unwrap_or("<unnamed>"));
        if backtrace.status() == BacktraceStatus::Captured {
            text += &format!("\n{backtrace}");
        }
        write_error(&text);
    }));
}

/// Writes an error to standard error after the queued lines, whatever the log's level is.
pub fn write_error(text: &str) {
    flush();
    let format = if IS_JSON.load(Ordering::Relaxed) { LogFormat::Json } else { LogFormat::Text };
    let _ = io::stderr().write_all(own_line(Level::ERROR, text, format).as_bytes());
}

/// Reports a wrong command line, and returns its exit code.
pub fn refuse_usage(text: &str) -> ExitCode {
    write_error(text.trim_end());
    ExitCode::from(2)
}

/// Formats a message that does not pass through the subscriber. In JSON it has the same fields as the others.
fn own_line(level: Level, text: &str, format: LogFormat) -> String {
    if format == LogFormat::Text {
        return format!("{text}\n");
    }
    let timestamp = humantime::format_rfc3339_micros(SystemTime::now().max(SystemTime::UNIX_EPOCH));
    let message = serde_json::Value::from(text);
    escaped(
        format!(r#"{{"timestamp":"{timestamp}","level":"{level}","message":{message}}}"#).as_bytes(),
        format,
    )
}

impl LogOptions {
    /// Installs the logger, unless the program has installed a subscriber of its own.
    pub fn begin(self) {
        let level = match self.level.unwrap_or(LogLevel::Info) {
            LogLevel::Off => LevelFilter::OFF,
            LogLevel::Error => LevelFilter::ERROR,
            LogLevel::Warn => LevelFilter::WARN,
            LogLevel::Info => LevelFilter::INFO,
            LogLevel::Debug => LevelFilter::DEBUG,
        };
        let lines = LINES.get_or_init(|| LogQueue::new(io::stderr(), self.format));
        let lines = tracing_subscriber::fmt()
            .with_max_level(level)
            .with_writer(|| lines.clone())
            .with_target(false)
            .log_internal_errors(false);
        let _ = match self.format {
            LogFormat::Text => lines.with_ansi(false).try_init(),
            LogFormat::Json => lines.json().flatten_event(true).with_span_list(false).try_init(),
        };
    }
}

/// What the writing thread does next.
enum LogTask {
    Line(Vec<u8>),
    /// Reports that everything before was written.
    Flush(SyncSender<()>),
}

/// The queue of the thread that writes log lines.
#[derive(Clone)]
struct LogQueue {
    queue: SyncSender<LogTask>,
    dropped: Arc<AtomicU64>,
}

impl LogQueue {
    /// Starts the thread. If that fails, every line is dropped.
    fn new(into: impl Write + Send + 'static, format: LogFormat) -> Self {
        let (queue, items) = sync_channel(MOST_WAITING);
        let dropped = Arc::new(AtomicU64::new(0));
        let lines = LogQueue { queue, dropped: dropped.clone() };
        let _ =
            thread::Builder::new().name("log".into()).spawn(move || write(into, format, &items, &dropped));
        lines
    }
}

impl Write for LogQueue {
    /// Appends one line to the queue, or drops it if the queue is full.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if self.queue.try_send(LogTask::Line(line.to_vec())).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes the queued lines. Errors are ignored, because a closed standard error is no reason to terminate.
fn write(mut into: impl Write, format: LogFormat, items: &Receiver<LogTask>, dropped: &AtomicU64) {
    for item in items {
        match item {
            LogTask::Line(line) => drop(into.write_all(escaped(&line, format).as_bytes())),
            LogTask::Flush(done) => drop(done.try_send(())),
        }
        let lost = dropped.swap(0, Ordering::Relaxed);
        if lost > 0 {
            let text =
                format!("{lost} log messages were dropped, because standard error did not accept them");
            let _ = into.write_all(own_line(Level::WARN, &text, format).as_bytes());
        }
    }
}

/// Returns a message as exactly one line, whatever a protocol or a client has put into it.
fn escaped(message: &[u8], format: LogFormat) -> String {
    let message = String::from_utf8_lossy(message.strip_suffix(b"\n").unwrap_or(message));
    let in_json =
        |letter| if breaks_line(letter) { format!("\\u{:04x}", u32::from(letter)) } else { letter.into() };
    let line = match format {
        LogFormat::Text => one_line(&message),
        LogFormat::Json => message.chars().map(in_json).collect(),
    };
    line + "\n"
}

/// Waits until the log messages so far are written, for a limited time. Called before the process ends.
pub fn flush() {
    let Some(lines) = LINES.get() else { return };
    let (done, written) = sync_channel(1);
    if lines.queue.try_send(LogTask::Flush(done)).is_ok() {
        let _ = written.recv_timeout(PATIENCE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;

    #[test]
    fn lines_are_dropped_and_counted_while_the_output_is_blocked() {
        let (mut reader, writer) = io::pipe().expect("a pipe");
        let mut lines = LogQueue::new(writer, LogFormat::Text);
        // More than the queue and the pipe hold.
        for _ in 0..MOST_WAITING + 2_000 {
            lines.write_all(&[b'x'; 99]).expect("it never fails");
        }
        assert!(lines.dropped.load(Ordering::Relaxed) > 0);
        drop(lines);
        let mut text = String::new();
        reader.read_to_string(&mut text).expect("text");
        assert!(text.contains(" log messages were dropped"), "the loss is reported");
    }

    #[test]
    fn a_log_in_json_reports_dropped_lines_in_json() {
        let (queue, tasks) = sync_channel(1);
        queue.send(LogTask::Line(b"{}\n".into())).unwrap();
        drop(queue);
        let mut bytes = Vec::new();
        write(&mut bytes, LogFormat::Json, &tasks, &AtomicU64::new(7));
        let report: serde_json::Value = serde_json::from_slice(bytes.strip_prefix(b"{}\n").unwrap()).unwrap();
        assert_eq!(report["level"], "WARN");
        assert!(report["message"].as_str().unwrap().starts_with("7 log messages were dropped"));
    }
}
