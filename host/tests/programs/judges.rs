//! The judges of a cluster, against a register that has a bug on request.

use super::*;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};

/// Serves one request on each connection: a number to store, or an empty line to read it. Without `SYNC` it syncs
/// nothing.
fn register() -> io::Result<()> {
    let syncs = std::env::var("SYNC").is_ok();
    let store = |value: &str| {
        let mut file = std::fs::File::create("new")?;
        file.write_all(value.as_bytes())?;
        syncs.then(|| file.sync_all()).transpose()?;
        std::fs::rename("new", "value")
    };
    for stream in TcpListener::bind("0.0.0.0:80")?.incoming().flatten() {
        stream.set_read_timeout(Some(Duration::from_millis(200)))?;
        let mut request = String::new();
        if BufReader::new(&stream).read_line(&mut request).is_ok() && request.ends_with('\n') {
            (request.len() > 1).then(|| store(&request)).transpose()?;
            // A read syncs too, because a process that was killed may have left a name that is not durable.
            syncs.then(|| std::fs::File::open(".")?.sync_all()).transpose()?;
            let _ = (&stream).write_all(&std::fs::read("value")?);
        }
    }
    Ok(())
}

fn request(line: &str) -> Option<u64> {
    let mut stream = TcpStream::connect("register:80").ok()?;
    stream.set_read_timeout(Some(Duration::from_millis(500))).ok()?;
    stream.write_all(format!("{line}\n").as_bytes()).ok()?;
    io::read_to_string(stream).ok()?.strip_suffix('\n')?.parse().ok()
}

fn client() {
    for round in 1..=std::env::var("ROUNDS").unwrap().parse().unwrap() {
        let value = 100 * round + seedfast_host::instance() as u64;
        let write = record::write("x", value);
        request(&value.to_string()).into_iter().zip([write]).for_each(|(_, write)| write.ok());
        sleep(400);
        let read = record::read("x");
        request("").into_iter().zip([read]).for_each(|(value, read)| read.ok((value != 0).then_some(value)));
    }
}

pub(crate) fn cluster(syncs: bool) -> Cluster {
    let cluster = Cluster::new().number("ROUNDS", 1..=20).clients("client", 2, client);
    let cluster = cluster.programs("register", 1, register).file("value", "0\n");
    if syncs { cluster.env("SYNC", "1") } else { cluster }
}

#[seedfast::test(seeds = 200, rerun = 100)]
fn a_register_that_syncs_is_linearizable_under_all_faults() -> impl Scenario {
    cluster(true)
}

#[seedfast::test(seeds = 200)]
#[should_panic = r#"register-0 ("x") is not linearizable"#]
fn a_register_that_does_not_sync_is_not() -> impl Scenario {
    cluster(false)
}

#[test]
fn a_list_that_lost_an_element_is_not_linearizable() {
    fn main() {
        record::append("log", 1).ok();
        drop(record::append("log", 2));
        record::list("log").ok(std::env::args().skip(1).map(|element| element.parse().unwrap()));
    }
    let read =
        |elements: &[&str]| run(&calm().clients("a", 1, main).args(elements.to_vec()), 1).broken.is_some();
    assert_eq!([read(&["1"]), read(&["1", "2"]), read(&["2"]), read(&[])], [false, false, true, true]);
}

