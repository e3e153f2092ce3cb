"""Convert a supplier's XML order to a record."""
import xml.etree.ElementTree as ET

INPUTS = ['<order id="1"><item qty="2">Salt &amp; pepper</item></order>', '<order id="2"/>']


def handle(value):
    root = ET.fromstring(value)
    items = [{"name": item.text, "qty": int(item.get("qty", 1))} for item in root.findall("item")]
    return {"id": root.get("id"), "items": items}
