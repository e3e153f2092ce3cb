from millstream import Output, Row, Store, Timer, Transform, cancel_timer, count, log, now, seed, set_timer

store = Store("values")


class SdkTour(Transform):
    """Runs the command in each row's value. Each command shows one feature of the SDK."""

    name = "sdk-tour"
    stores = ["values"]

    def transform(self, row: Row, output: Output) -> None:
        key = row.key or b""
        command, _, argument = row.text().partition(" ")
        count("commands")
        match command:
            case "put":
                store.put(key, argument)
            case "put-for-a-minute":
                store.put(key, argument, ttl_ms=60_000)
            case "get":
                output.emit(key, store.get(key))
            case "add":
                output.emit(key, str(store.add(key, int(argument))))
            case "remove":
                store.remove(key)
            case "fill":
                for number in range(int(argument)):
                    store.put(b"%s%d" % (key, number), b"")
            case "scan":
                entries = list(store.scan(key, argument or None))
                output.emit(key, str(len(entries)))
                if entries:
                    output.emit(*entries[-1])
            case "remind":
                set_timer("event-time", row.timestamp + int(argument), key, "reminder")
            case "alarm":
                set_timer("wall-clock", now() + int(argument), key, "alarm")
            case "cancel":
                cancel_timer("event-time", key, "reminder")
            case "copy":
                output.emit(None, "first")
                output.emit(key, "", headers=[("copy", argument), ("empty", None)])
                output.emit(key, argument, output=1, timestamp=row.timestamp + 1)
                output.forward(row)
                output.emit(key, None)
            case "inspect":
                headers = "".join(f" {name}={(value or b'').decode()}" for name, value in row.headers)
                log("info", f"the seed is {seed()}")
                output.emit(key, f"{row.input} {row.partition} {row.offset} {row.timestamp}{headers}")
            case _:
                output.emit(key, "dropped with the row")
                raise ValueError(f"unknown command {command}")

    def on_timer(self, timer: Timer, output: Output) -> None:
        if timer.tag == "reminder":
            output.emit(timer.key, f"reminder {timer.at}", timestamp=timer.at)
        else:
            output.emit(timer.key, timer.clock)
