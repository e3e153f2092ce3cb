// Make a URL slug from a product title.
export const inputs = ['Crème Brûlée (2-pack)', '  Salt & Pepper! '];

export function handle(value) {
  const slug = value.normalize('NFKD')
    .replace(/\p{Diacritic}/gu, '')
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, '-')
    .replace(/^-|-$/g, '');
  return { slug, search: `/search?q=${encodeURIComponent(value.trim())}` };
}
