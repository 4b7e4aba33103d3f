// Derives the state of the nodes from observations: the leader, and what is promised, decided and applied. The names are
// those of the protocol trace in docs/internals/trace.md; other observations are shown unchanged.

/** The records that affect a node's state. */
function stateRecordsOf(run) {
  const stateRecords = [], isRelevant = run.codes.map((code) => ['start', 'down', 'halt', 'observe'].includes(code));
  for (let i = 0; i < run.n; i++) {
    if (run.lane[i] >= 0 && run.lane[i] < run.nodes && (isRelevant[run.codeOf[i]] || run.clocks.has(i))) stateRecords.push(i);
  }
  return Int32Array.from(stateRecords);
}

/** Each node's state after everything up to and including `record`. */
function stateAt(run, record) {
  const nodes = Array.from({ length: run.nodes }, () => ({ role: run.head.recordings ? 'no event yet' : 'not started', incarnation: 0, kept: {}, raw: {} }));
  for (const i of run.stateRecords ??= stateRecordsOf(run)) {
    if (i > record) break;
    const node = nodes[run.lane[i]], code = run.code(i);
    // A window of recordings may begin after the start of a node.
    if (code === 'start' || (run.head.recordings && !node.incarnation)) {
      Object.assign(node, { role: 'up', incarnation: run.incarnation[i], raw: {} });
      delete node.ballot;
    } else if (code === 'down') {
      node.role = run.stopOf(i);
    } else if (code === 'halt') {
      node.role = 'halted';
    } else if (code === 'observe') {
      const step = run.stepOf.get(i);
      if (step === undefined) observeRaw(node, run, i);
      else observe(node, run.steps, step);
    }
    const clocks = run.clocks.get(i);
    if (clocks) node.wall = clocks.wall;
  }
  return nodes;
}

function observe(node, steps, step) {
  const name = steps.name(step), ballot = steps.ballot[step], slot = steps.slot[step], kept = node.kept;
  const atLeast = (key, value) => { kept[key] = Math.max(kept[key] ?? -1, value); };
  switch (name) {
    case 'prepare': node.role = 'candidate'; node.ballot = ballot; break;
    case 'leader': node.role = 'leader'; node.ballot = ballot; break;
    case 'step-down': node.role = 'follower'; delete node.ballot; break;
    // Its votes may be lost, so the count restarts with its next vote.
    case 'restart': node.role = 'follower'; kept.promised = ballot; delete kept.accepted; break;
    case 'amnesiac': node.role = 'only learns'; break;
    case 'promise': if (node.role === 'up') node.role = 'follower'; atLeast('promised', ballot); break;
    case 'accept': atLeast('promised', ballot); atLeast('accepted', slot); break;
    case 'decide': atLeast('decided', slot); break;
    case 'apply': atLeast('applied', slot); break;
    default: node.raw[name] = slot >= 0 ? `slot ${slot}` : ballot >= 0 ? ballotName(ballot) : 'yes';
  }
}

/**
 * Whether the bytes of an observation tell a reader nothing: it is a step of `cx.step` that no specification has decoded,
 * or the scene names its steps and has left this one out.
 * @param {Object} run
 * @param {number} record
 * @returns {boolean}
 */
function isUndecodedStep(run, record) {
  const kind = /^\s*observe\s+kind (\d+),/.exec(run.text(record))?.[1];
  return kind !== undefined && (kind === '250' || run.steps.record.length > 0);
}

/**
 * Returns the words with which the scene describes an observation, if it does.
 * @param {Object} run
 * @param {number} record
 * @returns {string | undefined}
 */
function describedStep(run, record) {
  return run.code(record) === 'observe' ? /^\s*step\s+(.*)/.exec(run.text(record))?.[1] : undefined;
}

function observeRaw(node, run, record) {
  if (isUndecodedStep(run, record)) return;
  const step = describedStep(run, record), found = /kind (\d+), \d+ bytes ?(.*)$/.exec(run.text(record));
  if (step) node.raw['last step'] = step.length > 32 ? `${step.slice(0, 31)}…` : step;
  else if (found) node.raw[`kind ${found[1]}`] = found[2] || 'seen';
}

/**
 * Whether the protocol of a run numbers slots. A service has none, whatever its packets contain.
 * @param {Object} run
 * @returns {boolean}
 */
function hasSlots(run) {
  return !run.programs?.length && [run.steps, run.messages].some(({ slot }) => slot.some((number) => number >= 0));
}

/**
 * Whether some node takes a step of the protocol with this name.
 * @param {Object} run
 * @param {string} name
 * @returns {boolean}
 */
function hasStep(run, name) {
  return run.steps.record.some((_, step) => run.steps.name(step) === name);
}

/** Spans in which a node led: `{ node, ballot, from, to }` in records. */
function leadershipsOf(run) {
  const leaderships = [], open = new Map();
  const close = (node, at) => {
    const leadership = open.get(node);
    if (leadership) { leadership.to = at; open.delete(node); }
  };
  for (let i = 0; i < run.n; i++) {
    const node = run.lane[i];
    if (node < 0 || node >= run.nodes) continue;
    const step = run.stepOf.get(i), code = run.code(i);
    if (code === 'down' || code === 'halt') close(node, i);
    if (step === undefined) continue;
    const name = run.steps.name(step);
    if (name === 'leader') {
      close(node, i);
      const leadership = { node, ballot: run.steps.ballot[step], from: i, to: run.n - 1 };
      open.set(node, leadership);
      leaderships.push(leadership);
    } else if (name === 'step-down') close(node, i);
  }
  return leaderships;
}

/** Spans in which a node is up or down, in records: `{ node, from, to, up, stop }`. */
function incarnationsOf(run) {
  const spans = [], last = new Array(run.lanes).fill(null);
  for (let i = 0; i < run.n; i++) {
    const node = run.lane[i], code = run.code(i);
    const isFirst = run.head.recordings && node < run.nodes && !last[node];
    if (code !== 'start' && code !== 'down' && !isFirst) continue;
    if (last[node]) last[node].to = i;
    last[node] = { node, from: i, to: -1, up: code !== 'down', stop: run.stopOf(i) };
    spans.push(last[node]);
  }
  return spans;
}

/** Storage operations: `{ node, from, to, kind }`, from the submission to what the device did last. */
function writesOf(run) {
  const writes = new Map();
  for (let e = 0; e < run.edges.to.length; e++) {
    const from = run.edges.from[e], to = run.edges.to[e];
    if (run.code(from) !== 'submit') continue;
    const kind = run.code(to);
    if (kind !== 'durable' && kind !== 'landed' && kind !== 'vanished' && kind !== 'completed') continue;
    const write = writes.get(from) ?? { node: run.lane[from], from, to, kind };
    if (to >= write.to) Object.assign(write, { to, kind: write.kind === 'durable' && kind === 'completed' ? 'durable' : kind });
    writes.set(from, write);
  }
  return [...writes.values()];
}
