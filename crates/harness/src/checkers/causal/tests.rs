//! The checker beside a brute-force reading of the definitions, and its explanations.

use crate::checkers::ConsistencyModel::{self, Causal, CausalConvergence};
use crate::checkers::{Analysis, ClientHistory, CompletionType, Datum, EntrySource, check};
use crate::sampler::{Draw, Draws};

/// Parses operations such as `0wx1` (process 0 writes 1 to x), `1rx0` (0 is the initial value), `0?x2` (a write in doubt)
/// and `0!x3` (a write that failed).
fn history(text: &str) -> ClientHistory {
    let mut history = ClientHistory::default();
    for word in text.split(' ') {
        let process = word[..1].parse().unwrap();
        let key = Datum::Text(word[2..3].into());
        let value = Datum::from(Some(word[3..].parse::<u64>().unwrap()).filter(|value| *value > 0));
        let (f, argument, outcome) = match &word[1..2] {
            "r" => ("read", Datum::Null, CompletionType::Ok),
            "w" => ("write", value.clone(), CompletionType::Ok),
            "d" => ("delete", Datum::Null, CompletionType::Ok),
            "?" => ("write", value.clone(), CompletionType::Info),
            _ => ("write", value.clone(), CompletionType::Fail),
        };
        let number = history.invoke(0, EntrySource::Unknown, process, f, key, argument);
        history.complete(0, EntrySource::Unknown, number, outcome, value);
    }
    history
}

fn analysis(text: &str, model: ConsistencyModel) -> Analysis {
    check(&history(text), model).unwrap()
}

/// The operations before each one, as bits.
type Pasts = Vec<u32>;

/// Tries every causal order, and for convergence every order of the writes (definitions 4 and 6 of the paper).
fn is_valid_by_definition(history: &ClientHistory, model: ConsistencyModel) -> bool {
    let operations = history.operations();
    let all = 0..operations.len();
    let is_write = |number: &usize| &*operations[*number].f == "write" && !operations[*number].is_failed();
    let writes: Vec<usize> = all.clone().filter(is_write).collect();
    let in_session =
        |a: usize, b: usize| a < b && operations[a].is_ok() && operations[a].process == operations[b].process;
    let mut optional = Vec::new();
    for &write in &writes {
        optional.extend(all.clone().filter(|b| *b != write && !in_session(write, *b)).map(|b| (write, b)));
    }
    let explains = |pasts: &Pasts, is_later: &dyn Fn(usize, usize) -> bool| {
        all.clone().filter(|read| &*operations[*read].f == "read").all(|read| {
            let is_visible = |write: &&usize| pasts[read] >> **write & 1 == 1;
            let visible =
                || writes.iter().filter(is_visible).filter(|w| operations[**w].key == operations[read].key);
            let mut last = visible().filter(|write| !visible().any(|other| is_later(*other, **write)));
            match &operations[read].result {
                Datum::Null => visible().next().is_none(),
                value => last.any(|write| operations[*write].argument == *value),
            }
        })
    };
    let arbitrations = permutations(&writes);
    (0..1u32 << optional.len()).any(|chosen| {
        let mut pasts: Pasts =
            all.clone().map(|b| all.clone().filter(|a| in_session(*a, b)).map(|a| 1 << a).sum()).collect();
        for (bit, (a, b)) in optional.iter().enumerate() {
            pasts[*b] |= (chosen >> bit & 1) << a;
        }
        for middle in all.clone() {
            let inherited = pasts[middle];
            pasts.iter_mut().filter(|past| **past >> middle & 1 == 1).for_each(|past| *past |= inherited);
        }
        let follows = |later: usize, earlier: usize| pasts[later] >> earlier & 1 == 1;
        if all.clone().any(|number| follows(number, number)) || !explains(&pasts, &follows) {
            return false;
        }
        model == Causal
            || arbitrations.iter().any(|order| {
                let rank = |write| order.iter().position(|own| *own == write);
                let is_later = |a, b| rank(a) > rank(b);
                writes.iter().all(|a| writes.iter().all(|b| !follows(*a, *b) || is_later(*a, *b)))
                    && explains(&pasts, &is_later)
            })
    })
}

fn permutations(items: &[usize]) -> Vec<Vec<usize>> {
    let Some((first, rest)) = items.split_first() else { return vec![Vec::new()] };
    let insertions = |order: Vec<usize>| {
        (0..=order.len()).map(move |place| [&order[..place], &[*first], &order[place..]].concat())
    };
    permutations(rest).into_iter().flat_map(insertions).collect()
}

