// Format a price in the customer's locale.

export const inputs = [
  '{"amount":1234567.891,"currency":"USD","locale":"en-US"}',
  '{"amount":-42.5,"currency":"EUR","locale":"de-DE"}',
  '{"amount":98000,"currency":"JPY","locale":"ja-JP"}',
];

export function handle(text) {
  const { amount, currency, locale } = JSON.parse(text);
  return { price: new Intl.NumberFormat(locale, { style: 'currency', currency }).format(amount), plain: amount.toLocaleString('en-US'), fixed: amount.toFixed(2) };
}
