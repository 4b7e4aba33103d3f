/** @file The hook of tape. All files are loaded in the boot, and their process then runs one test. */
'use strict';
const { inspect } = require('util');
const suite = require('./suite.cjs');

/** @param {any} result That of a failed assertion. @returns {unknown} The exception that it has met, or one with its values. */
function errorOf(result) {
  const { actual, error, expected, name, operator } = result;
  if (operator === 'error') return actual ?? error;
  const [wanted, found] = [expected, actual].map((value) => (value instanceof Error ? value : inspect(value, { breakLength: Infinity })));
  const values = 'actual' in result ? `: expected ${wanted}, got ${found}` : '';
  return { name: 'AssertionError', message: `${name}${values}`, stack: error?.stack };
}

/** Turns off the timeouts of a test and its subtests, and reports their first failure. @param {any} test */
function observe(test) {
  Object.assign(test, { timeoutAfter() {}, _defaultTimeout: undefined });
  test.on('test', observe);
  test.on('result', (/** @type {any} */ result) => {
    if (typeof result === 'string') suite.log(result);
    else if (!result.ok && !result.todo && !result.skip) suite.report([errorOf(result)]);
  });
}

/** Lists the tests, and runs the selected one. @param {Array<[string, any]>} tests */
async function runOne(tests) {
  tests.forEach(([name]) => suite.send('test', { name }));
  const first = suite.find(tests, suite.select());
  // The output is often piped into a formatter.
  suite.capture(console);
  process.on('uncaughtExceptionMonitor', (error) => process.listenerCount('uncaughtException') || suite.finish([error]));
  const prototype = Object.getPrototypeOf(first);
  for (let test = first; ; test = new prototype.constructor(first.name, {}, first._cb)) {
    observe(test);
    // tape checks the planned number of assertions after this event.
    const ended = new Promise((resolve) => test.on('end', resolve));
    suite.send('begin');
    prototype.run.call(test);
    await ended;
    suite.report([]);
    await suite.pause();
  }
}

/** @param {any} Results The class of tape's queue of tests. @param {() => void} onStart */
module.exports = ({ prototype }, onStart) => {
  const { push } = prototype;
  const unique = suite.numbering();
  /** @type {Array<[string, any]>} */
  const tests = [];
  /** @param {any} test */
  prototype.push = function (test) {
    const file = suite.placeOf(new Error())?.replace(/:\d+$/, '') ?? process.argv[1];
    if (!test._skip && !test._todo) tests.push([unique(suite.nameOf(file, [test.name])), test]);
    this.tests.push(test);
    // tape starts its first test when the files are loaded.
    test.run = () => {
      prototype.push = push;
      onStart();
      void runOne(tests.filter(([, one]) => !this._only || [one, one.name].includes(this._only)));
    };
  };
};
