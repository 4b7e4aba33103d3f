/** @file The messages between a runner in JavaScript and the driver of its suite. */
'use strict';
// Tests may mock the members of these modules.
const { openSync, readSync, writeSync } = require('fs');
const { relative } = require('path');
const { format, stripVTControlCharacters } = require('util');

const gate = openSync(`${process.env.SEEDFAST_SUITE}/8`, 'r');
const driver = openSync(`${process.env.SEEDFAST_SUITE}/9`, 'w');
const directory = process.cwd();
const TIMEOUT = /^(Error: )?(Exceeded timeout of|(test|hook) timed out (in|after)) /i;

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

/** @returns {(name: string) => string} A function that numbers the names which it has seen before. */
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

/** @returns {string} The test that a run selects. All runs share what precedes this call. */
function select() {
  send('ready');
  const buffer = Buffer.alloc(1 << 20);
  let length = 0;
  while (buffer[length - 1] !== 10) length += readSync(gate, buffer, length, buffer.length - length, null);
  return JSON.parse(buffer.toString('utf8', 0, length));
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

/** @param {any} error @param {Set<unknown>} [seen] */
function logChain(error, seen = new Set()) {
  if (error === undefined || error === null || seen.has(error)) return;
  seen.add(error);
  for (const cause of [error.cause, error.errors].flat()) logChain(cause, seen);
  log(describe(error));
}

/** @param {any} error @returns {string | undefined} Its innermost place in the project, as `PATH:LINE`. */
function placeOf(error) {
  const frames = String(error?.stack).matchAll(/^ +at (?:.*? \(|async )?(?:file:\/\/)?(\/.*:\d+):\d+\)?$/gm);
  return Array.from(frames, (frame) => frame[1]).find((place) => !place.includes('/node_modules/'));
}

/** Reports the verdict, and never returns. @param {any[]} errors @param {boolean} [isSkipped] */
function finish(errors, isSkipped = false) {
  /** @type {{ending: string, error?: string, line?: string}} */
  const verdict = { ending: isSkipped ? 'Skipped' : 'Passed' };
  if (errors.length && !isSkipped) {
    const [error] = errors;
    const seen = new Set();
    errors.forEach((one) => logChain(one, seen));
    verdict.error = describe(error).split('\n').map((line) => line.trim()).filter(Boolean).slice(0, 3).join(' ');
    const isAssertion = error?.matcherResult || /^\w*Assertion|^Error: expect[.(]/.test(verdict.error);
    verdict.ending = isAssertion ? 'Failed' : TIMEOUT.test(verdict.error) ? 'TimedOut' : 'Raised';
    verdict.line = placeOf(error);
  }
  send('verdict', verdict);
  for (;;) readSync(gate, Buffer.alloc(1));
}

/** Lists a file that cannot be loaded. @param {string} file @param {any} error @param {number} [program] */
function listUnloaded(file, error, program) {
  log(`${nameOf(file)}: ${describe(error)}`);
  send('test', { name: nameOf(file), program, is_unloaded: true });
}

module.exports = { capture, find, finish, isWithin, listUnloaded, log, logChain, nameOf, numbering, placeOf, select, send };
