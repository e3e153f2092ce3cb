"""Sum a CSV snippet by customer."""
import csv
import io
from collections import defaultdict

INPUTS = ['name,qty\n"Doe, Jane",2\nBo,\n"Doe, Jane",3\n', "name,qty\n"]


def handle(value):
    totals = defaultdict(int)
    for row in csv.DictReader(io.StringIO(value)):
        totals[row["name"]] += int(row["qty"] or 0)
    return dict(totals)
