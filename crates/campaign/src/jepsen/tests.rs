//! Every format gives the same history, and malformed text is refused with its line.

use super::{HistoryFile, json_lines_to_edn};
use seedfast_harness::checkers::ConsistencyModel::Causal;
use seedfast_harness::checkers::{Datum, check};
use std::io::{self, BufReader, Read};

const LINES: &str = r#"{"index":0,"time":0,"process":3,"type":"invoke","f":"cas","value":[null,2]}
{"index":1,"time":0,"process":3,"type":"info","f":"cas","value":[null,2],"why":"timeout"}
"#;

/// Yields one byte at a time, so that every token spans chunks.
struct SingleBytes<'a>(&'a [u8]);

impl Read for SingleBytes<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        (&mut self.0).take(1).read(buffer)
    }
}

/// Reads a history, and exports it.
fn read(text: &str) -> Result<String, String> {
    read_bytes(text.as_bytes())
}

fn read_bytes(bytes: &[u8]) -> Result<String, String> {
    let file = HistoryFile::read(&mut BufReader::new(SingleBytes(bytes)));
    file.map(|file| file.history.json_lines()).map_err(|error| error.what)
}

#[test]
fn utf_16_gives_the_same_history_and_damaged_utf_8_none() {
    let marked = format!("\u{feff}{LINES}");
    for unit in [u16::to_le_bytes, u16::to_be_bytes] {
        let bytes: Vec<u8> = marked.encode_utf16().flat_map(unit).collect();
        assert_eq!(read_bytes(&bytes).as_deref(), Ok(LINES));
    }
    let damaged = [marked.as_bytes(), b"{\"f\":\"caf\xe9\"}"].concat();
    assert!(read_bytes(&damaged).unwrap_err().starts_with("line 3: the text is not UTF-8"));
}

#[test]
fn damaged_utf_16_is_refused() {
    let utf16 = |text: &str| -> Vec<u8> { text.encode_utf16().flat_map(u16::to_le_bytes).collect() };
    let lone_surrogate = vec![0x00, 0xd8];
    for (before, damage, after) in [
        ("{\"f\":\"", lone_surrogate.clone(), "\"}"),
        ("0 :invoke :write \"", lone_surrogate, "\""),
        ("[]", vec![b'\n'], ""),
    ] {
        let bytes = [utf16("\u{feff}\n"), utf16(before), damage, utf16(after)].concat();
        let error = read_bytes(&bytes).unwrap_err();
        assert!(error.starts_with("line 2: the text is damaged UTF-16"), "{error}");
    }
}

