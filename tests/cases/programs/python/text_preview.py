"""Make a plain-text preview of an HTML comment."""
import html
import re
import textwrap

INPUTS = ["<p>Fish &amp; chips for &pound;9, delivered <b>hot</b> and well ahead of time</p>", "Fine"]


def handle(value):
    text = html.unescape(re.sub(r"<[^>]+>", " ", value))
    return textwrap.shorten(text, width=40, placeholder="…")
