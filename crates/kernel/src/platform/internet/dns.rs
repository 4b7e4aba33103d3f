//! Messages of DNS. Sources: RFC 1035, section 4, and RFC 6891.

/// Types of records.
pub(crate) const A: u16 = 1;
pub(crate) const PTR: u16 = 12;
pub(crate) const OPT: u16 = 41;
/// The type or the class of a question that any record matches.
pub(crate) const ANY: u16 = 255;
pub(crate) const CLASS_INTERNET: u16 = 1;

/// Parts of the flags.
pub(crate) const RESPONSE: u16 = 0x8000;
pub(crate) const OPCODE: u16 = 0x7800;
pub(crate) const AUTHORITATIVE: u16 = 0x400;
pub(crate) const TRUNCATED: u16 = 0x200;
pub(crate) const RECURSION_DESIRED: u16 = 0x100;
pub(crate) const RECURSION_AVAILABLE: u16 = 0x80;
pub(crate) const RCODE: u16 = 0xf;

/// Response codes.
pub(crate) const NOERROR: u16 = 0;
pub(crate) const FORMERR: u16 = 1;
pub(crate) const NXDOMAIN: u16 = 3;
pub(crate) const NOTIMP: u16 = 4;
pub(crate) const REFUSED: u16 = 5;

pub(crate) const PORT: u16 = 53;
/// Maximum length of a datagram without EDNS.
pub(crate) const LONGEST_DATAGRAM: usize = 512;
const HEADER: usize = 12;
const LONGEST_LABEL: u8 = 63;
const LONGEST_NAME: usize = 255;
/// The bits that distinguish the offset of an earlier name from the length of a label.
const POINTER: u8 = 0xc0;

/// The labels of a name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DomainName(Vec<Vec<u8>>);

impl DomainName {
    /// Parses a name without a final dot.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let labels = Vec::from_iter(text.split('.').map(Vec::from));
        let has_valid_labels = labels.iter().all(|label| (1..=LONGEST_LABEL.into()).contains(&label.len()));
        Some(DomainName(labels)).filter(|name| has_valid_labels && name.encode().len() <= LONGEST_NAME)
    }

    pub(crate) fn to_lowercase(&self) -> String {
        String::from_utf8_lossy(&self.0.join(&b'.')).to_ascii_lowercase()
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        self.0.iter().flat_map(|label| [&[label.len() as u8], &label[..]].concat()).chain([0]).collect()
    }
}

/// A question, or the beginning of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DnsKey {
    pub(crate) name: DomainName,
    pub(crate) kind: u16,
    /// With [`OPT`], the length of the longest datagram that the sender accepts.
    pub(crate) class: u16,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct DnsRecord {
    pub(crate) key: DnsKey,
    /// With [`OPT`], the upper bits of the response code, the version, and two bytes of flags.
    pub(crate) ttl: u32,
    pub(crate) data: Vec<u8>,
}

/// A message without its authority section.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct DnsMessage {
    pub(crate) id: u16,
    pub(crate) flags: u16,
    pub(crate) questions: Vec<DnsKey>,
    pub(crate) answers: Vec<DnsRecord>,
    pub(crate) additional: Vec<DnsRecord>,
}

impl DnsMessage {
    /// Decodes the id and the flags, whatever follows the header.
    pub(crate) fn decode_header(message: &[u8]) -> Option<Self> {
        let mut reader = DnsReader { message: message.get(..HEADER)?, at: 0 };
        Some(DnsMessage { id: reader.u16()?, flags: reader.u16()?, ..Self::default() })
    }

    pub(crate) fn decode(message: &[u8]) -> Option<Self> {
        let mut reader = DnsReader { message, at: 0 };
        let [id, flags, questions, answers, authorities, additional] = std::array::from_fn(|_| reader.u16());
        let questions = (0..questions?).map(|_| reader.key()).collect::<Option<_>>()?;
        let answers = reader.records(answers?)?;
        reader.records(authorities?)?;
        Some(DnsMessage {
            id: id?,
            flags: flags?,
            questions,
            answers,
            additional: reader.records(additional?)?,
        })
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let counts = [self.questions.len(), self.answers.len(), 0, self.additional.len()];
        let mut bytes = [self.id, self.flags].map(u16::to_be_bytes).concat();
        bytes.extend(counts.iter().flat_map(|count| (*count as u16).to_be_bytes()));
        let put_key = |bytes: &mut Vec<u8>, key: &DnsKey| {
            let is_repeated = bytes.len() > HEADER
                && key.kind != OPT
                && self.questions.first().is_some_and(|first| first.name == key.name);
            bytes.extend(if is_repeated { vec![POINTER, HEADER as u8] } else { key.name.encode() });
            bytes.extend([key.kind, key.class].map(u16::to_be_bytes).as_flattened());
        };
        self.questions.iter().for_each(|question| put_key(&mut bytes, question));
        for record in self.answers.iter().chain(&self.additional) {
            put_key(&mut bytes, &record.key);
            bytes.extend(record.ttl.to_be_bytes());
            bytes.extend(with_length(&record.data));
        }
        bytes
    }
}

/// Prefixes the data of a record, or a message in a stream, with its length.
pub(crate) fn with_length(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u16).to_be_bytes(), bytes].concat()
}

struct DnsReader<'a> {
    message: &'a [u8],
    at: usize,
}

impl DnsReader<'_> {
    fn bytes(&mut self, length: usize) -> Option<&[u8]> {
        self.at += length;
        self.message.get(self.at - length..self.at)
    }

    fn u16(&mut self) -> Option<u16> {
        self.bytes(2)?.try_into().ok().map(u16::from_be_bytes)
    }

    fn name(&mut self) -> Option<DomainName> {
        let mut name = DomainName::default();
        let mut end = None;
        // The bound ends a cycle of pointers.
        for _ in 0..LONGEST_NAME {
            match self.bytes(1)?[0] {
                0 => {
                    self.at = end.unwrap_or(self.at);
                    return Some(name).filter(|name| name.encode().len() <= LONGEST_NAME);
                }
                length @ 1..=LONGEST_LABEL => name.0.push(self.bytes(length.into())?.to_vec()),
                high @ POINTER.. => {
                    let offset = u16::from_be_bytes([high - POINTER, self.bytes(1)?[0]]);
                    end.get_or_insert(self.at);
                    self.at = offset.into();
                }
                _ => break,
            }
        }
        None
    }

    fn key(&mut self) -> Option<DnsKey> {
        Some(DnsKey { name: self.name()?, kind: self.u16()?, class: self.u16()? })
    }

    fn records(&mut self, count: u16) -> Option<Vec<DnsRecord>> {
        let record = |_| {
            let key = self.key()?;
            let ttl = u32::from_be_bytes(self.bytes(4)?.try_into().ok()?);
            let length = self.u16()?;
            Some(DnsRecord { key, ttl, data: self.bytes(length.into())?.to_vec() })
        };
        (0..count).map(record).collect()
    }
}
