// Colours after Okabe and Ito, one set for light and one for dark: distinguishable with every common colour blindness.
// Important differences are also shown by shape: lost ends in a cross, cut in a bar, damaged in a zigzag, a second copy is
// dashed.

const LIGHT = {
  paper: '#ffffff', band: '#f4f6f8', ink: '#1c2430', soft: '#5c6877', faint: '#c9d0d8', rule: '#e3e7ec',
  alarm: '#c8004c', alarmSoft: '#c8004c18', down: '#9aa4b0', pause: '#b87800', select: '#0b57d0', found: '#a37b00',
  skew: '#8a5fbf', kept: '#00794f', quiet: '#a9b4c0', request: '#6b7683', response: '#94a0ad',
  hues: ['#0072b2', '#d55e00', '#009e73', '#b0508c', '#3f9fdb', '#b98500', '#5b4bb3', '#7a5230'],
  moreHues: ['#1c2430', '#f01fa8', '#a3c400', '#00c4d6', '#a02bff', '#001f8f', '#ff9e80', '#5c6b00'],
  groups: ['#0072b2', '#e69f00', '#009e73', '#cc79a7'],
};
const DARK = {
  paper: '#12161c', band: '#1a2029', ink: '#e8edf3', soft: '#9aa7b5', faint: '#3c4653', rule: '#262e39',
  alarm: '#ff5c8f', alarmSoft: '#ff5c8f20', down: '#6b7683', pause: '#f0b440', select: '#7db4ff', found: '#ffd24d',
  skew: '#b795e8', kept: '#3fd09b', quiet: '#5a6675', request: '#8d99a8', response: '#66727f',
  hues: ['#56b4e9', '#f28e4b', '#2fc79a', '#e58cc0', '#8fd3ff', '#f0c24d', '#a99bf5', '#c9a27e'],
  moreHues: ['#e8edf3', '#ff3fd0', '#b5e61d', '#00f0f0', '#b04dff', '#4d6dff', '#ffc9b8', '#8a9a30'],
  groups: ['#56b4e9', '#e6b34d', '#2fc79a', '#e58cc0'],
};

/** The colour and the weight of each kind of message; heartbeats stay in the background. No two kinds share a colour. */
function kindStyles(run, colours) {
  let next = 0, nextQuiet = 0;
  // Steps of the golden angle never return to an earlier hue.
  const further = (number, chroma, light) => `oklch(${colours === DARK ? 1.28 - light : light} ${chroma} ${(20 + 137.5 * number) % 360})`;
  return run.kinds.map((name) => {
    if (name === 'request' || name === 'response') return { colour: colours[name], wide: 1, back: true };
    const quiet = /heartbeat|keep-?alive|\bping\b|\bpong\b/.test(name);
    if (quiet || name === 'close') return { colour: nextQuiet++ ? further(nextQuiet, 0.07, 0.78) : colours.quiet, wide: 1, back: true, quiet };
    const hue = [...colours.hues, ...colours.moreHues][next] ?? further(next, 0.17, 0.5);
    return { colour: hue, wide: next++ < colours.hues.length ? 1.5 : 2.6 };
  });
}

/** A ballot's colour: ballots that follow each other differ. */
function ballotColour(run, colours, ballot) {
  run.ballots ??= [...new Set(Array.from(run.steps.ballot).filter((b) => b >= 0))].sort((a, b) => a - b);
  return colours.hues[run.ballots.indexOf(ballot) % colours.hues.length];
}
