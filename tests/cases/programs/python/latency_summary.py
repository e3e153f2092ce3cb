"""Summarise request latencies."""
import statistics

INPUTS = [[120, 85, 2400, 97.5], [10]]


def handle(value):
    if len(value) < 2:
        return None
    p95 = statistics.quantiles(value, n=20, method="inclusive")[-1]
    return {"median": statistics.median(value), "stdev": round(statistics.stdev(value), 2), "p95": p95}
