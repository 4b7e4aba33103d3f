// A cycle of transactions, drawn from the record of its failure.

/** @typedef {{steps: string, place: string, dependency: string, reason: string, node: number, at: number}} CycleLink */

/**
 * Returns the moment at which a transaction completed, or began if it never did; -1 if the picture lacks it.
 * @param {{moments: Int32Array, lane: ArrayLike<number>, at: ArrayLike<number>}} run
 * @param {CycleLink} link
 * @returns {number}
 */
function momentOfTransaction(run, link) {
  return run.moments.findLastIndex((record) => run.at[record] === link.at && run.lane[record] === link.node);
}

/**
 * Draws the transactions from left to right, with the last dependency leading back below them.
 * @param {Parameters<typeof momentOfTransaction>[0]} run
 * @param {HTMLElement} figure It stays hidden if the violation has no cycle.
 * @param {CycleLink[]} cycle
 * @param {(moment: number) => void} select
 */
function drawCycle(run, figure, cycle, select) {
  if (cycle.length < 2) return;
  const row = element('div', { class: 'transactions' }), ring = element('div', { class: 'ring' }, row);
  cycle.forEach((link, i) => {
    const { steps, place, dependency: kind, reason } = link, label = `T${i + 1}`, moment = momentOfTransaction(run, link);
    const button = element('button', { type: 'button', disabled: moment < 0, onclick: () => select(moment) },
      element('b', {}, label), ' ', element('small', {}, place), element('code', {}, steps));
    const isLast = i === cycle.length - 1;
    row.append(button);
    (isLast ? ring : row).append(element('div', { class: `${isLast ? 'closing' : 'onward'} ${kind}` }, element('b', {}, kind), ' ', element('span', {}, reason)));
  });
  figure.append(ring);
  figure.hidden = false;
}
