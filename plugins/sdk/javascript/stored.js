// The stored form of an accumulator, or of a script's state. A value comes back as it was, or storing it throws.
//
// What JSON holds exactly is stored as JSON. Anything else is `js:`, with which no JSON begins, and then JSON in which
// each array starts with a type:
//
//   js:{"users":["Set","ada","bob"],"least":["Number","Infinity"],"sizes":["Array",1,2]}
//
// An object that occurs again is ["Same",N], where N counts the objects in the order in which they first occur.

const PREFIX = "js:";
/** Each level takes several frames of the engine's small stack. */
const DEPTH_MAX = 200;
const TYPED_ARRAY = /^(Buffer|(Big)?(Int|Uint|Float)\d+(Clamped)?Array)$/;

const { getOwnPropertySymbols, getPrototypeOf, keys, values } = Object;
const OBJECT = Object.prototype;
const ARRAY = Array.prototype;
const getterOf = Reflect.get(OBJECT, "__lookupGetter__");
const globals = /** @type {any} */ (globalThis);

/** @type {(name: string) => any} */
let findClass = () => undefined;
/** @type {Map<object | null, string>} The stored type of each prototype that has been checked. */
const types = new Map();
/** @type {Map<string, object>} */
const prototypes = new Map();

/** @param {typeof findClass} find Returns the class of that name at the top level of the plugin, if there is one. */
export function findClassesWith(find) {
  findClass = find;
  types.clear();
  prototypes.clear();
}

/** @param {unknown} value */
export function toStored(value) {
  const isExact = isJson(typeof value === "object" && value !== null ? value : [value], undefined, 0);
  return isExact ? JSON.stringify(value) : PREFIX + JSON.stringify(tag(value, new Map(), 0));
}

/** @param {string} text */
export function fromStored(text) {
  return text[0] === PREFIX[0] ? untag(JSON.parse(text.slice(PREFIX.length)), []) : JSON.parse(text);
}

/** @param {Uint8Array} stored */
export function isPlainJson(stored) {
  return stored[0] !== PREFIX.charCodeAt(0);
}

/** @type {(parent: any, seen: Set<object> | undefined, depth: number) => boolean} */
function isJson(parent, seen, depth) {
  const prototype = getPrototypeOf(parent);
  if ((prototype !== OBJECT && prototype !== ARRAY) || depth > DEPTH_MAX) return false;

  const names = prototype === ARRAY ? undefined : keys(parent);
  if (names ? getOwnPropertySymbols(parent).length > 0 : values(parent).length !== parent.length) return false;

  for (let index = 0, length = (names ?? parent).length; index < length; index++) {
    if (names && getterOf.call(parent, names[index])) return false;

    const item = parent[names ? names[index] : index];
    if (typeof item === "number") {
      // This finds NaN, the infinities and -0 without a call.
      if (item - item !== 0 || (item === 0 && 1 / item < 0)) return false;
    } else if (typeof item === "object") {
      if (item === null) continue;
      seen ??= new Set();
      if (seen.has(item) || !isJson(item, seen.add(item), depth + 1)) return false;
    } else if (typeof item !== "string" && typeof item !== "boolean") {
      return false;
    }
  }
  return true;
}

/** @type {(value: any, seen: Map<object, number>, depth: number) => unknown} */
function tag(value, seen, depth) {
  if (typeof value !== "object" || value === null) return tagPrimitive(value);
  if (seen.has(value)) return ["Same", seen.get(value)];
  if (depth > DEPTH_MAX) throw refusal(`a value with more than ${DEPTH_MAX} levels`);
  seen.set(value, seen.size);

  /** @param {unknown} item */
  const inner = (item) => (typeof item === "string" ? item : tag(item, seen, depth + 1));
  const type = typeOf(getPrototypeOf(value));

  if (type === "Object") return tagFields(value, inner);
  if (type === "Dictionary" || type.startsWith("class ")) return [type, tagFields(value, inner)];
  if (type === "Array") {
    const names = keys(value);
    const isDense = names.length === value.length && (names.at(-1) ?? "-1") === String(value.length - 1);
    return isDense ? [type, ...value.map(inner)] : ["SparseArray", tagFields(value, inner), value.length];
  }
  if (ArrayBuffer.isView(value)) return [type, ...Array.from(/** @type {any} */ (value), tagPrimitive)];
  if (type === "URL" || type === "URLSearchParams") return [type, String(value)];

  if (keys(value).length > 0) throw refusal(`a ${type} with the property ${keys(value)[0]}`);
  if (type === "Set") return [type, ...Array.from(value, inner)];
  if (type === "Map") return [type, ...Array.from(value, (entry) => [inner(entry[0]), inner(entry[1])])];
  if (type === "Date") return [type, value.toJSON()];
  if (type === "RegExp") return [type, value.source, value.flags, value.lastIndex];
  return [type, ...new Uint8Array(value)];
}

