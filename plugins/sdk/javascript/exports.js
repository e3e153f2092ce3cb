// Adapts a plugin to the exports of the WIT world `interpreter`.

import { reason, report } from "./errors.js";
import { config, imports, log } from "./host.js";
import { parseJson, toJson } from "./json.js";
import { Output } from "./output.js";
import { Arena, Batch, NULL, rowsOf } from "./rows.js";
import { checkPromises } from "./runtime/promises.js";
import { fromStored, isPlainJson, toStored } from "./stored.js";
import { convertWith, toBytes, toText } from "./text.js";

/** @import { Aggregator, Descriptor, Joiner, Partitioner, Plugin, Serde, Transform, Validator } from "./plugin.js" */
/** @import { Row } from "./rows.js" */
/** @typedef {ConstructorParameters<typeof Batch>[0]} Packed */
/** @typedef {{ row: number, reason: string }} Rejection */
/** @typedef {Record<string, (...values: any[]) => unknown>} Functions */
/** @typedef {Plugin & { processing?: Functions }} Loaded A pipeline's step handles whole batches itself. */

/**
 * @param {Record<string, any>} host The WIT imports by interface name.
 * @param {(program: Uint8Array) => Loaded} load Throws a string to refuse the program.
 */
export function adapt(host, load) {
  /** @type {Record<string, (definition: any) => Functions>} */
  const adapters = { processing, aggregation, keying, joining, validation, partitioning, coding };
  /** @type {Loaded} */
  let plugin;

  /** @type {Record<string, Functions>} */
  const exports = {
    interpreting: {
      load(program) {
        Object.assign(imports, { conversions: host.conversions, log: host.log, random: host.random });
        convertWith(host.conversions);

        plugin = load(program);
        return plugin.world;
      },
    },
    lifecycle: {
      describe: () => reporting(() => lifecycle(plugin.definition, host).describe()),
      init: () => lifecycle(plugin.definition, host).init(),
    },
  };

  // The compiler needs every exported function before there is a plugin.
  for (const [name, adapter] of Object.entries(adapters)) {
    /** @type {Functions | undefined} */
    let functions;
    exports[name] = {};

    for (const member of Object.keys(adapter(undefined))) {
      exports[name][member] = (...values) =>
        reporting(() => (functions ??= plugin.processing ?? adapter(plugin.definition))[member](...values));
    }
  }
  return exports;
}

/**
 * @param {Descriptor & { stores?: string[] }} plugin
 * @param {Record<string, any>} host
 */
function lifecycle(plugin, host) {
  const parameters = Object.entries(plugin.parameters ?? {}).map(([name, parameter]) => ({
    name,
    doc: parameter.doc ?? "",
    fallback: parameter.default === undefined ? null : String(parameter.default),
    required: parameter.required ?? false,
    secret: Boolean(parameter.secret),
  }));
  const { version = "0.1.0", doc = "", stores = [] } = plugin;
  return {
    describe: () => ({ name: plugin.name, version, doc, parameters, inputs: [], outputs: [], stores }),
    init() {
      const { state, timers, ...common } = host;
      Object.assign(imports, common, "transform" in plugin && { state, timers });
      host.conversions.packBatches();
      for (const { name, fallback, required } of parameters) {
        const value = host.context.config(name) ?? fallback;
        if (value !== null) config[name] = value;
        else if (required) throw `the setting ${name} is missing`;
      }
      try {
        plugin.start?.();
        checkPromises();
      } catch (error) {
        // A thrown string becomes the error of the WIT result.
        throw reason(error);
      }
    },
  };
}

/** @param {Transform} plugin */
function processing(plugin) {
  return {
    /** @param {Packed} packed */
    process(packed) {
      // A call costs the interpreter as much as a simple plugin's work, so this loop uses no callback.
      const [rows, output, rejections] = [new Batch(packed), new Output(), /** @type {Rejection[]} */ ([])];
      const BatchRow = rowsOf(rows);
      for (let row = 0, length = rows.length; row < length; row++) {
        try {
          plugin.transform(new BatchRow((output.origin = row)), output);
        } catch (error) {
          rejections.push({ row, reason: reason(error) });
        }
      }
      output.flush();
      return rejections;
    },
    /** @param {any[]} fired */
    onTimers(fired) {
      const output = new Output();
      for (const timer of fired) plugin.onTimer?.({ ...timer, at: Number(timer.at) }, output);
      output.flush();
    },
  };
}

/** @param {Aggregator<unknown, unknown>} plugin */
function aggregation(plugin) {
  /** @type {(accumulator: unknown) => Uint8Array} */
  const encode = (accumulator) => toBytes(plugin.encode ? plugin.encode(accumulator) : toStored(accumulator));
  /** @type {(bytes: Uint8Array) => unknown} */
  const decode = (bytes) => (plugin.decode ? plugin.decode(bytes) : fromStored(toText(bytes)));
  return {
    /**
     * @param {Packed} packed
     * @param {{ acc: Uint8Array | null, rows: number[], each: boolean }[]} panes
     */
    accumulate(packed, panes) {
      const rows = new Batch(packed);
      const BatchRow = rowsOf(rows);
      // Rows outside every pane are not read. A row in several panes is read once.
      const wanted = new Uint8Array(rows.length);
      for (const pane of panes) for (const row of pane.rows) wanted[row] = 1;
      const inputs = Array.from({ length: wanted.length });
      const rejections = rejecting(wanted.length, (row) => {
        if (wanted[row]) inputs[row] = plugin.read(new BatchRow(row));
      });
      for (const { row } of rejections) wanted[row] = 0;
      const accs = [];
      for (const pane of panes) {
        let accumulator = pane.acc ? decode(pane.acc) : plugin.begin();
        for (const row of pane.rows) {
          if (wanted[row]) accumulator = returned("fold", plugin.fold(accumulator, inputs[row]));
          if (pane.each) accs.push(encode(accumulator));
        }
        if (!pane.each) accs.push(encode(accumulator));
      }
      return { accs, rejections };
    },
    /** @param {[Uint8Array, Uint8Array][]} pairs */
    merge: (pairs) =>
      pairs.map(([left, right]) => encode(returned("merge", plugin.merge(decode(left), decode(right))))),
    /** @param {any[]} firings */
    fire(firings) {
      const output = new Output();
      firings.forEach((firing, index) => {
        output.origin = index;
        const { key, acc, window } = firing;
        if (!plugin.fire) return output.emit(key, plugin.encode || isPlainJson(acc) ? acc : toJson(decode(acc)));
        const [start, end, timestamp] = [window.start, window.end, firing.timestamp].map(Number);
        plugin.fire({ key, start, end, timestamp, reason: firing.reason }, decode(acc), output);
      });
      output.flush();
    },
  };
}

