"""Shows defects of RQ 3.1.0 with redis-py 8.2.1, without Seedfast. The tests assert the wrong behaviour."""

import logging
import unittest

from proxy import proxied_redis
from redis import Redis  # type: ignore[import-not-found]
from rq import Queue, SimpleWorker  # type: ignore[import-not-found]
from rq.exceptions import DuplicateJobError, InvalidJobOperation  # type: ignore[import-not-found]


class Defects(unittest.TestCase):
    def setUp(self) -> None:
        self.proxy = self.enterContext(proxied_redis())
        self.redis = Redis(host="127.0.0.1", port=self.proxy.port)
        self.queue = Queue(connection=self.redis)

    def work(self) -> None:
        SimpleWorker([self.queue], connection=self.redis).work(burst=True)

    def test_enqueue_runs_a_job_twice(self) -> None:
        self.proxy.lose_reply(b"RPUSH")
        job = self.queue.enqueue("os.getpid")
        self.work()
        self.assertEqual(len(job.results()), 2)

    def test_enqueue_many_runs_a_job_twice(self) -> None:
        parent = self.queue.enqueue("os.getpid")
        self.work()
        self.proxy.lose_request(rb"MULTI\r\n\*1\r\n\$4\r\nEXEC")
        jobs = self.queue.enqueue_many([Queue.prepare_data("os.getpid", depends_on=parent)])
        self.work()
        self.assertEqual(len(jobs[0].results()), 2)

    def test_a_successful_job_is_listed_as_failed(self) -> None:
        job = self.queue.enqueue("os.getpid", result_ttl=0)
        self.proxy.lose_reply(b"HINCRBY.*successful_job_count")
        self.work()
        self.assertIn(job.id, self.queue.failed_job_registry)

    def test_requeue_loses_a_job(self) -> None:
        job = self.queue.enqueue("math.sqrt", -1)
        self.work()
        self.assertIn(job.id, self.queue.failed_job_registry)
        self.proxy.lose_reply(b"ZREM")
        self.assertRaises(InvalidJobOperation, job.requeue)
        self.assertEqual(self.queue.job_ids + self.queue.failed_job_registry.get_job_ids(), [])

    def test_a_unique_job_is_its_own_duplicate(self) -> None:
        self.queue.enqueue("os.getpid", job_id="loads-the-script", unique=True)
        self.proxy.lose_reply(b"EVALSHA")
        self.assertRaises(DuplicateJobError, self.queue.enqueue, "os.getpid", job_id="new", unique=True)
        self.assertIn("new", self.queue.job_ids)

    def test_compact_loses_a_job(self) -> None:
        self.queue.enqueue("os.getpid")
        self.proxy.lose_reply(b"LPOP")
        self.queue.compact()
        self.assertEqual(self.queue.job_ids, [])


if __name__ == "__main__":
    logging.disable()
    unittest.main(warnings="ignore")
