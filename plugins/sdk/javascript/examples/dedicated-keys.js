import { crc32 } from "node:zlib";

import { config, partitioner } from "millstream";

// Keys are compared as hexadecimal text, because they need not be UTF-8.
const dedicated = new Map();
let dedicatedCount = 0;

export default partitioner({
  name: "dedicated-keys",
  doc: "Gives chosen keys a partition of their own, and spreads the others over the rest.",
  parameters: { keys: { doc: "Comma-separated keys.", required: true } },
  start() {
    const keys = config.keys.split(",").map((key) => key.trim()).filter(Boolean);
    for (const key of keys) dedicated.set(Buffer.from(key).toString("hex"), keys.indexOf(key));
    dedicatedCount = keys.length;
  },
  partition(row, partitionCount) {
    const sharedCount = partitionCount - dedicatedCount;
    if (sharedCount <= 0) throw new Error("the topic needs more partitions than there are dedicated keys");

    const key = Buffer.from(row.key ?? []);
    return dedicated.get(key.toString("hex")) ?? dedicatedCount + (crc32(key) % sharedCount);
  },
});
