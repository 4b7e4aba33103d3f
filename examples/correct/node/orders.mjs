// Takes orders, and sends a mail for each through an outbox in PostgreSQL.
import { setTimeout as sleep } from 'node:timers/promises';
import { connectPostgres } from './drivers.mjs';
import { Refused, post, retry, serve } from './web.mjs';

const PLACE_ORDER = `WITH placed AS (INSERT INTO orders VALUES ($1) ON CONFLICT DO NOTHING RETURNING id)
  INSERT INTO outbox SELECT id FROM placed`;
const pool = connectPostgres();

async function relay() {
  for (const { id } of (await pool.query('SELECT id FROM outbox ORDER BY id LIMIT 10')).rows) {
    await post('mail', 'add', id);
    await pool.query('DELETE FROM outbox WHERE id = $1', [id]);
  }
}

serve({
  async submit(id) {
    await pool.query(PLACE_ORDER, [id]);
  },
  async report() {
    if ((await pool.query('SELECT FROM outbox')).rowCount) throw new Refused();
    return post('mail', 'read', null);
  },
});
for (;;) {
  await retry(relay);
  await sleep(500);
}