#[test]
fn judges_see_the_lines_of_all_nodes_and_the_statics_of_the_test() {
    static MARKER: std::sync::OnceLock<String> = std::sync::OnceLock::new();
    MARKER.get_or_init(|| "leads term ".into());
    let cluster = calm().programs("a", 2, || eprintln!("leads term 1"));
    let failure = run(&cluster.unique("one leader", |line| line.after(MARKER.get().unwrap())), 1).failure();
    assert_eq!(failure, r#"one leader: a-0 logged "leads term 1", and then a-1 logged "leads term 1""#);
}

#[test]
fn the_last_program_runs_after_the_heal_and_the_clients() {
    let cluster = || {
        calm()
            .after_heal("audit", || println!("audit"))
            .clients("slow", 1, || (sleep(20_000), println!("slow")).1)
    };
    assert_eq!(run(&cluster(), 1).printed(), ["slow", "audit"]);
    let is_audited = |seconds| {
        let judged =
            cluster().eventually("audited", |log| log.contains("audit")).within(Duration::from_secs(seconds));
        run(&judged, 1).broken.is_none()
    };
    assert_eq!([is_audited(5), is_audited(15)], [false, true]);
}

#[test]
fn a_cluster_that_is_changed_after_a_run_has_its_new_settings_and_judges() {
    let cluster = calm().clients("a", 1, || println!("{}", std::env::var("NEW").is_ok()));
    assert_eq!(run(&cluster, 1).printed(), ["false"]);
    let cluster = cluster.env("NEW", "1");
    assert_eq!(run(&cluster, 1).printed(), ["true"]);
    assert!(run(&cluster.never("new", |line| line.contains("true")), 1).failure().starts_with("new: "));
}

#[test]
fn a_model_judges_the_recorded_operations_of_its_program() {
    fn counts() {
        record::operation("add", Datum::Null, 5).ok(Datum::Null);
        record::operation("add", Datum::Null, 1).failed();
        record::operation("read", Datum::Null, Datum::Null).ok(4 + std::env::args().count() as u64);
    }
    let swaps = || record::cas("x", None, seedfast_host::instance() as u64).ok();
    let cluster = |swappers| {
        calm().clients("b", swappers, swaps).clients("a", 1, counts).model_in(
            "sum",
            ConsistencyModel::Counter,
            "a",
        )
    };
    assert!(run(&cluster(1), 1).broken.is_none());
    assert!(run(&cluster(1).args(["one more"]), 1).failure().starts_with("sum: "));
    assert!(run(&cluster(2), 1).failure().starts_with("linearizable: "));
}

#[test]
fn a_judge_program_runs_after_all_others() {
    fn judge() -> Result<(), String> {
        Err(io::stdin().lines().map_while(Result::ok).filter(|line| !line.starts_with('[')).collect())
    }
    let cluster = || calm().judge_program("all", judge).programs("a", 1, || (sleep(15_000), println!("a")).1);
    assert!(run(&cluster(), 1).failure().ends_with(r#"Error: "a""#));
    let audited = cluster().audit_disk(|| println!("c")).after_heal("b", || println!("b"));
    assert!(run(&audited, 1).failure().ends_with(r#"Error: "bc""#));
    assert!(run(&cluster().clients("slow", 1, || sleep(999_000)), 1).failure().contains("slow-0: had not"));
}

#[test]
fn antithesis_assertions_are_read_as_each_sdk_writes_them() {
    fn main() -> io::Result<()> {
        use std::io::IsTerminal;
        let mut file = std::fs::File::create(std::env::var("ANTITHESIS_OUTPUT_DIR").unwrap() + "/sdk.jsonl")?;
        file.set_len(0)?;
        file.set_permissions(file.metadata()?.permissions())?;
        assert!(file.is_terminal());
        let fields = std::env::args().nth(1).unwrap();
        write!(file, r#"{{"other":1}}{{"antithesis_assert":{{"message":"claim","assert_type":{fields}}}}}"#)?;
        file.sync_all()
    }
    for (fields, fails) in [
        (r#""always","display_type":"Own","hit":true,"condition":false"#, true),
        (r#""always","hit":true,"condition":[],"details":{"\" nan \\":-nan}"#, true),
        (r#""always","hit":true,"condition":[0]"#, false),
        (r#""always","hit":false,"condition":false"#, false),
        (r#""reachability","hit":true,"must_hit":false,"condition":true,"location":{}"#, true),
        (r#""reachability","hit":true,"must_hit":true,"condition":true"#, false),
    ] {
        let ran = run(&calm().clients("a", 1, main).args([fields]), 1);
        assert_eq!(ran.broken.is_some(), fails, "{fields}");
        assert!(!fails || ran.failure().starts_with("claim: "));
    }
}
