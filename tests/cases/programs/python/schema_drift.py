"""Report missing columns and likely misspellings."""
import difflib
from pprint import pprint

INPUTS = [{"id": 1, "ammount": 5}, {"id": 2, "amount": 3, "currency": "EUR"}]
EXPECTED = {"id", "amount", "currency"}


def handle(value):
    missing = sorted(EXPECTED - value.keys())
    hints = {key: difflib.get_close_matches(key, missing) for key in sorted(set(value) - EXPECTED)}
    pprint(hints)
    return {"missing": missing, "hints": hints}
