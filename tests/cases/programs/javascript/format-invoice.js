// Total an invoice and format it for the customer.
export const inputs = [
  { locale: 'en-US', currency: 'USD', prices: [1299.99, 4.5] },
  { locale: 'de-DE', currency: 'EUR', prices: [2500, 0.1, 0.2] },
];

export function handle(value) {
  const cents = value.prices.reduce((sum, price) => sum + Math.round(price * 100), 0);
  const money = new Intl.NumberFormat(value.locale, { style: 'currency', currency: value.currency });
  return { cents, display: money.format(cents / 100) };
}
