from millstream import Aggregator, Parameter, Row, config

Total = dict[str, float]


class SumField(Aggregator[float, Total]):
    """Counts the rows of a window and sums a JSON field."""

    name = "sum-field"
    parameters = [Parameter("field", "The field to sum.", default="amount")]

    def read(self, row: Row) -> float:
        value = row.json()
        amount = value.get(config["field"]) if isinstance(value, dict) else None
        if isinstance(amount, bool) or not isinstance(amount, int | float):
            raise ValueError(f"the field {config['field']} is not a number")
        return amount

    def begin(self) -> Total:
        return {"count": 0, "sum": 0}

    def fold(self, total: Total, amount: float) -> Total:
        return {"count": total["count"] + 1, "sum": total["sum"] + amount}

    def merge(self, left: Total, right: Total) -> Total:
        return {"count": left["count"] + right["count"], "sum": left["sum"] + right["sum"]}
