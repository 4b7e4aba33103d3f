/** @file The part of AVA's hook that runs in its workers, before their own code. */
import { createRequire } from 'node:module';
import { workerData } from 'node:worker_threads';

const suite = createRequire(import.meta.url)('./suite.cjs');
const home = process.env.SEEDFAST_AVA;
const runner = (await import(`${home}/lib/runner.js`)).default.prototype;
const test = (await import(`${home}/lib/test.js`)).default.prototype;
const { runSingle, runTest, start } = runner;
const { runTeardowns } = test;
// AVA replaces it.
const { exit } = process;
/** The messages of the assertion errors in which AVA wraps an exception. */
const WRAPPER = /^(Error thrown in test|Rejected promise returned by test|Assertion failed)$/;

/** @param {any} error @returns {unknown} The test's own exception, or its failed assertion with the values in the message. */
function unwrap(error) {
  const details = error?.formattedDetails ?? error?.values;
  if (!Array.isArray(details)) return error;
  const cause = error.cause ?? error.savedError;
  if (WRAPPER.test(error.message) && cause?.message) return cause;
  const message = [error.message, ...details.flatMap(({ label, formatted }) => [label, formatted])].join(' ');
  return { name: error.name, message: message.replace(/\s+/g, ' ').trim(), stack: error.assertionStack || cause?.stack, cause: error.cause };
}

/** @param {string} file The name of the worker's file. */
function list(file) {
  runner.runHooks = async () => true;
  runner.runTest = async (/** @type {any} */ { title }) => suite.send('test', { name: `${file} > ${title}` });
  // The hooks that would close the file's connections have not run.
  runner.start = function () {
    return start.call(this).then(() => exit(0));
  };
}

/** @param {string} file The name of the worker's file. @param {string} selected */
function runOnly(file, selected) {
  const unique = suite.numbering();
  /** AVA allows a rejection to be handled later. @type {Map<unknown, unknown>} */
  const unhandled = new Map();
  process.on('unhandledRejection', (error, promise) => {
    unhandled.set(promise, error);
    // The test may now hang, and never report it.
    suite.logChain(error);
  });
  process.on('rejectionHandled', (promise) => unhandled.delete(promise));
  /** @type {any} */
  let running;
  // A failed assertion in a callback throws an error without its details.
  process.on('uncaughtException', (error) => suite.finish([unwrap(running?.assertError ?? error), error]));
  test.timeout = () => {};
  test.runTeardowns = function () {
    if (this === running) suite.send('end');
    return runTeardowns.call(this);
  };
  runner.start = function () {
    const tasks = [...this.tasks.serial, ...this.tasks.concurrent];
    const task = suite.find(tasks.map((one) => [unique(`${file} > ${one.title}`), one]), selected);
    Object.assign(this.tasks, { serial: [task], concurrent: [] });
    return start.call(this);
  };
  /** @param {any} runnable A test or a hook. */
  runner.runSingle = async function (runnable) {
    if (runnable.metadata.type === 'test') {
      running = runnable;
      suite.send('begin');
    }
    const result = await runSingle.call(this, runnable);
    for (const line of result.logs) suite.log(line);
    if (result.passed) return result;
    if (runnable.metadata.type === 'before') suite.finish([unwrap(result.error)]);
    // AVA omits these hooks after a failure.
    if (runnable !== running || this.tasks.afterEach.length) suite.markUnclean();
    suite.report([unwrap(result.error)]);
    return result;
  };
  /** @param {...unknown} rest */
  runner.runTest = async function (...rest) {
    for (;;) {
      await runTest.apply(this, rest);
      suite.report([...unhandled.values()]);
      unhandled.clear();
      await suite.pause();
    }
  };
}

/** @param {any} options Those of the worker, which AVA has not read yet. */
function install(options) {
  const { isListing, names } = options.seedfast;
  if (isListing) return list(names[options.file]);
  suite.capture(console);
  const selected = suite.select();
  options.file = Object.keys(names).find((path) => suite.isWithin(selected, names[path]));
  runOnly(names[options.file], selected);
}

// A worker is a thread or a process.
if (workerData) install(workerData.options);
else process.once('message', (/** @type {any} */ message) => install(message.ava.options));
await import(`${home}/lib/worker/base.js`);
