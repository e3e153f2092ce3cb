// `node:querystring`.

const KEYS_MAX_DEFAULT = 1000;
const ESCAPE = /%\+*[\da-f]\+*[\da-f]/i;

export { parse as decode, stringify as encode };

/** @param {unknown} text */
export function escape(text) {
  return encodeURIComponent(String(text));
}

/** @param {string} text A wrong escape stays as it is, and invalid UTF-8 becomes U+FFFD. */
export function unescape(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    const bytes = text.replace(/%([\da-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
    return Buffer.from(bytes, "latin1").toString();
  }
}

/** @type {(text: unknown, separator?: string, equals?: string, options?: any) => Record<string, string | string[]>} */
export function parse(text, separator, equals, options) {
  const fields = Object.create(null);
  if (typeof text !== "string") return fields;

  const { maxKeys = KEYS_MAX_DEFAULT, decodeURIComponent: custom } = options ?? {};
  const sign = equals || "=";
  for (const pair of text.split(separator || "&", maxKeys > 0 && maxKeys < Infinity ? maxKeys : undefined)) {
    if (pair === "") continue;

    const end = pair.includes(sign) ? pair.indexOf(sign) : pair.length;
    const rawName = pair.slice(0, end);
    const rawValue = pair.slice(end + sign.length);
    const name = decoded(rawName, ESCAPE.test(rawName), custom);
    // Node counts the second escape of a name for its value.
    const value = decoded(rawValue, ESCAPE.test(rawValue) || ESCAPE.test(rawName.replace(ESCAPE, " ")), custom);

    if (Array.isArray(fields[name])) fields[name].push(value);
    else fields[name] = name in fields ? [fields[name], value] : value;
  }
  return fields;
}

/** @type {(fields: any, separator?: string, equals?: string, options?: any) => string} */
export function stringify(fields, separator, equals, options) {
  if (typeof fields !== "object" || fields === null) return "";

  const encode = options?.encodeURIComponent ?? escape;
  const pairs = Object.entries(fields).flatMap(([name, values]) =>
    (Array.isArray(values) ? values : [values]).map((value) => {
      const hasText = ["string", "bigint", "boolean"].includes(typeof value) || Number.isFinite(value);
      return encode(name) + (equals || "=") + encode(hasText ? String(value) : "");
    }),
  );
  return pairs.join(separator || "&");
}

/** @type {(text: string, hasEscapes: boolean, custom?: (text: string) => string) => string} */
function decoded(text, hasEscapes, custom) {
  const spaced = text.replaceAll("+", custom ? "%20" : " ");
  if (!custom) return hasEscapes ? unescape(spaced) : spaced;

  try {
    return spaced && custom(spaced);
  } catch {
    return unescape(spaced);
  }
}
