import { Store, cancelTimer, count, log, now, seed, setTimer, toBytes, toText, transform } from "millstream";

const store = new Store("values");

export default transform({
  name: "sdk-tour",
  doc: "Runs the command in each row's value. Each command shows one feature of the SDK.",
  stores: ["values"],
  transform(row, output) {
    const key = row.key ?? "";
    const [command, argument = ""] = row.text().split(" ");
    count("commands");
    switch (command) {
      case "put":
        return store.put(key, argument);
      case "put-for-a-minute":
        return store.put(key, argument, 60_000);
      case "get":
        return output.emit(key, store.get(key));
      case "add":
        return output.emit(key, String(store.add(key, Number(argument))));
      case "remove":
        return store.remove(key);
      case "fill":
        for (let suffix = 0; suffix < Number(argument); suffix++) store.put(toText(toBytes(key)) + suffix, "");
        return;
      case "scan": {
        const entries = [...store.scan(key, argument || undefined)];
        output.emit(key, String(entries.length));
        for (const entry of entries.slice(-1)) output.emit(...entry);
        return;
      }
      case "remind":
        return setTimer("event-time", row.timestamp + Number(argument), key, "reminder");
      case "alarm":
        return setTimer("wall-clock", now() + Number(argument), key, "alarm");
      case "cancel":
        return cancelTimer("event-time", key, "reminder");
      case "copy":
        output.emit(null, "first");
        output.emit(key, "", { headers: [["copy", argument], ["empty", null]] });
        output.emit(key, argument, { output: 1, timestamp: row.timestamp + 1 });
        output.forward(row);
        return output.emit(key, null);
      case "inspect": {
        const headers = row.headers.map(([name, value]) => ` ${name}=${value ? toText(value) : ""}`);
        log("info", `the seed is ${seed()}`);
        return output.emit(key, `${row.input} ${row.partition} ${row.offset} ${row.timestamp}${headers.join("")}`);
      }
      default:
        output.emit(key, "dropped with the row");
        throw new Error(`unknown command ${command}`);
    }
  },
  onTimer(timer, output) {
    if (timer.tag === "reminder") output.emit(timer.key, `reminder ${timer.at}`, { timestamp: timer.at });
    else output.emit(timer.key, timer.clock);
  },
});
