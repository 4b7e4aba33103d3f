// Keeps settings in one file of JSON, which each change replaces atomically.
import { open, readFile, rename, rm } from 'node:fs/promises';
import { Refused, serve } from './web.mjs';

const FILE = '/data/settings.json';

/** @type {Record<string, number>} */
let settings = JSON.parse(await readFile(FILE, 'utf8'));
let lastChange = Promise.resolve();

/** @param {Record<string, number>} next */
async function save(next) {
  try {
    await rm(`${FILE}.new`, { force: true });
    const file = await open(`${FILE}.new`, 'wx');
    await file.writeFile(JSON.stringify(next));
    await file.sync();
    await file.close();
    await rename(`${FILE}.new`, FILE);
    const directory = await open('/data');
    if (process.env.SYNC_DIRECTORY === 'true') await directory.sync();
    await directory.close();
    settings = next;
  } catch (error) {
    // The disk may hold either version now.
    console.error(`cannot save the settings: ${error}`);
    process.exit(1);
  }
}

/**
 * Runs changes one after another.
 * @param {string} key
 * @param {number} value
 * @param {() => boolean} condition
 */
function change(key, value, condition) {
  const done = lastChange.then(() => (condition() ? save({ ...settings, [key]: value }) : Promise.reject(new Refused())));
  lastChange = done.catch(() => {});
  return done;
}

// An earlier process may have ended before its last rename was durable.
await save(settings);
serve({
  read: async (_, key) => settings[key],
  write: (value, key) => change(key, value, () => true),
  cas: ([expected, value], key) => change(key, value, () => (settings[key] ?? null) === expected),
});
