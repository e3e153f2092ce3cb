import json

from millstream import Aggregator, Assigned, Firing, Output, Row


class PageViews(Aggregator[int, int]):
    """Counts views per page. The key and the event time come from the JSON fields page and time."""

    name = "page-views"

    def assign(self, row: Row) -> Assigned:
        match row.json():
            case {"page": str(page), "time": int(time)}:
                return Assigned(page, time)
        raise ValueError("the value needs a page and a time")

    def read(self, row: Row) -> int:
        return 1

    def begin(self) -> int:
        return 0

    def fold(self, views: int, more: int) -> int:
        return views + more

    def merge(self, left: int, right: int) -> int:
        return left + right

    def fire(self, firing: Firing, views: int, output: Output) -> None:
        output.emit(firing.key, json.dumps({"from": firing.start, "to": firing.end, "views": views}))
