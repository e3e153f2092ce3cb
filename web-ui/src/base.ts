// The URL of the UI's root, including any path prefix that a reverse proxy adds.

/** Read once: the gateway sends a `<base href>` that is relative to the URL of the first page. */
export const uiRoot = new URL(document.baseURI);

/** Makes `<base href>` absolute, so that relative URLs still resolve after navigating to a path of another depth. */
export function pinBase(): void {
  document.querySelector("base")?.setAttribute("href", uiRoot.href);
}
