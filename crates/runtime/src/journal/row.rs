//! The cases of recovery: an executable form of the table in `docs/internals/journal.md`, which a test compares with this one.

use core::fmt;

macro_rules! rows {
    ($($row:ident: $found:literal => $done:literal, $why:literal;)*) => {
        /// A case that recovery found: a row of the table in `docs/internals/journal.md`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(u8)]
        pub enum Row {
            $(#[doc = $found] $row),*
        }

        impl Row {
            /// All rows, in the table's order.
            pub const ALL: &[Row] = &[$(Row::$row),*];

            /// What was found.
            pub const fn found(self) -> &'static str {
                match self { $(Row::$row => $found),* }
            }

            /// What recovery does.
            pub const fn done(self) -> &'static str {
                match self { $(Row::$row => $done),* }
            }

            /// Why it does that; empty where it is obvious.
            pub const fn why(self) -> &'static str {
                match self { $(Row::$row => $why),* }
            }

            /// The name of the row's probe.
            pub const fn probe(self) -> &'static str {
                match self { $(Row::$row => concat!("recovery ", stringify!($row))),* }
            }
        }
    };
}

// *last* is the number of the last record that was taken, and *mark* the highest number that is known to have been
// durable.
rows! {
    Unformatted: "zeros where both metadata copies should be"
        => "refused", "an empty device has no promises, and starting from it would lose those that this node made";
    UnfitDevice: "the device is shorter than its metadata states, too small for any journal, or requires a larger alignment"
        => "refused", "it is a part of a copy, or another kind of device";
    NotAJournal: "no metadata copy is recognised" => "refused", "the device may hold data of another program";
    NewerFormat: "a whole metadata copy of a later format version, or two damaged ones that name the same later version"
        => "refused", "a later format may compute its checksums differently";
    ForeignDevice: "the device belongs to another cluster, group or node"
        => "refused, with the names of its owner", "the promises on it are not those of this node";
    OneMetadataCopy: "one metadata copy is unreadable, damaged, missing or of a lower generation"
        => "the other copy counts, and this one is rewritten from it", "the next damage must find two copies again";
    Contradiction: "both metadata copies are whole, but of different serials, layouts or owners, or of one generation with different contents"
        => "refused", "no update produces this, so neither copy can be trusted";
    MetadataLost: "no metadata copy is whole, and at least one is recognised or unreadable; or a note names a later snapshot than both copies"
        => "refused", "the beginning of the log is unknown";
    Replacement: "the device was formatted as a replacement"
        => "recovered, and this node must not vote", "its node lost its promises and votes with the former device";
    Unreadable: "a medium error hides both metadata copies, a place where the next record could begin, a part of a record that follows, or a piece of the snapshot"
        => "refused", "torn writes leave no unreadable units, so the hidden data may have been durable, and the error may be transient";
    NextRecord: "the next record: number, position and predecessor match, and its incarnation is not lower"
        => "taken", "";
    CleanEnd: "nothing at any place where the next record could begin, and *last* >= *mark*"
        => "the log ends", "";
    TornTail: "something unreadable there, no readable record of this lap after it, and *last* >= *mark*"
        => "the log ends, and the remains are erased", "only the last group can be torn, and it was never reported durable";
    HoleInTail: "readable records of this lap after the end, and *last* >= *mark*"
        => "the log ends, and they are erased", "the sectors of an unsynced write become durable in any order";
    Damage: "*last* < *mark*, or the record that a mark names has another checksum"
        => "refused, with the record and its offset", "a record that was reported durable cannot be read";
    EarlierLap: "a whole record of an earlier lap at the end, and *last* >= *mark*"
        => "the log ends", "this lap has not reached the record yet";
    ForeignRecord: "a record of another cluster or group"
        => "treated as unreadable", "it was there before the device was formatted";
    MisplacedRecord: "a whole record that is not at the position in its header"
        => "treated as unreadable, but its mark counts", "the device wrote it to the wrong place, and its mark for earlier records is valid";
    UsedNumber: "a whole record of this lap after the end whose number is already in use"
        => "erased", "an earlier incarnation wrote it, and the log must never reach it";
    NewerRecord: "a whole record of a later format version, anywhere in the log"
        => "refused", "this program cannot know what it means";
    OtherPredecessor: "a record with the expected number and position, but another predecessor"
        => "the log ends, and it is erased", "it came after a record that was lost, or began a rewrite that was interrupted";
    LowerIncarnation: "a record that follows, but of a lower incarnation than its predecessor"
        => "the log ends, and it is erased", "a write of an earlier incarnation cannot follow one of a later incarnation";
    Malformed: "a record that follows, and whose contents are invalid in every version of the format"
        => "refused", "its checksum is valid, so a program with a bug wrote it";
    OneMark: "one copy of the mark is unreadable"
        => "the other copy counts, and this one is rewritten", "the next damage must find two copies again";
    NoSnapshot: "the metadata refers to no snapshot" => "", "";
    WholeSnapshot: "all pieces of the snapshot are whole" => "", "";
    DamagedSnapshot: "a piece of the snapshot is missing or damaged"
        => "promises and votes are recovered, and the state must come from a peer", "the state of every replica is the same, but promises and votes are only here";
    PartialSnapshot: "pieces of a later snapshot in the other area"
        => "writing them may continue", "a transfer was interrupted by a crash";
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// A set of rows.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Rows(u64);

impl Rows {
    /// Adds `row`.
    pub fn meet(&mut self, row: Row) {
        self.0 |= 1 << row as u8;
    }

    /// Whether the set contains `row`.
    pub fn contains(self, row: Row) -> bool {
        self.0 & 1 << row as u8 != 0
    }

    /// The rows of the set, in the table's order.
    pub fn iter(self) -> impl Iterator<Item = Row> {
        Row::ALL.iter().copied().filter(move |row| self.contains(*row))
    }
}

impl fmt::Debug for Rows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}
