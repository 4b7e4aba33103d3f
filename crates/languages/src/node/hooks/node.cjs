/**
 * @file The hook of `node --test`, in the process of one file: lists its tests, or runs one.
 *
 * Node cannot list tests, and its patterns match other tests from version to version. But each test is an asynchronous
 * resource, which leads to their class.
 */
'use strict';
const suite = require('./suite.cjs');

/** The milliseconds after which a file is taken to define no further test. */
const NEXT_TEST = 3000;
const { setTimeout, clearTimeout } = globalThis;
const { SEEDFAST_PROGRAM: program, SEEDFAST_TEST: selected } = process.env;
const file = process.argv[1];
/** @type {NodeJS.Timeout | undefined} */
let timer;

/** Ends a listing. The hooks that would close the file's connections have not run. */
function exitWhenIdle() {
  clearTimeout(timer);
  timer = setTimeout(() => process.exit(0), NEXT_TEST).unref();
}

/** @param {any} test @returns {string} */
const nameOf = (test) => (test.parent ? `${nameOf(test.parent)} > ${test.name}` : suite.nameOf(file));
/** @param {any} test @returns {boolean} Whether it is the root, or a `describe` outside any test. */
const isGroup = (test) => !test.parent || (test.constructor.name === 'Suite' && isGroup(test.parent));
/** @param {any} error @returns {any} The error of the user's code. */
const causeOf = (error) => (error.code === 'ERR_TEST_FAILURE' && error.failureType !== 'testTimeoutFailure' ? (error.cause ?? error) : error);
/** @param {any} test @returns {any[]} The errors of its subtests, and its own. */
const errorsOf = (test) => [...test.subtests.flatMap(errorsOf), ...(test.error && !test.isTodo ? [causeOf(test.error)] : [])];
/** @param {any} test @returns {any[]} The errors of its groups. */
const errorsAbove = ({ parent }) => (parent ? [...(parent.error ? [causeOf(parent.error)] : []), ...errorsAbove(parent)] : []);

/** @param {any} prototype That of all tests, groups and hooks. */
function install(prototype) {
  const { createHook, postRun, run } = prototype;
  const unique = suite.numbering();
  const names = new Map();
  /** @param {any} test @returns {string} */
  const listedName = (test) => names.get(test) ?? names.set(test, unique(nameOf(test))).get(test);
  /** @param {any} test @returns {boolean} */
  const isWanted = (test) => selected !== undefined && suite.isWithin(selected, nameOf(test));
  /** @param {any} test @returns {boolean} */
  const isUnit = (test) => test.constructor.name === 'Test' && test.parent && isGroup(test.parent);

  /** Runs the selected test as often as the driver asks. Its group never ends. @param {any} first @param {unknown[]} rest */
  async function runSelected(first, rest) {
    const { name, parent } = first;
    // A proxy keeps the number of parameters, by which Node recognises a callback.
    const fn = new Proxy(first.fn, {
      apply(...call) {
        suite.send('begin');
        const result = Reflect.apply(...call);
        return result instanceof Promise ? result.finally(() => suite.send('end')) : result;
      },
    });
    process.prependListener('beforeExit', () => {
      suite.send('verdict', { ending: 'Hung', error: 'it waits, although no timer or connection is left' });
      process.exit();
    });
    for (let test = first; ; test = new first.constructor({ name, parent })) {
      Object.assign(test, { fn, timeout: null, postRun() {} });
      await run.apply(test, rest);
      suite.report([...errorsAbove(test), ...errorsOf(test)], test.skipped || test.isTodo);
      test.mock?.reset();
      await suite.pause();
    }
  }

  /** @param {string} name @param {Function} body @param {unknown} options */
  prototype.createHook = function (name, body, options) {
    return createHook.call(this, name, !isGroup(this) || isWanted(this) ? body : () => {}, options);
  };
  /** @this {any} @param {...unknown} rest */
  prototype.run = function (...rest) {
    if (isUnit(this) && listedName(this) === selected) return runSelected(this, rest);
    if (isUnit(this)) {
      if (selected === undefined) {
        if (!this.skipped && !this.filtered) suite.send('test', { name: listedName(this), program: Number(program) });
        exitWhenIdle();
      }
      this.fn = () => {};
      this.skip();
    }
    return run.apply(this, rest);
  };
  /** @param {...unknown} rest */
  prototype.postRun = function (...rest) {
    if (this.hookType && this.error) suite.markUnclean();
    // The test is cancelled without having run if a hook of its group fails.
    if (isUnit(this) && listedName(this) === selected) suite.finish([...errorsAbove(this), ...errorsOf(this), new Error('the test never ran')]);
    return postRun.apply(this, rest);
  };
}

const watch = require('async_hooks').createHook({
  init(_id, type, _trigger, resource) {
    if (type === 'Test') {
      watch.disable();
      install(Object.getPrototypeOf(resource));
    }
  },
}).enable();

if (selected === undefined) {
  suite.log(`[suite] program ${program} ${process.cwd()}`);
  exitWhenIdle();
  process.on('uncaughtExceptionMonitor', (error) => suite.listUnloaded(file, error, Number(program)));
} else {
  suite.watchUncaught();
  // The reporter's stream is meant for a parent, and binary.
  const write = process.stdout.write.bind(process.stdout);
  process.stdout.write = (data, /** @type {any[]} */ ...rest) => data[0] === 0xff || write(data, ...rest);
}
