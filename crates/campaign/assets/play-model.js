// The cluster at any time of a game, derived from the run that the server sent. Times are nanoseconds of true time.

/**
 * @typedef {{kind: string, node?: number, peer?: number, message?: number}} PlayerMove
 * @typedef {PlayerMove & {at: number, costs: boolean}} MadeMove
 * @typedef {{kind: string, node: number, peer?: number, from: number, until: number | null}} Outage
 * @typedef {{faults: number, stars: number[], from: number}} Scoring
 * @typedef {{node?: number, peer?: number, message?: number}} Selected An endpoint, a link, a message, or nothing.
 * @typedef {{id: number, index: number, from: number, to: number, progress: number, state: string}} Packet
 * @typedef {{role: string, faults: string[], warnings: string[], notes: string[]}} EndpointStatus
 *
 * @typedef {object} GameView What `Game::view` returns.
 * @property {string[]} levels
 * @property {string} title
 * @property {string | null} origin The name of the run before the first move, if it is that of a seed or a bundle.
 * @property {string} briefing
 * @property {string[]} hints
 * @property {string[][]} captions
 * @property {string} lesson
 * @property {Scoring | null} scoring
 * @property {number} start
 * @property {number} now
 * @property {number | null} heal
 * @property {number} end
 * @property {number} version Identifies these moves to the server.
 * @property {{version: number, now: number | null} | null} undo
 * @property {MadeMove[]} moves
 * @property {{at: number, until: number | null, text: string}[]} scheduled The faults of the seed or the bundle, as they strike.
 * @property {Outage[]} outages
 * @property {object} picture
 */

/** The records at which a step stops. */
const STEP_CODES = ['send', 'receive', 'request', 'respond', 'client-request', 'client-response', 'log', 'fault', 'start', 'down', 'stopped', 'completed'];
/** The part of its way at which a held message waits. */
const WAITING_PLACE = 0.8;
/** Maximum number of messages on the stage. */
const MOST_PACKETS = 200;

/**
 * Returns the number of sorted times that are at most `now`.
 * @param {ArrayLike<number>} times
 * @param {number} now
 */
function countUpTo(times, now) {
  let low = 0, high = times.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (times[middle] <= now) low = middle + 1; else high = middle;
  }
  return low;
}

class GameModel {
  /** @param {GameView} view */
  constructor(view) {
    this.view = view;
    /** @type {any} The run as the scripts of `show` have it. */
    const run = this.run = unpack(view.picture);
    /** @type {number} The time that a message takes, which sets the speed of the game. */
    this.flight = run.head.latencyMax || 1e6;
    this.writes = writesOf(run);
    const records = Array.from({ length: run.n }, (_, record) => record);
    /** @type {number[]} */
    this.stops = records.filter((record) => STEP_CODES.includes(run.code(record))).map((record) => run.at[record]);
    /** The records that a node's tags quote: its lines, or its steps if the protocol does not log. */
    this.logged = records.filter((record) => run.code(record) === 'log');
    if (!this.logged.length) this.logged = records.filter((record) => describedStep(run, record));
    /** @type {number[]} The nodes and clients. A level leaves out clients that begin after it, such as the probe. */
    this.endpoints = Array.from({ length: run.lanes }, (_, lane) => lane).filter((lane) =>
      lane < run.nodes || !view.scoring || run.at[run.messages.sent[run.messages.from.indexOf(lane)]] <= view.end);
    this.cached = { record: -1, statuses: /** @type {EndpointStatus[]} */ ([]) };
  }

  /**
   * Whether the picture, which has only a part of a long run, suffices for a time.
   * @param {number} now
   */
  covers(now) {
    const { run, view } = this;
    return now <= run.end && (!run.leftOut || now >= Math.min(view.now, run.at[run.n >> 2]));
  }

  /** @param {number} now */
  nextStop(now) { return Math.min(this.stops[countUpTo(this.stops, now)] ?? this.run.end + 1, this.view.end); }

  /** @param {number} now */
  previousStop(now) { return this.stops[countUpTo(this.stops, now - 1) - 1] ?? 0; }

  /**
   * Returns the scheduled faults that a move can still remove or end.
   * @param {number} now
   */
  cancellable(now) { return now < this.view.end ? this.view.scheduled.filter(({ at, until }) => at >= now || (until ?? 0) > now + 1) : []; }

  /** @param {number} now */
  outages(now) { return this.view.outages.filter(({ from, until }) => from <= now && now < (until ?? Infinity)); }

  /**
   * @param {number} a
   * @param {number} b
   * @param {number} now
   */
  isCut(a, b, now) { return this.outages(now).some(({ node, peer }) => node === Math.min(a, b) && peer === Math.max(a, b)); }

  /**
   * Returns the endpoints to which one has a link. Clients have none to each other.
   * @param {number} lane
   */
  peers(lane) { return this.endpoints.filter((peer) => peer !== lane && Math.min(peer, lane) < this.run.nodes); }

  /** @param {number} lane */
  name(lane) { return lane < this.run.nodes ? `n${lane}` : `c${lane - this.run.nodes}`; }