fn random_history(draw: &mut Draw) -> String {
    let keys: Vec<&str> = (0..draw.between(2, 3)).map(|_| draw.one_of(&["x", "x", "x", "y"])).collect();
    let mut words = Vec::new();
    for (key, value) in keys.iter().zip(1..) {
        words.push(format!("{}{key}{value}", draw.one_of(&["w", "w", "w", "w", "w", "w", "?", "?", "!"])));
    }
    for _ in 0..7 - 2 * (keys.len() - 1) - 1 {
        let write = draw.between(0, keys.len() as u64 - 1) as usize;
        let value = if draw.percent(12) { 0 } else { write + 1 };
        let place = draw.between(0, words.len() as u64).max(draw.between(0, words.len() as u64));
        words.insert(place as usize, format!("r{}{value}", keys[write]));
    }
    let words: Vec<String> = words.iter().map(|word| format!("{}{word}", draw.between(0, 2))).collect();
    words.join(" ")
}

#[test]
fn small_histories_get_the_verdict_of_the_definitions() {
    let mut found = std::collections::BTreeSet::new();
    for seed in 0..1500 {
        let text = random_history(&mut Draws::new("causal", seed).of("history"));
        for model in [Causal, CausalConvergence] {
            let analysis = analysis(&text, model);
            assert_eq!(
                analysis.violation().is_none(),
                is_valid_by_definition(&history(&text), model),
                "{model}: {text}"
            );
            found.insert(analysis.anomalies.first().map_or("valid", |anomaly| anomaly.name));
        }
    }
    assert_eq!(Vec::from_iter(found), ["causal-cycle", "diverged", "stale", "unexpected", "valid"]);
}

#[test]
fn a_stale_read_names_its_session_guarantee() {
    for (text, guarantee) in [
        ("0wx1 0wy1 0rx0", "read your writes"),
        ("0wx1 0wx2 1rx2 1ry0 1rx1", "monotonic reads"),
        ("0wx1 0wy1 1ry1 1rx0", "monotonic writes"),
        ("0wx1 1rx1 1wy1 2ry1 2rx0", "writes follow reads"),
    ] {
        let what = &analysis(text, Causal).anomalies[0].what;
        assert!(what.starts_with(&format!("\"{guarantee}\" is violated")), "{what}");
    }
}

#[test]
fn a_longer_chain_is_shown_without_a_guarantee() {
    let found = &analysis("0wx1 0wz1 0wx2 0wy1 1ry1 1rz1 1wy2 2ry2 2rx1", Causal).anomalies[0];
    let expected = r#"key "x": read -> 1 (process 2, 0.000000 s to 0.000000 s) misses key "x": write 2 (process 0, 0.000000 s to 0.000000 s):"#;
    assert_eq!(found.what.lines().next(), Some(expected));
    assert_eq!(found.operations, [0, 2, 3, 4, 6, 7, 8]);
    assert_eq!(found.what.matches("is read by").count(), 2, "{}", found.what);
}

#[test]
fn only_convergence_forbids_two_orders_of_concurrent_writes() {
    let text = "0wx1 1wx2 0rx2 1rx1";
    assert_eq!(analysis(text, Causal).violation(), None);
    let found = &analysis(text, CausalConvergence).anomalies[0];
    assert_eq!(
        (found.name, found.operations.len(), found.what.matches("loses to").count()),
        ("diverged", 4, 2)
    );
}

#[test]
fn other_histories_are_undecided() {
    for (text, why) in [
        ("0wx1 1wx1 2rx1", "write each value only once"),
        ("0wx0 1rx0", "writes the initial value"),
        ("0wx1 0dx0 0rx0", "neither a read nor a write"),
    ] {
        let violation = analysis(text, Causal).violation().unwrap();
        assert!(violation.invariant == "undecided" && violation.what.contains(why), "{violation:?}");
    }
    assert_eq!(analysis("0wx1 1wy1 1!x1 2rx1", Causal).violation(), None);
}

#[test]
fn a_long_history_needs_no_deep_stack_and_no_search_for_each_stale_read() {
    let writes = (1..=50_000).map(|value| format!("0wx{value}"));
    let words: Vec<String> = writes.chain(std::iter::repeat_n("0rx1".to_owned(), 50_000)).collect();
    let analysis = analysis(&words.join(" "), CausalConvergence);
    assert_eq!((analysis.count("stale"), analysis.anomalies.len()), (50_000, 3));
}

#[test]
fn only_sessions_that_are_concurrent_count_towards_the_limit() {
    let sessions = |reads_first: bool| {
        let mut history = ClientHistory::default();
        for process in 1..=17_000 {
            let mut add = |f, argument, result| {
                let number = history.invoke(0, EntrySource::Unknown, process, f, Datum::Null, argument);
                history.complete(0, EntrySource::Unknown, number, CompletionType::Ok, result);
            };
            if reads_first && process > 1 {
                add("read", Datum::Null, Datum::from(process - 1));
            }
            add("write", Datum::from(process), Datum::Null);
        }
        check(&history, CausalConvergence).unwrap()
    };
    assert_eq!(sessions(true).violation(), None);
    assert!(sessions(false).undecided.unwrap().contains("concurrent sessions are too many"));
}
