"""Count words, ignoring accents and punctuation."""
import string
import unicodedata
from collections import Counter

INPUTS = ["The café, the CAFE and the éclair!", ""]


def handle(value):
    text = unicodedata.normalize("NFKD", value).encode("ascii", "ignore").decode().lower()
    words = text.translate(str.maketrans("", "", string.punctuation)).split()
    return dict(Counter(w for w in words if w not in {"the", "and"}).most_common(3))
