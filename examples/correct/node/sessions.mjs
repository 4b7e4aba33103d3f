// Keeps sessions in Redis, where they expire after three seconds of its wall clock.
import { randomUUID } from 'node:crypto';
import { connectRedis } from './drivers.mjs';
import { serve } from './web.mjs';

const redis = connectRedis();

serve({
  async login(user) {
    const token = randomUUID();
    await redis.set(`session:${token}`, user, 'EX', 3);
    return token;
  },
  // A marker outlives the session, which could return if the clock of Redis were set back before a restart.
  logout: (token) => redis.sadd('revoked', token),
  user: async (token) => ((await redis.sismember('revoked', token)) ? null : redis.get(`session:${token}`)),
  count: async () => (await redis.keys('session:*')).length,
});
