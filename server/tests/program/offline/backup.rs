//! Backups of replicas, and clusters restored from them.

use crate::common::{Cluster, Node, Outcome, ask, command, is_elsewhere};
use std::path::Path;

fn kill_all(cluster: &mut Cluster) {
    (0..cluster.nodes.len()).for_each(|index| cluster.kill(index));
}

fn large() -> String {
    "x".repeat(100_000)
}

/// Sets the keys `large0`, `large1` and so on that have these numbers to a [`large`] value.
fn set_large(cluster: &Cluster, numbers: impl IntoIterator<Item = usize>) {
    for number in numbers {
        assert_eq!(cluster.anywhere(&["SET", &format!("large{number}"), &large()]), "+OK");
    }
}

/// Returns the error of the leader for a command that the store refuses.
fn refused(cluster: &Cluster, words: &[&str]) -> String {
    let reply = cluster.first_reply(words, |reply| !is_elsewhere(reply) && !reply.starts_with("-BUSY"));
    assert!(reply.starts_with('-'), "{words:?} was not refused: {reply}");
    reply
}

/// Starts replicas with journals of these sizes.
fn start_with(sizes: [&str; 3]) -> Cluster {
    let mut cluster = Cluster::unformatted(3);
    sizes.iter().enumerate().for_each(|(index, size)| cluster.format(index, size, &[]));
    cluster.serve_all();
    cluster
}

/// Runs a cluster of three, writes `writes` values, and kills it.
fn killed(writes: usize) -> Cluster {
    let mut cluster = Cluster::start(3);
    // Enough bytes for a snapshot, after which segments of the log are freed.
    for number in 0..writes {
        if writes > 30 {
            set_large(&cluster, [number % 10]);
        }
        assert_eq!(cluster.anywhere(&["SET", &format!("key{number}"), &format!("value{number}")]), "+OK");
    }
    kill_all(&mut cluster);
    cluster
}

/// Backs up a replica, and returns the file.
fn save(cluster: &Cluster, index: usize) -> String {
    let file = cluster.directory.path(&format!("backup-{index}"));
    command("backup {} --to {}", &[&cluster.nodes[index].data, &file]).ended(0).with("content ");
    file
}

/// Returns the ID of the cluster for which a directory was created.
fn cluster_of(outcome: &Outcome) -> String {
    outcome.out.split("of cluster ").nth(1).expect("a cluster")[..32].to_owned()
}

#[test]
fn a_cluster_restored_from_a_majority_has_every_acknowledged_write() {
    let old = killed(40);
    let saved = [save(&old, 1), save(&old, 2)];
    command("verify {}", &[&saved[0]]).ended(0).with("the journal of replica 2").with("pieces whole");
    let (mut cluster, mut identities) = (Cluster::unformatted(3), Vec::new());
    let members = &cluster.list;
    for Node { id, data, .. } in &cluster.nodes {
        // The order of the files must not matter.
        let files = if *id == 2 { [&saved[1], &saved[0]] } else { [&saved[0], &saved[1]] };
        let words =
            format!("restore {{}} {{}} --data {{}} --id {id} --cluster {members} --found again --supersede");
        let outcome = command(&words, &[files[0], files[1], data]).ended(0);
        let outcome = outcome.with("2 of 3 replicas: every write acknowledged before").with("once");
        identities.push(cluster_of(&outcome));
        // Every value is stored as a vote under one ballot, because a promise contains only votes.
        let outcome = command("verify {}", &[data]).ended(0).with("promised 1.1").with(" votes");
        assert!(!outcome.out.contains("learned"), "{}", outcome.out);
    }
    assert!(identities.iter().all(|identity| *identity == identities[0]), "{identities:?}");
    cluster.serve_all();
    for number in 0..40 {
        assert_eq!(cluster.anywhere(&["GET", &format!("key{number}")]), format!("value{number}"));
    }
    assert_eq!(cluster.anywhere(&["STRLEN", "large9"]), ":100000");
    assert_eq!(cluster.anywhere(&["SET", "key0", "after"]), "+OK");
    assert_eq!(cluster.anywhere(&["GET", "key0"]), "after");
}

#[test]
fn replicas_restored_from_other_files_belong_to_another_cluster() {
    let (old, members) = (killed(5), Cluster::unformatted(3).list.clone());
    let saved = [0, 1, 2].map(|index| save(&old, index));
    let restored_from = |name: &str, files: &[&str]| {
        let data = old.directory.path(name);
        let holes = vec!["{}"; files.len()].join(" ");
        let words = format!(
            "restore {holes} --data {{}} --id 1 --cluster {members} --found again --supersede --accept-loss"
        );
        cluster_of(&command(&words, &[files, &[&data]].concat()).ended(0))
    };
    let one = restored_from("one", &[&saved[0]]);
    assert_ne!(one, restored_from("two", &[&saved[1]]));
    assert_ne!(one, restored_from("both", &[&saved[0], &saved[1]]));
    assert_eq!(one, restored_from("again", &[&saved[0]]));
}