/** @param {unknown} value */
function tagPrimitive(value) {
  if (typeof value === "number") {
    if (Object.is(value, -0)) return ["Number", "-0"];
    return Number.isFinite(value) ? value : ["Number", String(value)];
  }
  if (typeof value === "bigint") return ["BigInt", String(value)];
  if (typeof value === "function" || typeof value === "symbol") throw refusal(`a ${typeof value}`);
  return value === undefined ? ["undefined"] : value;
}

/** @type {(value: any, inner: (item: unknown) => unknown) => object} */
function tagFields(value, inner) {
  if (getOwnPropertySymbols(value).length > 0) throw refusal("an object with a symbol as a key");

  const fields = Object.create(null);
  for (const name of keys(value)) {
    if (getterOf.call(value, name)) throw refusal(`the getter ${name}`);
    fields[name] = inner(value[name]);
  }
  return fields;
}

/** @param {any} prototype */
function typeOf(prototype) {
  let type = types.get(prototype);
  if (type) return type;
  if (prototype === null) return "Dictionary";

  const declared = Object.hasOwn(prototype, "constructor") ? prototype.constructor.name : "";
  const name = prototype === globals.Buffer.prototype ? "Buffer" : declared;
  const isKnown = /^(Object|Array|Set|Map|Date|RegExp|ArrayBuffer|URL|URLSearchParams)$/.test(name);
  type = (isKnown || TYPED_ARRAY.test(name)) && globals[name]?.prototype === prototype ? name : classOf(prototype, name);

  // A class inside a function has a new prototype in each call.
  if (type !== "Object" || prototype === OBJECT) types.set(prototype, String(type));
  return String(type);
}

/** @type {(prototype: any, name: string) => string} */
function classOf(prototype, name) {
  const what = `an object of the class ${name || prototype[Symbol.toStringTag]}`;
  let hasMethods = false;

  for (let level = prototype; level !== OBJECT && level !== null; level = getPrototypeOf(level)) {
    const source = String(level.constructor);
    if (source.includes("[native code]") || level === Date.prototype) throw refusal(what);
    if (/[\w$]\.#[\w$]/.test(source)) throw refusal(`${what}, which has private fields,`);
    hasMethods ||= Reflect.ownKeys(level).length > 1;
  }

  if (findClass(name)?.prototype === prototype) return `class ${name}`;
  if (hasMethods) throw refusal(`${what}, which is not declared at the top level,`);
  return "Object";
}

/** @param {string} what */
function refusal(what) {
  return new TypeError(`${what} cannot be stored in an accumulator or in state`);
}

/** @type {(tagged: any, seen: unknown[]) => any} */
function untag(tagged, seen) {
  if (typeof tagged !== "object" || tagged === null) return tagged;
  if (!Array.isArray(tagged)) return untagFields(tagged, seen);

  const type = tagged.shift();
  const first = tagged[0];
  if (type === "undefined") return undefined;
  if (type === "Number") return Number(first);
  if (type === "BigInt") return BigInt(first);
  if (type === "Same") return seen[first];
  if (type === "Dictionary") return Object.setPrototypeOf(untagFields(first, seen), null);
  if (type.startsWith("class ")) return Object.setPrototypeOf(untagFields(first, seen), prototypeOf(type));

  // A container gets its number before its items do, because they can refer to it.
  const value = create(type, tagged);
  seen.push(value);

  if (type === "Array") for (const item of tagged) value.push(untag(item, seen));
  if (type === "Set") for (const item of tagged) value.add(untag(item, seen));
  if (type === "Map") for (const entry of tagged) value.set(untag(entry[0], seen), untag(entry[1], seen));
  if (type === "SparseArray") for (const name of keys(first)) value[name] = untag(first[name], seen);
  return value;
}

/** @type {(fields: any, seen: unknown[]) => object} */
function untagFields(fields, seen) {
  seen.push(fields);
  for (const name of keys(fields)) fields[name] = untag(fields[name], seen);
  return fields;
}

/** @type {(type: string, items: any[]) => any} */
function create(type, items) {
  if (type === "Array" || type === "Set" || type === "Map") return new globals[type]();
  if (type === "Date" || type === "URL" || type === "URLSearchParams") return new globals[type](items[0] ?? NaN);
  if (type === "SparseArray") return Object.assign([], { length: items[1] });
  if (type === "RegExp") return Object.assign(new RegExp(items[0], items[1]), { lastIndex: items[2] });
  if (type === "ArrayBuffer") return Uint8Array.from(items).buffer;
  if (TYPED_ARRAY.test(type)) return globals[type].from(items.map((item) => untag(item, [])));
  throw new TypeError(`the stored value has the unknown type ${type}`);
}

/** @param {string} type */
function prototypeOf(type) {
  const prototype = prototypes.get(type) ?? findClass(type.slice("class ".length))?.prototype;
  if (!prototype) throw new TypeError(`the stored value has an object of the ${type}, which the plugin does not declare`);

  prototypes.set(type, prototype);
  return prototype;
}
