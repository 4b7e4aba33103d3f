// The result of `why`: the share of runs that fail if they keep this run up to a time, and the windows in which it rises.

/**
 * @typedef {{failed: number, runs: number}} FailureShare
 * @typedef {{from: number, to: number, before: FailureShare, after: FailureShare}} WhyWindow
 * @typedef {{curve: (FailureShare & {kept_until: number | null})[], windows: WhyWindow[], likely_from_start: boolean}} WhyResult
 * @typedef {{width: number, length: number, placeOfTime(time: number): number, xOfTime(time: number): number}} TimeAxis
 * @typedef {{paper: string, rule: string, found: string, alarm: string, ink: string}} CurveColours
 */

/** The height of the curve's canvas, and the places of 100 % and 0 % on it, in pixels. */
const CURVE = { height: 96, all: 26, none: 88 };

/**
 * Describes the result in one line.
 * @param {WhyResult} why
 * @returns {string}
 */
function whyCaption({ windows: [first], likely_from_start: isLikely }) {
  const subject = 'Share of runs that fail if they keep this run up to here';
  if (!first) return `${subject}: ${isLikely ? 'high from the start' : 'no moment stands out'}`;
  const [before, after] = [first.before, first.after].map((share) => Math.round(100 * share.failed / share.runs));
  const when = first.from === first.to ? `at ${clock(first.from)}` : `between ${clock(first.from)} and ${clock(first.to)}`;
  return `${subject}: from ${before} % to ${after} % ${when}`;
}

/**
 * Shades the windows, the steepest one darkest.
 * @param {CanvasRenderingContext2D} c
 * @param {WhyResult} why
 * @param {(time: number) => number} x
 * @param {[number, number]} extent The top and the bottom.
 * @param {CurveColours} colours
 */
function shadeWindows(c, why, x, [top, bottom], colours) {
  c.fillStyle = colours.found;
  why.windows.forEach(({ from, to }, rank) => {
    c.globalAlpha = rank ? 0.15 : 0.35;
    c.fillRect(x(from) - 6, top, x(to) - x(from) + 12, bottom - top);
  });
  c.globalAlpha = 1;
}

/**
 * Draws the curve over the whole run, on the axis of the minimap. A dot grows with the number of its runs.
 * @param {HTMLCanvasElement} canvas
 * @param {WhyResult} why
 * @param {TimeAxis} scale
 * @param {CurveColours} colours
 */
function drawCurve(canvas, why, scale, colours) {
  const c = canvas.getContext('2d'), ratio = window.devicePixelRatio || 1, { width } = scale;
  if (!c) return;
  Object.assign(canvas, { width: Math.round(width * ratio), height: Math.round(CURVE.height * ratio), ariaLabel: whyCaption(why) });
  Object.assign(canvas.style, { width: `${width}px`, height: `${CURVE.height}px` });
  c.scale(ratio, ratio);
  /** @param {number} time */
  const x = (time) => scale.placeOfTime(time) / scale.length * (width - 4) + 2;
  c.fillStyle = colours.rule;
  for (const y of [CURVE.all, CURVE.none]) c.fillRect(0, y, width, 1);
  shadeWindows(c, why, x, [CURVE.all - 4, CURVE.height], colours);
  const line = new Path2D();
  c.fillStyle = c.strokeStyle = colours.alarm;
  for (const { kept_until: time, failed, runs } of why.curve) {
    const y = CURVE.none + (CURVE.all - CURVE.none) * failed / runs;
    line.lineTo(x(time ?? 0), y);
    c.beginPath();
    c.arc(x(time ?? 0), y, Math.min(4, Math.sqrt(runs) / 1.8), 0, 2 * Math.PI);
    c.fill();
  }
  c.stroke(line);
  c.fillStyle = colours.ink;
  c.font = '12px system-ui, sans-serif';
  c.fillText(whyCaption(why), 4, 15);
}
