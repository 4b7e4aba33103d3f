// The menu of filters: kinds of messages, classes of events, and lanes.

/**
 * @typedef {{value: number | string, name: string, label: string}} FilterChoice `name` stands in the address.
 * @typedef {{title: string, parameter: string, hidden: Set<number | string>, choices: FilterChoice[]}} FilterGroup
 */

class FilterMenu {
  /**
   * @param {HTMLElement} root
   * @param {{kinds: string[], lanes: number, nodes: number, messages: {kind: Uint8Array}}} run
   * @param {Record<'kinds' | 'classes' | 'lanes', Set<number | string>>} filter What is hidden.
   * @param {() => void} changed
   */
  constructor(root, run, filter, changed) {
    const counts = new Uint32Array(run.kinds.length);
    for (const kind of run.messages.kind) counts[kind]++;
    const kinds = run.kinds.map((name, value) => ({ value, name, label: `${name} (${counts[value]})` }));
    const classes = CLASSES.map(([name, label]) => ({ value: name, name, label }));
    const lanes = Array.from({ length: run.lanes }, (_, value) =>
      ({ value, name: value < run.nodes ? `n${value}` : `c${value - run.nodes}`, label: laneName(run, value) }));
    /** @type {FilterGroup[]} */
    this.groups = [
      { title: 'Messages', parameter: 'hide-kind', hidden: filter.kinds, choices: kinds },
      { title: 'Events', parameter: 'hide', hidden: filter.classes, choices: classes },
      { title: 'Lanes', parameter: 'hide-lane', hidden: filter.lanes, choices: lanes },
    ];
    this.changed = changed;
    /** @type {(() => void)[]} For each box, what copies the filter into it. */
    this.updates = [];
    root.querySelector('#filter-body')?.append(...this.groups.filter(({ choices }) => choices.length).map((group) => this.fieldset(group)));
    const close = () => root.removeAttribute('open');
    document.addEventListener('pointerdown', (event) => { if (!event.composedPath().includes(root)) close(); });
    // A click beside the frame of a campaign's page does not reach this document.
    if (window !== window.top) window.addEventListener('blur', close);
  }

  /** @param {FilterGroup} group */
  fieldset({ title, parameter, hidden, choices }) {
    const show = (/** @type {FilterChoice[]} */ chosen, /** @type {boolean} */ isShown) => {
      for (const { value } of chosen) if (isShown) hidden.delete(value); else hidden.add(value);
      this.changed();
    };
    const labels = choices.map((choice) => {
      const box = element('input', { type: 'checkbox', onchange: () => show([choice], box.checked) });
      this.updates.push(() => { box.checked = !hidden.has(choice.value); });
      const swatch = parameter === 'hide-kind' ? element('i', { class: 'swatch', 'data-kind': choice.value }) : null;
      return element('label', {}, box, swatch, ` ${choice.label}`);
    });
    const buttons = ['all', 'none'].map((word) => element('button',
      { type: 'button', class: 'small', 'aria-label': `${title}: ${word}`, onclick: () => show(choices, word === 'all') }, word));
    return element('fieldset', {}, element('legend', {}, title, ...buttons), ...labels);
  }

  /** Shows the state of the filter, which lanes and addresses change too. */
  update() {
    for (const update of this.updates) update();
  }
}
