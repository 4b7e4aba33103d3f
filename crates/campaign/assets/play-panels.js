// The panels around the stage. Their buttons carry what they do as data, which play-main.js interprets.

/** @type {Record<string, {label: string, key: string, about: string, repairs?: boolean}>} */
const MOVES = {
  'kill': { label: 'Kill', key: 'k', about: 'The process crashes; its machine keeps running' },
  'restart': { label: 'Restart', key: 'r', about: 'The process starts from what is on its disk', repairs: true },
  'power': { label: 'Pull power', key: 'o', about: 'The machine stops, and unfinished writes may be lost' },
  'pause': { label: 'Pause', key: 'p', about: 'The process is suspended, and its inputs wait' },
  'resume': { label: 'Resume', key: 'p', about: 'The process continues', repairs: true },
  'slow': { label: 'Slow down', key: 's', about: 'Every step of the process takes long' },
  'full-speed': { label: 'Full speed', key: 's', about: 'The process runs normally', repairs: true },
  'clock-back': { label: 'Clock −1 s', key: '[', about: 'The wall clock jumps back' },
  'clock-forward': { label: 'Clock +1 s', key: ']', about: 'The wall clock jumps forward' },
  'cut': { label: 'Cut', key: 'c', about: 'Messages are lost in both directions' },
  'mend': { label: 'Repair', key: 'c', about: 'The link works again', repairs: true },
  'hold': { label: 'Hold', key: 'h', about: 'The message waits until you release it' },
  'release': { label: 'Release', key: 'h', about: 'The message arrives', repairs: true },
  'drop': { label: 'Drop', key: 'd', about: 'The message is lost' },
  'cancel-scheduled': { label: 'Cancel scheduled faults', key: 'x', about: 'The faults of the seed or bundle end, and the later ones do not strike' },
};

/** Maximum number of scheduled faults in the panel, which is renewed in every frame. */
const MOST_LISTED = 200;

const GAME_KEYS = [
  ['Space', 'play, pause'], ['← →', 'step back, step'], ['B', 'rewind'], ['Home End', 'to the start, to the end'], ['F', 'speed'],
  ['0 … 9, N', 'select a node; the next node or client'], ['L', 'select its next link'], ['M', 'select the next message'],
  ['K O R', 'kill, pull power, restart'], ['P S', 'pause or resume; slow down or full speed'], ['[ ]', 'step the clock'],
  ['C', 'cut or repair the link'], ['H D', 'hold or release the message; drop it'], ['X', 'cancel scheduled faults'],
  ['U A', 'undo; start over'], ['I G W', 'hint; next level; save'], ['Tab Enter', 'go to any button; press it'],
];

/**
 * Returns a button that does what a key does.
 * @param {string} label
 * @param {string} key
 * @param {object} [properties]
 */
function keyButton(label, key, properties = {}) {
  return element('button', { 'data-key': key, ...properties }, label, element('kbd', {}, key));
}

/** @param {...Node} buttons */
function buttonRow(...buttons) { return element('div', { class: 'buttons' }, ...buttons); }

/** @param {string} text */
function softLine(text) { return element('p', { class: 'soft' }, text); }

/** @param {(string | Node)[][]} pairs */
function definitions(pairs) {
  return element('dl', {}, ...pairs.flatMap(([term, text]) => [element('dt', {}, term), element('dd', {}, text)]));
}

/**
 * Returns the kinds of the moves that apply to the selection.
 * @param {GameModel} model
 * @param {number} now
 * @param {Selected} selected
 */
function movesFor(model, now, { node, peer, message }) {
  if (now >= model.view.end) return [];
  // A level with a score keeps the links of its client open.
  const mayBlock = (/** @type {number[]} */ ...ends) => !model.view.scoring || Math.max(...ends) < model.run.nodes;
  if (node === undefined) {
    const packet = model.packets(now).find(({ id }) => id === message);
    if (packet?.state === 'flies') return mayBlock(packet.from, packet.to) ? ['hold', 'drop'] : ['drop'];
    return packet?.state === 'held' ? ['release'] : [];
  }
  if (peer !== undefined) return mayBlock(node, peer) ? [model.isCut(node, peer, now) ? 'mend' : 'cut'] : [];
  if (node >= model.run.nodes) return [];
  const { faults } = model.statuses(now)[node];
  return [
    faults.includes('down') ? 'restart' : 'kill', 'power', faults.includes('paused') ? 'resume' : 'pause',
    faults.includes('slow') ? 'full-speed' : 'slow', 'clock-back', 'clock-forward',
  ];
}