#[test]
fn a_lost_replica_is_replaced_from_a_backup_and_never_votes() {
    let mut cluster = killed(20);
    let (saved, data) = (save(&cluster, 0), cluster.directory.path("replacement"));
    let words = "restore {} --data {} --id 3 --cluster {} --replace";
    command(words, &[&saved, &data, &cluster.list]).ended(0).with("never votes");
    let identity = std::fs::read_to_string(format!("{data}/identity")).expect("it is there");
    assert!(identity.contains("standing: replacement"), "{identity}");
    let outcome = command("verify {}", &[&data]).ended(0).with("and never votes").with(" learned");
    assert!(!outcome.with("promised 0.0").out.contains(" votes,"), "a replacement must not have votes");
    cluster.nodes[2].data = data;
    cluster.serve_all();
    assert_eq!(cluster.anywhere(&["SET", "more", "1"]), "+OK");
    assert_eq!(cluster.anywhere(&["GET", "key19"]), "value19");
}

#[test]
fn a_refused_restore_leaves_no_directory_behind() {
    let old = killed(5);
    let (place, members, first, file) = (&old.directory, &old.list, &old.nodes[0].data, &save(&old, 0));
    let data = place.path("data");
    let words = format!("restore {{}} --data {{}} --id 1 --cluster {members}");
    command(&words, &[file, &data]).ended(2).with("--found");
    command(&format!("{words} --found x --replace"), &[file, &data]).ended(2);
    command(&format!("{words} --found x --supersede"), &[file, first])
        .ended(2)
        .with("is already a data directory");
    let others = Cluster::unformatted(3).list.clone();
    let elsewhere = format!("restore {{}} --data {{}} --id 1 --cluster {others} --replace");
    command(&elsewhere, &[file, &data]).ended(2).with("another cluster than the one of the backup");
    command(&format!("{words} --replace --size 32MiB"), &[file, &data])
        .ended(2)
        .with("all must have the same");
    command("backup {} --to {}", &[first, file]).ended(2).with("exists already");

    let whole = std::fs::read(file).expect("it is there");
    let damaged = |name: &str, bytes: &[u8], sentence: &str| {
        let damaged = place.file(name, bytes);
        command(&format!("{words} --found x --supersede"), &[&damaged, &data]).ended(1).with(sentence);
        assert!(!Path::new(&data).exists(), "{name}: a directory was left behind");
    };
    damaged("short", &whole[..whole.len() - 1], "copy the complete file");
    damaged("other", &[1; 4096], "is not a backup");
    let mut bytes = whole.clone();
    bytes[..128].fill(0);
    damaged("unfinished", &bytes, "was interrupted while it was written");
    for at in [20, 200, 600, whole.len() - 1] {
        let mut bytes = whole.clone();
        bytes[at] ^= 1;
        damaged("flipped", &bytes, "is damaged at byte");
    }
    let mut bytes = whole.clone();
    bytes[16] = 4;
    damaged("newer", &bytes, "use a newer program");
}

#[test]
fn a_journal_without_a_complete_state_is_not_backed_up() {
    let old = killed(20);
    let journal = format!("{}/journal", old.nodes[0].data);
    let mut bytes = std::fs::read(&journal).expect("it is there");
    // The log begins at three quarters of the device. This byte is in one of its first records, below the mark.
    bytes[(12 << 20) + 1100] ^= 1;
    std::fs::write(&journal, &bytes).expect("it can be written");
    let file = old.directory.path("file");
    let outcome = command("backup {} --to {}", &[&old.nodes[0].data, &file])
        .ended(1)
        .with("no complete state to back up");
    outcome.with("back up another replica");
    assert!(!Path::new(&file).exists());
}

/// Restores replicas 1 to 3 of a new cluster with journals of `size`, all from the same files, and starts them.
fn found(saved: &[String; 3], size: &str) -> Cluster {
    let mut cluster = Cluster::unformatted(3);
    for Node { id, data, .. } in &cluster.nodes {
        let words = "restore {} {} {} --data {} --id {} --cluster {} --found x --supersede --size {}";
        command(words, &[&saved[0], &saved[1], &saved[2], data, &id.to_string(), &cluster.list, size])
            .ended(0);
    }
    cluster.serve_all();
    cluster
}

