/** @file The hook of Vitest. One worker lists the tests and fills the cache of transforms; a fresh one runs one test. */
'use strict';
const { dirname } = require('path');

/** Takes the place of Vitest's command. @param {string} main The path of that command. */
module.exports = async (main) => {
  const home = dirname(main);
  Object.assign(process.env, { TEST: 'true', VITEST: 'true', SEEDFAST_VITEST: home });
  process.env.NODE_ENV ??= 'test';
  const { createVitest, parseCLI } = await import(`${home}/dist/node.js`);
  if (!parseCLI) require('./suite.cjs').refuse('Vitest', home, 'Vitest 2 or later');
  const { filter, options } = parseCLI(['vitest', ...process.argv.slice(2)]);
  const { exclude: cliExclude, ...others } = options;
  const quiet = { run: true, watch: false, coverage: { enabled: false }, reporter: undefined, reporters: [{}] };
  const vitest = await createVitest('test', { ...others, cliExclude, ...quiet });
  for (const { config } of [vitest, ...vitest.projects]) {
    // A worker loads one file in a run, so it is isolated all the same. The names of these settings vary by version.
    const forks = { ...config.poolOptions?.forks, singleFork: true, isolate: false };
    Object.assign(config, { pool: 'forks', isolate: false, fileParallelism: false, maxWorkers: 1, minWorkers: 1 });
    Object.assign(config, { poolOptions: { forks }, runner: `${__dirname}/vitest_runner.mjs` });
    Object.assign(config, { testTimeout: 0, hookTimeout: 0, bail: 0, disableConsoleIntercept: true });
    config.typecheck.enabled = false;
  }
  for (const isListing of [true, false]) {
    for (const { config } of vitest.projects) config.env = { ...config.env, SEEDFAST_LISTS: `${isListing}` };
    await vitest.start(filter);
    for (const error of vitest.state.getUnhandledErrors()) console.error(error.stack ?? error);
    await vitest.pool?.close();
    vitest.pool = undefined;
  }
  process.exit(0);
};
