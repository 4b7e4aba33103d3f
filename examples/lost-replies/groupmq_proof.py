"""Shows a defect of GroupMQ 1.1.0 without Seedfast. It asserts the wrong behaviour, and takes 70 seconds."""

import subprocess

from proxy import proxied_redis

# The wait outlasts the worker's periodic cleanup and its check for stalled jobs.
PROGRAM = """
import assert from 'node:assert';
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue, Worker } from 'groupmq';
import Redis from 'ioredis';

const redis = new Redis({ host: '127.0.0.1', port: Number(process.argv[1]), maxRetriesPerRequest: null });
const queue = new Queue({ redis, namespace: 'proof' });
const handled = [];
new Worker({ queue, handler: async (job) => handled.push(job.groupId) }).run();
while (!(await redis.info('clients')).includes('blocked_clients:1')) await sleep(10);
await queue.add({ groupId: 'first', data: {} });
await sleep(5_000);
await queue.add({ groupId: 'second', data: {} });
await sleep(65_000);
assert.deepEqual(handled, ['second']);
console.log('the first job still waits, although the worker is idle');
process.exit();
"""

with proxied_redis() as proxy:
    proxy.lose_reply(rb"\r\nBZPOPMIN\r\n")
    subprocess.run(["node", "--input-type=module", "-e", PROGRAM, str(proxy.port)], check=True)
