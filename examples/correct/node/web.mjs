// Serves and sends the requests of c/client.c.
import { createServer, request } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

/** The request has had no effect. */
export class Refused extends Error {}

/**
 * Serves until SIGTERM, and then finishes the open requests.
 * @param {Record<string, (value: any, key: string) => Promise<unknown>>} routes
 */
export function serve(routes) {
  const server = createServer(async (incoming, response) => {
    const [, name, key] = String(incoming.url).split('/');
    try {
      const value = await json(incoming);
      const result = name === 'setup' ? null : await routes[name](value, key);
      response.end(`${JSON.stringify(result ?? null)}\n`);
    } catch (error) {
      if (!(error instanceof Refused)) console.error(`${name} failed: ${error}`);
      response.writeHead(error instanceof Refused ? 409 : 503).end('null\n');
    }
  });
  server.setTimeout(5000).listen(8000);
  process.on('SIGTERM', () => server.close(() => process.exit(0)));
}

/**
 * Sends one request, and returns its result.
 * @param {string} host
 * @param {string} name
 * @param {unknown} value
 * @returns {Promise<any>}
 */
export function post(host, name, value) {
  return new Promise((resolve, reject) => {
    const options = { host, port: 8000, method: 'POST', path: `/${name}/0`, signal: AbortSignal.timeout(2000) };
    const outgoing = request(options, (response) => {
      if (response.statusCode !== 200) reject(new Error(`status ${response.statusCode}`));
      json(response).then(resolve, reject);
    });
    outgoing.on('error', reject).end(JSON.stringify(value));
  });
}

/**
 * Repeats an idempotent action with exponential backoff and jitter, until it succeeds.
 * @template T
 * @param {() => Promise<T>} action
 * @returns {Promise<T>}
 */
export async function retry(action) {
  for (let delay = 100; ; delay = Math.min(2 * delay, 1000)) {
    try {
      return await action();
    } catch (error) {
      console.error(`retrying after ${error}`);
      await sleep(delay * (0.5 + Math.random() / 2));
    }
  }
}
