/** @file The hook of AVA. A worker for each file lists the tests; a fresh one runs one test. */
'use strict';
const { dirname } = require('path');
const { pathToFileURL } = require('url');
const suite = require('./suite.cjs');

/** @param {any} event @returns {unknown} The error with which a worker has ended, if this event reports one. */
function errorOf({ type, err, forcedExit, nonZeroExitCode, signal }) {
  if (type === 'test-failed' || type === 'hook-failed') return undefined;
  if (err) return { name: err.name, message: err.message ?? err.originalError?.message ?? err.formattedError ?? err.formatted, stack: err.stack };
  if (type === 'missing-ava-import') return new Error('the file does not import AVA');
  if (type === 'worker-failed') return new Error(`its worker exited with ${signal ?? `status ${nonZeroExitCode}`}`);
  return forcedExit ? new Error('the file did not finish loading') : undefined;
}

/** Makes a provider, such as that of TypeScript, compile only in the boot. @param {{main: any}} provider */
function compileOnce({ main }) {
  const compile = main.compile.bind(main);
  /** @type {unknown} */
  let state;
  main.compile = (/** @type {unknown} */ options) => (state ??= compile(options));
}

/** Starts AVA's command. @param {string} main The path of that command. */
module.exports = async (main) => {
  const home = pathToFileURL(dirname(dirname(main))).href;
  process.env.SEEDFAST_AVA = home;
  (await import(`${home}/lib/fork.js`))._testOnlyReplaceWorkerPath(pathToFileURL(`${__dirname}/ava_worker.mjs`));
  const { prototype } = (await import(`${home}/lib/api.js`)).default;
  const { run } = prototype;
  /** @param {unknown} selection */
  prototype.run = async function (selection) {
    /** What the workers receive, with the name of each file by its path. @type {{isListing: boolean, names: Record<string, string>}} */
    const seedfast = { isListing: true, names: {} };
    Object.assign(this.options, { seedfast, concurrency: 1, failFast: false, chalkOptions: { level: 0 } });
    this.options.providers?.forEach(compileOnce);
    /** @param {any} message An event, which later versions wrap. */
    const onEvent = (message) => {
      const event = message.data ?? message;
      if (event.chunk) suite.log(Buffer.from(event.chunk).toString());
      const error = errorOf(event);
      if (!error) return;
      if (!seedfast.isListing) suite.finish([error]);
      else if (event.testFile) suite.listUnloaded(event.testFile, error);
      else suite.logChain(error);
    };
    this.clearListeners();
    this.on('run', (/** @type {any} */ message) => {
      const { files, status } = message.data ?? message;
      for (const file of files) seedfast.names[file] = suite.nameOf(file);
      status.on('stateChange', onEvent);
    });
    await run.call(this, selection);
    seedfast.isListing = false;
    Object.assign(this.options, { timeout: undefined, parallelRuns: null });
    // The worker replaces this file by that of the selected test.
    const files = Object.keys(seedfast.names).slice(0, 1);
    if (files.length) await run.call(this, { files });
    process.exit(0);
  };
  await import(pathToFileURL(main).href);
};
