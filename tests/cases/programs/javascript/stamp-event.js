// Give an event an id and an ingestion time.
import { randomUUID } from 'node:crypto';

export const inputs = [{ type: 'click' }, { type: 'view', id: 'evt-1' }];

export function handle(value) {
  const event = { ...value, receivedAt: Date.now() };
  event.id ??= randomUUID();
  console.log('stamped', event);
  return { type: event.type, idLength: event.id.length, stamped: event.receivedAt > 0 };
}
