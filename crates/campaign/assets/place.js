// The place and the filters of a picture as the fragment of its address: `event=124&range=80,160&axis=even&hide-lane=n0`.

const AXES = ['folded', 'time', 'even'];

/**
 * Identifies the run. `show` writes a later run into the same file, in which an old address would mean other events.
 * @param {Page['run']} run
 * @returns {string}
 */
function traceMark({ head }) { return String(head.hash ?? head.events).slice(0, 8); }

/**
 * Returns the fragment that restores what a page shows.
 * @param {Page} page
 */
function placeOf(page) {
  const { run, scale, filter } = page, view = /** @type {any} */ (page.view), place = new URLSearchParams();
  const eventOf = (/** @type {number} */ record) => run.leftOut + record + 1;
  const range = scale.range()?.map((/** @type {number} */ edge) => Number(edge.toFixed(6)));
  const values = {
    event: view.selected >= 0 && eventOf(run.moments[view.selected]),
    message: view.selectedMessage >= 0 && run.messages.id[view.selectedMessage],
    fault: view.selectedFault && run.faults.indexOf(view.selectedFault),
    range: range?.join() ?? 'all',
    axis: scale.mode !== AXES[0] && scale.mode,
    past: page.anchor >= 0 && view.hops,
    of: page.anchor >= 0 && eventOf(page.anchor),
    only: filter.past && 1,
    find: filter.text || null,
    slot: filter.slot && /** @type {number[]} */ (filter.slot).join('-'),
    clocks: view.showClocks !== page.hasSkews && Number(view.showClocks),
    theme: view.dark !== page.darkScheme.matches && (view.dark ? 'dark' : 'light'),
  };
  for (const [name, value] of Object.entries(values)) if (value !== false && value !== null) place.set(name, String(value));
  for (const { parameter, hidden, choices } of page.menu.groups) {
    for (const { value, name } of choices) if (hidden.has(value)) place.append(parameter, name);
  }
  place.set('trace', traceMark(run));
  return place.toString().replaceAll('%2C', ',');
}

/**
 * Shows what a fragment asks for, and ignores what the run lacks. One with a `range` is complete. Any other only
 * changes the first view.
 * @param {Page} page
 * @param {string} fragment
 */
function goToPlace(page, fragment) {
  const { run, scale, filter } = page, view = /** @type {any} */ (page.view);
  let asked = new URLSearchParams(fragment);
  if (asked.has('trace') && asked.get('trace') !== traceMark(run)) asked = new URLSearchParams();
  const recordOf = (/** @type {string} */ name) => {
    const record = (numberIn(asked, name) ?? 0) - run.leftOut - 1;
    return run.momentOf[record] === undefined ? -1 : record;
  };
  const isComplete = asked.has('range');

  page.theme(asked.has('theme') ? asked.get('theme') === 'dark' : page.darkScheme.matches);
  view.showClocks = Boolean(numberIn(asked, 'clocks') ?? page.hasSkews);
  for (const { parameter, hidden, choices } of page.menu.groups) {
    hidden.clear();
    for (const { value, name } of choices) if (asked.getAll(parameter).includes(name)) hidden.add(value);
  }
  if (!isComplete) filter.classes.add('burst');
  page.enter('search', asked.get('find') ?? '');
  page.enter('slot', asked.get('slot') ?? '');
  page.pin(-1);
  page.setHops(ALL_HOPS);
  const axis = AXES.find((name) => name === asked.get('axis')) ?? AXES[0];
  if (axis !== scale.mode) page.mode(axis);
  if (!isComplete) page.begin();

  if (recordOf('event') >= 0) page.select(run.momentOf[recordOf('event')]);
  const message = run.byName.get(numberIn(asked, 'message')), fault = run.faults[numberIn(asked, 'fault') ?? -1];
  if (message !== undefined || fault) page.select(view.selected, { message, fault });
  if (recordOf('of') >= 0) page.pin(recordOf('of'));
  if (asked.has('past')) page.hops(numberIn(asked, 'past'));
  if (asked.has('only')) page.only(true);

  const range = asked.get('range')?.split(',').map(Number) ?? [], moments = numberIn(asked, 'moments');
  if (moments && view.selected >= 0) {
    const visible = /** @type {number[]} */ (filter.visible), at = Math.max(0, visible.findIndex((k) => k >= view.selected));
    const edge = (/** @type {number} */ offset) => visible[Math.round(Math.max(0, Math.min(visible.length - 1, at + offset)))] ?? 0;
    scale.show([edge(-moments / 2), edge(moments / 2)]);
  } else if (isComplete) {
    scale.show(range.length === 2 && range.every(Number.isFinite) && range[0] <= range[1] ? range : null);
  }
  if (asked.has('fit')) scale.fit();
  page.paint();
}
