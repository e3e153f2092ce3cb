// The classes URL and URLSearchParams of a library, with Node's error for an invalid URL.

import "core-js/modules/web.url.js";
import "core-js/modules/web.url.can-parse.js";
import "core-js/modules/web.url.parse.js";
import "core-js/modules/web.url.to-json.js";
import "core-js/modules/web.url-search-params.js";

import { withCode } from "./node/codes.js";

const { URL: LibraryUrl } = /** @type {any} */ (globalThis);
const href = /** @type {any} */ (Object.getOwnPropertyDescriptor(LibraryUrl.prototype, "href"));

export const { URLSearchParams } = /** @type {any} */ (globalThis);

export const URL = new Proxy(LibraryUrl, {
  construct: (target, texts, subclass) => parsing(texts, () => Reflect.construct(target, texts, subclass)),
});

LibraryUrl.prototype.constructor = URL;
Object.defineProperty(LibraryUrl.prototype, "href", {
  ...href,
  set(text) {
    parsing([text], () => href.set.call(this, text));
  },
});

/** @type {(texts: unknown[], parse: () => any) => any} */
function parsing([input, base], parse) {
  try {
    return parse();
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;

    const texts = base === undefined ? { input: String(input) } : { input: String(input), base: String(base) };
    throw Object.assign(withCode(new TypeError("Invalid URL"), "ERR_INVALID_URL"), texts);
  }
}
