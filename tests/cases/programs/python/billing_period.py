"""Find the billing month's end and the due date."""
import calendar
from datetime import date, timedelta

INPUTS = ["2024-02-10", "2023-01-01"]


def handle(value):
    day = date.fromisoformat(value)
    end = day.replace(day=calendar.monthrange(day.year, day.month)[1])
    return {"week": day.isocalendar().week, "end": str(end), "due": str(end + timedelta(days=30))}
