// Add business days to an invoice date.
interface Terms { issued: string; days: number }
export const inputs: Terms[] = [{ issued: '2024-02-27', days: 5 }, { issued: 'December 29, 2023', days: 1 }];

export function handle(value: Terms): string {
  const date = new Date(value.issued);
  for (let left = value.days; left > 0;) {
    date.setDate(date.getDate() + 1);
    if (![0, 6].includes(date.getDay())) left--;
  }
  return date.toISOString().slice(0, 10);
}
