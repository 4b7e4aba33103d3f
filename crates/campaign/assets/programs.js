// What the picture adds for unmodified programs: the data on their arrows, their actions, and their threads and files.

/**
 * @typedef {{record: number, kind: string, brief: string, text: string}} ProgramAction
 * @typedef {{name: string, state: string, since: number, frames: {place: string, is_own: boolean}[]}} ProgramThread
 * @typedef {{name: string, threads: ProgramThread[], files: [string, number][]}} ProgramState
 */

/** The kinds of actions that are written on a lane. The others are arrows, log lines and faults already. */
const LANE_ACTIONS = ['FileChange', 'Loss', 'Switch'];
/** Maximum number of threads, and of files, that the panel lists. */
const LISTED = 12;

/**
 * Returns the label of a TCP segment or a datagram: the first line of its data, or what it does to its connection. It is
 * empty for an acknowledgement, and null for a message of another protocol.
 * @param {string} description
 * @returns {string | null}
 */
function packetLabel(description) {
  if (!/^(tcp stream|udp \d)/.test(description)) return null;
  const data = description.indexOf(': ');
  if (data >= 0) return description.slice(data + 2).replace(/(?<=.)(\\r)?\\n.*/, '');
  const flags = [[' is reset', 'reset'], [' opens', 'connect'], [' ends', 'close']];
  return flags.find(([flag]) => description.includes(flag))?.[1] ?? '';
}

/**
 * Returns a function from a moment to the actions in it.
 * @param {ProgramAction[]} actions
 * @param {Int32Array} momentOf The moment of each record.
 * @returns {(moment: number) => ProgramAction[]}
 */
function actionsByMoment(actions, momentOf) {
  const places = grouped(actions.map((action) => momentOf[action.record]), momentOf.length);
  return (moment) => Array.from(places.of(moment), (place) => actions[place]);
}

/**
 * Returns a heading and its list, or nothing if there are no lines.
 * @param {string} title
 * @param {string[]} lines
 * @param {number} most
 * @returns {HTMLElement[]}
 */
function titledList(title, lines, most) {
  const shown = lines.length > most ? [...lines.slice(0, most), `and ${lines.length - most} more`] : lines;
  const items = shown.map((line) => element('li', {}, line));
  return items.length ? [element('h3', {}, title), element('ul', { class: 'records' }, ...items)] : [];
}

/**
 * Lists the threads and the files that a program had when the run ended.
 * @param {ProgramState} program
 * @returns {HTMLElement[]}
 */
function programLists({ name, threads, files }) {
  const waits = threads.map((thread) => {
    const place = thread.frames.find((frame) => frame.is_own)?.place;
    return `${thread.name} ${thread.state}, since ${clock(thread.since, 1e6)}${place ? ` (${place})` : ''}`;
  });
  return [
    ...titledList(`Threads of ${name} at the end`, waits, LISTED),
    ...titledList(`Files of ${name} at the end`, files.map(([path, length]) => `${path}, ${length} bytes`), LISTED),
  ];
}
