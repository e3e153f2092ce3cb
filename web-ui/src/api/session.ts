// Sends the requests of the UI with the user's login.

let password: string | undefined;
let onRefused: (() => void) | undefined;

/** Like `fetch`. The header lets a session's cookie count, and keeps the browser's own password prompt away. */
export async function send(input: Request | string, options?: RequestInit): Promise<Response> {
  const request = new Request(input, options);
  request.headers.set("x-millstream-csrf", "1");
  const sent = password;
  if (sent !== undefined) request.headers.set("authorization", sent);
  const response = await fetch(request);
  if (response.status === 401 && !/\/api\/v1\/(login|whoami)$/.test(request.url)) onRefused?.();
  // A password that has changed would be recorded as a failed login with every poll.
  if (response.status === 401 && password === sent) password = undefined;
  return response;
}

export function whenRefused(listener: () => void): void {
  onRefused = listener;
}

/** For a node that cannot keep a session. The password stays in memory until the page is left. */
export function sendPassword(user: string, text: string): void {
  password = `Basic ${btoa(String.fromCodePoint(...new TextEncoder().encode(`${user}:${text}`)))}`;
}