  /**
   * Returns the status of each node and client.
   * @param {number} now
   */
  statuses(now) {
    const record = countUpTo(this.run.at, now) - 1;
    if (this.cached.record !== record) {
      const nodes = stateAt(this.run, record).map((state, node) => this.nodeStatus(node, state, record));
      const clients = Array(this.run.clients).fill({ role: 'client', faults: [], warnings: [], notes: [] });
      this.cached = { record, statuses: [...nodes, ...clients] };
    }
    return this.cached.statuses;
  }

  /**
   * @param {number} node
   * @param {{role: string, incarnation: number, wall?: number, kept: {promised?: number, decided?: number}}} state
   * @param {number} record The last record that has happened.
   * @returns {EndpointStatus}
   */
  nodeStatus(node, state, record) {
    const { run } = this;
    const own = this.outages(run.at[record]).filter((outage) => outage.node === node && outage.kind !== 'cut');
    const faults = [...new Set(own.map((outage) => outage.kind))];
    const warnings = faults.filter((kind) => kind !== 'down'), notes = run.head.names.slice(node, node + 1);
    if (faults.includes('down')) return { role: ['up', 'not started'].includes(state.role) ? 'down' : state.role, faults, warnings, notes };

    const isCurrent = (/** @type {number} */ other) =>
      other <= record && run.lane[other] === node && run.incarnation[other] >= state.incarnation;
    if (this.writes.some((write) => record < write.to && isCurrent(write.from))) warnings.push('writing');
    if (state.wall && Math.abs(state.wall) >= 5e8) warnings.push(`clock ${signed(Math.round(state.wall / 1e8) * 1e8)}`);
    if (state.kept.promised && state.kept.promised > 0) notes.push(`ballot ${ballotName(state.kept.promised)}`);
    if (state.kept.decided !== undefined && !this.view.scoring) notes.push(`slot ${state.kept.decided}`);
    notes.push(...this.logged.filter(isCurrent).slice(-2).map((line) => brief(run.text(line)).replace(/^(log|step) /, '')));
    return { role: state.role === 'not started' ? 'up' : state.role, faults, warnings, notes };
  }

  /**
   * Returns the messages that were sent and have not been received. Their state is `flies`, `held`, `dropped`, or `queued`
   * behind a fault.
   * @param {number} now
   */
  packets(now) {
    const { messages, at } = this.run;
    const moves = new Map(this.view.moves.filter((move) => move.at <= now).map((move) => [move.message, move]));
    /** @type {Packet[]} */
    const packets = [];
    for (let index = 0; index < messages.count && at[messages.sent[index]] <= now; index++) {
      const due = messages.due[index], id = messages.id[index], move = moves.get(id);
      const isHeld = move?.kind === 'hold', stopped = at[messages.stopped[index]];
      // A held message is stopped when it is due, and again if it later finds its receiver down.
      const gone = at[messages.received[index]] ?? (isHeld && !(stopped > due) ? Infinity : stopped ?? due);
      if (due < 0 || now >= gone || this.run.kinds[messages.kind[index]] === 'close' && !messages.size[index]) continue;
      const sent = at[messages.sent[index]], isDropped = move?.kind === 'drop';
      const flown = (/** @type {number} */ time) => Math.min(1, (time - sent) / Math.max(1, due - sent));
      const progress = isHeld ? Math.min(WAITING_PLACE, flown(move.at)) : flown(isDropped ? move.at : now);
      const state = isHeld ? 'held' : isDropped ? 'dropped' : now < due ? 'flies' : 'queued';
      packets.push({ id, index, from: messages.from[index], to: messages.to[index], progress, state });
    }
    return packets.filter((packet, place) => packet.state === 'held' || place >= packets.length - MOST_PACKETS);
  }

  /**
   * Returns a message in a word or two.
   * @param {number} index
   * @returns {string}
   */
  label(index) {
    const { messages, kinds } = this.run, words = messages.words(index), segment = packetLabel(words);
    if (segment !== null) return segment.slice(0, 18) || 'ack';
    if (!words || words.startsWith('"')) return kinds[messages.kind[index]];
    return words.length <= 14 ? words : words.split(/[\s:({]/)[0].slice(0, 18);
  }

  /**
   * Returns the level's explanation of the messages in flight.
   * @param {number} now
   */
  caption(now) {
    const labels = this.packets(now).filter(({ state }) => state === 'flies').map(({ index }) => this.label(index));
    return this.view.captions.find(([label]) => labels.includes(label))?.[1] ?? '';
  }

  /**
   * Returns the name of what is selected, or of what a move struck.
   * @param {Selected} selected
   */
  subject({ node, peer, message }) {
    if (node !== undefined) return this.name(node) + (peer === undefined ? '' : ` – ${this.name(peer)}`);
    if (message === undefined) return '';
    const index = this.run.byName.get(message), { from, to } = this.run.messages;
    return index === undefined ? `#${message}` : `${this.label(index)}, ${this.name(from[index])} → ${this.name(to[index])}`;
  }
}
