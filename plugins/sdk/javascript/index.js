// The JavaScript SDK for Millstream plugins.
//
// A plugin is the default export of plugin.js: the result of transform, aggregator, joiner or validator. An instance
// serves one task and can be replaced between any two calls, so keep durable state in accumulators or a Store.

export { Store, cancelTimer, config, count, log, now, seed, setTimer } from "./host.js";
export { Output } from "./output.js";
export { aggregator, joiner, transform, validator } from "./plugin.js";
export { Row } from "./rows.js";
export { toBytes, toText } from "./text.js";
