// A cycle of transactions, drawn from the text of its violation (harness/src/checkers/transactions/explain.rs).

/**
 * Returns the moment at which a transaction completed, or began if it never did; -1 if the picture lacks it.
 * @param {{head: {names: string[]}, moments: Int32Array, lane: ArrayLike<number>, at: ArrayLike<number>}} run
 * @param {string} place Such as `client-0, 1.204000 s to 1.311000 s`.
 * @returns {number}
 */
function momentOfTransaction(run, place) {
  const [, name, seconds] = place.match(/^([^,]+),.* ([\d.]+) s$/) ?? [];
  const micros = Math.round(Number(seconds) * 1e6);
  return run.moments.findLastIndex((record) => Math.floor(run.at[record] / 1e3) === micros && run.head.names[run.lane[record]] === name);
}

/**
 * Draws the transactions from left to right, with the last dependency leading back below them.
 * @param {Parameters<typeof momentOfTransaction>[0]} run
 * @param {HTMLElement} figure It stays hidden if the violation has no cycle.
 * @param {string} what
 * @param {(moment: number) => void} select
 */
function drawCycle(run, figure, what, select) {
  const transactions = [...what.matchAll(/^ +(T\d+) = (.*) {2}\((.*)\)$/gm)];
  const edges = [...what.matchAll(/^ +T\d+ -(\w+)-> T\d+: (.*)$/gm)];
  if (edges.length < 2 || transactions.length < edges.length) return;
  const row = element('div', { class: 'transactions' }), ring = element('div', { class: 'ring' }, row);
  edges.forEach(([, kind, reason], i) => {
    const [, label, steps, place] = transactions[i], moment = momentOfTransaction(run, place);
    const button = element('button', { type: 'button', disabled: moment < 0, onclick: () => select(moment) },
      element('b', {}, label), ' ', element('small', {}, place), element('code', {}, steps));
    const isLast = i === edges.length - 1;
    row.append(button);
    (isLast ? ring : row).append(element('div', { class: `${isLast ? 'closing' : 'onward'} ${kind}` }, element('b', {}, kind), ' ', element('span', {}, reason)));
  });
  figure.append(ring);
  figure.hidden = false;
}
