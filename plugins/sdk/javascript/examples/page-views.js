import { aggregator } from "millstream";

export default aggregator({
  name: "page-views",
  doc: "Counts views per page. The key and the event time come from the JSON fields page and time.",
  assign(row) {
    const { page, time } = row.json() ?? {};
    if (typeof page !== "string" || !Number.isInteger(time)) throw new Error("the value needs a page and a time");
    return { key: page, timestamp: time };
  },
  read: () => 1,
  begin: () => 0,
  fold: (views, more) => views + more,
  merge: (left, right) => left + right,
  fire(firing, views, output) {
    output.emit(firing.key, JSON.stringify({ from: firing.start, to: firing.end, views }));
  },
});
