"""Convert a timestamp to the store's time zone."""
from datetime import datetime
from zoneinfo import ZoneInfo

INPUTS = [{"ts": 1710055800, "zone": "America/New_York"}, {"ts": 1735675200, "zone": "Asia/Kolkata"}]


def handle(value):
    local = datetime.fromtimestamp(value["ts"], ZoneInfo(value["zone"]))
    return {"at": local.isoformat(), "label": local.strftime("%a %d %b %H:%M %Z"), "dst": bool(local.dst())}
