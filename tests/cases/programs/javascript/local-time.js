// Show an order time in the store's time zone.
export const inputs = [
  { at: '2024-03-10T07:30:00Z', zone: 'America/New_York' },
  { at: '2024-12-31T20:00:00Z', zone: 'Asia/Kolkata' },
];

export function handle(value) {
  const date = new Date(value.at);
  const clock = new Intl.DateTimeFormat('en-GB', { timeZone: value.zone, hour: '2-digit', minute: '2-digit' });
  return { day: date.toLocaleDateString('en-CA', { timeZone: value.zone }), time: clock.format(date) };
}
