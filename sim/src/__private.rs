//! What only the crates of Seedfast need of this one. It may change in any release.

pub use crate::behaviours::{BehaviourId, BehaviourSet, FLAT_SEEDS, MAX_BEHAVIOURS};
pub use crate::contacts::{MissingEndpoint, MissingObject, ServerContacts, ServerSession};
pub use crate::context::writes::DescribedWrite;
pub use crate::decoded::notices::{KernelNotice, KillCause, NOTICE, VIOLATION};
pub use crate::decoded::places::{SwitchPlace, SwitchPlacePart};
pub use crate::decoded::{AimedCrash, DecodedFault, SIGNAL_NAMES, SwitchTrigger, ThreadSwitch, signal_name};
pub use crate::failure::program_error::{LoggedError, ProgramError};
pub use crate::failure::sentence::{is_broken_contract, names_node, reporting_client};
pub use crate::failure::{
    CycleLink, FailureClass, FailureIdentity, FailureRecord, NamedOperation, QuotedLine,
};
pub use crate::hashing::hash_in_pieces;
pub use crate::requests::{
    CHECKPOINT_TIMES, Conversation, FAULT_AT_REQUEST, HEAL_DELAY, KEY_MARK, NO_RECOVERY, NO_TIMEOUT,
    RECORDS_TRAFFIC, RequestDeviation, RequestFault, RequestLabel, RequestPlace, SERVER_EXIT, StreamWrite,
};
pub use crate::strike::sentence::{AT_DEADLINE, reset_sentence, strike_sentence, with_reasons};
pub use crate::strike::triggers::{
    FollowUp, LateSelection, PlannedTriggers, RelativeTime, TriggerAction, TriggerRule, TriggerTimes,
    fired_strikes, list_fired_strikes, planned_triggers, remove_triggers,
};
pub use crate::suite::{
    ErrorOrigin, RepeatMode, RunActivity, SuiteTest, TEST_REPEATS, TEST_TURNS, TestEnding, TestExecution,
    TestRepeat,
};
pub use crate::trees::{BTreeMap, BTreeSet, TreeEntry};
pub use crate::world::boot::{continue_boot, wake_all_nodes};
pub use crate::world::steps::{begin_booted, run_before, run_rest};
pub use crate::world::{with_described_writes, with_new_behaviours};

/// The name of a program's first thread in a snapshot.
pub const MAIN_THREAD: &str = "thread main";
