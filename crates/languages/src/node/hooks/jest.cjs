/** @file The hook of Jest. A worker lists the tests and fills the cache of transforms; the main process runs one test. */
'use strict';
const suite = require('./suite.cjs');

/** The longest delay of a timer, in milliseconds. */
const NEVER = 2 ** 31 - 1;
const EMPTY_FILE = `${__dirname}/empty.cjs`;
/** @type {string | undefined} */
let selected;

/** @param {any} block @param {string[]} titles @returns {Array<[string[], any]>} The tests, after their titles. */
function testsOf(block, titles) {
  return block.children.flatMap((/** @type {any} */ child) =>
    child.children ? testsOf(child, [...titles, child.name]) : [[[...titles, child.name], child]]);
}

/** Lists the tests of a file, or removes all but the selected one. @param {any} state @param {string} path */
function prune(state, path) {
  const root = state.rootDescribeBlock;
  const unique = suite.numbering();
  const wanted = testsOf(root, []).filter(([titles]) => state.testNamePattern?.test(titles.join(' ')) ?? true);
  /** @type {Array<[string, any]>} */
  const tests = wanted.map(([titles, test]) => [unique(suite.nameOf(path, titles)), test]);
  if (selected === undefined) {
    tests.forEach(([name]) => suite.send('test', { name }));
    Object.assign(root, { children: [], hooks: [] });
    return;
  }
  const test = suite.find(tests, selected);
  test.timeout = NEVER;
  for (let child = test; child.parent; child = child.parent) {
    child.parent.children = [child];
    for (const hook of child.parent.hooks) hook.timeout = NEVER;
  }
  test.parent.children = Array.from({ length: suite.MAX_RUNS }, () => ({ ...test, concurrent: false, errors: [] }));
}

/**
 * Runs one file, as the setting `testRunner`.
 * @param {any} settings @param {any} config @param {any} environment @param {any} runtime @param {string} path
 * @param {...unknown} rest
 */
const runFile = (settings, config, environment, runtime, path, ...rest) => {
  const handle = environment.handleTestEvent?.bind(environment);
  /** @type {unknown[]} */
  const errors = [];
  /** @param {any} event @param {any} state */
  environment.handleTestEvent = (event, state) => {
    if (event.name === 'run_start') prune(state, path);
    if (event.name === 'test_fn_start') suite.send('begin');
    if (event.name === 'test_fn_success' || event.name === 'test_fn_failure') suite.send('end');
    if ('error' in event) errors.push(event.error);
    // After an uncaught error the test may hang, and never report it.
    if (event.name === 'error') suite.logChain(event.error);
    if (event.name === 'hook_failure') suite.markUnclean();
    if (event.name === 'test_done') {
      // Without its errors, Jest does not retry the test itself.
      const own = event.test.errors.splice(0).flat();
      suite.report(errors.length ? errors.splice(0) : own);
      return Promise.resolve(handle?.(event, state)).then(suite.pause);
    }
    if (event.name === 'test_skip' || event.name === 'test_todo') suite.finish([], true);
    return handle?.(event, state);
  };
  suite.capture(environment.global.console);
  const framework = require(config.ownTestRunner);
  return (framework.default ?? framework)(settings, config, environment, runtime, path, ...rest);
};

/**
 * Transforms a file without running it, because ts-jest starts its compiler only at the first one.
 * @param {{context: any, path: string}} file
 */
async function startTransformer({ context: { config }, path }) {
  try {
    const jest = require(require.resolve('@jest/transform', { paths: [config.ownTestRunner] }));
    (await jest.createScriptTransformer(config)).transform(path, {});
  } catch {
    // Each run then starts it, and reports the error if there is one.
  }
}

/** @param {any} Runner The class of `jest-runner`. @param {string} home The directory of that package. */
const install = (Runner, home) => {
  const { runTests } = Runner.prototype;
  /** @param {Array<{context: any, path: string}>} files @param {...unknown} rest */
  Runner.prototype.runTests = async function (files, ...rest) {
    // jest-jasmine2, the default before Jest 27, has no events, and would run all tests while they are listed.
    if (!this.on) suite.refuse('Jest', home, 'Jest 27 or later');
    if (files.every(({ context }) => context.config.testRunner.includes('jest-jasmine2'))) {
      suite.refuse('the runner jasmine2 of Jest', home, '--testRunner=jest-circus/runner, after installing jest-circus of that version');
    }
    const settings = { ...this._globalConfig, maxWorkers: 1, collectCoverage: false, workerThreads: false };
    const hooked = files.map(({ context, path }) => {
      const config = { ...context.config, testRunner: __filename, ownTestRunner: context.config.testRunner };
      return { context: { ...context, config }, path };
    });
    /** @param {unknown[]} some @param {boolean} serial @param {(path: string, error: unknown) => void} onFailure */
    const run = (some, serial, onFailure) => {
      const runner = new Runner(settings, this._context);
      runner.on('test-file-failure', (/** @type {any[]} */ [file, error]) => onFailure(file.path, error));
      return runTests.call(runner, some, ...rest.slice(0, -1), { serial });
    };
    await run(hooked, false, suite.listUnloaded);
    // This loads Jest's own modules before the checkpoint, and no code of the project.
    const { context } = hooked[0];
    const config = { ...context.config, setupFiles: [], setupFilesAfterEnv: [] };
    await run([{ context: { ...context, config }, path: EMPTY_FILE }], true, () => {});
    await startTransformer(hooked[0]);
    const name = suite.select();
    selected = name;
    const file = hooked.find(({ path }) => suite.isWithin(name, suite.nameOf(path)));
    await run([file], true, (_, error) => suite.finish([error]));
  };
};

module.exports = Object.assign(runFile, { install });
