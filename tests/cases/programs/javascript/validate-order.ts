// Check an order and make a paging cursor for it.
interface Order { id?: string; quantity?: number }
const REQUIRED = ['id', 'quantity'] as const;
export const inputs = [{ id: 'A1', quantity: 2 }, { quantity: 1.5 }] satisfies Order[];

export function handle(value: Order) {
  const errors = REQUIRED.filter((key) => !Object.hasOwn(value, key)).map((key) => `${key} is missing`);
  if (!Number.isInteger(value.quantity)) errors.push('quantity must be whole');
  return errors.length ? { errors } : { cursor: btoa(`order:${value.id!}`) };
}
