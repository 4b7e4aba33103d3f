//! Measures the processor time and the memory of the checkers, on Linux, and prints them as lines of JSON.
//!
//! `cargo run --release -p seedfast-campaign --example histories` checks generated histories of two lengths. With the
//! arguments `MODEL FILE..`, it prints the time and the verdict of each file instead.

use seedfast_boundary::random::Random;
use seedfast_campaign::jepsen::HistoryFile;
use seedfast_harness::checkers::{
    Analysis, ClientHistory, CompletionType, ConsistencyModel, Datum, EntrySource, OTHER_VALUE, check,
    generate_transactions,
};
use std::error::Error;
use std::process::Command;

const SHAPES: [&str; 6] = ["register", "stale", "cas", "causal", "list_append", "rw_register"];
const CLIENTS: u64 = 50;

fn main() -> Result<(), Box<dyn Error>> {
    match &Vec::from_iter(std::env::args().skip(1))[..] {
        // Each shape gets a process, so that the peak of memory is its own.
        [] => {
            for shape in SHAPES {
                assert!(Command::new(std::env::current_exe()?).arg(shape).status()?.success());
            }
        }
        [shape] => measure(shape)?,
        [model, files @ ..] => {
            for file in files {
                let history = HistoryFile::read(&mut &std::fs::read(file)?[..])?.history;
                let (ms, analysis) = timed(&history, model.parse()?)?;
                println!(
                    "{file} {ms:.3} ms {}",
                    analysis.violation().map_or("valid".into(), |found| found.what)
                );
            }
        }
    }
    Ok(())
}

fn measure(shape: &str) -> Result<(), Box<dyn Error>> {
    let mut times = Vec::new();
    for scale in [1, 10] {
        let strict = ConsistencyModel::StrictSerializable;
        let (history, model) = match shape {
            "register" | "stale" | "cas" => {
                (register(100_000 * scale, shape), ConsistencyModel::Linearizable)
            }
            "causal" => (causal(10_000 * scale), ConsistencyModel::CausalConvergence),
            "list_append" | "rw_register" => {
                (generate_transactions(1, 10_000 * scale, strict, shape == "list_append"), strict)
            }
            _ => return Err(format!("there is no shape {shape}: choose one of {}", SHAPES.join(", ")).into()),
        };
        let (ms, analysis) = timed(&history, model)?;
        assert_eq!((analysis.anomalies.is_empty(), analysis.undecided), (shape != "stale", None));
        times.push(ms);
    }
    let peak = number_in("/proc/self/status", "VmHWM:")? * 1024.0 / 1e6;
    for (name, value) in [("ms", times[1]), ("growth", times[1] / times[0]), ("mb", peak)] {
        println!("{{\"histories.{shape}_{name}\": {value:.2}}}");
    }
    Ok(())
}

/// Returns the number that follows `label` in a file.
fn number_in(path: &str, label: &str) -> Result<f64, Box<dyn Error>> {
    let text = std::fs::read_to_string(path).map_err(|error| format!("{path}: {error}"))?;
    let word = text.split_once(label).and_then(|(_, rest)| rest.split_whitespace().next());
    Ok(word.unwrap_or_default().parse()?)
}

/// Checks a history, and returns the processor time in milliseconds.
fn timed(history: &ClientHistory, model: ConsistencyModel) -> Result<(f64, Analysis), Box<dyn Error>> {
    let nanoseconds = || {
        // Linux updates this figure only when the scheduler runs.
        std::thread::yield_now();
        number_in("/proc/self/schedstat", "")
    };
    let began = nanoseconds()?;
    let analysis = check(history, model)?;
    Ok(((nanoseconds()? - began) / 1e6, analysis))
}

/// Generates the history of one register with unique values. One operation in a hundred stays in doubt, and half of
/// those take effect.
fn register(length: usize, shape: &str) -> ClientHistory {
    let mut random = Random::new(&[1; 32]);
    let mut history = ClientHistory::default();
    let mut value = Datum::Null;
    // For each client, its operation, and how that will complete once it has taken effect.
    let mut clients = vec![None; CLIENTS as usize];
    while history.operations().len() < length {
        let process = random.below(CLIENTS);
        let client = &mut clients[process as usize];
        match client.take() {
            None => {
                let new = Datum::from(history.operations().len() as u64);
                let (f, argument) = match random.below(if shape == "cas" { 3 } else { 2 }) {
                    0 => ("read", Datum::Null),
                    1 => ("write", new),
                    _ => ("cas", Datum::list([value.clone(), new])),
                };
                *client =
                    Some((history.invoke(0, EntrySource::Unknown, process, f, Datum::Null, argument), None));
            }
            Some(_) if random.below(200) == 0 => {}
            Some((number, None)) => {
                let mut outcome = CompletionType::Ok;
                match &history.operations()[number as usize].argument {
                    Datum::Null => {}
                    Datum::List(pair) if pair[0] == value => value = pair[1].clone(),
                    Datum::List(_) => outcome = CompletionType::Fail,
                    new => value = new.clone(),
                }
                *client = Some((number, Some((outcome, value.clone()))));
            }
            Some((number, Some((outcome, result)))) => {
                history.complete(0, EntrySource::Unknown, number, outcome, result);
                if outcome == CompletionType::Fail {
                    history.set_error(number, OTHER_VALUE);
                }
            }
        }
    }
    if shape == "stale" {
        let read = history.invoke(0, EntrySource::Unknown, CLIENTS, "read", Datum::Null, Datum::Null);
        history.complete(0, EntrySource::Unknown, read, CompletionType::Ok, Datum::Null);
    }
    history
}

/// Generates the history of ten clients with a replica each, on 100 keys. A replica takes over all that another has after
/// about every fifth operation, so many writes are concurrent.
fn causal(length: usize) -> ClientHistory {
    let mut random = Random::new(&[1; 32]);
    let mut history = ClientHistory::default();
    // The values increase, so the greater one wins.
    let mut replicas = [[None; 100]; 10];
    for value in 0..length as u64 {
        let process = random.below(10) as usize;
        if random.below(5) == 0 {
            let other = replicas[random.below(10) as usize];
            replicas[process].iter_mut().zip(other).for_each(|(own, theirs)| *own = theirs.max(*own));
        }
        let key = random.below(100);
        let register: &mut Option<u64> = &mut replicas[process][key as usize];
        let (f, argument) = if random.below(2) == 0 {
            ("read", Datum::Null)
        } else {
            *register = Some(value);
            ("write", value.into())
        };
        let number = history.invoke(0, EntrySource::Unknown, process as u64, f, key.into(), argument);
        history.complete(0, EntrySource::Unknown, number, CompletionType::Ok, (*register).into());
    }
    history
}
