// Tests sessions.mjs: under the faults, or with the argument `healed` after them.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { post, retry } from './web.mjs';

/** @type {(name: string, value?: unknown) => Promise<any>} */
const call = (name, value = null) => retry(() => post('api', name, value));

if (process.argv[2] === 'healed') {
  test('all sessions expire', async () => {
    for (let second = 0; second < 20 && (await call('count')) > 0; second++) await sleep(1000);
    assert.equal(await call('count'), 0);
  });
} else {
  test('a session belongs to its user, and ends with the logout', async () => {
    for (let number = 0; number < 12; number++) {
      const token = await call('login', `user-${number}`);
      assert.ok([`user-${number}`, null].includes(await call('user', token)));
      await call('logout', token);
      await sleep(700);
      assert.equal(await call('user', token), null);
    }
  });
}