/** @param {Required<Aggregator<unknown, unknown>>} plugin */
function keying(plugin) {
  return {
    /** @param {Packed} packed */
    assign(packed) {
      const rows = new Batch(packed);
      const [BatchRow, timestamps] = [rowsOf(rows), Array.from(rows.timestamps)];
      /** @type {(Uint8Array | null)[]} */
      const keys = timestamps.map(() => null);
      const rejections = rejecting(keys.length, (index) => {
        const row = new BatchRow(index);
        const { key = row.key, timestamp } = plugin.assign(row);
        if (timestamp !== undefined) timestamps[index] = BigInt(timestamp);
        keys[index] = key === null ? null : toBytes(key);
      });
      const arena = new Arena();
      /** @type {number[]} */
      const spans = [];
      for (const key of keys) arena.append(spans, key);
      return { spans, timestamps, arena: arena.bytes(), rejections };
    },
  };
}

/** @param {Joiner} plugin */
function joining(plugin) {
  /** @type {(BatchRow: ReturnType<typeof rowsOf>, index: number) => Row | null} */
  const side = (BatchRow, index) => (index === NULL ? null : new BatchRow(index));
  return {
    /** @type {(left: Packed, right: Packed, matches: number[]) => Rejection[]} */
    join(packedLeft, packedRight, matches) {
      const [left, right, output] = [rowsOf(new Batch(packedLeft)), rowsOf(new Batch(packedRight)), new Output()];
      const rejections = rejecting(matches.length / 2, (index) => {
        output.origin = index;
        plugin.join(side(left, matches[2 * index]), side(right, matches[2 * index + 1]), output);
      });
      output.flush();
      return rejections;
    },
  };
}

/** @param {Validator} plugin */
function validation(plugin) {
  return {
    /** @type {(topic: string, packed: Packed) => Rejection[]} */
    validate(topic, packed) {
      const rows = new Batch(packed);
      const BatchRow = rowsOf(rows);
      return rejecting(rows.length, (index) => plugin.validate(topic, new BatchRow(index)));
    },
  };
}

/** @param {Partitioner} plugin */
function partitioning(plugin) {
  return {
    /** @type {(topic: { partitions: number }, packed: Packed) => number[]} */
    partition({ partitions }, packed) {
      const rows = new Batch(packed);
      const BatchRow = rowsOf(rows);

      return Array.from({ length: rows.length }, (_, index) => {
        const chosen = plugin.partition(new BatchRow(index), partitions) ?? -1;
        if (Number.isInteger(chosen) && chosen >= -1 && chosen < partitions) return chosen | 0;

        const found = `the ${typeof chosen} ${chosen}`;
        throw new RangeError(`partition must return an integer from 0 to ${partitions - 1}, not ${found}`);
      });
    },
  };
}

/** @param {Serde} plugin */
function coding(plugin) {
  /** @type {(convert: (item: any) => unknown) => (topic: string, part: string, items: unknown[]) => unknown} */
  const eachItem = (convert) => (_topic, _part, items) =>
    items.map((item) => {
      try {
        return { tag: "ok", val: convert(item) };
      } catch (error) {
        return { tag: "err", val: reason(error) };
      }
    });

  return {
    // The bytes are copied, because an encoder may use its buffer again for the next item.
    encode: eachItem(({ tag, val }) => new Uint8Array(toBytes(plugin.encode(tag === "json" ? parseJson(val) : val)))),
    decode: eachItem((bytes) => ({ tag: "json", val: toJson(plugin.decode(bytes)) })),
    jsonSchema: () => null,
  };
}

/**
 * Calls `handle` for each index and turns exceptions into rejections.
 * @param {number} length
 * @param {(index: number) => unknown} handle
 */
function rejecting(length, handle) {
  const rejections = [];
  for (let row = 0; row < length; row++) {
    try {
      handle(row);
    } catch (error) {
      rejections.push({ row, reason: reason(error) });
    }
  }
  return rejections;
}

/**
 * Logs an uncaught exception before it traps the call, because the host reports the last logged error as the reason.
 * @param {() => unknown} call
 */
function reporting(call) {
  try {
    const result = call();
    checkPromises();
    return result;
  } catch (error) {
    log("error", report(error));
    throw error;
  }
}

/** @type {(name: string, accumulator: unknown) => unknown} */
function returned(name, accumulator) {
  if (accumulator === undefined) throw new TypeError(`${name} must return the accumulator`);
  return accumulator;
}
