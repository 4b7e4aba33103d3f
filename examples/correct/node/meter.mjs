// Meters usage in Redis. The driver resends commands after a reconnect, so each addition has an idempotency key.
import { randomUUID } from 'node:crypto';
import { connectRedis } from './drivers.mjs';
import { serve } from './web.mjs';

const ADD_ONCE = `if redis.call('SADD', KEYS[1], ARGV[1]) == 1 then redis.call('INCRBY', KEYS[2], ARGV[2]) end`;
const redis = connectRedis();

serve({
  add: (amount) => redis.eval(ADD_ONCE, 2, 'requests', 'usage', randomUUID(), amount),
  read: async () => Number(await redis.get('usage')),
});
