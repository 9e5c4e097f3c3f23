"""Tests examples/python/sql_fence.py on a real server. The argument is the database's URL."""
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor

import psycopg

from sql_fence import Refused, fenced


def connect():
    return psycopg.connect(sys.argv[1], autocommit=True)


class Recipe(unittest.TestCase):
    def append(self, connection, token):
        connection.execute("INSERT INTO ledger SELECT %(key)s, count(*), %(token)s FROM ledger WHERE account = %(key)s",
                           {"key": self.id(), "token": token})

    def write(self, token):
        with connect() as connection, fenced(connection, self.id(), token):
            self.append(connection, token)

    def writers(self):
        with connect() as connection:
            return [row[0] for row in connection.execute("SELECT writer FROM ledger WHERE account = %s ORDER BY entry", [self.id()])]

    def test_first_writers_commit_in_the_order_of_their_tokens(self):
        with ThreadPoolExecutor(8) as pool:
            errors = [write.exception() for write in [pool.submit(self.write, token) for token in [3, 1, 8, 2, 7, 4, 6, 5]]]
        self.assertLessEqual({type(error) for error in errors}, {type(None), Refused})
        self.assertEqual(self.writers(), sorted(self.writers()))
        self.assertEqual(len(self.writers()), errors.count(None))
        self.assertRaises(Refused, self.write, 7)

    def test_owner_that_pauses_in_a_transaction_neither_blocks_nor_commits(self):
        paused = connect()
        with self.assertRaises(psycopg.Error), fenced(paused, self.id(), 1):
            self.append(paused, 1)
            self.write(2**63 - 1)
        self.assertEqual(self.writers(), [2**63 - 1])


unittest.main(argv=sys.argv[:1])