/**
 * @param {GameModel} model
 * @param {number} now
 * @param {Selected} selected
 */
function controlsPanel(model, now, selected) {
  const { node, peer, message } = selected, subject = model.subject(selected);
  if (!subject) {
    return [element('h3', {}, 'You inject the faults'),
      softLine('Press Play, then pick a node, a link or a moving message to break it. You can pause and rewind at any time.'),
      buttonRow(keyButton('Pick a node', 'n'), keyButton('Pick a message', 'm'))];
  }
  const buttons = movesFor(model, now, selected).map((kind) => {
    const { label, key, about, repairs } = MOVES[kind];
    return keyButton(label, key, { title: about, class: repairs ? 'repair' : '' });
  });
  const noun = node === undefined ? 'Message' : peer !== undefined ? 'Link' : node < model.run.nodes ? 'Node' : 'Client';
  const parts = [element('h3', {}, element('span', { class: 'soft' }, `${noun} `), subject), element('div', { class: 'moves' }, ...buttons)];
  if (now >= model.view.end) {
    parts.push(softLine('The run is over. Rewind to make another move.'));
  } else if (node === undefined) {
    parts.push(element('pre', {}, model.run.messages.words(model.run.byName.get(message))));
    if (!buttons.length) parts.push(softLine('It is no longer in flight.'));
  } else if (peer === undefined) {
    const links = model.peers(node).filter((other) => movesFor(model, now, { node, peer: other }).length).map((other) => {
      const isCut = model.isCut(node, other, now), move = { kind: isCut ? 'mend' : 'cut', node, peer: other };
      const properties = { 'data-move': JSON.stringify(move), 'aria-label': `${move.kind} ${model.subject(move)}`, class: isCut ? 'repair' : '' };
      return element('button', properties, `${isCut ? 'Repair ' : ''}${model.name(other)}`);
    });
    if (links.length) parts.push(buttonRow(element('span', { class: 'soft' }, 'Cut link to'), ...links));
  }
  if (parts.length === 2 && !buttons.length) parts.push(softLine("The client's links stay open in this level, but you may drop its messages."));
  return parts;
}

/**
 * @param {GameModel} model
 * @param {number} now
 */
function schedulePanel(model, now) {
  const { moves, scheduled, heal, scoring, end, undo } = model.view, disabled = !undo;
  const entry = (/** @type {number} */ at, /** @type {string} */ text) => element('li', { class: at > now ? 'later' : '' },
    element('button', { 'data-time': at, title: 'Go to this moment' }, element('span', { class: 'soft' }, `${clock(at, 1e3)} `), text));
  const parts = [element('h3', {}, 'Your moves'), buttonRow(keyButton('Undo', 'u', { disabled }), keyButton('Start over', 'a')),
    element('ol', {}, ...moves.toReversed().map((move) => entry(move.at, `${MOVES[move.kind].label}${model.subject(move) && ':'} ${model.subject(move)}`)))];
  // In a level, this would give the ending away.
  const { broken } = model.run.head;
  if (broken && !model.view.lesson) parts.push(element('ol', { class: 'broken' }, entry(end, `A judge fires: ${broken.invariant}`)));
  if (scheduled.length) {
    const pending = model.cancellable(now);
    const next = scheduled.findLastIndex(({ at }) => at < now) + 1;
    const first = Math.max(0, Math.min(next - MOST_LISTED / 4, scheduled.length - MOST_LISTED)), listed = scheduled.slice(first, first + MOST_LISTED);
    parts.push(element('h3', {}, 'Faults of this run'));
    if (pending.length) parts.push(buttonRow(keyButton(`Cancel scheduled faults (${pending.length})`, 'x', { title: MOVES['cancel-scheduled'].about })));
    parts.push(element('ol', { id: 'scheduled' }, ...listed.map(({ at, text }) => entry(at, text))));
    if (pending.length < scheduled.length) parts.push(softLine('To cancel a fault that has struck, click it to go back to its time.'));
    if (listed.length < scheduled.length) parts.push(softLine(`These are the ${listed.length} of ${scheduled.length} around this time.`));
  }
  if (heal !== null && !scoring) {
    parts.push(buttonRow(softLine(now < heal ? `The scenario heals all faults at ${clock(heal, 1e6)}.`
      : `The scenario healed at ${clock(heal, 1e6)}. After a later fault, a judge of liveness may fire without a bug.`)));
  }
  return parts;
}

