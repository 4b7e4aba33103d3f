// The fragment of a page's address, which holds what the page shows, so that a reload or a copy shows the same.

/** Milliseconds for which a change has to last before it is written. Browsers limit how often an address may change. */
const ADDRESS_MILLIS = 100;
let addressTimer = 0;

/** @param {string} fragment */
function writeAddress(fragment) {
  clearTimeout(addressTimer);
  // The picture within a campaign's page has no address of its own.
  if (location.protocol !== 'about:' && location.hash.slice(1) !== fragment) history.replaceState(null, '', `#${fragment}`);
}

/**
 * Writes a fragment unless another one follows at once, as in a drag.
 * @param {string} fragment
 */
function writeAddressSoon(fragment) {
  clearTimeout(addressTimer);
  addressTimer = window.setTimeout(() => writeAddress(fragment), ADDRESS_MILLIS);
}

/**
 * Returns a parameter that is a number, or undefined if it is absent or anything else.
 * @param {URLSearchParams} parameters
 * @param {string} name
 */
function numberIn(parameters, name) {
  const number = Number(parameters.get(name) || NaN);
  return Number.isFinite(number) ? number : undefined;
}
