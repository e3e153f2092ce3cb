"""Normalise the sender and date of an email."""
from datetime import timezone
from email.utils import parseaddr, parsedate_to_datetime

INPUTS = [
    {"from": "Ana Li <Ana@example.com>", "date": "Tue, 05 Mar 2024 09:15:00 +0100"},
    {"from": "bo@example.org", "date": "31 Dec 2023 23:00:00 EST"},
]


def handle(value):
    name, address = parseaddr(value["from"])
    sent = parsedate_to_datetime(value["date"]).astimezone(timezone.utc)
    return {"name": name, "address": address.lower(), "sent": sent.isoformat()}
