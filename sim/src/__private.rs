//! What only the crates of Seedfast need of this one. It may change in any release.

pub use crate::behaviours::{BehaviourId, BehaviourSet, FLAT_SEEDS, MAX_BEHAVIOURS};
pub use crate::contacts::{MissingEndpoint, MissingObject, ServerContacts, ServerSession};
pub use crate::context::states::StateChange;
pub use crate::context::storms::{STORM, StormThreshold, flood_progress};
pub use crate::context::writes::DescribedWrite;
pub use crate::costs::{
    CostEvidence, LatencyHistogram, MeasuredCosts, MeasuredSize, NodeTraffic, SeedMaximum, SizeEvidence,
    SizedItem, add_costs, add_size, costs_of, sizes_of,
};
pub use crate::failure::program_error::{LoggedError, ProgramError};
pub use crate::failure::sentence::{is_broken_contract, names_node, reporting_client};
pub use crate::failure::{
    CycleLink, FailureClass, FailureIdentity, FailureRecord, NamedOperation, QuotedLine,
};
pub use crate::hashing::hash_in_pieces;
pub use crate::host::{ClockCopy, HostedRunOptions, ProcessCreation, ProcessHost};
pub use crate::panics::{CarriedPanic, with_caught_panic};
pub use crate::plan::description::{
    AwaitedEvent, EffectKind, FaultCategory, FaultDescription, FaultExecutor, FaultOnset, FaultRecord,
    KernelStrike, Narrowing, NodeOutage, SceneStrike,
};
pub use crate::plan::fields::each_size;
pub use crate::plan::legacy::{LegacyPlan, upgrade_faults};
pub use crate::plan::{
    AimedCrash, PlanKey, PlanNumbers, ProgramFault, SIGNAL_NAMES, SwitchTrigger, ThreadSwitch,
    is_effect_name, signal_name,
};
pub use crate::requests::{
    COMMAND_GROUPS, Conversation, FAULT_AT_REQUEST, KEY_MARK, NO_RECOVERY, NO_TIMEOUT, RequestDeviation,
    RequestFault, RequestLabel, RequestPlace, SERVER_EXIT, StreamWrite,
};
pub use crate::strike::directed::DirectedStep;
pub use crate::strike::lies::{LieRule, LieVerb};
pub use crate::strike::operator::{DeviceCopier, OperatorStep, OperatorVerb, OperatorWork};
pub use crate::strike::sentence::{AT_DEADLINE, reset_sentence, strike_sentence, with_reasons};
pub use crate::strike::triggers::{
    FollowUp, LateSelection, RelativeTime, TriggerAction, TriggerRule, TriggerTimes, fired_strikes,
    list_fired_strikes,
};
pub use crate::suite::{
    ErrorOrigin, RepeatMode, RunActivity, SuiteTest, TestEnding, TestExecution, TestRepeat,
};
pub use crate::trace::codec::commands::{
    CommandReceiver, command_mistake, decode_commands, is_overdue_record, offer_of, offered_crash,
    received_fault,
};
pub use crate::trace::codec::notices::{KernelNotice, KillCause, NOTICE, VIOLATION};
pub use crate::trace::codec::places::{SwitchPlace, SwitchPlacePart};
pub use crate::trees::{BTreeMap, BTreeSet, TreeEntry};
pub use crate::world::boot::{continue_boot, wake_all_nodes};
pub use crate::world::directed::{ArrivingMessage, LiveRecord, LiveRun, catch_script};
pub use crate::world::run::{begin_boot, run_booted, run_plan};
pub use crate::world::steps::{begin_booted, begin_run, run_before, run_rest};
pub use crate::world::{with_described_writes, with_new_behaviours, with_state_changes};

/// The name of a program's first thread in a snapshot.
pub const MAIN_THREAD: &str = "thread main";
pub use crate::world::health::LinkHealth;
