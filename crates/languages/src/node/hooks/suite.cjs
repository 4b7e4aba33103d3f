/** @file The messages between a runner in JavaScript and the driver of its suite. */
'use strict';
// Tests may mock the members of these modules.
const { openSync, readSync, writeSync } = require('fs');
const { join, relative } = require('path');
const { format, stripVTControlCharacters } = require('util');

const gate = openSync(`${process.env.SEEDFAST_SUITE}/8`, 'r');
const driver = openSync(`${process.env.SEEDFAST_SUITE}/9`, 'w');
const directory = process.cwd();
const { setTimeout } = globalThis;
const { exit } = process;
/** Vitest's own error for a timeout has no class. */
const TIMEOUT = /^(Test|Hook) timed out in \d+ms\.\nIf this is a long-running/;
const FRAME = /^ +at (?:async )?(?:(.*?) \()?(?:file:\/\/)?(.*):(\d+):\d+\)?$/gm;
const SOCKET_CALLS = ['connect', 'getaddrinfo', 'read', 'write'];
/** Maximum runs of a test. */
const MAX_RUNS = 4;
/** The current run of the test. `pause` has the seconds before the next one, once this one has its verdict. */
let run = { pause: NaN, isClean: true, hasUncaught: false };

/** Bounds a string, and replaces its lone surrogates. @param {string} text @returns {string} */
const wellFormed = (text) => Buffer.from(text.slice(0, 4000)).toString();

/** @param {...unknown} values What `console.log` takes. */
function log(...values) {
  let data = Buffer.from(`\n${format(...values)}\n`);
  while (data.length) data = data.subarray(writeSync(driver, data));
}

/** @param {string} word @param {unknown} [value] */
function send(word, value = null) {
  log(`[suite] ${word} ${JSON.stringify(value, (_, part) => (typeof part === 'string' ? wellFormed(part) : part))}`);
}

/** @param {string} file @param {string[]} [titles] @returns {string} The name of a test, or of its file. */
function nameOf(file, titles = []) {
  return wellFormed([relative(directory, file), ...titles].join(' > '));
}

/** @returns {(name: string) => string} A function that numbers repeated names. */
function numbering() {
  const counts = new Map();
  return (name) => {
    const count = (counts.get(name) ?? 0) + 1;
    counts.set(name, count);
    return wellFormed(count > 1 ? `${name} #${count}` : name);
  };
}

/** @param {Array<[string, any]>} tests @param {string} selected @returns {any} The test with that name. */
function find(tests, selected) {
  return tests.find(([name]) => name === selected)?.[1] ?? finish([new Error('its file has other tests than when it was listed')]);
}

/** @param {string} name @param {string} group @returns {boolean} Whether a test is in a file or a group. */
function isWithin(name, group) {
  return name === group || name.startsWith(`${group} > `);
}

/** @returns {any} The next line of the driver. */
function receive() {
  const buffer = Buffer.alloc(1 << 16);
  let length = 0;
  while (buffer[length - 1] !== 10) length += readSync(gate, buffer, length, buffer.length - length, null);
  return JSON.parse(buffer.toString('utf8', 0, length));
}

/** Notes uncaught errors. A listener would change their effects. */
function watchUncaught() {
  const { emit } = process;
  /** @type {any} */ (process).emit = (/** @type {any[]} */ ...event) => {
    if (['uncaughtExceptionMonitor', 'unhandledRejection'].includes(event[0]) && !isAssertion(event[1])) run.hasUncaught = true;
    if (event[0] === 'unhandledRejection' && isAssertion(event[1])) send('stray', verdictOf(event[1]));
    return Reflect.apply(emit, process, event);
  };
}

/** @returns {string} The test that a run selects. All runs share what precedes this call. */
function select() {
  watchUncaught();
  send('ready');
  const name = receive();
  // At its exit, tape fails for the tests that have not run, and a script would then not reach its next runner.
  if (name === null) process.removeAllListeners('exit');
  return name ?? exit(0);
}

/** Logs at once what a runner would print after the verdict. @param {Console} console */
function capture(console) {
  Object.assign(console, { debug: log, log, info: log, warn: log, error: log });
}

/** @param {any} error @returns {string} */
function describe(error) {
  if (typeof error?.message !== 'string') return format(error);
  const hasCode = typeof error.code === 'string' && error.code !== 'ERR_ASSERTION' && !error.message.includes(error.code);
  return stripVTControlCharacters(`${error.name ?? 'Error'}${hasCode ? ` [${error.code}]` : ''}: ${error.message}`);
}

