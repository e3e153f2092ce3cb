// Count the most frequent words in a review.
export const inputs = ['The café and the éclair: great café, zero fuss', ''];
const STOP = new Set(['the', 'and', 'a']);

export function handle(value) {
  const counts = new Map();
  for (const word of value.toLowerCase().match(/\p{L}+/gu) ?? []) {
    if (!STOP.has(word)) counts.set(word, (counts.get(word) ?? 0) + 1);
  }
  return [...counts].sort((a, b) => b[1] - a[1] || a[0].localeCompare(b[0])).slice(0, 3);
}
