// Connects to the databases. Each driver is loaded only by the services that use it.
import { createRequire } from 'node:module';

const load = createRequire(import.meta.url);

/** @param {Error} error */
const logError = (error) => console.error(`lost a connection: ${error.message}`);

export function connectRedis() {
  const Redis = load('ioredis');
  return new Redis({ host: 'redis', connectTimeout: 1000, socketTimeout: 2000 }).on('error', logError);
}

export function connectPostgres() {
  const { Pool } = load('pg');
  const timeouts = { connectionTimeoutMillis: 2000, query_timeout: 2000 };
  return new Pool({ host: 'postgres', user: 'service', database: 'postgres', max: 3, ...timeouts }).on('error', logError);
}
