from millstream import Parameter, Row, Validator, config


class RequiredFields(Validator):
    """Rejects records whose value is not a JSON object with the required fields."""

    name = "required-fields"
    parameters = [Parameter("fields", "Comma-separated field names.", required=True)]

    def __init__(self) -> None:
        self.fields = [name.strip() for name in config["fields"].split(",") if name.strip()]

    def validate(self, topic: str, row: Row) -> None:
        # Tombstones pass.
        if row.value is None:
            return
        value = row.json()
        if not isinstance(value, dict):
            raise ValueError("the value is not a JSON object")
        for name in self.fields:
            if name not in value:
                raise ValueError(f'the field "{name}" is missing')
