//! The data directories that the example has written with releases (`dev/fixtures/`).
//!
//! Each cluster was formatted with `--name released --size 1MiB`, so that it starts at any addresses.

use crate::nodes::RealNodes;
use crate::{RAFT, connect, repeat_until};
use raft::StoreRequest::{Get, Put};
use raft::StoreResponse::{Value, Written};

#[test]
fn stored_clusters_have_their_keys_and_take_writes() {
    for release in ["0.1.5", "0.1.6", "0.2.0"] {
        let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let nodes = RealNodes::stored(RAFT, directory.path(), release, "raft");
        let mut client = connect(&nodes);
        repeat_until(&mut client, Get(1), Value(Some(5)));
        repeat_until(&mut client, Get(2), Value(Some(7)));
        repeat_until(&mut client, Put(1, 6), Written);
        repeat_until(&mut client, Get(1), Value(Some(6)));
    }
}