/**
 * @param {Scoring} scoring
 * @param {number} now
 */
function scoreAt(scoring, now) {
  const delay = Math.max(0, now - scoring.from), earned = scoring.stars.filter((needed) => delay >= needed).length;
  const stars = element('div', { class: 'stars', role: 'img', 'aria-label': `${earned} of 3 stars` }, '★'.repeat(earned).padEnd(3, '☆'));
  return { delay, stars, next: scoring.stars.at(earned) };
}

/**
 * @param {GameModel} model
 * @param {number} now
 */
function scorePanel({ view, run }, now) {
  const figure = (/** @type {string} */ label, /** @type {string} */ value, style = '') =>
    [element('small', {}, label), element('b', { class: style }, value)];
  if (!view.scoring) {
    const { broken } = run.head;
    if (now >= view.end) return [element('div', {}, ...figure('Judges', broken ? `${broken.invariant} fired` : 'all held', broken ? 'broken' : 'held'))];
    // In a level, the ending stays a secret.
    if (broken && !view.lesson) return [element('div', {}, ...figure('Judges', `${broken.invariant} will fire`, 'broken'))];
    return [element('div', {}, ...(view.lesson ? figure('Judges', 'none has fired yet') : figure('Judges', 'all hold', 'held')))];
  }
  const { delay, stars } = scoreAt(view.scoring, now), { faults } = view.scoring;
  const left = faults - view.moves.filter((move) => move.costs && move.at <= now).length;
  return [element('div', {}, ...figure('Decision delayed by', clock(delay, 1e7)), stars),
    element('div', {}, ...figure('Faults left', `${left} of ${faults}`))];
}

/**
 * Returns the card that ends a game.
 * @param {GameModel} model
 * @param {number} level
 */
function resultPanel({ view, run }, level) {
  const { broken } = run.head, buttons = [keyButton('Rewind', 'b'), keyButton('Start over', 'a'), keyButton('Save', 'w')];
  if (level + 1 < view.levels.length) buttons.push(keyButton('Next level', 'g', { class: 'primary' }));
  if (broken) {
    const isWon = view.lesson && !view.scoring;
    return [element('h2', {}, isWon ? 'You win: a judge fired' : 'A judge fired'),
      element('p', { class: 'broken' }, element('b', {}, broken.invariant), ` ${broken.what}`),
      softLine(isWon ? view.lesson : 'Save the game to shrink it into a test, or rewind and try what prevents it.'), buttonRow(...buttons)];
  }
  if (!view.scoring) return [element('h2', {}, 'Every judge held'), softLine('The run is over. Try other faults.'), buttonRow(...buttons)];
  const { delay, stars, next } = scoreAt(view.scoring, view.end);
  return [stars, element('h2', {}, delay ? `Decided ${clock(delay, 1e7)} late` : 'Decided on time'),
    element('p', {}, element('b', { class: 'held' }, 'Agreement held. '), next ? `The next star takes a delay of ${span(next)}.` : 'You earned every star.'),
    softLine(view.lesson), buttonRow(...buttons)];
}

/**
 * @param {string[]} hints
 * @param {number} asked How often the player asked for one.
 */
function hintsPanel(hints, asked) {
  if (!hints.length) return [];
  const shown = asked % (hints.length + 1);
  const label = shown === hints.length ? 'Hide hint' : `Hint ${shown + 1} of ${hints.length}`;
  return [shown > 0 && element('p', {}, hints[shown - 1]), keyButton(label, 'i')];
}
