"""Plan a retry with jittered backoff."""
import random
import sys
import time

INPUTS = [{"status": 503, "attempt": 3}, {"status": 404}]


def handle(value):
    match value:
        case {"status": 429 | 503, "attempt": attempt} if attempt < 5:
            delay = random.uniform(1, 2 ** attempt)
            print("retry at", time.time() + delay, file=sys.stderr)
            return {"retry": True, "within_minute": delay < 60}
        case _:
            return {"retry": False}
