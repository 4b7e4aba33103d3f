/** @file Runs before each program of Node in a suite, and installs the hook of a runner that it recognises. */
'use strict';
const { existsSync, realpathSync } = require('fs');
const Module = require('module');

/** @param {string} runner @returns {boolean} */
const allows = (runner) => (process.env.SEEDFAST_RUNNER ?? runner) === runner;
const main = existsSync(process.argv[1] ?? '') ? realpathSync(process.argv[1]) : '';

// npm's vain check for updates would be blamed for failures. Tools in its scripts expect a login's `SHELL`.
process.env.npm_config_update_notifier ??= 'false';
process.env.SHELL ??= '/bin/sh';

/** Hides this file from the tests, which may start runners of their own. */
function uninstall() {
  process.env.NODE_OPTIONS = (process.env.NODE_OPTIONS ?? '').replace(`--require=${__filename}`, '').trim();
}

if (require('worker_threads').isMainThread) {
  if (process.env.SEEDFAST_PROGRAM || process.env.SEEDFAST_TEST) {
    uninstall();
    require('./node.cjs');
  } else if (allows('vitest') && main.endsWith('/vitest/vitest.mjs')) {
    uninstall();
    Module.runMain = () => require('./vitest.cjs')(main);
  } else if (allows('ava') && /\/ava\/entrypoints\/cli\.m?js$/.test(main)) {
    uninstall();
    Module.runMain = () => require('./ava.cjs')(main);
  } else if (allows('ava') && main.endsWith('/node_modules/ava/cli.js')) {
    require('./suite.cjs').refuse('AVA', `${main}/..`, 'AVA 4 or later');
  } else if (['jest', 'mocha', 'tape'].some(allows)) {
    // Many tools call these as libraries, so their commands are no reliable sign.
    const load = require.extensions['.js'];
    require.extensions['.js'] = (module, path) => {
      load(module, path);
      if (allows('jest') && path.endsWith('/jest-runner/build/index.js')) {
        uninstall();
        require('./jest.cjs').install(module.exports.default ?? module.exports, `${path}/../..`);
      } else if (allows('mocha') && /\/mocha\/lib\/mocha\.c?js$/.test(path)) {
        require('./mocha.cjs')(module.exports, uninstall);
      } else if (allows('tape') && path.endsWith('/tape/lib/results.js')) {
        require('./tape.cjs')(module.exports, uninstall);
      }
    };
  }
}
