from millstream import Output, Parameter, Row, Transform, config


class RouteByText(Transform):
    """Keeps the rows whose value contains a text."""

    name = "route-by-text"
    parameters = [
        Parameter("text", "The text to look for.", required=True),
        Parameter("others", "drop, or route to send other rows to output 1.", default="drop"),
    ]

    def __init__(self) -> None:
        if config["others"] not in ("drop", "route"):
            raise ValueError("others must be drop or route")

    def transform(self, row: Row, output: Output) -> None:
        if config["text"] in row.text():
            output.forward(row)
        elif config["others"] == "route":
            output.forward(row, 1)
