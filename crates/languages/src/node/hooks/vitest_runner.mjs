/** @file The part of Vitest's hook that runs in its workers. */
import { createRequire } from 'node:module';

const require = createRequire(import.meta.url);
const suite = require('./suite.cjs');
const home = process.env.SEEDFAST_VITEST;
const Runner = (await import(`${home}/dist/index.js`)).TestRunner ?? (await import(`${home}/dist/runners.js`)).VitestTestRunner;
const bodyOf = Runner.getTestFn ?? (await import(`${home}/dist/suite.js`)).getFn;

/** @param {any} group @param {string} name @returns {Array<[string, any]>} The tests, after their names. */
function testsOf(group, name) {
  return group.tasks.flatMap((/** @type {any} */ task) =>
    task.tasks ? testsOf(task, `${name} > ${task.name}`) : [[`${name} > ${task.name}`, task]]);
}

/** @type {string | undefined} */
let selected;
/** @type {unknown[]} */
const uncaught = [];

/** Logs the error at once, because the test may now hang and never report it. @param {unknown} error */
function onUncaught(error) {
  uncaught.push(error);
  suite.logChain(error);
}

export default class extends Runner {
  /** @param {string[]} paths */
  onBeforeCollect(paths) {
    if (this.config.env.SEEDFAST_LISTS === 'false' && selected === undefined) {
      suite.capture(console);
      for (const event of ['uncaughtException', 'unhandledRejection']) process.on(event, onUncaught);
      selected = suite.select();
    }
    const name = selected;
    this.isWanted = name === undefined || paths.some((path) => suite.isWithin(name, suite.nameOf(path)));
    return super.onBeforeCollect?.(paths);
  }

  /** @param {string} path @param {string} source */
  importFile(path, source) {
    return this.isWanted ? super.importFile(path, source) : undefined;
  }

  /** Lists the tests of the files, or removes all but the selected one. @param {any[]} files */
  onBeforeRunFiles(files) {
    for (const file of files.splice(0).filter(() => this.isWanted)) {
      const unique = suite.numbering();
      const wanted = testsOf(file, suite.nameOf(file.filepath)).filter(([, test]) => test.mode === 'run');
      /** @type {Array<[string, any]>} */
      const tests = wanted.map(([name, test]) => [unique(name), test]);
      const errors = file.result?.errors ?? [];
      if (selected === undefined) {
        if (errors.length) suite.listUnloaded(file.filepath, errors[0]);
        else tests.forEach(([name]) => suite.send('test', { name }));
        continue;
      }
      if (errors.length) suite.finish(errors);
      const test = suite.find(tests, selected);
      Object.assign(test, { retry: 0, repeats: 0, concurrent: false });
      for (let task = test; task !== file; task = task.suite ?? file) (task.suite ?? file).tasks = [task];
      (test.suite ?? file).tasks = Array(suite.MAX_RUNS).fill(test);
      files.push(file);
    }
    return super.onBeforeRunFiles?.(files);
  }

  /** @param {any} test */
  async runTask(test) {
    suite.send('begin');
    try {
      await bodyOf(test)();
    } finally {
      suite.send('end');
    }
  }

  /** @param {any} test */
  async onAfterRunTask(test) {
    const errors = test.result.errors ?? [];
    // The body has at most one error, unless its assertions are soft.
    if (errors.length > 1) suite.markUnclean();
    suite.report([...errors, ...uncaught.splice(0)], test.result.state === 'skip');
    await super.onAfterRunTask?.(test);
    // Vitest does not run a test that has failed.
    test.result = { state: 'pass' };
    await suite.pause();
  }

  /** Runs only if a `beforeAll` has failed, or the test has skipped itself. @param {any} group */
  onAfterRunSuite(group) {
    suite.finish(group.result.errors ?? [], !group.result.errors);
  }
}
