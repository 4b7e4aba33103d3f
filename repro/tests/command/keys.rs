//! Cluster files that use the keys in all their forms. Their programs and judges fail if a key has had no effect.

use crate::cluster_file::{in_directory, one_seed};
use crate::fakes::Scratch;

fn project(name: &str, cluster: &str) -> Scratch {
    let scratch = Scratch::new(name);
    scratch.put("c.toml", cluster);
    for directory in ["shared", "bound"] {
        std::fs::create_dir(scratch.file(directory)).unwrap();
    }
    scratch
}

#[test]
fn the_keys_of_nodes_take_effect() {
    let scratch = project("keys-nodes", include_str!("keys/nodes.toml"));
    scratch.put("shared/text", "{host}");
    scratch.put("root.pem", "-----BEGIN CERTIFICATE-----\nc2VlZGZhc3Q=\n-----END CERTIFICATE-----\n");
    scratch.put("reader.sh", "#!/bin/sh\necho \"$(cat third)$ORDER\"; cat second\n");
    in_directory(&scratch, "replay c.toml 1").exits(0);
}

#[test]
fn the_keys_of_programs_take_effect() {
    let scratch = project("keys-programs", include_str!("keys/programs.toml"));
    for (name, text) in [("one.txt", "1"), ("shared/one.txt", "1"), ("two.txt", "2")] {
        scratch.put(name, text);
    }
    in_directory(&scratch, "replay c.toml 1 --set word=given --set families=crashes,pauses").exits(0);
    in_directory(&scratch, "replay c.toml 1 --set absent=1").exits(2);
}

#[test]
fn the_keys_of_rules_and_volumes_take_effect() {
    for cluster in [include_str!("keys/rules.toml"), include_str!("keys/volumes.toml")] {
        in_directory(&project("keys-rules", cluster), "replay c.toml 1").exits(0);
    }
}

#[test]
fn a_transaction_has_at_most_the_given_length() {
    let cluster = r#"faults = []
faults_for = "1s"
[workload.lists]
kind = "list-append"
max_transaction_length = 1
operations = 20
command = '''while read -r line; do
    echo "$line" >&2
    case $line in *'"f":"setup"'*) echo '{"type":"ok"}' ;; *) echo '{"type":"fail"}' ;; esac
done'''
"#;
    let ran = one_seed(&Scratch::new("keys-transactions"), cluster);
    let transactions: Vec<&str> = ran.out.lines().filter(|line| line.contains(r#""f":"txn""#)).collect();
    assert!(!transactions.is_empty(), "{}", ran.out);
    assert!(transactions.iter().all(|line| !line.contains("],[")), "{}", ran.out);
}
