"""Runs in a pod of volume_copy_test.py. Keeps moving money between the rows of /v/bank.db, and counts its
transactions in /v/mapped, through a mapping that it never syncs, and then in /v/written."""

import mmap
import os
import random
import sqlite3

ROWS = 12000

db = sqlite3.connect("/v/bank.db", isolation_level=None)
db.executescript("pragma synchronous = off; begin; create table account (id integer primary key, balance, note);"
                 "create index by_balance on account (balance);"
                 f"with recursive n(i) as (select 1 union all select i + 1 from n where i < {ROWS})"
                 "insert into account select i, 0, zeroblob(900) from n; commit")
written, mapped_fd = (os.open(f"/v/{name}", os.O_RDWR | os.O_CREAT) for name in ("written", "mapped"))
os.ftruncate(mapped_fd, 8)
counter = memoryview(mmap.mmap(mapped_fd, 8)).cast("Q")
numbers = random.Random(1)
while True:
    amount = numbers.randrange(1 << 30)
    db.execute("begin")
    for change in amount, -amount:
        db.execute("update account set balance = balance + ? where id = ?", (change, numbers.randint(1, ROWS)))
    db.execute("commit")
    counter[0] += 1
    os.pwrite(written, counter.tobytes(), 0)
