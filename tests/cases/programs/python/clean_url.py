"""Strip tracking parameters from a URL."""
from urllib.parse import parse_qsl, urlencode, urlparse

INPUTS = ["https://Example.com/sale?utm_source=mail&q=red+hat#top", "/search?q=caf%C3%A9"]


def handle(value):
    url = urlparse(value)
    kept = sorted((k, v) for k, v in parse_qsl(url.query) if not k.startswith("utm_"))
    return {"host": url.hostname, "url": url._replace(query=urlencode(kept), fragment="").geturl()}
