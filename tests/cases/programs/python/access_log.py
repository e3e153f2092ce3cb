"""Parse an access log line."""
import logging
import re
from datetime import datetime

INPUTS = ['203.0.113.9 - - [10/Oct/2023:13:55:36 -0700] "GET /cart HTTP/1.1" 200', "truncated"]
LINE = re.compile(r'(?P<ip>\S+) .*\[(?P<at>.+)\] "(?P<request>.+)" (?P<status>\d+)')
log = logging.getLogger(__name__)


def handle(value):
    if not (match := LINE.match(value)):
        log.warning("Skipping %r", value)
        return None
    at = datetime.strptime(match["at"], "%d/%b/%Y:%H:%M:%S %z")
    return match.groupdict() | {"at": at.isoformat(), "status": int(match["status"])}