#[test]
fn every_format_gives_the_same_history() {
    for text in [
        LINES,
        &format!("\u{feff}[\r\n{}]", LINES.replacen('\n', ",\r\n", 1)),
        &json_lines_to_edn(LINES).unwrap(),
        r#"; a comment
           (#jepsen.history.Op{:process 3, :type :invoke, :f :cas, :value (nil #_1 2N)}
            #_{:type :ok}
            {:process :nemesis :type :info :f :start :value {"n1" #{"n2"}}}
            {:process 3 :type :info :f :cas :error :timeout
             :exception [a.B$c #object[D 0x1f "e"] #inst "2020" \] 1/2 ##Inf #"\d\"]" #'a/b]})"#,
        "3\t:invoke\t:cas\t[nil 2.0]\n3\t:info\t:cas\tnil\ttimeout\n  Hint: retry\n3 rows\n :type :info\n",
        "INFO [10:30] jepsen worker 3 - jepsen.util 3\t:invoke\t:cas\t[nil 2]\n\
         INFO [10:30] jepsen nemesis - jepsen.util :nemesis\t:info\t:start\tnil\n\
         INFO [10:30] main - jepsen.util 3 retries left\n\
         INFO [10:31] jepsen worker 3 - jepsen.util 3\t:info\t:cas\t[nil 2]\t:timeout",
        r#"{"logger_name":"jepsen.core","message":"Run"}
           {"logger_name":"jepsen.print","message":"3\t:invoke\t:cas\t[nil 2]"}
           {"logger_name":"jepsen.print","message":"3\t:info\t:cas\tnil\t:timeout"}"#,
        "3\t:invoke\t:cas\t[nil 2]\n:nemesis\t:info\t:start\t[\n3\t:info\t:cas\tnil\t:timeout\n",
        "INFO jepsen.core - Run\nINFO jepsen.util - 3 :invoke :cas [nil 2]\r\n\
         12:00 INFO [worker 3] jepsen.print: 3 :info :cas nil timeout",
    ] {
        assert_eq!(read(text).as_deref(), Ok(LINES), "{text}");
    }
}

#[test]
fn malformed_text_is_refused_with_its_line() {
    for (second, why) in [
        (r#"{"type":"ok" "f":1}"#, "expected `,` or `}`, found `\"`"),
        (r#"{"type":"ok","value":None}"#, "`None` is not a value of JSON"),
        ("{\"type\":\"ok\n\"}", "no closing quote"),
        ("{:type :ok :value [1}", "expected `]`"),
        ("{:type :ok\n\n", "the text ends on line 4"),
        ("{:type :ok :f}", "a key without a value"),
        ("{:type :ok :type :fail}", "twice"),
        ("{:type :done}", "is \"done\""),
        ("{:type :ok :process 2}", "has not invoked"),
        ("{:type :invoke :process 1}", "that of line 1 is pending"),
        ("{:type :invoke :process 2}", "no `f`"),
        ("{:type :ok :process 1 :f :write}", "another operation"),
        ("{:type :ok :process 1 :index 4}", "sort the entries"),
        ("[{:type :ok :process 1}", "without its `]`"),
        (&format!("{{\"value\":{}", "[".repeat(100_000)), "nested"),
        (&format!("{{:value {}", "#a ".repeat(100_000)), "nested"),
        (&format!("{{:type {}1{}}}", "{".repeat(60), " 1}".repeat(60)), "write invoke"),
        (&"#_".repeat(100_000), "nested"),
    ] {
        let error = read(&format!("{{:type :invoke :process 1 :f :read :index 5}}\n{second}")).unwrap_err();
        assert!(error.starts_with("line 2: ") && error.contains(why), "{why}: {error}");
    }
    assert!(read("process,type\n1,ok").unwrap_err().starts_with("line 1: this is neither"));
    assert!(read("0 :invoke :read nil\nHint: retry").unwrap_err().starts_with("line 2: "));
    assert!(
        read("0 :invoke :read nil\n0 :fail :read nil why\n0 :invok :read nil")
            .unwrap_err()
            .starts_with("line 3: ")
    );
}

#[test]
fn numbers_of_equal_value_are_equal() {
    let numbers = seedfast_harness::history_value(
        "[1.0,-0.0,1E3,-0.0250,25e-1,9007199254740993.0,10e98,18446744073709551610]",
    );
    assert_eq!(
        numbers.unwrap().to_string(),
        "[1,0,1000,-0.025,2.5,9007199254740993,1e99,18446744073709551610]"
    );
}

#[test]
fn damaged_json_is_parsed_as_serde_parses_it() {
    let text = r#"{"a":[1,-2.5e3,true,null,{}],"b\n":"\ud83d\ude00\u00e9\\\/","c":18446744073709551615}"#;
    for place in 0..text.len() {
        for replacement in ["", " ", ",", "\"", "]", "\\"] {
            let text = format!("{}{replacement}{}", &text[..place], &text[place + 1..]);
            let by_serde = |text: &str| serde_json::from_str::<serde_json::Value>(text).ok();
            let parsed = text.parse::<Datum>().ok().map(|value| by_serde(&value.to_string()));
            assert_eq!(parsed, by_serde(&text).map(Some), "{text}");
        }
    }
}

#[test]
fn operations_on_keys_become_transactions_for_elle() {
    let lines = "{\"index\":0,\"time\":1,\"process\":2,\"type\":\"invoke\",\"f\":\"append\",\"key\":\"k\",\"value\":7}\n";
    let edn = json_lines_to_edn(lines).unwrap();
    assert_eq!(
        edn,
        "{:f :append, :index 0, :key \"k\", :process 2, :time 1, :type :invoke, :value [[:append \"k\" 7]]}\n"
    );
    assert_eq!(read(&edn).as_deref(), Ok(lines));
}

#[test]
fn a_causal_file_needs_no_invocations_but_its_processes() {
    let read = |text: &str| HistoryFile::read_for(&mut text.as_bytes(), Some(Causal));
    let text =
        "{:type :ok :f :write :value [x 1] :process 0}\n{:type :ok :f :read :value [x nil] :process 0}";
    assert_eq!(check(&read(text).unwrap().history, Causal).unwrap().anomalies[0].name, "stale");
    assert!(read(&text.replace(":process", ":session")).unwrap_err().what.contains("has no `process`"));
    assert!(HistoryFile::read(&mut text.as_bytes()).is_err());
}