/** @param {any} error @param {Set<unknown>} [seen] @returns {any[]} The error and its causes. */
function chainOf(error, seen = new Set()) {
  if (error === undefined || error === null || seen.has(error)) return [];
  seen.add(error);
  return [error, ...[error.cause, error.errors].flat().flatMap((cause) => chainOf(cause, seen))];
}

/** @param {any} error */
function logChain(error) {
  for (const link of chainOf(error).reverse()) log(describe(link));
}

/** @param {any} error @returns {Array<[string, string, number]>} The function, the path and the line of each frame. */
function framesOf(error) {
  // A message may quote another stack.
  const frames = String(error?.stack).replace(`: ${error?.message}`, '').matchAll(FRAME);
  return Array.from(frames, ([, name, path, line]) => [name ?? '<anonymous>', path, Number(line)]);
}

/** @param {any} error @returns {string | undefined} Its innermost place in the project, as `PATH:LINE`. */
function placeOf(error) {
  return framesOf(error).find(([, path]) => path.startsWith('/') && !path.includes('/node_modules/'))?.slice(1).join(':');
}

/** @param {any} error @returns {boolean} */
const isAssertion = (error) => Boolean(error?.matcherResult) || `${error?.name} ${error?.constructor?.name}`.includes('Assertion');
/** @param {any} error @returns {boolean} */
const isOfSocket = (error) => SOCKET_CALLS.includes(error.syscall) || error.code === 'ECONNRESET';
/** @param {any} error @returns {string} Most errors differ only in their codes. */
const classOf = (error) => [error.name, error.code].filter((part) => typeof part === 'string').join(' ');

/** @param {any} error @returns {object} The verdict on a test that has failed with it. */
function verdictOf(error) {
  const chain = chainOf(error);
  const isTimeout = error?.failureType === 'testTimeoutFailure' || TIMEOUT.test(error?.message);
  const ending = isAssertion(error) ? 'Failed' : isTimeout ? 'TimedOut' : 'Raised';
  return {
    ending,
    error: describe(error).split('\n').map((line) => line.trim()).filter(Boolean).slice(0, 3).join(' '),
    line: placeOf(error),
    origin: run.hasUncaught ? 'Uncaught' : ending === 'Raised' && chain.some(isOfSocket) ? 'Network' : 'Code',
    chain: chain.map((link) => [classOf(link), framesOf(link)]),
  };
}

/** Sends the first verdict of a run. It returns only if the test is to run again. @param {any[]} errors @param {boolean} [isSkipped] */
function report(errors, isSkipped = false) {
  if (!Number.isNaN(run.pause)) return;
  new Set(errors).forEach(logChain);
  send('verdict', errors.length && !isSkipped ? verdictOf(errors[0]) : { ending: isSkipped ? 'Skipped' : 'Passed' });
  run.pause = receive();
}

/** Notes that a fixture has failed, or was not torn down. */
function markUnclean() {
  run.isClean = false;
}

/** @returns {Promise<void> | undefined} The wait for the next run of the test, if the current one has its verdict. */
function pause() {
  const seconds = run.pause;
  if (Number.isNaN(seconds)) return undefined;
  send('pause', run.isClean);
  run = { pause: NaN, isClean: true, hasUncaught: false };
  return new Promise((resolve) => setTimeout(resolve, seconds * 1000));
}

/** Reports a fatal failure, and never returns. @param {any[]} errors @param {boolean} [isSkipped] */
function finish(errors, isSkipped = false) {
  for (;;) {
    report(errors, isSkipped);
    markUnclean();
    void pause();
  }
}

/** Lists a file that cannot be loaded. @param {string} file @param {any} error @param {number} [program] */
function listUnloaded(file, error, program) {
  log(`${nameOf(file)}: ${describe(error)}`);
  send('test', { name: nameOf(file), program, is_unloaded: true });
}

/**
 * Ends a runner that its hook cannot drive.
 * @param {string} runner @param {string} home The directory of its package. @param {string} needed What works instead.
 */
function refuse(runner, home, needed) {
  send('unsupported', `${runner} ${require(join(home, 'package.json')).version} is not supported: use ${needed}`);
  exit(1);
}

module.exports = {
  MAX_RUNS, capture, find, finish, isWithin, listUnloaded, log, logChain, markUnclean, nameOf, numbering, pause, placeOf, refuse,
  report, select, send, watchUncaught,
};
