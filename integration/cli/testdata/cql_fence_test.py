"""Tests examples/python/cql_fence.py on a real server. The arguments are HOST and KEYSPACE."""
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor

from cassandra import OperationTimedOut
from cassandra.query import BatchStatement

from cql_fence import Fence, Refused, Unknown, connect

session = connect(*sys.argv[1:])


class LosesOneAnswer:
    """A session on which the first chosen request times out. The server gets that request only if delivered is set."""

    def __init__(self, delivered, meanwhile=lambda: None, chosen=lambda s: isinstance(s, BatchStatement)):
        self.delivered = delivered
        self.meanwhile = meanwhile
        self.chosen = chosen
        self.request = None

    def execute(self, statement, values):
        if self.request is not None or not self.chosen(statement):
            return session.execute(statement, values)
        self.request = statement
        if self.delivered:
            session.execute(statement, values)
        self.meanwhile()
        raise OperationTimedOut()


class Recipe(unittest.TestCase):
    def fence(self, token, through=session):
        return Fence(through, self.id(), token)

    def put(self, fence, value):
        fence.write(("INSERT INTO ledger (account, entry, writer) VALUES (%s, 1, %s)", [self.id(), value]))

    def stored(self):
        row = session.execute("SELECT writer FROM ledger WHERE account = %s AND entry = 1", [self.id()]).one()
        return row and row.writer

    def test_highest_first_writer_wins(self):
        def take_over(token):
            try:
                return self.fence(token)
            except Refused:
                return None

        with ThreadPoolExecutor(4) as pool:
            highest, *lower = pool.map(take_over, [4, 3, 2, 1])
        self.put(highest, 4)
        for fence in filter(None, lower):
            self.assertRaises(Refused, self.put, fence, 0)
        self.assertEqual(self.stored(), 4)

    def test_takeover_alone_refuses_the_former_owner(self):
        former = self.fence(1)
        self.fence(2**63 - 1)
        self.assertRaises(Refused, self.put, former, 1)
        self.assertRaises(Refused, self.fence, 1)
        self.assertIsNone(self.stored())

    def test_takeover_survives_a_lost_answer(self):
        self.put(self.fence(1, LosesOneAnswer(delivered=True, chosen=lambda _: True)), 1)
        self.assertEqual(self.stored(), 1)

    def test_write_with_a_lost_answer_is_applied_once(self):
        fence = self.fence(1, LosesOneAnswer(delivered=True))
        self.put(fence, 1)
        self.put(fence, 2)
        self.assertEqual(self.fence(2).seq, 2)

    def test_delayed_request_does_not_undo_a_later_write(self):
        slow = LosesOneAnswer(delivered=False)
        fence = self.fence(1, slow)
        self.put(fence, 1)
        self.put(fence, 2)
        session.execute(slow.request)
        self.assertEqual(self.stored(), 2)

    def test_applied_write_is_not_reported_as_refused(self):
        self.put(self.fence(1, LosesOneAnswer(delivered=True, meanwhile=lambda: self.fence(2))), 1)
        self.assertEqual(self.stored(), 1)

    def test_lost_request_is_refused_after_a_takeover(self):
        fence = self.fence(1, LosesOneAnswer(delivered=False, meanwhile=lambda: self.fence(2)))
        self.assertRaises(Refused, self.put, fence, 1)
        self.assertIsNone(self.stored())

    def test_outcome_is_unknown_after_the_successor_writes(self):
        fence = self.fence(1, LosesOneAnswer(delivered=True, meanwhile=lambda: self.put(self.fence(2), 2)))
        self.assertRaises(Unknown, self.put, fence, 1)
        self.assertEqual(self.stored(), 2)

    def test_fence_has_no_ttl_and_outlives_the_rows(self):
        def ttls():
            query = "SELECT TTL(writer), TTL(fence), TTL(fence_seq), TTL(fence_batch) FROM ledger WHERE account = %s"
            return [ttl is not None for ttl in session.execute(query, [self.id()]).one()]

        for token in 1, 2:
            fence = self.fence(token)
            self.assertFalse(any(ttls()[1:]))
            self.put(fence, token)
            self.assertEqual(ttls(), [True, False, False, False])
        fence.write(("DELETE FROM ledger WHERE account = %s AND entry >= 0", [self.id()]))
        self.assertRaises(Refused, self.fence, 1)

    def test_write_is_refused_without_the_partition(self):
        fence = self.fence(1)
        session.execute("DELETE FROM ledger WHERE account = %s", [self.id()])
        self.assertRaises(Refused, self.put, fence, 1)


unittest.main(argv=sys.argv[:1])