#[test]
fn a_restore_to_a_larger_journal_keeps_earlier_results_and_adds_room() {
    let mut cluster = Cluster::start(3);
    // With a journal of 16 MiB the store accepts 3 MiB.
    set_large(&cluster, 0..31);
    assert!(refused(&cluster, &["SET", "large31", &large()]).contains("full"));
    assert_eq!(cluster.anywhere(&["SET", "small", "fits"]), "+OK");
    kill_all(&mut cluster);
    let saved = [0, 1, 2].map(|index| save(&cluster, index));
    let cluster = found(&saved, "32MiB");
    assert_eq!(cluster.anywhere(&["EXISTS", "large31"]), ":0", "a refused command must not take effect");
    assert_eq!(cluster.anywhere(&["DBSIZE"]), ":32");
    assert_eq!(cluster.anywhere(&["GET", "small"]), "fits");
    set_large(&cluster, [31]);
    assert_eq!(cluster.anywhere(&["STRLEN", "large31"]), ":100000");
}

#[test]
fn a_restore_to_a_smaller_journal_keeps_a_state_that_fits() {
    let mut cluster = start_with(["32MiB"; 3]);
    set_large(&cluster, 0..40);
    kill_all(&mut cluster);
    let saved = [0, 1, 2].map(|index| save(&cluster, index));
    let (members, data) = (&cluster.list, cluster.directory.path("too-small"));
    // One backup alone may be of a follower that lacks the last write.
    let words = format!(
        "restore {{}} {{}} {{}} --data {{}} --id 1 --cluster {members} --found x --supersede --size 16MiB"
    );
    let outcome = command(&words, &[&saved[0], &saved[1], &saved[2], &data]).ended(1).with("4000");
    outcome.with("at most 3145728 bytes").with("give a larger --size");
    assert!(!Path::new(&data).exists(), "a directory was left behind");

    // A journal of 16 MiB has room for 31 of these values, but never for all 40.
    cluster.serve_all();
    for number in 0..20 {
        assert_eq!(cluster.anywhere(&["DEL", &format!("large{number}")]), ":1");
    }
    kill_all(&mut cluster);
    saved.iter().for_each(|file| std::fs::remove_file(file).expect("it is there"));
    let saved = [0, 1, 2].map(|index| save(&cluster, index));
    let cluster = found(&saved, "16MiB");
    assert_eq!(cluster.anywhere(&["DBSIZE"]), ":20");
    for number in 20..40 {
        assert_eq!(cluster.anywhere(&["STRLEN", &format!("large{number}")]), ":100000", "large{number}");
    }
    set_large(&cluster, 0..11);
    assert!(
        refused(&cluster, &["SET", "large11", &large()]).contains("full"),
        "the limit of the new size applies"
    );
}

#[test]
fn a_replica_with_a_journal_of_another_size_belongs_to_another_cluster() {
    let mut cluster = Cluster::unformatted(3);
    cluster.format(1, "32MiB", &[]);
    [0, 2].into_iter().for_each(|index| cluster.format(index, "16MiB", &["--absent", "2"]));
    cluster.serve_all();
    let identity = |index: usize| {
        let text =
            std::fs::read_to_string(format!("{}/identity", cluster.nodes[index].data)).expect("it is there");
        text.lines().find(|line| line.starts_with("cluster: ")).expect("a line with the cluster").to_owned()
    };
    assert_eq!(identity(0), identity(2));
    assert_ne!(identity(0), identity(1));

    assert_eq!(cluster.anywhere(&["SET", "key", "value"]), "+OK");
    let peers = |index: usize| ask(cluster.nodes[index].clients, &["INFO", "peers"]).expect("it runs");
    let (own, other) = (peers(0), peers(1));
    assert!(
        own.contains("peers_connected:1\r"),
        "it is connected to the replica with a journal of the same size: {own}"
    );
    assert!(other.contains("peers_connected:0\r"), "no replica accepts its connections: {other}");
}

#[test]
fn missing_and_newer_backups_are_usage_errors_and_incomplete_ones_are_reported() {
    let cluster = Cluster::formatted(1);
    let (place, members) = (&cluster.directory, &cluster.list);
    let whole = std::fs::read(save(&cluster, 0)).expect("it is there");
    let data = place.path("data");
    let restore = format!("restore {{}} --data {{}} --id 1 --cluster {members} --found x --supersede");
    command(&restore, &[&place.path("nowhere"), &data]).ended(2).with("nowhere");
    for words in ["inspect {}", "verify {}"] {
        command(words, &[&place.path("nowhere")]).ended(2).with("nowhere");
        let mut bytes = whole.clone();
        bytes[16] = 4;
        let newer = place.file("newer", &bytes);
        command(words, &[&newer]).ended(2).with("use a newer program");
        bytes = whole.clone();
        bytes[..128].fill(0);
        for (name, bytes) in [("all but the header", &bytes[..]), ("its beginning", &bytes[..600])] {
            let interrupted = place.file(name, bytes);
            command(words, &[&interrupted]).ended(1).with("was interrupted while it was written");
        }
        command(words, &[&place.file("damaged", &whole[..whole.len() - 1])])
            .ended(1)
            .with("copy the complete file");
    }
}
