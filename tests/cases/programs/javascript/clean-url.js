// Separate campaign parameters from a landing URL.
export const inputs = ['https://Example.com:443/sale?utm_source=mail&q=red+hat&a=1#top', '/help/../pricing'];

export function handle(value) {
  const url = new URL(value, 'https://example.com');
  const tags = [...url.searchParams].filter(([key]) => key.startsWith('utm_'));
  for (const [key] of tags) url.searchParams.delete(key);
  url.searchParams.sort();
  url.hash = '';
  return { url: url.href, campaign: Object.fromEntries(tags) };
}
