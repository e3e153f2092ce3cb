// Programs tell the errors of Node's functions apart by their `code`.

/** @type {(error: Error, code: string) => Error} */
export function withCode(error, code) {
  return Object.assign(error, { code });
}
