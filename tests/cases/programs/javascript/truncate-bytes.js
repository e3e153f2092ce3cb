// Fit text into a column limited by UTF-8 bytes.
export const inputs = ['short', 'Grüße aus 東京 🎉'];
const LIMIT = 16;

export function handle(value) {
  const bytes = new TextEncoder().encode(value);
  if (bytes.length <= LIMIT) return { text: value, truncated: false };
  const text = new TextDecoder().decode(bytes.subarray(0, LIMIT));
  return { text: text.replace(/\uFFFD$/, ''), truncated: true };
}
