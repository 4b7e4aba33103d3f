/** @file The hook of Mocha. All files are loaded in the boot, and their process then runs one test. */
'use strict';
const suite = require('./suite.cjs');

/** The longest delay of a timer, in milliseconds. */
const NEVER = 2 ** 31 - 1;
/** The errors of the files that cannot be loaded, by their names. @type {Map<string, unknown>} */
const unloaded = new Map();
/** Whether a test has been selected. It may use Mocha itself, as those of plugins do. */
let hasSelected = false;

/** @param {any} group @param {string[]} titles @returns {Array<[string, any]>} The tests that are not skipped, after their names. */
function testsOf(group, titles) {
  if (group.pending) return [];
  const own = group.tests.filter((/** @type {any} */ test) => !test.pending);
  return [
    ...own.map((/** @type {any} */ test) => [suite.nameOf(test.file ?? group.file ?? '', [...titles, test.title]), test]),
    ...group.suites.flatMap((/** @type {any} */ child) => testsOf(child, [...titles, child.title])),
  ];
}

/**
 * Replaces a method, if this version has it, until a test is selected.
 * @param {any} prototype @param {string} name
 * @param {(self: any, original: (...values: any[]) => any, ...values: any[]) => unknown} replacement
 */
function replaceInBoot(prototype, name, replacement) {
  const original = prototype[name];
  if (!original) return;
  prototype[name] = function (/** @type {unknown[]} */ ...values) {
    return hasSelected ? original.apply(this, values) : replacement(this, original.bind(this), ...values);
  };
}

/** Loads the files in this process and one by one, so that an error affects only its file. @param {any} prototype That of `Mocha`. */
function isolateLoading(prototype) {
  /** @type {unknown} */
  let ui;
  let isLoaded = false;

  /** Makes each file the only one in turn. @param {any} mocha @returns {Generator<(error: unknown) => void>} Its error handler. */
  function* eachFile(mocha) {
    const { files } = mocha;
    for (const file of files) {
      const lists = Object.entries(mocha.suite).filter(([, value]) => Array.isArray(value));
      const before = Object.fromEntries(lists.map(([key, list]) => [key, [...list]]));
      mocha.files = [file];
      yield (error) => {
        unloaded.set(suite.nameOf(file), error);
        suite.listUnloaded(file, error);
        Object.assign(mocha.suite, before);
        // An error in a `describe` leaves that open, so later files would become part of it.
        mocha.ui(ui);
      };
    }
    mocha.files = files;
    isLoaded = true;
  }

  replaceInBoot(prototype, 'ui', (_, original, name) => {
    ui = name;
    return original(name);
  });
  replaceInBoot(prototype, 'loadFiles', (mocha, load, done) => {
    for (const discard of eachFile(mocha)) {
      try {
        load();
      } catch (error) {
        discard(error);
      }
    }
    done?.();
  });
  replaceInBoot(prototype, 'loadFilesAsync', async (mocha, load, options) => {
    for (const discard of eachFile(mocha)) await load(options).catch(discard);
  });
  replaceInBoot(prototype, 'parallelMode', (mocha) => mocha);
  // With `--parallel`, the command leaves the loading to the workers.
  replaceInBoot(prototype, 'run', (mocha, run, done) =>
    mocha.options.parallel && mocha.loadFilesAsync && !isLoaded ? mocha.loadFilesAsync().then(() => run(done)) : run(done));
}

/** Lists the tests, and removes all but the selected one. @param {any} runner @param {any} root @returns {any[]} One copy of that for each run. */
function prune(runner, root) {
  const unique = suite.numbering();
  const wanted = testsOf(root, []).filter(([, test]) => Boolean(test.fullTitle().match(runner._grep)) !== Boolean(runner._invert));
  /** @type {Array<[string, any]>} */
  const tests = wanted.map(([name, test]) => [unique(name), test]);
  tests.forEach(([name]) => suite.send('test', { name }));
  const selected = suite.select();
  hasSelected = true;
  if (unloaded.has(selected)) suite.finish([unloaded.get(selected)]);
  const test = suite.find(tests, selected);
  const copy = () => Object.assign(new test.constructor(test.title, test.fn), { parent: test.parent, ctx: test.ctx, file: test.file });
  const runs = [test, ...Array.from({ length: suite.MAX_RUNS - 1 }, copy)];
  Object.assign(test.parent, { _bail: false, tests: runs, suites: [] });
  for (let group = test.parent; group.parent; group = group.parent) Object.assign(group.parent, { tests: [], suites: [group] });
  runner.grep(/.*/, false);
  return runs;
}

/** Makes a setting of a test or a hook constant. @param {any} runnable @param {string} name @param {number} value */
function pin(runnable, name, value) {
  runnable[name] = (/** @type {unknown[]} */ ...values) => (values.length ? runnable : value);
}

/** Reports the time and the verdict of each run of a test. @param {any} runner @param {any[]} runs */
function observe(runner, runs) {
  const { hook, hookUp, runTest } = runner;
  runner.removeAllListeners();
  runner.fullStackTrace = true;
  for (const test of runs) {
    pin(test, 'timeout', NEVER);
    pin(test, 'retries', 0);
  }
  runner.on('hook', (/** @type {any} */ runnable) => pin(runnable, 'timeout', NEVER));
  runner.on('test end', () => suite.send('end'));
  // The hooks that follow a failure may hang, so it is reported at once. Mocha gives up after that of a hook.
  runner.on('fail', (/** @type {any} */ failed, /** @type {unknown} */ error) =>
    (failed.type === 'test' ? suite.report : suite.finish)([error]));
  // Some versions discard these errors, so the test would hang without a reason. In others they are uncaught exceptions.
  if (process.listenerCount('unhandledRejection')) process.on('unhandledRejection', (error) => suite.logChain(error));
  runner.runTest = (/** @type {Function} */ done) => {
    suite.send('begin');
    return runTest.call(runner, done);
  };
  runner.hookUp = (/** @type {string} */ name, /** @type {Function} */ done) =>
    hookUp.call(runner, name, async () => {
      suite.report([], runner.test?.state !== 'passed');
      await suite.pause();
      done();
    });
  runner.hook = (/** @type {string} */ name, /** @type {Function} */ done) =>
    name === 'afterAll' ? suite.finish([], true) : hook.call(runner, name, done);
}

/** @param {any} Mocha @param {() => void} onStart Is called if this process runs the tests. The command may start another for that. */
module.exports = (Mocha, onStart) => {
  isolateLoading(Mocha.prototype);
  // The first call follows the global setup, `--delay` and the filter for `.only`.
  replaceInBoot(Mocha.Runner.prototype, 'runSuite', (runner, runSuite, root, done) => {
    onStart();
    observe(runner, prune(runner, root));
    return runSuite(root, done);
  });
};
