// The JavaScript SDK for Millstream plugins.
//
// A plugin is the default export of its file: the result of transform, aggregator, joiner, validator, partitioner or
// serde. An instance serves one task and can be replaced between any two calls, so keep durable state in accumulators
// or a Store.

/** @typedef {import("./text.js").Bytes} Bytes */
/** @typedef {import("./plugin.js").Firing} Firing */
/** @typedef {import("./plugin.js").Timer} Timer */

export { Store, cancelTimer, config, count, log, now, seed, setTimer } from "./host.js";
export { Output } from "./output.js";
export { aggregator, joiner, partitioner, serde, transform, validator } from "./plugin.js";
export { Row } from "./rows.js";
export { toBytes, toText } from "./text.js";
