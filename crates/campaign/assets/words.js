// Formats names and numbers for display.

function laneName(run, lane) {
  if (lane < 0) return 'world';
  if (lane < run.head.names.length) return `n${lane} ${run.head.names[lane]}`;
  return lane < run.nodes ? `n${lane}` : `c${lane - run.nodes}`;
}

/** A length of time in nanoseconds with a fitting unit. */
function span(nanos) {
  const size = Math.abs(nanos);
  const of = (unit, name) => `${+(nanos / unit).toPrecision(4)} ${name}`;
  if (size >= 1e9) return of(1e9, 's');
  if (size >= 1e6) return of(1e6, 'ms');
  if (size >= 1e3) return of(1e3, 'µs');
  return `${nanos} ns`;
}

function signed(nanos) {
  return (nanos > 0 ? '+' : nanos < 0 ? '−' : '±') + span(Math.abs(nanos));
}

/** A point in time with as many digits as distinguish it from its neighbours at `resolution` nanoseconds. */
function clock(nanos, resolution = 1) {
  const digits = Math.max(0, Math.min(9, Math.ceil(-Math.log10(resolution / 1e9))));
  return `${(nanos / 1e9).toFixed(digits)} s`;
}

/** docs/internals/trace.md: a ballot is its round times 256 plus its node. */
function ballotName(ballot) {
  return `${Math.floor(ballot / 256)}.${ballot % 256}`;
}

const WHY = ['before it, same process', 'message', 'storage', 'previous incarnation', 'fault', 'connection broke', 'judged'];

/** The text of a step without the column of its kind. */
function brief(text) {
  return text.trim().replace(/\s{2,}/g, ' ');
}

/** A moment in one line. */
function momentLine(run, moment) {
  const record = run.moments[moment], actions = run.actionsIn(moment);
  if (actions.length) return actions.map((action) => action.brief).join('; ');
  let line = brief(run.text(record));
  const observed = [];
  for (const member of run.members.of(moment)) {
    const isStep = run.stepOf.has(member) || /^\s*step /.test(run.text(member));
    if (isStep || run.code(member) === 'log') observed.push(brief(run.text(member)).replace(/^(observe|log|step) /, ''));
  }
  if (observed.length) line += ` → ${observed.join('; ')}`;
  return line;
}

function element(name, properties = {}, ...children) {
  const made = document.createElement(name);
  for (const [key, value] of Object.entries(properties)) {
    if (key === 'class') made.className = value;
    else if (key in made && !key.startsWith('aria')) made[key] = value;
    else made.setAttribute(key, value);
  }
  made.append(...children.filter((child) => child !== null && child !== undefined));
  return made;
}
