//! Decodes the responses, the steps and the streams of a protocol, for the export of its traces.

use super::steps::SpecificationSet;
use crate::definition::ProtocolDefinition;
use crate::stack::{INTRODUCE, STATUS, SUBSCRIBE, greeting};
use seedfast_boundary::ObservationKind;
use seedfast_boundary::codec::Reader;
use seedfast_sim::BTreeSet;
use seedfast_sim::otlp::{ExportDecoder, RequestKey, StreamBytes, StreamValue};
use seedfast_typed::{STEP, TypeShapes, sequence_of, split_step};
use std::cell::OnceCell;

/// Decodes the messages, requests and steps of a protocol for exports.
pub struct ProtocolTraffic {
    specifications: SpecificationSet,
    shapes: [fn() -> TypeShapes; 2],
    /// The words of those shapes and the names of the steps. Only the export of recordings needs them.
    names: OnceCell<BTreeSet<String>>,
    is_full_stack: bool,
    /// Whether steps need more than their names.
    has_values: bool,
}

impl ProtocolTraffic {
    pub(in crate::simulation) fn new(
        definition: &ProtocolDefinition,
        specifications: SpecificationSet,
        is_full_stack: bool,
    ) -> Self {
        let shapes = [definition.peer_shapes, definition.client_shapes];
        ProtocolTraffic { specifications, shapes, names: OnceCell::new(), is_full_stack, has_values: true }
    }

    /// Returns the decoder for the recordings of a protocol.
    pub fn of_recordings(
        definition: &ProtocolDefinition,
        simulation: &crate::simulation::SimulationSpec,
        has_values: bool,
    ) -> Self {
        ProtocolTraffic { has_values, ..Self::new(definition, simulation.specifications.clone(), false) }
    }

    fn collect_names(&self) -> BTreeSet<String> {
        let shapes = self.shapes.map(|shapes| shapes().to_string()).join("\n");
        let words = shapes.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        words.chain(self.specifications.step_names()).map(str::to_owned).collect()
    }
}

impl ExportDecoder for ProtocolTraffic {
    fn response_key(&self, response: &[u8]) -> Option<RequestKey> {
        Some(RequestKey { session: 0, sequence: sequence_of(response)? })
    }

    fn describe_step(&self, kind: ObservationKind, bytes: &[u8]) -> Option<String> {
        let (step_type, value) = split_step(bytes).filter(|_| kind == STEP)?;
        if !self.has_values {
            return Some(self.specifications.variant_name(step_type, value).unwrap_or(step_type).to_owned());
        }
        Some(self.specifications.describe_value(step_type, value).unwrap_or_else(|| step_type.to_owned()))
    }

    fn is_name(&self, word: &str) -> bool {
        self.names.get_or_init(|| self.collect_names()).contains(word)
    }

    fn has_streams(&self) -> bool {
        self.is_full_stack
    }

    fn first_value(&self, stream: StreamBytes<'_>) -> Option<StreamValue> {
        let value = |length, key| Some(StreamValue { length, key, description: None });
        if !stream.is_from_client && stream.position == 0 {
            return value(stream.bytes.get(..greeting::LENGTH)?.len(), None);
        }
        let mut reader = Reader::new(stream.bytes);
        let frame = reader.block().ok()?;
        if !stream.is_from_client {
            return value(reader.position(), self.response_key(frame));
        }
        let mut fields = Reader::new(frame);
        let key = RequestKey { session: fields.u64().ok()?, sequence: fields.u64().ok()? };
        let is_for_host = [INTRODUCE, SUBSCRIBE, STATUS].contains(&&frame[fields.position()..]);
        value(reader.position(), (!is_for_host).then_some(key))
    }
}
